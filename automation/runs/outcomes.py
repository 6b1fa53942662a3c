"""Reads how a function's revisions handled their recent invocations, as evidence for a rollback."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.events.model import FunctionId
from automation.functions.rollback_evidence import Outcome, count_outcomes
from automation.runs.invocation_history import InvocationHistory
from automation.runs.record import CALL
from automation.runs.store import Query, RunStore
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import REAL, System

CACHE_SECONDS: Final = 30.0
"""How long lists reuse a function's outcomes."""


class OutcomeQuery(NamedTuple):
    """Selects the outcomes of one function."""

    function: FunctionId
    revision: int
    """The newest revision. Outcomes that were cached before it was deployed are not reused."""
    run_kinds: frozenset[str]


class RecentOutcomes:
    """Reads a function's invocation history, or one page of its runs. Use it from one event loop only."""

    def __init__(self, history: InvocationHistory, runs: RunStore, system: System = REAL) -> None:
        self._history = history
        self._runs = runs
        self._readers = BoundedExecutor(what="invocation histories are being read", system=system)
        self._cache = ExpiringCache[OutcomeQuery, Mapping[Outcome, int]](CACHE_SECONDS, system)

    async def count(self, query: OutcomeQuery, *, fresh: bool) -> Mapping[Outcome, int]:
        """Return the counts of the outcomes, which may be cached unless `fresh` is set.

        Raises PlatformError.
        """
        if fresh or (outcomes := self._cache.get(query)) is None:
            outcomes = await self._readers.run(lambda: self._read(query), requester(query.function.owner))
            self._cache.put(query, outcomes)
        return outcomes

    def close(self) -> None:
        """Stop accepting requests."""
        self._readers.close()

    def _read(self, query: OutcomeQuery) -> Mapping[Outcome, int]:
        function, kinds = query.function, query.run_kinds
        runs = self._history.read_as_runs([function], "", with_data=False) if CALL in kinds else []
        if kinds - {CALL}:  # Jobs and durable runs are not in the invocation history.
            runs += (run for run in self._runs.page(Query(**vars(function))).runs if run.kind != CALL)
        return count_outcomes(run.as_json() for run in runs)
