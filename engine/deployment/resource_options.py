"""Goals: the desired state of resources, decoded from the SDK's registration requests."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from pulumi.runtime.proto import alias_pb2, resource_pb2

from engine.errors import Unsupported
from engine.provider import Properties
from engine.values import wire
from kn_common.durations import parse_go_duration

_HOOK_TYPES: Final = {
    "before_create": "BeforeCreate",
    "after_create": "AfterCreate",
    "before_update": "BeforeUpdate",
    "after_update": "AfterUpdate",
    "before_delete": "BeforeDelete",
    "after_delete": "AfterDelete",
    "on_error": "OnError",
}
"""Hook types: maps field names in the request to names in the state."""


@dataclass(frozen=True, kw_only=True)
class Alias:
    """Another identity that the resource may have had. Empty parts default to the current value."""

    urn: str = ""
    name: str = ""
    type: str = ""
    stack: str = ""
    project: str = ""
    parent: str = ""
    no_parent: bool = False


@dataclass(frozen=True, kw_only=True)
class Goal:
    """The desired state of one resource. Options that are None are not set."""

    type: str
    name: str
    custom: bool
    inputs: Properties = field(default_factory=dict)
    parent: str = ""
    provider: str = ""
    providers: Mapping[str, str] = field(default_factory=dict)
    """For a component: the provider references for its children, by package."""
    package_ref: str = ""
    version: str = ""
    download_url: str = ""
    dependencies: tuple[str, ...] = ()
    property_dependencies: Mapping[str, list[str]] = field(default_factory=dict)
    protect: bool | None = None
    retain_on_delete: bool | None = None
    deleted_with: str = ""
    replace_with: tuple[str, ...] = ()
    delete_before_replace: bool | None = None
    ignore_changes: tuple[str, ...] = ()
    replace_on_changes: tuple[str, ...] = ()
    additional_secret_outputs: tuple[str, ...] = ()
    hide_diff: tuple[str, ...] = ()
    replacement_trigger: Any = None
    custom_timeouts: Mapping[str, float] = field(default_factory=dict)
    aliases: tuple[Alias, ...] = ()
    hooks: Mapping[str, list[str]] = field(default_factory=dict)
    """Names of hooks by hook type, such as `BeforeCreate`."""
    transforms: tuple[str, ...] = ()
    """Tokens of the callbacks that change this registration and those of its descendants."""
    import_id: str = ""
    """The id of an existing resource to import."""


def from_request(request: resource_pb2.RegisterResourceRequest) -> Goal:
    """Decode a registration.

    Raises Unsupported for options that this engine does not support, and ValueError for malformed values.
    """
    _reject_unsupported(request)
    trigger = request.replacement_trigger if request.HasField("replacement_trigger") else None
    output_dependencies: dict[str, set[str]] = {}  # dependencies of output values
    inputs = wire.from_struct(request.object, output_dependencies)
    return Goal(
        type=request.type,
        name=request.name,
        custom=request.custom,
        inputs=inputs,
        parent=request.parent,
        provider=request.provider,
        providers=dict(request.providers),
        package_ref=request.packageRef,
        version=request.version,
        download_url=request.pluginDownloadURL,
        # The SDK collects them in sets. Sorting keeps the record of an unchanged resource unchanged.
        dependencies=tuple(sorted(request.dependencies)),
        property_dependencies=_property_dependencies(request, output_dependencies),
        protect=request.protect if request.HasField("protect") else None,
        retain_on_delete=request.retainOnDelete if request.HasField("retainOnDelete") else None,
        deleted_with=request.deletedWith,
        replace_with=tuple(sorted(request.replace_with)),
        delete_before_replace=request.deleteBeforeReplace if request.deleteBeforeReplaceDefined else None,
        ignore_changes=tuple(request.ignoreChanges),
        replace_on_changes=tuple(request.replaceOnChanges),
        additional_secret_outputs=tuple(request.additionalSecretOutputs),
        hide_diff=tuple(request.hideDiffs),
        replacement_trigger=None if trigger is None else wire.from_value(trigger),
        custom_timeouts=timeouts(request.customTimeouts),
        import_id=request.importId,
        aliases=(*(Alias(urn=urn) for urn in request.aliasURNs), *map(alias, request.aliases)),
        hooks=hooks(request.hooks),
        transforms=tuple(callback.token for callback in request.transforms),
    )


def _property_dependencies(
    request: resource_pb2.RegisterResourceRequest, output_dependencies: Mapping[str, set[str]]
) -> dict[str, list[str]]:
    dependencies = {key: sorted(value.urns) for key, value in sorted(request.propertyDependencies.items())}
    for key, urns in output_dependencies.items():
        dependencies[key] = sorted(urns.union(dependencies.get(key, ())))
    return dependencies


def timeouts(message: resource_pb2.RegisterResourceRequest.CustomTimeouts) -> dict[str, float]:
    """Decode the given timeouts to seconds. Raises ValueError if one is malformed."""
    durations = {name: getattr(message, name) for name in ("create", "update", "delete", "read")}
    return {name: parse_go_duration(text) for name, text in durations.items() if text}


def hooks(message: resource_pb2.RegisterResourceRequest.ResourceHooksBinding) -> dict[str, list[str]]:
    """Decode the names of hooks, keyed by the hook type as the state names it."""
    return {_HOOK_TYPES[field.name]: list(names) for field, names in message.ListFields()}


def hooks_message(
    names: Mapping[str, list[str]],
) -> resource_pb2.RegisterResourceRequest.ResourceHooksBinding:
    """Encode the names of hooks."""
    fields = {name: names[hook_type] for name, hook_type in _HOOK_TYPES.items() if hook_type in names}
    return resource_pb2.RegisterResourceRequest.ResourceHooksBinding(**fields)


def alias(message: alias_pb2.Alias) -> Alias:
    """Decode an alias, given as URN or in parts."""
    if message.HasField("urn"):
        return Alias(urn=message.urn)
    spec = message.spec
    return Alias(
        name=spec.name,
        type=spec.type,
        stack=spec.stack,
        project=spec.project,
        parent=spec.parentUrn,
        no_parent=spec.noParent,
    )


def _reject_unsupported(request: resource_pb2.RegisterResourceRequest) -> None:
    options = {
        "the state_migrations option": bool(request.state_migrations),
        "the env_var_mappings option": bool(request.envVarMappings),
    }
    unsupported = [description for description, present in options.items() if present]
    if unsupported:
        raise Unsupported(
            f"{request.type} {request.name!r} uses {' and '.join(unsupported)}, which the standalone engine "
            f"does "
            "not support; remove it, or run the stack with Pulumi's own engine"
        )
