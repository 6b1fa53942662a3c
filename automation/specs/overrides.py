"""Selects the entries of `stages` in function.yaml that apply to a stage, and merges them into `spec`."""

import re
from collections.abc import Collection, Mapping
from fnmatch import fnmatchcase
from typing import Any, Final

from automation.specs.variables import variables_as_list, variables_of
from components.naming.stages import PRODUCTION, WILDCARD, is_stage

_ALIASES: Final = {
    "answers": "emits",
    "calls": "history",
    "force_rebuild": "force",
    "max_scale": "max_replicas",
    "may_circle": "allow_loop",
    "min_scale": "min_replicas",
    "minio": "s3",
    "target": "target_concurrency",
    "try": "replay_test",
}
"""Other names of fields under `spec`. An override replaces a field under any of its names."""


def is_stage_key(key: str) -> bool:
    """Return whether a key of `stages` is a stage name, or a pattern that some stage can match."""
    return is_stage(key.replace(WILDCARD, "x"))


def select_keys(keys: Collection[str], stage: str) -> list[str]:
    """Return the keys that apply to a stage, in the order of merging. An empty stage means production.

    No pattern matches production, so that a pattern such as `pr*` cannot change it by accident.
    """
    name = stage or PRODUCTION
    patterns = [key for key in keys if key != name and name != PRODUCTION and fnmatchcase(name, key)]
    return [*patterns, *([name] if name in keys else [])]


def apply_override(spec: Mapping[str, Any], override: Mapping[str, Any]) -> dict[str, Any]:
    """Return a spec with an override. Mappings merge, null removes a field, and other values replace it.

    Variables merge by name. A name that the override has in `env` leaves `secrets`, and the reverse.
    """
    merged = _merge(spec, {field: value for field, value in override.items() if field != "env"})
    inherited = {} if override.get("env", {}) is None else variables_of(spec.get("env"))
    changes = variables_of(override.get("env"))
    removed = {*(override.get("secrets") or ()), *(name for name, value in changes.items() if value is None)}
    variables = {name: value for name, value in (inherited | changes).items() if name not in removed}
    if "env" in merged or variables:
        merged["env"] = variables_as_list(variables)
    if merged.get("secrets"):
        merged["secrets"] = [key for key in merged["secrets"] if key not in changes]
    return merged


def to_snake_case(name: str) -> str:
    """Return the other spelling that the control plane accepts for a field in camel case."""
    return re.sub(r"[A-Z]", lambda match: f"_{match[0].lower()}", name)


def _merge(base: Mapping[str, Any], override: Mapping[str, Any]) -> dict[str, Any]:
    inherited = {_normalize(field): value for field, value in base.items()}
    overridden = set(map(_normalize, override))
    merged = {field: value for field, value in base.items() if _normalize(field) not in overridden}
    for field, value in override.items():
        if isinstance(value, Mapping):
            previous = inherited.get(_normalize(field))
            merged[field] = _merge(previous if isinstance(previous, Mapping) else {}, value)
        elif value is not None:
            merged[field] = value
    return merged


def _normalize(field: str) -> str:
    name = to_snake_case(field)
    return _ALIASES.get(name, name)
