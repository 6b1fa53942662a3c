"""A function's settings in two layers: function.yaml, and the flags that override it.

A setting that is removed from function.yaml is removed from the function. A setting from a flag stays until
it is unset. A function's state therefore records the names of the settings from its last function.yaml.
`kn-lambda deploy` sends the two layers separately. Events without layers set only the fields that they
contain.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from automation.events.configuration import (
    EMPTY_CONFIGURATION,
    ENV_PREFIX,
    INPUT_FORMATS,
    NEW_FUNCTION_CONFIGURATION,
    Configuration,
    Layers,
)
from automation.events.field_readers import spellings
from automation.events.model import FunctionDeploy, FunctionEvent
from automation.functions.state import FunctionState
from components.manifests.function import COMMAND_PREFIX

FILE: Final = "function.yaml"
"""The first item of `from_file`, so that an empty list means that no file was deployed yet."""
HANDLER: Final = "handler"
JOBS: Final = "jobs"
_NEVER_REMOVED: Final = frozenset(ENV_PREFIX + name for name in INPUT_FORMATS)
"""These settings are never removed, because the function's code relies on them."""
_PATHS: Final[Mapping[str, str]] = {
    "min_scale": "scaling.minReplicas",
    "max_scale": "scaling.maxReplicas",
    "target_concurrency": "scaling.targetConcurrency",
    "container_concurrency": "scaling.containerConcurrency",
    "scale_down_delay_seconds": "scaling.scaleDownDelaySeconds",
    "target_burst_capacity": "scaling.targetBurstCapacity",
    "cpu_request": "resources.requests.cpu",
    "memory_request": "resources.requests.memory",
    "cpu_limit": "resources.limits.cpu",
    "memory_limit": "resources.limits.memory",
    "failures": "rollout.failures",
    "public": "http.public",
    HANDLER: "runtime.handler",
}
_FLAGS: Final[Mapping[str, str]] = {
    "min_scale": "--min auto",
    "max_scale": "--max auto",
    HANDLER: "--handler auto",
}


@dataclass(frozen=True)
class LayeredSettings:
    """A function's settings after an event, with notes for the user."""

    configuration: Configuration
    from_file: tuple[str, ...]
    """As in FunctionState."""
    gone: frozenset[str]
    """Names of the settings that were removed."""
    notes: tuple[str, ...]


def apply_layers(state: FunctionState, before: Configuration, layers: Layers) -> LayeredSettings:
    """Return a function's settings after function.yaml and flags are applied."""
    current, flags = _setting_names(before, state), layers.by_flags
    owned = frozenset(state.from_file) & current
    if layers.in_file is None:  # function.yaml was not read
        configuration = before.with_settings_from(EMPTY_CONFIGURATION, layers.unset).with_settings_from(
            layers.flags, flags
        )
        still_from_file = tuple(name for name in state.from_file if name not in flags | layers.unset)
        return LayeredSettings(configuration, still_from_file, layers.unset, ())
    set_by_flags = current - owned if state.from_file else frozenset[str]()
    overridden = frozenset(
        name
        for name in (layers.in_file & set_by_flags) - flags - layers.unset
        if _value(before, name) != _value(layers.file, name)
    )
    removed = (owned - layers.in_file - flags - _NEVER_REMOVED) | (layers.unset - layers.in_file)
    configuration = before.with_settings_from(EMPTY_CONFIGURATION, removed).with_settings_from(
        layers.file, layers.in_file - overridden
    )
    # Before the first function.yaml, the source of settings was not recorded. Warn now, and let the next
    # deployment decide.
    is_first = bool(layers.in_file) and not state.from_file
    unowned = (
        current - layers.in_file - flags - layers.unset - _NEVER_REMOVED if is_first else frozenset[str]()
    )
    notes = [
        *(
            f"{_path(name, state)} is removed because it is no longer in {FILE}"
            for name in sorted(removed - layers.unset)
        ),
        *(_override_note(name, state) for name in sorted(overridden)),
        *(
            f"{_path(name, state)} is set but is not in {FILE}: the next deployment will remove it unless "
            "the file or a flag sets it"
            for name in sorted(unowned)
        ),
    ]
    from_file = (FILE, *sorted((layers.in_file - overridden - flags) | unowned))
    return LayeredSettings(
        configuration.with_settings_from(layers.flags, flags), from_file, removed, tuple(notes)
    )


def keeping_ownership(state: FunctionState, settings: LayeredSettings, layers: Layers) -> LayeredSettings:
    """Return the settings with function.yaml still recorded as the source of those it has dropped.

    If a replay test blocks the change, the function keeps these settings. They would otherwise count as set
    by a flag, and the next deployment of the same file would not remove them.
    """
    dropped = (settings.gone & frozenset(state.from_file)) - layers.unset
    return replace(settings, from_file=(*settings.from_file, *sorted(dropped)))


def apply_to_state(state: FunctionState, settings: LayeredSettings) -> FunctionState:
    """Return the state with the settings' sources recorded, and without a removed handler or Jobs."""
    return replace(
        state,
        from_file=settings.from_file,
        handler="" if HANDLER in settings.gone else state.handler,
        jobs=None if JOBS in settings.gone else state.jobs,
    )


def notes(state: FunctionState, event: FunctionEvent) -> tuple[str, ...]:
    """Return notes for an event's sender about the resulting settings."""
    layers = event.layers if isinstance(event, FunctionDeploy) else None
    before = NEW_FUNCTION_CONFIGURATION if state.is_gone else state.configuration
    return apply_layers(state, before, layers).notes if layers else ()


def _setting_names(configuration: Configuration, state: FunctionState) -> frozenset[str]:
    """Return the names of all settings that a function sets explicitly."""
    handler = {HANDLER} if state.handler else set[str]()
    return configuration.settings | handler | ({JOBS} if state.jobs else set())


def _value(configuration: Configuration, name: str) -> object:
    if name.startswith(ENV_PREFIX):
        return configuration.by_name.get(name.removeprefix(ENV_PREFIX))
    return getattr(configuration, name, None)


def _path(name: str, state: FunctionState) -> str:
    """Return the path in function.yaml of a function's setting, relative to `spec`."""
    if name == HANDLER and (state.handler or "").startswith(COMMAND_PREFIX):
        return "runtime.command"
    return name if name.startswith(ENV_PREFIX) else _PATHS.get(name) or spellings(name)[-1]


def _override_note(name: str, state: FunctionState) -> str:
    flag = f"--unset {name.removeprefix(ENV_PREFIX)}" if name.startswith(ENV_PREFIX) else _FLAGS.get(name)
    remedy = f"; use {flag} to apply the value in the file" if flag else ""
    return f"{_path(name, state)} was set outside {FILE} and overrides the value in the file{remedy}"
