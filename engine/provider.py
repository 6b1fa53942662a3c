"""The interface of resource providers.

The protocol has the calls of Pulumi's resource provider interface (CheckConfig, DiffConfig, Configure, Check,
Diff, Create, Update, Delete, Read, Invoke) as plain Python methods. Property values are plain JSON values
with two extra kinds of leaves: `engine.values.model.Secret` around a secret value, and
`engine.values.model.UNKNOWN` for a value that is not known in a preview. Integral numbers are `int`.

Worker threads call providers concurrently, so providers must be thread-safe.
"""

import enum
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Protocol, runtime_checkable

Properties = dict[str, Any]
"""Property values by name: JSON values, `Secret` and `UNKNOWN` leaves."""

CREATION_ID: Final = "__creationId"
"""Key of the input that identifies one create call. Only `MarksCreated` providers get it."""

_SUFFIX: Final = "-replace"


class DiffKind(enum.StrEnum):
    """Kind of difference in one property, as in Pulumi's detailed diff."""

    ADD = "add"
    ADD_REPLACE = "add-replace"
    DELETE = "delete"
    DELETE_REPLACE = "delete-replace"
    UPDATE = "update"
    UPDATE_REPLACE = "update-replace"

    @classmethod
    def between(cls, old: Mapping[str, Any], new: Mapping[str, Any], key: str) -> "DiffKind":
        """Return the kind of difference between two objects in a property that at least one of them has."""
        if key not in old:
            return cls.ADD
        return cls.UPDATE if key in new else cls.DELETE

    @property
    def replacing(self) -> "DiffKind":
        """The kind for a difference that forces a replacement."""
        return self if self.endswith(_SUFFIX) else DiffKind(self + _SUFFIX)

    @property
    def inverse(self) -> "DiffKind":
        """The kind with old and new swapped: an added property becomes a deleted one."""
        return _INVERSE.get(self, self)


_INVERSE: Final = {
    DiffKind.ADD: DiffKind.DELETE,
    DiffKind.ADD_REPLACE: DiffKind.DELETE_REPLACE,
    DiffKind.DELETE: DiffKind.ADD,
    DiffKind.DELETE_REPLACE: DiffKind.ADD_REPLACE,
}


@dataclass(frozen=True)
class PropertyDiff:
    """Difference in one property. `input_diff` means that old *inputs* were compared, not old outputs."""

    kind: DiffKind
    input_diff: bool = False


@dataclass(frozen=True)
class CheckFailure:
    """An invalid property and the reason. `property` is a path such as `spec.replicas`, or empty."""

    property: str
    reason: str


@dataclass(frozen=True, kw_only=True)
class CheckResult:
    """Checked inputs with defaults. If there are failures, the inputs must not be used."""

    inputs: Properties
    failures: tuple[CheckFailure, ...] = ()


@dataclass(frozen=True, kw_only=True)
class DiffResult:
    """Result of comparing the old state with new inputs.

    `changes` is None if the provider cannot decide. The engine then compares the inputs itself.
    """

    changes: bool | None
    replaces: tuple[str, ...] = ()
    diffs: tuple[str, ...] = ()
    detailed: Mapping[str, PropertyDiff] = field(default_factory=dict)
    delete_before_replace: bool = False


@dataclass(frozen=True, kw_only=True)
class CreateResult:
    """A created resource. `id` is empty only in a preview."""

    id: str
    outputs: Properties


@dataclass(frozen=True, kw_only=True)
class ReadResult:
    """The current state of a resource. `id` is None if it no longer exists.

    Without `inputs`, the recorded inputs are kept. `reasons` explain why the resource is not ready or
    incomplete. They are recorded as its initErrors.
    """

    id: str | None
    inputs: Properties = field(default_factory=dict)
    outputs: Properties = field(default_factory=dict)
    reasons: tuple[str, ...] = ()


class ProviderError(Exception):
    """A provider call failed and, as far as known, changed nothing. The message is for users."""


class InvokeRefused(ProviderError):
    """A function was called with invalid arguments. `failures` has the reasons."""

    def __init__(self, *failures: CheckFailure) -> None:
        super().__init__("; ".join(f"{failure.property}: {failure.reason}" for failure in failures))
        self.failures = failures


class ResourceGone(ProviderError):
    """The resource to update no longer exists. A refresh removes it from the state."""


class OutcomeUnknown(Exception):
    """A create or update got no response, so it may have taken effect. It is recorded as pending."""


class OwnerUnknown(ProviderError):
    """A resource has the name that an interrupted create used, but its origin cannot be proven."""

    def __init__(self, id: str) -> None:
        super().__init__(f"{id} exists, but there is no evidence that this stack created it")
        self.id = id


class PartialFailure(ProviderError):
    """The resource was created or changed but did not become ready, or is incomplete.

    The engine records `id`, `outputs` and `reasons` (as initErrors) and fails the step.
    """

    def __init__(self, *, id: str, outputs: Properties, reasons: tuple[str, ...]) -> None:
        super().__init__("; ".join(reasons))
        self.id = id
        self.outputs = outputs
        self.reasons = reasons


class Provider(Protocol):
    """One configured provider instance of one package."""

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        """Validate the provider's own configuration (without `version` and `__internal`)."""

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        """Compare the provider's configurations.

        The result has `replaces` if its resources must be replaced.
        """

    def configure(self, inputs: Properties) -> None:
        """Set the checked configuration. Called once, before any resource call."""

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        """Validate inputs and add defaults. `olds` are the old *inputs*, empty on create and replace."""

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
        """Compare the recorded resource with new checked inputs, without side effects."""

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        """Create the resource. `timeout` is in seconds. Raises ProviderError or PartialFailure."""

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
        """Update in place and return the new outputs. Raises ProviderError or PartialFailure."""

    def delete(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        timeout: float | None = None,
    ) -> None:
        """Delete the resource. Succeeds if it does not exist."""

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        """Read the current state. `inputs` and `outputs` are empty on import. `timeout` is in seconds."""

    def invoke(self, token: str, args: Properties) -> Properties:
        """Call a provider function. Raises InvokeRefused for bad arguments, ProviderError otherwise."""


@runtime_checkable
class FindsCreated(Provider, Protocol):
    """A provider that can find the resource of a create call that returned no response."""

    def find_created(self, *, urn: str, inputs: Properties) -> CreateResult | None:
        """Return the resource that was created from these inputs, or None if there is none.

        The stack adopts the result, so a matching name or matching properties are not enough. Raises
        OwnerUnknown if a resource exists whose origin cannot be proven, and ProviderError if the lookup
        fails.
        """


@runtime_checkable
class MarksCreated(FindsCreated, Protocol):
    """A provider that writes the id of a create call with the resource, as proof for `find_created`.

    `create` and `find_created` get the id as the input `CREATION_ID`. Outputs must not contain it.
    """

    def can_mark(self, *, urn: str, inputs: Properties) -> bool:
        """Return whether a create with these inputs can write an id."""


def without_creation_id(inputs: Properties) -> Properties:
    """Return the inputs of a create as the provider's check returned them."""
    return {name: value for name, value in inputs.items() if name != CREATION_ID}


@runtime_checkable
class DetectsTerminating(Provider, Protocol):
    """A provider whose resources continue to exist for a while after their deletion is requested."""

    def is_leaving(self, outputs: Properties) -> bool:
        """Return whether a resource that was just read is being deleted. Raises ProviderError."""


@runtime_checkable
class Cancelable(Provider, Protocol):
    """A provider that can abort its calls."""

    def cancel(self) -> None:
        """Abort the calls in progress. They return soon, with an error or a partial result.

        This is called once, from any thread. It must not wait for the calls.
        """


ProviderFactory = Callable[[], Provider]
"""Creates an unconfigured provider instance. Called once per provider resource and run."""
