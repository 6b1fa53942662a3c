"""Parses `layers`, which records whether each setting comes from function.yaml or from a flag."""

from typing import Final

from automation.events.configuration import ALL_FIELDS, ENV_PREFIX, SCALARS, Layers
from automation.events.field_readers import Fields, section, spellings
from automation.events.function_spec.aliases import to_wire_names
from automation.events.function_spec.settings import parse_configuration

SETTING_PATHS: Final = {
    **{name: spellings(name)[-1] for name in sorted(ALL_FIELDS - {"env", "secrets"})},
    **{name: field.path for name, field in SCALARS.items()},
    "cpu_request": "resources.requests.cpu",
    "memory_request": "resources.requests.memory",
    "cpu_limit": "resources.limits.cpu",
    "memory_limit": "resources.limits.memory",
    "failures": "rollout.failures",
    "public": "http.public",
    "handler": "runtime.handler",
    "runtime": "runtime.version",
    "jobs": "jobs",
}
"""The path below `spec` of each setting other than variables."""
_UNSETTABLE: Final = {path: name for name, path in SETTING_PATHS.items()}


def parse_layers(fields: Fields) -> Layers:
    """Read the settings from function.yaml, those that flags set, and those that flags unset."""
    layers = section(fields, "layers", "file", "flags", "unset")
    file, flags = (
        Fields(to_wire_names(section(layers, name)), layers.problems, layers.path(name))
        for name in ("file", "flags")
    )
    configurations = [parse_configuration(layer) for layer in (file, flags)]
    in_file, by_flags = (
        parsed.settings | {name for name in ("jobs", "handler", "public") if _mentions(layer, name)}
        for parsed, layer in zip(configurations, (file, flags), strict=True)
    )
    if section(flags, "runtime").value("version"):
        by_flags |= {"runtime"}
    value = layers.value("unset") or []
    unset = value if isinstance(value, list) else [value]
    if invalid := [
        name for name in unset if str(name) not in _UNSETTABLE and not str(name).startswith(ENV_PREFIX)
    ]:
        layers.reject("layers.unset", invalid[0], ", ".join((*sorted(_UNSETTABLE), f"{ENV_PREFIX}NAME")))
    return Layers(
        file=configurations[0],
        in_file=in_file if layers.has("file") else None,
        flags=configurations[1],
        by_flags=by_flags,
        unset=frozenset(_UNSETTABLE.get(str(name), str(name)) for name in unset),
    )


def _mentions(layer: Fields, name: str) -> bool:
    if name == "handler":
        return any(map(section(layer, "runtime").has, (name, "command", "protocol")))
    return layer.has("http" if name == "public" else name)  # `http` without `public` means not public
