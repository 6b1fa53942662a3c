"""The result of a check."""

import enum
from dataclasses import dataclass


class State(enum.StrEnum):
    """Outcome of a check."""

    OK = "ok"
    NOTE = "note"
    """A recommendation. The environment works without it."""
    MISSING = "missing"


@dataclass(frozen=True)
class Finding:
    """Subject, outcome, details and remedy of a check."""

    name: str
    state: State
    found: str
    remedy: str = ""
    """How to fix the problem, usually a command. Empty if no action is needed."""
