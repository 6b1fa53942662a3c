"""The built-in `pulumi` provider: stack references, stashes and functions that read state."""

import uuid
from collections.abc import Callable, Sequence
from typing import Final

from engine.errors import EngineError, StackNotFound
from engine.provider import (
    CheckFailure,
    CheckResult,
    CreateResult,
    DiffResult,
    Properties,
    ProviderError,
    ReadResult,
)
from engine.stack_reader import StackReader
from engine.state import urns
from engine.state.snapshot import ResourceState
from engine.values.model import contains_secret, same, unwrap
from kn_common.state_storage.stack_names import ORGANIZATION, StackRef

_STACK_REFERENCE: Final = "pulumi:pulumi:StackReference"
_STASH: Final = "pulumi:index:Stash"


class Builtin:
    """The provider of package `pulumi`, for a run on `stack`.

    `reader` reads other stacks. `registered` returns the state that the run has recorded for a URN.
    """

    def __init__(
        self, stack: StackRef, reader: StackReader, registered: Callable[[str], ResourceState | None]
    ) -> None:
        self._stack = stack
        self._reader = reader
        self._registered = registered

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        """Return the configuration unchanged, because the package has none."""
        return CheckResult(inputs=news)

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        """Return whether the configuration changed. Resources are never replaced."""
        return DiffResult(changes=not same(olds, news))

    def configure(self, inputs: Properties) -> None:
        """Do nothing."""

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        """Check a stash. Its only input is `input`."""
        _expect_stash(urn)
        failures = [CheckFailure(key, f"unknown property {key!r}") for key in news if key != "input"]
        if "input" not in news:
            failures.append(CheckFailure("input", "missing required property 'input'"))
        return CheckResult(inputs=news, failures=tuple(failures))

    def diff(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        ignore_changes: tuple[str, ...] = (),
    ) -> DiffResult:
        """Compare the stashed values."""
        _expect_stash(urn)
        changed = not same(unwrap(old_inputs.get("input")), unwrap(news.get("input")))
        return DiffResult(changes=changed, diffs=("input",) if changed else ())

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        """Stash a value."""
        _expect_stash(urn)
        outputs = {"input": inputs["input"], "output": inputs["input"]}
        return CreateResult(id="" if preview else str(uuid.uuid4()), outputs=outputs)

    def update(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        timeout: float | None = None,
        ignore_changes: tuple[str, ...] = (),
        preview: bool = False,
    ) -> Properties:
        """Record the new input. The output keeps the first value until the stash is replaced."""
        _expect_stash(urn)
        return {"input": news["input"], "output": old_outputs.get("output")}

    def delete(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        timeout: float | None = None,
    ) -> None:
        """Do nothing, because the resources exist only in the state."""

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        """Read the outputs of a referenced stack. A stash stays as recorded; an imported one is empty."""
        if urns.parse(urn).type == _STACK_REFERENCE:
            if "name" not in inputs:
                raise ProviderError("a stack reference cannot be imported")
            return ReadResult(id=id, inputs=inputs, outputs=self._stack_outputs(inputs, "name"))
        _expect_stash(urn)
        if not inputs:  # an import: only the state knows the value, so it starts empty
            return ReadResult(id=id, inputs={"input": None}, outputs={"input": None, "output": None})
        return ReadResult(id=id, inputs=inputs, outputs=outputs)

    def invoke(self, token: str, args: Properties) -> Properties:
        """Call a function that reads states. Raises ProviderError for an unknown one."""
        if token == "pulumi:pulumi:getResource":  # noqa: S105 - a function's name
            return self._resource(args)
        if token == "pulumi:pulumi:readStackOutputs":  # noqa: S105
            return self._stack_outputs(args, "name")
        if token == "pulumi:pulumi:readStackResourceOutputs":  # noqa: S105
            return self._stack_resources(args, "stackName")
        raise ProviderError(f"package 'pulumi' has no function {token!r}")

    def _resource(self, args: Properties) -> Properties:
        urn = _require_string(args, "urn")
        state = self._registered(urn)
        if state is None:
            raise ProviderError(f"unknown resource {urn}: it is not registered in this run")
        return {"urn": urn, "id": state.id, "provider": state.provider, "state": state.outputs}

    def _stack_outputs(self, args: Properties, key: str) -> Properties:
        name = _require_string(args, key)
        try:
            outputs = self._reader.outputs(parse_stack_reference(name, self._stack.project))
        except EngineError as error:
            raise ProviderError(f"cannot read stack {name!r}: {error}") from error
        secret = sorted(key for key, value in outputs.items() if contains_secret(value))
        return {"name": name, "outputs": outputs, "secretOutputNames": secret}

    def _stack_resources(self, args: Properties, key: str) -> Properties:
        name = _require_string(args, key)
        try:
            resources = self._read_resources(parse_stack_reference(name, self._stack.project))
        except EngineError as error:
            raise ProviderError(f"cannot read stack {name!r}: {error}") from error
        outputs = {
            state.urn: {"type": state.type, "outputs": state.outputs}
            for state in resources
            if not state.delete
        }
        return {"name": name, "outputs": outputs}

    def _read_resources(self, stack: StackRef) -> Sequence[ResourceState]:
        try:
            return self._reader.snapshot(stack).resources
        except StackNotFound:
            if stack != self._stack:
                raise
            return ()  # The first update creates the stack.


def _require_string(args: Properties, key: str) -> str:
    value = unwrap(args.get(key))
    if not isinstance(value, str):
        raise ProviderError(f"property {key!r} must be a string, not {type(value).__name__}")
    return value


def _expect_stash(urn: str) -> None:
    type_ = urns.parse(urn).type
    if type_ != _STASH:
        raise ProviderError(
            f"package 'pulumi' cannot manage {type_!r}: it supports only {_STASH}, and {_STACK_REFERENCE} "
            "for reading"
        )


def parse_stack_reference(name: str, project: str) -> StackRef:
    """Return the stack that a StackReference names. `project` is the project of the referring stack.

    The name is `stack`, `organization/stack` or `organization/project/stack`. Any other form raises
    EngineError.
    """
    organization, *path = name.split("/") if "/" in name else (ORGANIZATION, name)
    if organization != ORGANIZATION or len(path) > 2:
        raise EngineError(
            f"{name!r} is not a valid stack name: expected 'stack' (in the same project) or "
            f"'{ORGANIZATION}/project/stack'; with this backend the organization is always "
            f"'{ORGANIZATION}'"
        )
    return StackRef(path[0] if len(path) == 2 else project, path[-1])
