"""Stops a chain of events in which one function recurs too often.

A limit on the length alone does not end a loop that branches: with two events per invocation, it would apply
after 2^100 invocations.
"""

from collections.abc import Mapping, Sequence

from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from automation.invocations.chains import MAX_RECURRENCES, Chain, link_of
from automation.invocations.event_routes import parse_event_types
from automation.invocations.subscribers import Subscription


class LoopStopped(InvalidEvent):
    """An event was not delivered to the subscribers that recur too often in its chain."""

    def __init__(self, functions: Sequence[FunctionId]) -> None:
        super().__init__(
            f"{', '.join(map(str, functions))} was not invoked: it has run {MAX_RECURRENCES} times in this "
            "chain of events, which is a loop; end the loop, or set spec.emits and spec.allowLoop in "
            "function.yaml"
        )


def find_looping(
    attributes: Mapping[str, str],
    functions: Sequence[FunctionId],
    subscriptions: Mapping[FunctionId, Subscription],
) -> list[FunctionId]:
    """Return the subscribers that recur too often. As in a deployment, one function can allow a loop."""
    chain = Chain.of(attributes)
    recurring = [function for function in functions if chain.count(function) >= MAX_RECURRENCES]
    if not recurring:
        return []
    allowed = {
        link_of(function)
        for function, subscription in subscriptions.items()
        if subscription.answers and parse_event_types(subscription.on, subscription.answers).may_circle
    }
    return [function for function in recurring if chain.count(function, allowed) >= MAX_RECURRENCES]
