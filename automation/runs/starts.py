"""The start of an invocation as it is stored, and the summary of a function's cold starts. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from automation.api_types.runs import ColdStartsJson, StartupJson


@dataclass(frozen=True, kw_only=True)
class Start:
    """Whether an invocation waited for its instance to start, and for how long."""

    is_cold: bool
    began_at: int = 0
    """When the instance was requested, in milliseconds since the Unix epoch."""
    pod_ms: int = 0
    """The wait apart from the initialization: scheduling, the image pull, the containers and routing."""
    init_ms: int = 0
    """Time from the start of the process until it was ready."""
    imports_ms: int = 0
    """The part of the initialization that imported packages."""
    imports: tuple[tuple[str, int], ...] = ()
    """The slowest packages and their milliseconds, slowest first."""

    def to_stored(self) -> dict[str, Any]:
        """Return the fields to store."""
        return vars(self) if self.is_cold else {"is_cold": False}

    @classmethod
    def from_stored(cls, document: Mapping[str, Any] | None) -> Self | None:
        """Read the result of `to_stored`. Fields from later versions are ignored."""
        if document is None:
            return None
        known_fields = {name: value for name, value in document.items() if name in cls.__dataclass_fields__}
        return cls(**known_fields | {"imports": tuple(map(tuple, document.get("imports", ())))})

    def as_json(self) -> StartupJson:
        """Return the phases as JSON for the REST API."""
        return {
            "pod_ms": self.pod_ms,
            "init_ms": self.init_ms,
            "imports_ms": self.imports_ms,
            "slowest_imports": [{"name": name, "ms": ms} for name, ms in self.imports],
        }


WARM: Final = Start(is_cold=False)


def summarize_starts(invocations: Iterable[tuple[int | None, Start | None]]) -> ColdStartsJson:
    """Summarize the revision and the start of each invocation.

    The median is that of the newest revision with a cold start, so that it shows the effect of a change.
    """
    starts = list(invocations)
    cold = [(revision or 0, start) for revision, start in starts if start and start.is_cold]
    newest = max((revision for revision, _ in cold), default=0)
    fastest_first = sorted(
        (start for revision, start in cold if revision == newest),
        key=lambda start: start.pod_ms + start.init_ms,
    )
    unknown = sum(start is None for _, start in starts)
    return {
        "cold": len(cold),
        "warm": len(starts) - len(cold) - unknown,
        "unknown": unknown,
        "median": fastest_first[len(fastest_first) // 2].as_json() if cold else None,
        "median_revision": newest or None,
    }
