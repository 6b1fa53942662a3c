"""Parses Go durations, for Knative's annotations and Kaniko's flags."""

import re

_SECONDS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0}
_PART = r"([0-9]*\.?[0-9]+)(ms|s|m|h)"


def go_duration(text: str) -> float:
    """Parse a duration such as `1m30s` as seconds. Raises ValueError."""
    if not re.fullmatch(f"({_PART})+", text):
        raise ValueError(f"invalid duration {text!r}; expected numbers with ms, s, m or h, such as 1m30s")
    return sum(float(number) * _SECONDS[unit] for number, unit in re.findall(_PART, text))
