"""Lets a program read its stack's recorded resources, and stop an update before it declares any.

Hooks and `protect` cannot do this: `--target`, `--skip-preview` and `--continue-on-error` get past them.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import pulumi
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.settings import get_monitor

_READ_RESOURCES: Final = "pulumi:pulumi:readStackResourceOutputs"
"""A function of Pulumi's built-in provider.

A StackReference is not enough. It returns only exported outputs, which a user's program chooses, and which
describe the last successful update instead of the objects that exist.
"""


@dataclass(frozen=True, kw_only=True)
class RecordedResource:
    """A resource in the stack's state."""

    types: tuple[str, ...]
    """The types of its ancestors, and its own."""
    name: str
    outputs: Mapping[str, Any]

    @property
    def kind(self) -> str:
        """The end of its type, such as `Deployment`."""
        return self.types[-1].rpartition(":")[2]

    def get(self, *path: str) -> Any:
        """Return a nested output, or None."""
        value: Any = self.outputs
        for key in path:
            value = value.get(key) if isinstance(value, Mapping) else None
        return value


def read_descendants(component_type: str, name: str) -> list[RecordedResource]:
    """Return the recorded resources below a component that names them `{name}-…`. Mocks have none."""
    if isinstance(get_monitor(), MockMonitor):
        return []
    pulumi.require_pulumi_version(">=3.272.0")
    resources = []
    for urn, state in _read_resources(_name_stack()).items():
        _, _, types, resource_name = urn.split("::", 3)
        outputs = state.get("outputs") or {}
        resources.append(RecordedResource(types=(*types.split("$"),), name=resource_name, outputs=outputs))
    # The URN does not have the parent's name, and another instance may be called `{name}-eu`.
    siblings = [each.name for each in resources if each.types[-1] == component_type]
    others = tuple(f"{sibling}-" for sibling in siblings if sibling.startswith(f"{name}-"))
    return [
        each
        for each in resources
        if component_type in each.types[:-1]
        and each.name.startswith(f"{name}-")
        and not each.name.startswith(others)
    ]


def reject_update(name: str, reason: str) -> None:
    """Fail an update or its preview. Return if the program runs for a destroy or a refresh.

    Pulumi does not tell a program which command runs it, but only an update creates resources. So this
    registers a resource whose creation fails. `--target` skips that resource too, but never a provider, and
    an update fails if a provider depends on a skipped resource. The other commands skip both.
    """
    probe, attempts = f"{name}-update-check", list[str]()

    def fail(args: pulumi.ResourceHookArgs) -> None:
        attempts.append(args.name)
        raise pulumi.RunError(reason)

    hook = pulumi.ResourceHook(probe, fail, pulumi.ResourceHookOptions(on_dry_run=True))
    options = pulumi.ResourceOptions(hooks=pulumi.ResourceHookBinding(before_create=[hook]))
    stash = pulumi.Stash(probe, input="", opts=options)
    _wait_for(stash)
    if not attempts:
        pulumi.log.warn(f"this stack can be destroyed, but not updated: {reason}")
        options = pulumi.ResourceOptions.merge(options, pulumi.ResourceOptions(depends_on=[stash]))
        _wait_for(pulumi.ProviderResource("pulumi", probe, None, options))
    if attempts:  # With `--continue-on-error`, the program is still running.
        raise pulumi.RunError("the update was rejected before it changed the platform")


def _name_stack() -> str:
    return f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}"


def _read_resources(stack: pulumi.Input[str]) -> Mapping[str, Any]:
    return pulumi.runtime.invoke(_READ_RESOURCES, {"stackName": stack}).value.get("outputs") or {}


def _wait_for(resource: pulumi.Resource) -> None:
    """Block until a resource is registered. In the SDK, only the call of a function waits for an output."""
    _read_resources(resource.urn.apply(lambda _: _name_stack()))
