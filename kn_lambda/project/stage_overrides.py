"""Finds likely mistakes in the entries of `stages` in function.yaml."""

from collections.abc import Collection, Iterator, Mapping
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Any, Final

from automation.specs.overrides import select_keys
from automation.specs.variables import variables_of
from components.naming.stages import PRODUCTION, WILDCARD
from kn_lambda.similar_names import resembles_production

_NEAR_MISS_RATIO: Final = 0.75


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
