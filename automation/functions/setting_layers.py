"""A function's settings in layers: what function.yaml says, and what flags have set over it.

What leaves function.yaml leaves the function, and what a flag has set stays until it is unset. So a
function's state has the names of the settings that its last function.yaml made. `kn-lambda deploy` sends both
layers apart; events without them set what they say, as ever.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from automation.events.configuration import (
    HANDLER_EVENT,
    NEW,
    PLAIN,
    VARIABLE,
    Configuration,
    Layers,
)
from automation.events.field_readers import spellings
from automation.events.model import FunctionDeploy, FunctionEvent
from automation.functions.state import FunctionState

FILE: Final = "function.yaml"
"""Comes before the names of its settings, so that an empty list means that none was deployed yet."""
HANDLER: Final = "handler"
JOBS: Final = "jobs"
_KEPT: Final = VARIABLE + HANDLER_EVENT
"""The function's code relies on it."""
_PATHS: Final[Mapping[str, str]] = {
    "min_scale": "scaling.minReplicas",
    "max_scale": "scaling.maxReplicas",
    "target_concurrency": "scaling.targetConcurrency",
    "container_concurrency": "scaling.containerConcurrency",
    "scale_down_delay_seconds": "scaling.scaleDownDelaySeconds",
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
class Applied:
    """A function's settings after an event, and what people should know of them."""

    configuration: Configuration
    from_file: tuple[str, ...]
    """As in FunctionState."""
    gone: frozenset[str]
    """Names of the settings that the function has no more."""
    notes: tuple[str, ...]


def applied(state: FunctionState, before: Configuration, layers: Layers) -> Applied:
    """Return the settings that a function has once function.yaml and flags are applied to them."""
    present, flags = _names(before, state), layers.by_flags
    owned = frozenset(state.from_file) & present
    if layers.in_file is None:  # nobody has looked at function.yaml
        configuration = before.having(PLAIN, layers.unset).having(layers.flags, flags)
        kept = tuple(name for name in state.from_file if name not in flags | layers.unset)
        return Applied(configuration, kept, layers.unset, ())
    by_hand = present - owned if state.from_file else frozenset[str]()
    held = frozenset(
        name
        for name in (layers.in_file & by_hand) - flags - layers.unset
        if _value(before, name) != _value(layers.file, name)
    )
    gone = (owned - layers.in_file - flags - {_KEPT}) | (layers.unset - layers.in_file)
    configuration = before.having(PLAIN, gone).having(layers.file, layers.in_file - held)
    # Before the first function.yaml nobody recorded who had set what: the next one decides, after a warning.
    is_first = bool(layers.in_file) and not state.from_file
    strays = present - layers.in_file - flags - layers.unset - {_KEPT} if is_first else frozenset[str]()
    notes = [
        *(
            f"{_path(name)} is removed because it is no longer in {FILE}"
            for name in sorted(gone - layers.unset)
        ),
        *(_held(name) for name in sorted(held)),
        *(
            f"{_path(name)} is set but is not in {FILE}: the next deployment will remove it unless the "
            "file or a flag sets it"
            for name in sorted(strays)
        ),
    ]
    from_file = (FILE, *sorted((layers.in_file - held - flags) | strays))
    return Applied(configuration.having(layers.flags, flags), from_file, gone, tuple(notes))


def keeping_ownership(state: FunctionState, found: Applied, layers: Layers) -> Applied:
    """Return the settings with function.yaml still recorded as the source of those that it has dropped.

    If a replay test holds the change, the function keeps these settings. They would otherwise count as set
    by hand, and the next deployment of the same file would not remove them.
    """
    dropped = (found.gone & frozenset(state.from_file)) - layers.unset
    return replace(found, from_file=(*found.from_file, *sorted(dropped)))


def without(state: FunctionState, found: Applied) -> FunctionState:
    """Return the state with where its settings come from, and without a handler or Jobs that are gone."""
    return replace(
        state,
        from_file=found.from_file,
        handler="" if HANDLER in found.gone else state.handler,
        jobs=None if JOBS in found.gone else state.jobs,
    )


def notes(state: FunctionState, event: FunctionEvent) -> tuple[str, ...]:
    """Return what an event's sender should know of the settings that it leads to."""
    layers = event.layers if isinstance(event, FunctionDeploy) else None
    before = NEW if state.is_gone else state.configuration
    return applied(state, before, layers).notes if layers else ()


def _names(configuration: Configuration, state: FunctionState) -> frozenset[str]:
    """Return the names of all that a function sets itself."""
    more = {HANDLER} if state.handler else set[str]()
    return configuration.settings | more | ({JOBS} if state.jobs else set())


def _value(configuration: Configuration, name: str) -> object:
    if name.startswith(VARIABLE):
        return configuration.by_name.get(name.removeprefix(VARIABLE))
    return getattr(configuration, name, None)


def _path(name: str) -> str:
    """Return where function.yaml has a setting, below `spec`."""
    return name if name.startswith(VARIABLE) else _PATHS.get(name) or spellings(name)[-1]


def _held(name: str) -> str:
    flag = f"--unset {name.removeprefix(VARIABLE)}" if name.startswith(VARIABLE) else _FLAGS.get(name)
    remedy = f"; use {flag} to apply the value in the file" if flag else ""
    return f"{_path(name)} was set outside {FILE} and overrides the value in the file{remedy}"
