"""Finds the runs of a trace: those of one tenant that share a correlation ID.

Senders choose correlation IDs. A trace across tenants would let one tenant add runs to another's trace.
"""

from dataclasses import dataclass
from typing import Final

from automation.function_stacks.function_list import FunctionList
from automation.runs.invocation_history import InvocationHistory
from automation.runs.record import Run
from automation.runs.store import MAX_LIMIT, Query, RunStore

MAX_FUNCTIONS: Final = 50
"""Number of functions whose invocation history is searched. Each history has up to 1 MiB."""
MAX_RUNS: Final = 200


@dataclass(frozen=True)
class Trace:
    """The runs of a trace, without event data."""

    runs: list[Run]
    is_complete: bool
    """False if a limit on functions or runs was reached."""


def find_trace(run: Run, functions: FunctionList, store: RunStore, history: InvocationHistory) -> Trace:
    """Return the trace that contains a run. Raises PlatformError."""
    tenant, correlation_id = run.function.third_party_id, run.entry.correlation_id
    if not correlation_id:
        return Trace([run], is_complete=True)
    listed = functions.ids(tenant, skip_unreadable=True)
    searched = [function for function in listed if function.third_party_id == tenant]
    has_more_functions = len(searched) > MAX_FUNCTIONS
    if has_more_functions:
        searched = list(history.list_recently_invoked(Query(third_party_id=tenant), MAX_FUNCTIONS)[0])
    invocations = history.read_as_runs(searched, correlation_id, with_data=False)
    recorded = store.page(Query(third_party_id=tenant, correlation_id=correlation_id, limit=MAX_LIMIT))
    # A failed invocation is in both. Its run has all attempts.
    by_event = {
        found.entry.run_id: found
        for found in (*invocations, *recorded.runs)
        if found.function.third_party_id == tenant  # The lists of a tenant include its stages.
    }
    selected = by_event.pop(run.entry.run_id, run)
    others = sorted(by_event.values(), key=lambda found: found.began_at)
    is_truncated = has_more_functions or bool(recorded.after) or len(others) >= MAX_RUNS
    return Trace([selected, *others[: MAX_RUNS - 1]], is_complete=not is_truncated)
