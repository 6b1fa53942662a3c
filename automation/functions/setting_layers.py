"""A function's settings in two layers: function.yaml, and the flags that override it.

A setting that is removed from function.yaml is removed from the function. A setting from a flag stays until
it is unset. A spec therefore records the names of the settings from its last function.yaml.
`kn-lambda deploy` sends the two layers separately. With `useFunctionYaml`, the control plane reads the file,
and the event's own settings count as flags. Other events set only the fields that they contain.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from automation.events.configuration import EMPTY_CONFIGURATION, ENV_PREFIX, INPUT_FORMATS, Layers
from automation.events.function_spec.aliases import to_documented_name
from automation.events.function_spec.layers import SETTING_PATHS
from automation.events.model import FunctionDeploy, FunctionId
from automation.functions.spec import Spec
from automation.source import protocols
from components.manifests.function import COMMAND_PREFIX

FILE: Final = "function.yaml"
"""The first item of `from_file`, so that an empty list means that no file was deployed yet."""
HANDLER: Final = "handler"
JOBS: Final = "jobs"
RUNTIME: Final = "runtime"
_NEVER_REMOVED: Final = frozenset(ENV_PREFIX + name for name in INPUT_FORMATS)
"""These settings are never removed, because the function's code relies on them."""
_FLAGS: Final[Mapping[str, str]] = {
    "min_scale": "--min auto",
    "max_scale": "--max auto",
    HANDLER: "--handler auto",
    RUNTIME: "--runtime auto",
}


@dataclass(frozen=True)
class AppliedSettings:
    """A function's spec after an event, with notes for the user."""

    spec: Spec
    gone: frozenset[str] = frozenset()
    """Names of the settings that were removed."""
    notes: tuple[str, ...] = ()
    runtime: str | None = None
    """The runtime that is asked for. None lets the build choose one."""


def apply_settings(before: Spec, event: FunctionDeploy) -> AppliedSettings:
    """Return the spec with an event's settings. The runtime is recorded once the code is read."""
    spec = replace(
        before,
        handler=before.handler if event.handler is None else event.handler,
        jobs=before.jobs if event.keeps_jobs else event.jobs,
    )
    if event.layers is None:
        configuration = before.configuration.with_fields_from(event.configuration, event.specified_fields)
        applied = _apply_archived_file(replace(spec, configuration=configuration), event)
    else:
        applied = _apply_layers(before, spec, event.layers, event.function)
    if HANDLER in applied.gone and event.handler is None:
        applied = replace(applied, spec=replace(applied.spec, handler=""))
    if JOBS in applied.gone and event.keeps_jobs:
        applied = replace(applied, spec=replace(applied.spec, jobs=None))
    is_built = event.has_source and not event.image
    return _apply_runtime(applied, event, event.layers) if is_built and event.layers else applied


def list_file_settings(overrides: FunctionDeploy, merged: FunctionDeploy) -> frozenset[str]:
    """Return the names of the settings that function.yaml has added to an event."""
    own, combined = _to_spec(overrides), _to_spec(merged)
    overridden = {name for name in _setting_names(own) if _value(own, name) == _value(combined, name)}
    return _setting_names(combined) - overridden


def list_lost_settings(before: Spec, after: Spec, *, only_from_file: bool = False) -> list[str]:
    """Return the paths in function.yaml of the settings that only the first spec has."""
    lost = _setting_names(before) - _setting_names(after) - _NEVER_REMOVED
    return sorted(_path(name, before) for name in lost if name in before.from_file or not only_from_file)


def _to_spec(event: FunctionDeploy) -> Spec:
    return Spec(configuration=event.configuration, handler=event.handler, jobs=event.jobs)


def _apply_archived_file(spec: Spec, event: FunctionDeploy) -> AppliedSettings:
    """Record the settings of the code's function.yaml, and remove those that it no longer has."""
    if event.manifest_settings is None:
        return AppliedSettings(spec, runtime=event.runtime)
    owned = _setting_names(spec).intersection(spec.from_file)
    omitted, sections = owned - _setting_names(_to_spec(event)) - _NEVER_REMOVED, event.manifest_sections
    # A file that cannot set a section must not remove what a trusted file has put there.
    removed = frozenset(name for name in omitted if sections is None or _find_section(name, spec) in sections)
    spec = replace(
        spec,
        configuration=spec.configuration.with_settings_from(EMPTY_CONFIGURATION, removed),
        from_file=(FILE, *sorted(event.manifest_settings | (omitted - removed))),
    )
    return AppliedSettings(spec, removed, runtime=event.runtime)


def _apply_runtime(applied: AppliedSettings, event: FunctionDeploy, layers: Layers) -> AppliedSettings:
    """Return the settings with the runtime. Unlike other settings, it stays when nothing sets it any more."""
    current, is_set = applied.spec.runtime or "", RUNTIME in layers.by_flags
    is_kept = applied.spec.is_runtime_from_flag and RUNTIME not in layers.unset
    applied = replace(applied, spec=replace(applied.spec, is_runtime_from_flag=is_set or is_kept))
    is_same_language = current.startswith(event.language or "")
    if is_kept and not is_set and is_same_language and event.runtime not in (None, current):
        note = _override_note(RUNTIME, applied.spec, event.function)
        return replace(applied, runtime=current, notes=(*applied.notes, note))
    return replace(applied, runtime=event.runtime, gone=applied.gone | (layers.unset & {RUNTIME}))


def _apply_layers(before: Spec, spec: Spec, layers: Layers, function: FunctionId) -> AppliedSettings:
    """Apply function.yaml and flags. `spec` already has the event's handler and Job limits."""
    current, flags = _setting_names(before), layers.by_flags
    owned = frozenset(before.from_file) & current
    if layers.in_file is None:  # function.yaml was not read
        configuration = before.configuration.with_settings_from(EMPTY_CONFIGURATION, layers.unset)
        configuration = configuration.with_settings_from(layers.flags, flags)
        from_file = tuple(name for name in before.from_file if name not in flags | layers.unset)
        return AppliedSettings(replace(spec, configuration=configuration, from_file=from_file), layers.unset)
    in_file = replace(spec, configuration=layers.file)
    set_by_flags = current - owned if before.from_file else frozenset[str]()
    overridden = frozenset(
        name
        for name in (layers.in_file & set_by_flags) - flags - layers.unset
        if _value(before, name) != _value(in_file, name)
    )
    removed = (owned - layers.in_file - flags - _NEVER_REMOVED) | (layers.unset - layers.in_file)
    configuration = before.configuration.with_settings_from(EMPTY_CONFIGURATION, removed).with_settings_from(
        layers.file, layers.in_file - overridden
    )
    # Before the first function.yaml, the source of settings was not recorded. Warn now, and let the next
    # deployment decide.
    is_first = bool(layers.in_file) and not before.from_file
    unowned = (
        current - layers.in_file - flags - layers.unset - _NEVER_REMOVED if is_first else frozenset[str]()
    )
    notes = [
        *(
            f"{_path(name, before)} is removed because it is no longer in {FILE}"
            for name in sorted(removed - layers.unset)
        ),
        *(_override_note(name, before, function) for name in sorted(overridden)),
        *(
            f"{_path(name, before)} is set but is not in {FILE}: the next deployment will remove it unless "
            "the file or a flag sets it"
            for name in sorted(unowned)
        ),
    ]
    spec = replace(
        spec,
        configuration=configuration.with_settings_from(layers.flags, flags),
        handler=before.handler if HANDLER in overridden else spec.handler,
        from_file=(FILE, *sorted((layers.in_file - overridden - flags) | unowned)),
    )
    return AppliedSettings(spec, removed, tuple(notes))


def _setting_names(spec: Spec) -> frozenset[str]:
    """Return the names of all settings that a function sets explicitly."""
    handler = {HANDLER} if spec.handler else set[str]()
    return spec.configuration.settings | handler | ({JOBS} if spec.jobs else set())


def _value(spec: Spec, name: str) -> object:
    if name.startswith(ENV_PREFIX):
        return spec.configuration.by_name.get(name.removeprefix(ENV_PREFIX))
    return spec.handler if name == HANDLER else getattr(spec.configuration, name, None)


def _path(name: str, spec: Spec) -> str:
    """Return the path in function.yaml of a function's setting, relative to `spec`."""
    if name == HANDLER and (spec.handler or "").startswith(COMMAND_PREFIX):
        return "runtime.command"
    if name == HANDLER and protocols.parse_setting(spec.handler or "")[0]:
        return "runtime.protocol"
    return name if name.startswith(ENV_PREFIX) else SETTING_PATHS[name]


def _find_section(name: str, spec: Spec) -> str:
    """Return the section of function.yaml that a file needs in order to set a setting."""
    if name.startswith(ENV_PREFIX) and not isinstance(_value(spec, name), str):
        return "secrets"
    return to_documented_name(_path(name, spec).partition(".")[0])


def _override_note(name: str, spec: Spec, function: FunctionId) -> str:
    path = _path(name, spec)
    key = name.removeprefix(ENV_PREFIX) if name.startswith(ENV_PREFIX) else f"spec.{path}"
    return (
        f"{path} was set outside {FILE} and overrides the value in the file (CLI: to apply that value, "
        f"run `kn-lambda deploy FOLDER --name {function} {_FLAGS.get(name, f'--unset {key}')}`)"
    )
