"""Parses durations as seconds: in Go's format, and in that of the platform's own commands and routes."""

import math
import re
from typing import Final

_GO_UNITS: Final = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600}
_GO_PART: Final = rf"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)({'|'.join(_GO_UNITS)})"
_UNITS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86_400}


def parse_go_duration(text: str) -> float:
    """Parse a duration such as `1h30m` or `500ms`. Raises ValueError."""
    if not re.fullmatch(f"({_GO_PART})+", text):
        raise ValueError(f"{text!r} is not a duration: expected numbers with units, such as '90s' or '1h30m'")
    total = math.fsum(float(number) * _GO_UNITS[unit] for number, unit in re.findall(_GO_PART, text))
    return int(total) if total.is_integer() else total


def parse_period(text: str) -> int | None:
    """Parse a whole number with s, m, h or d. Return None for anything else."""
    match = re.fullmatch("([0-9]{1,9})([smhd])", text)
    return int(match[1]) * _UNITS[match[2]] if match else None
