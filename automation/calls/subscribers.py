"""Which functions take which events of others, and what follows from their answers."""

import functools
import json
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, Protocol

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.field_readers import third_party_of
from automation.events.filters import Filter
from automation.events.model import FunctionId
from automation.events.parser import is_foreign
from automation.events.triggers import matcher, types_of
from automation.events.types import NEWER, PING
from components.manifests.function import START_EVENT
from components.manifests.schedule import OURS
from state_storage.system import REAL, System

# Finds the functions that an event starts, by their `on:`. Pure but for the table, which others replace.
#
# A function takes events of its own third party, and of the sources that the environment shares. The
# platform's own events, such as functions' answers, have to be named by their type: whoever takes all events
# of a source means other events, and would otherwise hear its own answers.

Attributes = Mapping[str, Any]

ANY_SOURCE: Final = "*"
"""Shares all sources that are no third party's."""


class Said(NamedTuple):
    """What a function says of events, as JSON texts of its configuration."""

    on: str = ""
    answers: str = ""


Takers = Mapping[FunctionId, tuple[Filter, ...]]
"""Functions with filters that name the same type."""
_ANY: Final = "*"
"""Stands for any rest of a type, and for the type where a filter names none."""
_LONGEST: Final = 64
"""Functions are found by so many characters of a type's beginning; their filters compare the others."""


class Subscribers:
    """The functions of an environment that take events. `shared` are sources, with `*` for any rest."""

    def __init__(self, shared: Iterable[str] = ()) -> None:
        self._shared = frozenset(shared)
        self._beginnings = tuple(each[:-1] for each in self._shared if each.endswith("*") and each != "*")
        self._said: Mapping[FunctionId, Said] = {}
        self._takers: Mapping[str, Takers] = {}
        """By type. A change makes new ones, as events are compared meanwhile."""

    @property
    def said(self) -> Mapping[FunctionId, Said]:
        """What functions say, as far as they say anything."""
        return self._said

    def replace(self, functions: Mapping[FunctionId, Said]) -> None:
        """Set all functions that say anything."""
        takers: dict[str, dict[FunctionId, tuple[Filter, ...]]] = {}
        for function, said in functions.items():
            for name, filters in _filters(said.on).items():
                takers.setdefault(name, {})[function] = filters
        self._said, self._takers = dict(functions), takers

    def put(self, function: FunctionId, said: Said) -> None:
        """Add or change a function, or remove one that says nothing any more."""
        before = self._said.get(function, Said())
        if before == said:
            return
        wanted, takers = _filters(said.on), dict(self._takers)
        for name in {*_filters(before.on), *wanted}:
            takers[name] = _with(takers.get(name, {}), function, wanted.get(name))
            if not takers[name]:
                del takers[name]
        self._said = _with(self._said, function, None if said == Said() else said)
        self._takers = takers

    def may_take(self, event_type: str) -> bool:
        """Return whether there may be functions for events of a type. It is asked for every event."""
        takers = self._takers
        return any(name in takers for name in _names(event_type))

    def of(self, event: Attributes) -> list[FunctionId]:
        """Return the functions that an event starts, sorted."""
        owner, is_shared = third_party_of(event), self._shares(event)
        return self._found(event, lambda function: is_shared or function.third_party_id == owner)

    def of_others(self, event: Attributes) -> list[FunctionId]:
        """Return the functions that an event would start if it were of their third party, sorted."""
        owner = third_party_of(event)
        return self._found(event, lambda function: function.third_party_id != owner)

    def _found(self, event: Attributes, may_take: Callable[[FunctionId], bool]) -> list[FunctionId]:
        takers, event_type = self._takers, event["type"]
        if event_type == START_EVENT or (event_type == PING and OURS.items() <= event.items()):
            return []
        return sorted(
            {
                function
                for name in _names(event_type)
                for function, filters in takers.get(name, {}).items()
                if may_take(function)
                for matches in filters
                if matches(event) and not _answered_itself(function, event)
            }
        )

    def types_of(self, third_party: str) -> list[str]:
        """Return the types that functions of a third party name in full, sorted."""
        return sorted(
            name
            for name, takers in self._takers.items()
            if not name.endswith(_ANY) and any(one.third_party_id == third_party for one in takers)
        )

    def _shares(self, event: Attributes) -> bool:
        source = event["source"]
        if source in self._shared or source.startswith(self._beginnings):
            return True
        return ANY_SOURCE in self._shared and not third_party_of(event)


def _names(event_type: str) -> Iterator[str]:
    """Yield what filters may name a type by: in full, or by a beginning unless it is the platform's."""
    yield event_type
    if is_foreign(event_type):
        yield from (event_type[:length] + _ANY for length in range(min(len(event_type), _LONGEST) + 1))


def _with(known: Mapping[FunctionId, Any], function: FunctionId, value: Any) -> dict[FunctionId, Any]:
    """Return a copy with another value of one function; None: without that function."""
    found = dict(known)
    if value is None:
        found.pop(function, None)
    else:
        found[function] = value
    return found


def _filters(on: str) -> dict[str, tuple[Filter, ...]]:
    """Return filters by type; none of a text that somebody spoilt in the cluster, as drift checks tell."""
    found: dict[str, tuple[Filter, ...]] = {}
    try:
        for entry in json.loads(on or "[]"):
            matches = matcher(entry)
            for said in types_of(entry) or (_ANY,):
                name = said[:-1][:_LONGEST] + _ANY if said.endswith(_ANY) else said
                found[name] = (*found.get(name, ()), matches)
    except (ValueError, TypeError, KeyError, AttributeError):
        return {}
    return found


def _answered_itself(function: FunctionId, event: Attributes) -> bool:
    """Return whether an event is a function's own plain answer, which would start it for ever."""
    if not event["type"].startswith(f"{NEWER}response."):
        return False
    return bool(event["source"] == f"io.knative.lambda/{function.name}")


# Chains of functions that start each other: who starts whom, circles, and the longest chain.
#
# Functions say so themselves, by `on` and `answers` of their specifications.
#
# Types alone are compared: what else a filter asks for is known with an event only. A function hears of
# others of its own third party.

HOPS: Final = "hops"
"""Extension attribute: how many functions were started one by another, up to this event."""
MOST_HOPS: Final = 100
"""Functions that start each other in a circle are stopped after so many; RabbitMQ's Broker never does."""


@dataclass(frozen=True)
class Link:
    """What one function takes and answers with, as types; `*` at the end stands for any rest."""

    takes: tuple[str, ...] = ()
    answers: tuple[str, ...] = ()
    may_circle: bool = False


@dataclass(frozen=True)
class Way:
    """A type of event between a function and others."""

    event_type: str
    functions: tuple[FunctionId, ...]
    """Those at the other end; none if nobody of its third party sends or takes such events."""


@functools.lru_cache(maxsize=10_000)
def link(on: str, answers: str) -> Link:
    """Return the link of a function, whose `on` and `answers` are JSON texts; empty if they are spoilt.

    Each deployment asks for those of all functions, and few have changed.
    """
    try:
        said = json.loads(answers or "{}")
        takes = tuple(text for entry in json.loads(on or "[]") for text in types_of(entry))
        return Link(takes, _texts(said.get("types", ())), bool(said.get("mayCircle")))
    except (ValueError, TypeError, KeyError, AttributeError):
        return Link()


def told(function: FunctionId, links: Mapping[FunctionId, Link]) -> list[str]:
    """Return who else takes a function's events, and who takes its answers, as sentences."""
    own = links[function]
    others = _of_third_party(function, links)
    also = {taken: _takers(taken, others, but=function) for taken in own.takes}
    following = {answer: _takers(answer, others) for answer in own.answers}
    return [
        *(f"{taken} also triggers {_named(names)}" for taken, names in also.items() if names),
        *(f"the returned event {answer} triggers {_named(names)}" for answer, names in following.items()),
    ]


def around(function: FunctionId, links: Mapping[FunctionId, Link]) -> tuple[list[Way], list[Way]]:
    """Return what starts a function, and what its answers start."""
    own, others = links.get(function, Link()), _of_third_party(function, links)
    senders = {
        taken: sorted(one for one, each in others.items() if _meet(each.answers, (taken,)))
        for taken in own.takes
    }
    takers = {answer: _takers(answer, others) for answer in own.answers}
    before, after = ([Way(name, tuple(found)) for name, found in ways.items()] for ways in (senders, takers))
    return before, after


def refuse_circle(function: FunctionId, links: Mapping[FunctionId, Link]) -> None:
    """Raise InvalidEvent if a function would start itself again, and none on the way may do so."""
    others = {one: each for one, each in _of_third_party(function, links).items() if not each.may_circle}
    waiting: list[tuple[FunctionId, ...]] = [(function,)] if function in others else []
    for way in waiting:
        following = [one for one, each in others.items() if _meet(links[way[-1]].answers, each.takes)]
        if function in following:
            steps = " → ".join(map(str, (*way, function)))
            remedy = (
                "subscribe to other events, or set answers: {types: […], mayCircle: true} if the handler "
                "ends the loop"
            )
            raise InvalidEvent(
                f"spec.answers: these functions would trigger each other in a loop: {steps}; {remedy}",
                public=f"spec.answers: {function} would trigger itself in a loop; {remedy}",
            )
        for one in following:
            del others[one]  # one way to each is enough
            waiting.append((*way, one))


def next_hop(function: FunctionId, attributes: Mapping[str, str]) -> str:
    """Return the number of functions in a chain that an event makes longer by one.

    Raises InvalidEvent if these are too many.
    """
    said = attributes.get(HOPS, "")
    hops = int(said) if said.isascii() and said.isdecimal() and len(said) < 9 else 0
    if hops >= MOST_HOPS:
        raise InvalidEvent(
            f"{function} was not invoked: this event of type {attributes['type']} follows a chain of "
            f"{hops} invocations, which may be a loop"
        )
    return str(hops + 1)


def _named(functions: Iterable[FunctionId]) -> str:
    return ", ".join(map(str, functions)) or "no function"


def _of_third_party(function: FunctionId, links: Mapping[FunctionId, Link]) -> dict[FunctionId, Link]:
    return {one: each for one, each in links.items() if one.third_party_id == function.third_party_id}


def _takers(
    event_type: str, links: Mapping[FunctionId, Link], but: FunctionId | None = None
) -> list[FunctionId]:
    return sorted(one for one, each in links.items() if one != but and _meet((event_type,), each.takes))


def _meet(some: Iterable[str], others: Iterable[str]) -> bool:
    """Return whether an event can have a type of both."""
    others = tuple(others)
    return any(_overlap(one, other) for one in some for other in others)


def _overlap(one: str, other: str) -> bool:
    if one.endswith(_ANY) and other.endswith(_ANY):
        return one[:-1].startswith(other[:-1]) or other[:-1].startswith(one[:-1])
    if one.endswith(_ANY):
        one, other = other, one
    return one.startswith(other[:-1]) if other.endswith(_ANY) else one == other


def _texts(value: Any) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else tuple(value)


_LOG: Final = logging.getLogger(__name__)

# Keeps the table of functions' `on:` as the cluster has it, in a thread of its own.
#
# Every replica does so: any of them may get the next event. Until the first list is read events are not
# taken, and come again. Later the last known state counts while the API server is away; nothing can change
# meanwhile.

_WATCH_SECONDS: Final = 240.0
"""After this time all functions are listed again."""
_FIRST_WAIT_SECONDS: Final = 0.5
_LONGEST_WAIT_SECONDS: Final = 10.0


class SubscriptionSource(Protocol):
    """Reads what functions say of events."""

    def all(self) -> tuple[dict[FunctionId, Said], str]:
        """Return it by function, and the version for `changes`. Raises DependencyUnavailable."""

    def changes(self, version: str, seconds: float) -> Iterator[tuple[FunctionId, Said]]:
        """Yield changes as they happen, for at most `seconds`; of a function that is gone nothing is said.

        Raises DependencyUnavailable.
        """

    def close(self) -> None:
        """Close all connections, which ends `changes`."""


class SubscriptionWatcher:
    """Follows one source from `start` to `close`."""

    def __init__(self, source: SubscriptionSource, subscribers: Subscribers, system: System = REAL) -> None:
        self._system = system
        self._source = source
        self._subscribers = subscribers
        self._known = system.event()
        self._closed = system.event()

    def start(self) -> None:
        """Begin to follow."""
        self._system.spawn(self._follow, "subscriptions")

    def read(self) -> str:
        """Read what all functions say, and return the version of that. Raises DependencyUnavailable."""
        functions, version = self._source.all()
        self._subscribers.replace(functions)
        self._known.set()
        return version

    def require(self) -> None:
        """Raise DependencyUnavailable until functions are known."""
        if not self._known.is_set():
            raise DependencyUnavailable("event subscriptions have not been loaded yet")

    def close(self) -> None:
        """Follow no more."""
        self._closed.set()
        self._source.close()

    def _follow(self) -> None:
        wait = _FIRST_WAIT_SECONDS
        while not self._closed.is_set():
            began = self._system.monotonic()
            try:
                for function, said in self._source.changes(self.read(), _WATCH_SECONDS):
                    self._subscribers.put(function, said)
            except DependencyUnavailable as error:
                if not self._closed.is_set():
                    _LOG.warning("failed to watch event subscriptions", extra={"kl_error": error.message})
            except Exception:  # a defect must not end the thread
                _LOG.exception("failed to watch event subscriptions")
            if self._system.monotonic() - began > _LONGEST_WAIT_SECONDS:
                wait = _FIRST_WAIT_SECONDS  # and no pause, in which changes would be missed
            else:
                self._closed.wait(wait)
                wait = min(2 * wait, _LONGEST_WAIT_SECONDS)
