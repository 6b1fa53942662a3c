"""Lists pending plans of all functions without reading every function's record.

Each plan has an empty object in the bucket, and the object's name begins with the time of expiry. So lists
are sorted by that time and skip expired plans. The name also identifies the function, whose record decides
whether the plan is still pending. The next sweep writes objects that are missing.
"""

import contextlib
import datetime
import logging
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import islice, takewhile
from typing import Any, Final, NamedTuple

from automation.errors import PlatformError
from automation.events.field_readers import Syntax
from automation.events.model import FunctionId
from automation.function_stacks import function_list, records
from automation.functions import approvals
from automation.functions.approvals import REJECTED
from automation.functions.plans import PendingApproval
from automation.functions.state import FunctionState
from automation.functions.transition import SUPERSEDED
from automation.ports import DeploymentEngine, Objects
from state_storage.system import REAL, System

DEFAULT_LIMIT: Final = function_list.DEFAULT_LIMIT
MAX_LIMIT: Final = function_list.MAX_LIMIT

FOLDER: Final = "builds/plans/"
"""Folder of the plans' objects, below that of builds: the bucket's lifecycle deletes both after some days."""

EVENTS: Final = "builds/parked-events/"
"""Folder of the pending plans' events, unchanged, by plan id. The lifecycle deletes them, too."""

PLACE: Final = Syntax(
    "the `continue` token of the previous page",
    lambda text: re.fullmatch(r"\d{8}T\d{6}Z(/[A-Za-z0-9._-]{1,63}){3}", text, re.ASCII) is not None,
)

_LOG: Final = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects plans; an empty text stands for any."""

    third_party_id: str = ""
    plan_id: str = ""
    """A plan's id, or the beginning of it."""
    limit: int = DEFAULT_LIMIT
    after: str = ""
    """The `Page.after` of the page before; empty: from the beginning."""


@dataclass(frozen=True, kw_only=True)
class Page:
    """One page of the list, sorted by expiry."""

    plans: tuple[dict[str, Any], ...]
    """Pending plans; there may be fewer than requested even if more pages follow."""
    after: str
    """Start of the next page; empty: no further page."""


class _Noted(NamedTuple):
    """A plan's object: its name below FOLDER, and what that says."""

    name: str
    function: FunctionId
    plan_id: str


class PendingPlans:
    """Maintains and reads the list of pending plans. Thread-safe."""

    def __init__(
        self,
        objects: Objects,
        engine: DeploymentEngine,
        clock: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._objects = objects
        self._engine = engine
        self._clock = clock

    def note(self, function: FunctionId, parked: PendingApproval) -> None:
        """Add a recorded plan to the list, once or again. Raises nothing."""
        try:
            self._objects.put(FOLDER + _name(function, parked), b"", "application/octet-stream")
        except PlatformError as error:
            extra = {"kl_function": str(function), "kl_plan_id": parked.plan_id, "kl_error": error.message}
            _LOG.warning("failed to index a pending plan", extra=extra)

    def page(self, query: Query) -> Page:
        """Return one page. Raises DependencyUnavailable."""
        now = self._clock()
        listed = self._noted(max(query.after, _moment(now)))
        wanted = (
            one
            for one in listed
            if query.third_party_id in ("", one.function.third_party_id)
            and one.plan_id.startswith(query.plan_id)
        )
        noted = list(islice(wanted, function_list.MAX_READ + 1))
        stacks = [one.function.stack for one in noted[: function_list.MAX_READ]]
        found, read = list[dict[str, Any]](), 0
        for state in function_list.states(self._engine, stacks, query.limit, self._system):
            if state and (shown := _shown(noted[read], state, now)):
                found.append(shown)
            read += 1
            if len(found) == query.limit:
                break
        return Page(plans=tuple(found), after=noted[read - 1].name if read < len(noted) else "")

    def function_of(self, plan_id: str) -> FunctionId | None:
        """Return the function of a pending plan; None if there is none. Raises DependencyUnavailable."""
        noted = self._noted(_moment(self._clock()))
        return next((one.function for one in noted if one.plan_id == plan_id), None)

    def end_of(self, plan_id: str) -> str:
        """Return why a plan was not carried out, in words; empty: not known. Raises DependencyUnavailable."""
        function = self.function_of(plan_id)
        for one in reversed(records.read(self._engine, function).state.handled) if function else ():
            if (one.fields.get("plan_id"), one.status) == (plan_id, SUPERSEDED):
                return f"this change to {function} was superseded by a later one; resubmit it"
            if (one.fields.get("plan_id"), one.status) == (plan_id, REJECTED):
                why = f": {one.reason}" if one.reason else ""
                return f"{one.fields.get('rejected_by', 'someone')} rejected this change to {function}{why}"
        return ""

    def keep_event(self, plan_id: str, message: bytes) -> None:
        """Store a plan's event, to be sent again on approval. Raises DependencyUnavailable."""
        self._objects.put(EVENTS + plan_id, message, "application/json")

    def event_of(self, plan_id: str) -> bytes | None:
        """Return a plan's stored event; None if there is none. Raises DependencyUnavailable."""
        return self._objects.get(EVENTS + plan_id) or None

    def forget_event(self, plan_id: str) -> None:
        """Erase the event of a decided plan, because it may contain secrets. Raises nothing."""
        with contextlib.suppress(PlatformError):  # the bucket's lifecycle deletes it later
            self._objects.put(EVENTS + plan_id, b"", "application/json")

    def expired(self, since: datetime.datetime, until: datetime.datetime) -> list[FunctionId]:
        """Return the functions of plans that expired between two times. Raises DependencyUnavailable."""
        end = _moment(until)
        return [one.function for one in takewhile(lambda one: one.name < end, self._noted(_moment(since)))]

    def _noted(self, after: str) -> Iterator[_Noted]:
        for key in self._objects.keys(FOLDER, FOLDER + after):
            name = key.removeprefix(FOLDER)
            _, third_party, parser, plan_id = name.split("/")
            yield _Noted(name, FunctionId(third_party, parser), plan_id)


def _shown(noted: _Noted, state: FunctionState, now: datetime.datetime) -> dict[str, Any] | None:
    """Return the fields of a plan in a list; None if it is no longer pending."""
    parked = approvals.with_expiry(state, now).parked
    # A plan that was parked twice has two objects; only the one with the later expiry counts.
    if parked is None or _name(state.function, parked) != noted.name:
        return None
    ids = {"third_party_id": state.function.third_party_id, "parser_id": state.function.parser_id}
    return {**ids, **parked.as_json()}


def _name(function: FunctionId, parked: PendingApproval) -> str:
    """Return the name of a plan's object, below FOLDER."""
    ids = (function.third_party_id, function.parser_id, parked.plan_id)
    return "/".join((_moment(parked.expires_at), *ids))


def _moment(time: datetime.datetime) -> str:
    """Return a time as text that sorts by time."""
    return f"{time.astimezone(datetime.UTC):%Y%m%dT%H%M%SZ}"
