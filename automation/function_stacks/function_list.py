"""Lists functions page by page. It reads only stacks that have changed since they were cached.

A page starts after the last name that the page before has examined, so functions that are added or deleted
meanwhile do not shift the others. A cached stack is used only while the listing shows it unchanged, so all
replicas return equal lists.
"""

import datetime
import json
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Final

from automation.events.model import FunctionId
from automation.functions import approvals, public, record, texts
from automation.functions.description import deployed, describe
from automation.functions.state import FunctionState
from automation.functions.status import status_of
from automation.ports import DeploymentEngine, Listed
from components import naming
from state_storage.system import REAL, System

DEFAULT_LIMIT: Final = 30
MAX_LIMIT: Final = 100
MAX_READ: Final = 400
"""Most stacks read for one page, so that a search for a rare phase does not time out."""

MAX_LISTED: Final = 5000
"""Most stacks examined for one page, read or cached."""

REMEMBERED: Final = 20_000
"""Most stacks in a process's cache, half a kilobyte each; lists of more functions need more reads."""

_LOG: Final = logging.getLogger(__name__)

_READERS: Final = 8
"""Stacks read in parallel; each takes some ten milliseconds from a bucket."""


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects functions; an empty text stands for any."""

    third_party_id: str = ""
    text: str = ""
    """Part of `third party/parser`, in upper or lower case."""
    phase: str = ""
    """One of `automation.functions.state.Phase`."""
    limit: int = DEFAULT_LIMIT
    after: str = ""
    """The `Page.after` of the page before; empty: from the beginning."""


@dataclass(frozen=True, kw_only=True)
class Page:
    """One page of the list, sorted by the stacks' names."""

    functions: tuple[dict[str, Any], ...]
    """Results of `summary`; there may be fewer than requested even if more pages follow."""
    after: str
    """Start of the next page; empty: no further page."""


class FunctionList:
    """Lists functions. Thread-safe."""

    def __init__(
        self, engine: DeploymentEngine, clock: Callable[[], datetime.datetime], system: System = REAL
    ) -> None:
        self._system = system
        self._engine = engine
        self._clock = clock
        self._known: dict[str, tuple[str, str]] = {}
        """Version mark and JSON summary by stack."""
        self._lock = system.lock()

    def page(self, query: Query) -> Page:
        """Return one page. Raises DependencyUnavailable."""
        stacks = self._engine.listed(naming.stack_prefix(query.third_party_id), query.after)
        found: list[dict[str, Any]] = []
        listed, read, last = 0, 0, ""
        with self._system.executor(_READERS, "directory") as pool:
            while part := list(islice(stacks, min(max(query.limit, _READERS), MAX_READ))):
                known = [self._remembered(stack) for stack in part]
                read += known.count(None)
                listed += len(part)
                new = pool.map(
                    self._read, (one for one, text in zip(part, known, strict=True) if text is None)
                )
                for stack, text in zip(part, known, strict=True):
                    told = json.loads(next(new) if text is None else text)
                    if len(found) == query.limit:
                        return Page(functions=tuple(found), after=last)
                    last = stack.name
                    if told and _fits(told, query):
                        found.append(told)
                if len(found) == query.limit or read >= MAX_READ or listed >= MAX_LISTED:
                    return Page(functions=tuple(found), after=last if next(stacks, None) else "")
        return Page(functions=tuple(found), after="")

    def named(self, name: str) -> FunctionId | None:
        """Return the function with this name of its objects; None if there is none."""
        state = state_in(self._engine, naming.stack_of(name)) if name.startswith(naming.FUNCTION) else None
        return state.function if state else None

    def ids(self) -> Iterator[FunctionId]:
        """Yield all functions. Raises DependencyUnavailable."""
        return (FunctionId(one["third_party_id"], one["parser_id"]) for one in self.summaries())

    def summaries(self, third_party_id: str = "") -> Iterator[dict[str, Any]]:
        """Yield the `summary` of each function, or of a third party's. Raises DependencyUnavailable."""
        query = Query(third_party_id=third_party_id, limit=MAX_LISTED)
        while True:
            page = self.page(query)
            yield from page.functions
            if not page.after:
                return
            query = replace(query, after=page.after)

    def _remembered(self, stack: Listed) -> str | None:
        mark, text = self._known.get(stack.name, ("", ""))
        return text if mark and mark == stack.mark else None

    def _read(self, stack: Listed) -> str:
        """Read a stack, and return its summary as JSON; `null` if it holds no function."""
        return self.remember(stack, state_in(self._engine, stack.name))

    def remember(self, stack: Listed, state: FunctionState | None) -> str:
        """Cache the summary of a stack that was read after the listing, and return it as JSON."""
        text = json.dumps(summary(approvals.with_expiry(state, self._clock())) if state else None)
        with self._lock:
            self._known.pop(stack.name, None)
            if stack.mark and not (state and state.parked):  # a plan expires without a new mark
                self._known[stack.name] = stack.mark, text
            if len(self._known) > REMEMBERED:
                del self._known[next(iter(self._known))]
        return text


def summary(state: FunctionState) -> dict[str, Any]:
    """Return the fields of a function in a list, with what its record says of how it is."""
    deployment, build, found = state.deployment, state.build, describe(state)
    status = status_of(found)
    return {
        "third_party_id": state.function.third_party_id,
        "parser_id": state.function.parser_id,
        "phase": state.standing.value,
        "revision": deployment.number if deployment else None,
        "image_uri": deployment.image if deployment else None,
        "build_id": build.build_id if build else None,
        "build_status": build.status.value if build else None,
        "status": status.as_json(),
        "why": status.why or None,
        "given_up": found["given_up"],
        "deceivable": state.is_deceivable,
        "deployed": deployed(state),
        "parked": {"plan_id": state.parked.plan_id, "type": state.parked.type, "by": state.parked.by or None}
        if state.parked
        else None,
        "desired_at": state.desired_at.astimezone(datetime.UTC).isoformat() if state.desired_at else None,
        **({public.INSTANCES: instances} if (instances := public.instances(state)) else {}),
        **({"secrets": secrets} if (secrets := texts.secret_references(found)) else {}),
    }


def states(
    engine: DeploymentEngine, names: Sequence[str], wanted: int, system: System = REAL
) -> Iterator[FunctionState | None]:
    """Yield the `state_in` each stack; about as many as are `wanted` are read at a time."""
    together = max(wanted, _READERS)
    with system.executor(_READERS, "directory") as pool:
        for begin in range(0, len(names), together):
            yield from pool.map(lambda name: state_in(engine, name), names[begin : begin + together])


def state_in(engine: DeploymentEngine, stack: str) -> FunctionState | None:
    """Return a stack's state; None if it has none that can be read. Raises DependencyUnavailable."""
    try:
        return engine.outputs(stack).state()
    except record.UnreadableRecord as error:
        # A request for this function reports the error; here it would hide all other functions.
        _LOG.warning(
            "omitted an unreadable function from the list", extra={"kl_stack": stack, "kl_error": str(error)}
        )
        return None


def _fits(told: Mapping[str, Any], query: Query) -> bool:
    function = FunctionId(told["third_party_id"], told["parser_id"])
    third_party = query.third_party_id in ("", function.third_party_id)
    named = query.text.casefold() in str(function).casefold()
    return named and third_party and query.phase in ("", told["phase"])
