"""Arranges the runs that share a correlation ID as a tree. Pure.

An event names the event that caused it, and by default its source names the function that published it. A
synchronous invocation has neither, but it happens while its caller runs. Senders choose all of these values,
so they can be missing, ambiguous or circular.
"""

import datetime
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from automation.events.types import TYPE_PREFIX
from automation.runs.record import DURABLE, RUNNING, Run

_FUNCTION_SOURCE: Final = "io.knative.lambda/"
"""Precedes the function's name in the default source of its events."""
_SYNCHRONOUS: Final = f"{TYPE_PREFIX}invoke.sync"
_TIME_PRECISION: Final = datetime.timedelta(milliseconds=2)
"""Records have their end in whole milliseconds."""


@dataclass(frozen=True)
class TraceNode:
    """A run, and its place in the tree."""

    run: Run
    parent: str | None
    """ID of the run that caused it. None if no recorded run did."""
    depth: int
    is_ambiguous: bool = False
    """Whether another run or an outside caller could equally be its parent."""


def build_tree(runs: Iterable[Run]) -> list[TraceNode]:
    """Return each run once, followed by the runs that it caused. Siblings are ordered by their start."""
    ordered = sorted(runs, key=lambda run: (run.began_at, run.id))
    children = defaultdict[str | None, list[Run]](list)
    by_source = defaultdict[str, list[Run]](list)
    for run in ordered:
        for name in run.function.possible_names:
            by_source[_FUNCTION_SOURCE + name].append(run)
    ambiguous = set[str]()
    for run in ordered:
        parents = _find_parents(run, ordered, by_source.get(run.entry.event.source, ()))
        children[parents[-1].id if parents else None].append(run)
        if len(parents) > 1 or (parents and _may_have_been_waiting(parents[-1], run)):
            ambiguous.add(run.id)
    nodes: dict[str, TraceNode] = {}
    # No root leads to the runs of a cycle, so the earliest of them becomes one.
    for root in (*children[None], *ordered):
        pending = [TraceNode(root, None, 0)]
        while pending:
            node = pending.pop()
            if node.run.id not in nodes:
                nodes[node.run.id] = node
                pending += (
                    TraceNode(child, node.run.id, node.depth + 1, child.id in ambiguous)
                    for child in reversed(children[node.run.id])
                )
    return list(nodes.values())


def _find_parents(run: Run, ordered: Sequence[Run], senders: Sequence[Run]) -> list[Run]:
    """Return the runs that may have caused a run, in the order of their start.

    `senders` are the runs of the function in its event's source.
    """
    others, event = [other for other in ordered if other is not run], run.entry.event
    cause = next((entry.causation_id for entry in run.history if entry.causation_id), "")
    candidates = [other for other in senders if other is not run]
    if event.source.startswith("arn:"):  # A step of a durable run, whose ID ends the ARN.
        candidates = [other for other in others if event.source.endswith(f"/{other.id}")]
    elif cause:
        # Each subscriber of the causing event has a run with that event ID. The source tells them apart.
        has_default_source = event.source.startswith(_FUNCTION_SOURCE)
        candidates = [
            other for other in (candidates if has_default_source else others) if other.entry.event.id == cause
        ]
    elif not candidates and event.type == _SYNCHRONOUS:
        # The callers of the innermost caller enclose it too.
        callers = [other for other in others if _encloses(other, run)]
        return [caller for caller in callers if caller.function == callers[-1].function]
    earlier = [candidate for candidate in candidates if candidate.began_at <= run.began_at]
    # The clocks of two nodes can differ, so a parent may seem to start after its child.
    return earlier or candidates


def _may_have_been_waiting(parent: Run, run: Run) -> bool:
    """Return whether only their times link a run to a durable run, which also encloses its own waits."""
    event = run.entry.event
    return parent.kind == DURABLE and event.type == _SYNCHRONOUS and not event.source.startswith("arn:")


def _encloses(caller: Run, run: Run) -> bool:
    """Return whether a run could have made a synchronous invocation."""
    # Concurrent invocations of one function can enclose each other, and recursion is the rarer case.
    return (
        caller.function != run.function
        and caller.began_at - _TIME_PRECISION <= run.began_at
        and (caller.state == RUNNING or run.ended_at <= caller.ended_at + _TIME_PRECISION)
    )
