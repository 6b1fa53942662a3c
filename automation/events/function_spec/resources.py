"""Parses `spec.resources`, and quantities of CPU and memory."""

from collections.abc import Callable
from math import ceil
from typing import Any, Final

from automation.events.field_readers import Fields, as_integer, reject_unknown_fields, section
from automation.events.string_formats import Syntax, matching
from kn_common import quantities

CPU: Final = matching(
    r"[1-9][0-9]{0,6}m|(?![0.]+\Z)[0-9]{1,3}(\.[0-9]{1,3})?", "a CPU quantity such as 250m or 1.5"
)

MEMORY: Final = matching(
    r"[1-9][0-9]{0,12}(Ki|Mi|Gi|k|M|G)?|(?!0\.0+[MG])[0-9]{1,4}\.[0-9]{1,3}(Mi|Gi|M|G)",
    "a memory quantity such as 256Mi or 1Gi",
)

_SMALLER_UNITS: Final = {"Gi": (1024, "Mi"), "Mi": (1024, "Ki"), "G": (1000, "M"), "M": (1000, "k")}

_MIN_MEMORY_BYTES: Final = 2**20
"""A smaller limit indicates a missing unit."""


def requests_and_limits(resources: Fields) -> dict[str, Any]:
    """Return the configuration fields for a container's resource requests and limits."""
    reject_unknown_fields(resources, "spec.resources", "requests", "limits")
    values = {}
    for name, suffix in (("requests", "request"), ("limits", "limit")):
        block = section(resources, name, "cpu", "memory")
        values[f"cpu_{suffix}"] = quantity(block, "cpu", CPU, format_cpu)
        values[f"memory_{suffix}"] = quantity(block, "memory", MEMORY, format_memory)
    for resource in ("cpu", "memory"):
        request, resource_limit = values[f"{resource}_request"], values[f"{resource}_limit"]
        if request and resource_limit and quantities.number(request) > quantities.number(resource_limit):
            resources.add_problem(
                f"spec.resources.requests.{resource}", f"{request} is greater than the limit {resource_limit}"
            )
    limit = values["memory_limit"]
    if limit and quantities.number(limit) < _MIN_MEMORY_BYTES:
        problem = f"{limit} is only {quantities.number(limit):.0f} bytes; add a unit, such as 512Mi"
        resources.add_problem("spec.resources.limits.memory", problem)
    return values


def quantity(block: Fields, name: str, syntax: Syntax, format_number: Callable[[float], str | None]) -> str:
    """Return a quantity or an empty string. As in Kubernetes, a plain number is a quantity."""
    value = block.value(name)
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return (is_number and format_number(value)) or _without_fraction(block.text(name, syntax=syntax) or "")


def _without_fraction(quantity: str) -> str:
    """Convert a fractional quantity to the next smaller unit, such as 1.5Gi to 1536Mi."""
    number, unit = quantity.rstrip("GMi"), quantity.lstrip("0123456789.")
    if "." not in number or unit not in _SMALLER_UNITS:
        return quantity
    factor, smaller = _SMALLER_UNITS[unit]
    return f"{ceil(round(float(number) * factor, 3))}{smaller}"


def format_cpu(number: float) -> str | None:
    """Format a number of cores as a quantity. Return None if it is out of range."""
    return f"{number:.3f}".rstrip("0").removesuffix(".") if 0.001 <= number <= 999 else None


def format_memory(number: float) -> str | None:
    """Format a number of bytes as a quantity. Return None if it is out of range."""
    size = as_integer(number)
    return str(size) if size is not None and 1 <= size < 10**13 else None
