"""Declares manifests as Pulumi resources, and provides the base classes of the components."""

from collections.abc import Callable, Mapping
from typing import Any

import pulumi

from components.manifests.canonical_form import canonicalize
from components.manifests.metadata import Manifest
from components.resources.declarations import Component, Program
from components.resources.immutable_fields import immutability
from components.resources.sdk_resources import create_resource


def kubernetes_object(name: str, manifest: Manifest, opts: pulumi.ResourceOptions) -> pulumi.CustomResource:
    """Create a Kubernetes object of any kind, built-in or custom, as a `pulumi_kubernetes` resource."""
    if immutable_options := immutability(name, manifest):
        opts = pulumi.ResourceOptions.merge(opts, immutable_options)
    return create_resource(name, manifest, opts)


class BaseComponent(pulumi.ComponentResource):
    """A component whose children are named `{name}-{part}`."""

    def __init__(self, kind: str, name: str, opts: pulumi.ResourceOptions | None) -> None:
        super().__init__(f"knative-lambda:components:{kind}", name, None, opts)
        self._prefix = f"{name}-"
        self._awaited: Any = opts.depends_on if opts else None
        """The component's dependencies. Pulumi does not propagate them to its children."""

    def _child(self, after: Any = None) -> pulumi.ResourceOptions:
        """Return the options of a child that waits for the resources in `after`."""
        return pulumi.ResourceOptions(parent=self, depends_on=after)

    def _add(
        self, part: str, manifest: Manifest, after: Any = None, **hooks: list[pulumi.ResourceHook]
    ) -> pulumi.CustomResource:
        """Create a Kubernetes object that waits for the resources in `after`."""
        bound = pulumi.ResourceHookBinding(**hooks) if hooks else None  # type: ignore[arg-type]
        opts = pulumi.ResourceOptions(parent=self, depends_on=after, hooks=bound)
        return kubernetes_object(self._prefix + part, canonicalize(manifest), opts)

    def _add_all(self, parts: Mapping[str, Manifest], after: Any = None) -> list[pulumi.CustomResource]:
        return [self._add(part, manifest, after) for part, manifest in parts.items()]

    def _finish(self, **values: pulumi.Input[Any]) -> None:
        """Set and register the outputs."""
        outputs = {key: pulumi.Output.from_input(value) for key, value in values.items()}
        self.__dict__.update(outputs)
        self.register_outputs(outputs)


class DeclaredComponent(pulumi.ComponentResource):
    """A component that is declared as data."""

    def __init__(self, declared: Component, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(declared.type, declared.name, None, opts)
        created: dict[str, pulumi.CustomResource] = {}
        for resource in declared.resources:
            options = pulumi.ResourceOptions(
                parent=self,
                depends_on=[created[name] for name in resource.depends_on],
                ignore_changes=[*resource.ignore_changes] or None,
                delete_before_replace=resource.delete_before_replace,
            )
            created[resource.name] = kubernetes_object(resource.name, {**resource.inputs}, options)
        self.created = pulumi.Output.all(*(resource.id for resource in created.values()))
        """Resolves after all resources exist."""
        outputs = _known_after(self.created, declared.outputs)
        self.__dict__.update(outputs)
        self.register_outputs(outputs)


def declare(program: Program, create: Callable[[Component], DeclaredComponent] = DeclaredComponent) -> None:
    """Create each component of a declared stack with `create`, and export the stack's outputs."""
    created = pulumi.Output.all(*(create(component).created for component in program.components))
    for name, value in _known_after(created, program.outputs).items():
        pulumi.export(name, value)


def _known_after(created: pulumi.Output[Any], values: Mapping[str, str]) -> dict[str, pulumi.Output[str]]:
    """Return outputs with these values that resolve after `created` does."""
    return {name: known_after(created, value) for name, value in values.items()}


def known_after(earlier: pulumi.Output[Any], value: str) -> pulumi.Output[str]:
    """Return an output with `value` that resolves after `earlier` does."""
    return earlier.apply(lambda _: value)


def metadata_of(resource: pulumi.CustomResource) -> pulumi.Output[Any]:
    """Return an object's metadata, which is known after the object is created."""
    output: pulumi.Output[Any] = pulumi.get(resource, "metadata")
    return output


def version(resource: pulumi.CustomResource) -> pulumi.Output[str]:
    """Return a string that changes with the object and reveals nothing about its content.

    It is the API server's `resourceVersion`, which is unknown in a preview.
    """

    def read(values: Mapping[str, Any]) -> str:
        # The SDK's classes for built-in kinds convert the keys of their outputs to snake case.
        return str(values.get("resource_version") or dict(values).get("resourceVersion", "unknown"))

    return metadata_of(resource).apply(read)


def annotation(inputs: Any, name: str) -> str:
    """Return an annotation from the inputs that a hook receives, or "" if it is not set."""
    return str((inputs["metadata"].get("annotations") or {}).get(name, ""))
