"""The entries of a run's journal. Their kinds are stored, so the values must not change.

Entries that earlier releases wrote must still produce the same state.
"""

import json
from typing import Any, Final, NamedTuple

from automation.durable.operations import Json

BEGUN: Final = "begun"
CALLED: Final = "called"
"""An invocation starts. It supersedes any earlier one that has not ended."""
CONFIRMED: Final = "confirmed"
"""The function is about to start an invocation that arrived late. This renews its lease."""
CHECKPOINT: Final = "checkpoint"
ANSWERED: Final = "answered"
"""An invocation ended with `output` or `error`."""
UNREACHED: Final = "unreached"
"""An invocation did not reach the function."""
DETACHED: Final = "detached"
"""An invocation no longer depends on its replica. Its function reports the result, or it times out."""
CALLBACK_ANSWERED: Final = "callback"
INVOKED: Final = "invoked"
"""A chained invocation has ended."""
MOVED: Final = "moved"
"""The run continues on another revision."""
STOPPED_BY: Final = "stopped"
FENCED: Final = "fenced"
"""A no-op entry. It uses the next number, so that a write that is still in flight is rejected."""
REPORTED: Final = "told"
"""The result was delivered to all its consumers."""


class Entry(NamedTuple):
    """One entry of a journal."""

    kind: str
    at: float
    """Time in seconds since 1970."""
    data: Json

    def dumps(self) -> bytes:
        """Serialize the entry as JSON."""
        return json.dumps({"kind": self.kind, "at": self.at, **self.data}, ensure_ascii=False).encode(
            "utf-8", "surrogatepass"
        )

    @classmethod
    def loads(cls, text: bytes) -> "Entry":
        """Parse an entry."""
        data: dict[str, Any] = json.loads(text.decode("utf-8", "surrogatepass"))
        return cls(data.pop("kind"), data.pop("at"), data)
