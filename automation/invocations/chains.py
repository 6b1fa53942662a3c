"""Tracks the chain of invocations that led to an event, so that a loop can be stopped. Pure.

Each start event extends the chain, and the runtime wrappers copy it to the events that the handler emits or
returns. `hops` has its length. `lambdachain` has a short hash of each function in it.
"""

import functools
import hashlib
from collections.abc import Container, Mapping
from itertools import takewhile
from typing import Final, NamedTuple, Self

from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from automation.events.outcome_events import FAILURE_TYPES, WILL_REPLAY

HOPS: Final = "hops"
CHAIN: Final = "lambdachain"
CHAIN_ATTRIBUTES: Final = (HOPS, CHAIN)

MAX_HOPS: Final = 100
"""Maximum length of a chain. The RabbitMQ Broker never stops a loop by itself."""
MAX_RECURRENCES: Final = 8
"""How often one function may run in a chain. If it publishes two events each time, it runs 255 times."""
_AFTER_FAILURE: Final = "failure"
"""Follows the link of a function that was invoked for the failure of another."""


class Chain(NamedTuple):
    """The invocations that led to an event."""

    hops: int
    links: tuple[str, ...]
    """The `link_of` each invoked function, oldest first. Images from before 0.3.0 drop them."""

    @classmethod
    def of(cls, attributes: Mapping[str, str]) -> Self:
        """Read an event's chain. An invalid number counts as 0."""
        number, links = attributes.get(HOPS, ""), attributes.get(CHAIN, "")
        hops = int(number) if number.isascii() and number.isdecimal() and len(number) < 9 else 0
        return cls(hops, tuple(links.split(".")[-MAX_HOPS:]) if links else ())

    @property
    def may_be_loop(self) -> bool:
        """Whether the control plane must inspect the chain. The consumer extends all others itself."""
        return self.hops >= MAX_HOPS or len(set(self.links)) < len(self.links)

    def count(self, function: FunctionId, allowed_links: Container[str] = ()) -> int:
        """Return how often a function has run since the chain last passed one that allows loops."""
        recent = takewhile(lambda link: link not in allowed_links, reversed(self.links))
        return [*recent].count(link_of(function))

    def attributes(self) -> dict[str, str]:
        """Return the attributes that carry the chain."""
        return {HOPS: str(self.hops), CHAIN: ".".join(self.links)}


@functools.lru_cache(maxsize=10_000)
def link_of(function: FunctionId) -> str:
    """Return what stands for a function in a chain."""
    return hashlib.sha256(str(function).encode(errors="replace")).hexdigest()[:8]


def extend_chain(function: FunctionId, attributes: Mapping[str, str]) -> dict[str, str]:
    """Return the chain's attributes for an event's delivery to a function. Raises InvalidEvent."""
    chain = Chain.of(attributes)
    if chain.hops >= MAX_HOPS:
        raise InvalidEvent(describe_long_chain(function, attributes))
    marks = (_AFTER_FAILURE,) if attributes["type"] in FAILURE_TYPES else ()
    return Chain(chain.hops + 1, (*chain.links, link_of(function), *marks)).attributes()


def describe_long_chain(function: FunctionId, attributes: Mapping[str, str]) -> str:
    """Return why a function does not get an event whose chain has reached MAX_HOPS."""
    return (
        f"{function} was not invoked: this event of type {attributes['type']} follows a chain of "
        f"{Chain.of(attributes).hops} invocations, which may be a loop"
    )


def is_secondary_failure(attributes: Mapping[str, str]) -> bool:
    """Return whether an event says that the handling of a failure has failed, which could repeat forever.

    The event of a dead letter also counts further down the chain. It comes again after each replay, so such a
    loop would branch.
    """
    if attributes["type"] not in FAILURE_TYPES:
        return False
    links = Chain.of({name: str(attributes.get(name, "")) for name in CHAIN_ATTRIBUTES}).links
    return _AFTER_FAILURE in (links if WILL_REPLAY in attributes else links[-1:])
