"""Lists the declared scalar fields of function.yaml, parses them, and describes them as JSON Schema."""

import functools
import re
from typing import Any, Final

from automation.events.configuration import Configuration, Durable, FailureLimit, Public, RolloutPolicy
from automation.events.field_readers import Fields, without_none
from automation.events.job_limits import MAX_DEVICES, JobLimits
from automation.events.scalar_field import ScalarField, find_scalars
from automation.events.string_formats import Syntax

# These values are converted before they are stored, so no attribute declares them.
PUBLIC: Final = ScalarField(
    "http.public", bool, "Exposes the function on the internet, under the environment's domain."
)
CANARY_PERCENT: Final = ScalarField(
    "rollout.percent",
    (1, 99),
    "The percentage of traffic for a canary with a single step. It cannot be combined with `steps`.",
)
GPUS: Final = ScalarField("jobs.gpu", (0, MAX_DEVICES), "The number of NVIDIA GPUs.", default=0)

_OWNERS: Final = (Configuration, Durable, FailureLimit, JobLimits, Public, RolloutPolicy)
_STORED: Final = {field: name for owner in _OWNERS for name, field in find_scalars(owner).items()}
"""The name of the attribute that stores each field."""

SCALAR_FIELDS: Final = {field.path: field for field in (PUBLIC, CANARY_PERCENT, GPUS, *_STORED)}


@functools.cache
def list_names(section: str, *listed: str) -> tuple[str, ...]:
    """Return the names that a section allows, in snake case: `listed`, then its other scalar fields."""
    declared = (name for field in _list_fields(section) for name in field.names)
    return tuple(dict.fromkeys((*listed, *map(_to_snake_case, declared))))


def read_scalar(block: Fields, field: ScalarField) -> Any:
    """Return a field's value in its section, or None if it is absent or invalid."""
    names = tuple(dict.fromkeys(map(_to_snake_case, field.names)))
    if isinstance(field.allowed, tuple):
        return block.integer(*names, minimum=field.allowed[0], maximum=field.allowed[1])
    if isinstance(field.allowed, Syntax):
        return block.text(*names, syntax=field.allowed)
    return block.flag(*names) if block.has(*names) else None


def read_scalars(block: Fields, section: str) -> dict[str, Any]:
    """Return the values that a section sets, by the name of the attribute that stores each."""
    stored = (field for field in _list_fields(section) if field in _STORED)
    return without_none(**{_STORED[field]: read_scalar(block, field) for field in stored})


def describe_scalars(section: str) -> dict[str, dict[str, Any]]:
    """Return the JSON Schema of each scalar field of a section, by name and by alias."""
    return {name: _describe(field, name) for field in _list_fields(section) for name in field.names}


@functools.cache
def _list_fields(section: str) -> tuple[ScalarField, ...]:
    return tuple(field for field in SCALAR_FIELDS.values() if field.section == section)


@functools.cache
def _to_snake_case(name: str) -> str:
    return re.sub(r"[A-Z]", lambda match: f"_{match[0].lower()}", name)


def _describe(field: ScalarField, name: str) -> dict[str, Any]:
    is_alias = _to_snake_case(name) != _to_snake_case(field.names[0])
    annotations = {
        **({"default": field.default} if field.is_default_in_schema else {}),
        "description": f"An alias of `{field.names[0]}`." if is_alias else field.description,
    }
    if isinstance(field.allowed, tuple):
        return {"type": "integer", "minimum": field.allowed[0], "maximum": field.allowed[1], **annotations}
    if isinstance(field.allowed, Syntax):
        return {"type": "string", **annotations, "pattern": f"^{field.allowed.pattern}$"}
    return {"type": "boolean", **annotations}
