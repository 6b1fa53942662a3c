"""Index of the durable runs that have not ended, for limits, plans and deletions.

durable/open/{tenant}/{function}/{revision}/{run}   empty
durable/asking/{tenant}/{function}/{run}            empty: it waits for a callback or an unreachable revision
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final, NamedTuple

from automation.concurrency.listings import TenantKeys, first_keys_per_folder, tenant_prefixes
from automation.errors import Saturated
from automation.events.model import FunctionId
from automation.ports import ObjectStore
from components.naming import DURABLE_RUNS
from components.settings.approval_rules import MAX_RUNS
from kn_common.system import REAL, System

_JSON: Final = "application/json"

OPEN: Final = DURABLE_RUNS + "open/"
ASKING: Final = DURABLE_RUNS + "asking/"
TENANT_KEYS: Final = (TenantKeys(OPEN), TenantKeys(ASKING))
MAX_OPEN_RUNS: Final = MAX_RUNS
"""Maximum number of open runs of one function."""
COUNT_CACHE_SECONDS: Final = 5.0
"""Minimum time for which a count is cached."""
_RECOUNT_GROWTH: Final = 1.01
"""Growth by this replica's starts at which it counts again. A start thus lists 100 keys on average."""


class OpenRun(NamedTuple):
    """A run that has not ended."""

    revision: int
    run: str


class OpenRuns:
    """The index of open runs. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, system: System = REAL) -> None:
        self._system = system
        self._objects = objects
        self._counts: dict[FunctionId, tuple[float, int, int]] = {}
        """When each function's runs were listed, their number, and that number with the starts since."""

    def add(self, function: FunctionId, open_run: OpenRun) -> None:
        """Add a run that has started."""
        self._objects.put(_open_key(function, open_run), b"", "application/json")
        if function in self._counts:
            at, listed, count = self._counts[function]
            self._counts[function] = at, listed, count + 1

    def remove(self, function: FunctionId, open_run: OpenRun) -> None:
        """Remove a run that has ended."""
        self._objects.delete(_open_key(function, open_run))

    def list_for(self, function: FunctionId) -> list[OpenRun]:
        """Return the open runs of a function. Concurrent starts can exceed MAX_OPEN_RUNS slightly."""
        keys = self._objects.keys(_open_folder(function))
        parts = (key.removeprefix(_open_folder(function)).split("/") for key in keys)
        return [OpenRun(int(revision), run) for revision, run in parts]

    def set_awaiting_callback(self, function: FunctionId, run: str, *, asks: bool) -> None:
        """Record whether a run waits for a callback."""
        if asks:
            self._objects.put(f"{ASKING}{function}/{run}", b"", _JSON)
        else:
            self._objects.delete(f"{ASKING}{function}/{run}")

    def awaiting_callback(self, scope: FunctionId | str, limit: int) -> dict[FunctionId, list[str]]:
        """Return up to `limit` runs that wait for a callback, of one function or of each in a scope."""
        runs: dict[FunctionId, list[str]] = {}
        for prefix in tenant_prefixes(ASKING, scope) if isinstance(scope, str) else [f"{ASKING}{scope}/"]:
            for key in first_keys_per_folder(self._objects, prefix, limit):
                tenant, name, run = key.removeprefix(ASKING).split("/")
                runs.setdefault(FunctionId(tenant, name), []).append(run)
        return runs

    def counts(self, function: FunctionId) -> Mapping[int, int]:
        """Return the number of open runs by revision."""
        return Counter(open_run.revision for open_run in self.list_for(function))

    def revisions(self, function: FunctionId) -> frozenset[int]:
        """Return the revisions that have open runs. Costs one request per revision."""
        folder, numbers, after = _open_folder(function), set[int](), ""
        while key := next(self._objects.keys(folder, after), None):
            number = key.removeprefix(folder).partition("/")[0]
            numbers.add(int(number))
            after = f"{folder}{number}/~"  # sorts after all of its run IDs
        return frozenset(numbers)

    def list_functions(self, tenant: str) -> set[FunctionId]:
        """Return the functions that have open runs, in all stages of a tenant."""
        return {
            FunctionId(*key.removeprefix(OPEN).split("/")[:2])
            for prefix in tenant_prefixes(OPEN, tenant)
            for key in first_keys_per_folder(self._objects, prefix, 1)
        }

    def require_capacity(self, function: FunctionId) -> None:
        """Raise Saturated if a function has reached its limit of open runs."""
        at, listed, count = self._counts.get(function, (0.0, 0, 0))
        has_grown = count >= min(listed * _RECOUNT_GROWTH, MAX_OPEN_RUNS)
        if has_grown and self._system.monotonic() - at > COUNT_CACHE_SECONDS:
            count = len(self.list_for(function))
            self._counts[function] = self._system.monotonic(), count, count
        if count >= MAX_OPEN_RUNS:
            raise Saturated(f"{function} has {MAX_OPEN_RUNS} unfinished runs, which is the limit")


def _open_folder(function: FunctionId) -> str:
    return f"{OPEN}{function.third_party_id}/{function.parser_id}/"


def _open_key(function: FunctionId, open_run: OpenRun) -> str:
    return f"{_open_folder(function)}{open_run.revision}/{open_run.run}"


def parse_run_id(key: str) -> str:
    """Return the run of a key below OPEN."""
    return key.rpartition("/")[2]
