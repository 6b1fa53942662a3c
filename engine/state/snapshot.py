"""The contents of a checkpoint: resources, pending operations and other members of the deployment.

States are immutable, so that threads can share them. `altered` returns a changed copy.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from engine.provider import Properties

__all__ = ("PendingOperation", "ResourceState", "Snapshot", "altered")


@dataclass(frozen=True, kw_only=True)
class ResourceState:
    """A recorded resource. The fields have the same meaning as in Pulumi's state."""

    urn: str
    custom: bool
    type: str
    id: str = ""
    """The provider's id. Empty for components."""
    delete: bool = False
    """Whether the resource was replaced and is pending deletion."""
    inputs: Properties = field(default_factory=dict)
    """Inputs as returned by the provider's check."""
    outputs: Properties = field(default_factory=dict)
    parent: str = ""
    protect: bool = False
    taint: bool = False
    external: bool = False
    """Whether the resource is only read and never deleted."""
    dependencies: tuple[str, ...] = ()
    init_errors: tuple[str, ...] = ()
    provider: str = ""
    """Reference `<urn>::<id>`. Empty for components and providers."""
    property_dependencies: Mapping[str, list[str]] = field(default_factory=dict)
    pending_replacement: bool = False
    """Whether the resource was deleted and not yet created again."""
    additional_secret_outputs: tuple[str, ...] = ()
    custom_timeouts: Mapping[str, float] = field(default_factory=dict)
    """Timeouts in seconds, keyed by `create`, `update`, `delete` or `read`."""
    import_id: str = ""
    retain_on_delete: bool = False
    deleted_with: str = ""
    replace_with: tuple[str, ...] = ()
    replacement_trigger: Any = None
    created: str = ""
    """Creation time in RFC 3339 format, in UTC. `modified` has the same format."""
    modified: str = ""
    ignore_changes: tuple[str, ...] = ()
    replace_on_changes: tuple[str, ...] = ()
    hide_diff: tuple[str, ...] = ()
    refresh_before_update: bool = False
    """Whether the provider requested a read before each update."""
    view_of: str = ""
    """URN of the resource of which this one is a view."""
    resource_hooks: Mapping[str, list[str]] = field(default_factory=dict)
    """Names of hooks by hook type, such as `AfterCreate`."""
    extra: Mapping[str, Any] = field(default_factory=dict)
    """Members that this engine keeps but does not use, such as `sourcePosition`."""
    encoded: str | None = field(default=None, init=False, compare=False, repr=False)
    """The state's JSON, so that an unchanged state is encoded only once. Set by the codec."""

    def needs(self) -> set[str]:
        """Return the URNs of all resources that this one depends on."""
        dependency_urns = {*self.dependencies, *self.replace_with, self.parent, self.deleted_with}
        for urns in self.property_dependencies.values():
            dependency_urns.update(urns)
        dependency_urns.add(self.provider.rpartition("::")[0])
        dependency_urns.discard("")
        return dependency_urns


if TYPE_CHECKING:
    from dataclasses import replace as altered  # so that names and types of the changes are checked
else:

    def altered(state: ResourceState, /, **changes: Any) -> ResourceState:
        """Return a copy of the state with some fields changed. Raises TypeError for unknown fields.

        Does the work of `dataclasses.replace` in an eighth of the time. Every resource of an update is
        changed four times.
        """
        if unknown := changes.keys() - ResourceState.__dataclass_fields__.keys():
            raise TypeError(f"ResourceState has no field {', '.join(sorted(unknown))}")
        new = object.__new__(ResourceState)
        new.__dict__.update(state.__dict__, **changes)
        new.__dict__.pop("encoded", None)
        return new


@dataclass(frozen=True)
class PendingOperation:
    """A provider call that was started. `kind` is creating, updating, deleting, reading or importing."""

    resource: ResourceState
    kind: str


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """A deployment: the `latest` member of a checkpoint.

    `resources` are in dependency order: a resource comes after its dependencies.
    """

    resources: tuple[ResourceState, ...] = ()
    pending: tuple[PendingOperation, ...] = ()
    extra: Mapping[str, Any] = field(default_factory=dict)
    """Members of the deployment that this engine keeps but does not use."""
    integrity_error: str = ""
    """Written into the metadata if the engine had to store a state that breaks an invariant."""
