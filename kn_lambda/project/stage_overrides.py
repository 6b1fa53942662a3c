"""Selects the entries of `stages` in function.yaml that apply to a stage, and merges them into `spec`."""

import re
from collections.abc import Collection, Iterator, Mapping
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Any, Final

from components.stages import PRODUCTION, WILDCARD, is_stage
from kn_lambda.project.spec_variables import variables_as_list, variables_of
from kn_lambda.similar_names import resembles_production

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
_NEAR_MISS_RATIO: Final = 0.75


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


def suggest_key(keys: Collection[str], stage: str) -> str:
    """Return the key that a stage without overrides of its own may be a misspelling of, or ""."""
    if stage in ("", PRODUCTION) or set(select_keys(keys, stage)) - {WILDCARD}:
        return ""
    if resembles_production(stage):
        return PRODUCTION if PRODUCTION in keys else ""
    names = [key for key in keys if WILDCARD not in key]
    matches = get_close_matches(stage, names, 1, _NEAR_MISS_RATIO) or [
        key
        for key in keys
        if key != WILDCARD
        and (key.startswith(stage) or fnmatchcase(stage.replace("-", ""), key.replace("-", "")))
    ]
    return matches[0] if matches else ""


def find_unapplied_keys(keys: Collection[str], stage: str) -> Iterator[tuple[str, str]]:
    """Yield the keys that look as if they applied to a stage but do not, each with the reason."""
    applied = select_keys(keys, stage)
    for key in (key for key in keys if key not in applied):
        if key == "default":
            if not applied:
                yield (
                    key,
                    f'applies only to a stage named default; use spec, or "{WILDCARD}" for other stages',
                )
        elif not (stage or applied):
            literal = key.strip(f"{WILDCARD}-")
            if literal == PRODUCTION or resembles_production(literal):
                yield key, f"does not apply to {PRODUCTION}; if it should, rename it to {PRODUCTION}"


def find_dropped_secrets(spec: Mapping[str, Any], override: Mapping[str, Any]) -> list[str]:
    """Return the inherited secrets that an override's list omits, unless its `env` has them."""
    if not override.get("secrets"):
        return []
    mentioned = {*override["secrets"], *variables_of(override.get("env"))}
    return [key for key in spec.get("secrets") or () if key not in mentioned]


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
