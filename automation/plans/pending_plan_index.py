"""An index of the plans that are pending approval, so that listing them reads few records.

Each plan has an empty object in the bucket, whose name begins with its expiry time. Lists are therefore
sorted by expiry and skip expired plans. The name also identifies the function, whose record decides whether
the plan is still pending. The next sweep writes any missing objects. A change of secrets has a record of its
own, and is listed under the first function whose gates hold it.
"""

import base64
import contextlib
import datetime
import json
import logging
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import islice, takewhile
from typing import Final, NamedTuple

from automation.api_types.common import OwnedJson
from automation.api_types.plans import PendingPlanJson
from automation.concurrency.listings import Bucket, TenantKeys
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.events.string_formats import Syntax
from automation.function_stacks import function_list, records
from automation.functions import approval_policy
from automation.functions.duplicates import SUPERSEDED
from automation.functions.pending_approval import PendingApproval
from automation.functions.plan_ids import EXPIRED, REJECTED
from automation.functions.state import FunctionState
from automation.ports import DeploymentEngine, ObjectStore
from automation.secrets.secret_changes import SecretChangeStore
from kn_common.system import REAL, System

DEFAULT_LIMIT: Final = function_list.DEFAULT_LIMIT
MAX_LIMIT: Final = function_list.MAX_LIMIT

FOLDER: Final = "builds/plans/"
"""Folder of the index objects. It is under `builds/`, so they expire."""

EVENTS_FOLDER: Final = "builds/parked-events/"
"""Folder of the pending plans' original events, by plan ID. They expire too."""

PAGE_TOKEN: Final = Syntax(
    "the `continue` token of the previous page",
    lambda text: re.fullmatch(r"\d{8}T\d{6}Z(/[A-Za-z0-9._-]{1,63}){3}", text, re.ASCII) is not None,
)

_LOG: Final = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects plans. An empty string matches any value."""

    third_party_id: str = ""
    plan_id: str = ""
    """A plan's ID or a prefix of it."""
    limit: int = DEFAULT_LIMIT
    after: str = ""
    """The `Page.after` of the previous page. Empty for the first page."""


@dataclass(frozen=True, kw_only=True)
class Page:
    """One page of the list, sorted by expiry."""

    plans: tuple[PendingPlanJson, ...]
    """Pending plans. There may be fewer than requested even if more pages follow."""
    after: str
    """Cursor for the next page. Empty if this is the last page."""


class _IndexEntry(NamedTuple):
    """A plan's object: its name below FOLDER, and the fields in that name."""

    name: str
    function: FunctionId
    plan_id: str


class PendingPlanIndex:
    """Maintains and reads the list of pending plans. Thread-safe."""

    def __init__(
        self,
        objects: ObjectStore,
        engine: DeploymentEngine,
        clock: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._objects = objects
        self._secret_changes = SecretChangeStore(objects)
        self._engine = engine
        self._clock = clock

    def add(self, function: FunctionId, pending: PendingApproval) -> None:
        """Add a recorded plan to the index. It is idempotent and does not raise."""
        try:
            self._objects.put(FOLDER + _object_name(function, pending), b"", "application/octet-stream")
        except PlatformError as error:
            extra = {"kl_function": str(function), "kl_plan_id": pending.plan_id, "kl_error": error.message}
            _LOG.warning("failed to index a pending plan", extra=extra)

    def page(self, query: Query) -> Page:
        """Return one page. Raises DependencyUnavailable."""
        now = self._clock()
        all_entries = self._entries(max(query.after, _sortable_time(now)))
        matching = (
            entry
            for entry in all_entries
            if entry.function.matches(query.third_party_id) and entry.plan_id.startswith(query.plan_id)
        )
        entries = list(islice(matching, function_list.MAX_READ + 1))
        stacks = [entry.function.stack for entry in entries[: function_list.MAX_READ]]
        plans, examined = list[PendingPlanJson](), 0
        for state in function_list.read_states(self._engine, stacks, query.limit, self._system):
            function = entries[examined].function
            if function.may_be_renamed and not (state and state.function == function):
                state = function_list.read_state(self._engine, function.renamed().stack)
            if plan := self._list_item(entries[examined], state, now):
                plans.append(plan)
            examined += 1
            if len(plans) == query.limit:
                break
        return Page(plans=tuple(plans), after=entries[examined - 1].name if examined < len(entries) else "")

    def function_of(self, plan_id: str) -> FunctionId | None:
        """Return the function of a pending plan, or None. Raises DependencyUnavailable."""
        entries = self._entries(_sortable_time(self._clock()))
        return next((entry.function for entry in entries if entry.plan_id == plan_id), None)

    def find_tenants(self, plan_id: str) -> set[str]:
        """Return the tenants of the unexpired plans with an ID. Raises DependencyUnavailable.

        Stored plans of 0.1.0 can share an ID.
        """
        entries = self._entries(_sortable_time(self._clock()))
        return {entry.function.third_party_id for entry in entries if entry.plan_id == plan_id}

    def end_reason(self, plan_id: str) -> str:
        """Describe how a plan was decided, or return "" if unknown. Raises DependencyUnavailable."""
        function = self.function_of(plan_id)
        events = records.read(self._engine, function).state.handled if function else ()
        handled = next((event for event in reversed(events) if event.fields.get("plan_id") == plan_id), None)
        if handled is None or handled.status == EXPIRED:
            return ""
        if handled.status == SUPERSEDED:
            return f"this change to {function} was superseded by a later one; resubmit it"
        if handled.status == REJECTED:
            reason = f": {handled.reason}" if handled.reason else ""
            by = handled.fields.get("rejected_by", "someone")
            return f"{by} rejected this change to {function}{reason}"
        return f"this change to {function} is already approved"

    def store_event(self, plan_id: str, message: bytes) -> None:
        """Store a plan's event, to be resent on approval. Raises DependencyUnavailable."""
        self._objects.put(EVENTS_FOLDER + plan_id, message, "application/json")

    def read_event(self, plan_id: str) -> bytes | None:
        """Return a plan's stored event, or None. Raises DependencyUnavailable."""
        return self._objects.get(EVENTS_FOLDER + plan_id) or None

    def read_event_body(self, plan_id: str) -> str:
        """Return the body of a plan's event, to search it for references. Raises DependencyUnavailable."""
        stored = self.read_event(plan_id)
        return base64.b64decode(json.loads(stored)["body"]).decode(errors="replace") if stored else ""

    def erase_event(self, plan_id: str) -> None:
        """Erase the event of a decided plan, because it may contain secrets. Does not raise."""
        with contextlib.suppress(PlatformError):  # it expires later
            self._objects.put(EVENTS_FOLDER + plan_id, b"", "application/json")

    def expired(self, since: datetime.datetime, until: datetime.datetime) -> list[FunctionId]:
        """Return the functions of plans that expired between two times. Raises DependencyUnavailable."""
        end = _sortable_time(until)
        return [
            entry.function
            for entry in takewhile(lambda entry: entry.name < end, self._entries(_sortable_time(since)))
        ]

    def _list_item(
        self, entry: _IndexEntry, state: FunctionState | None, now: datetime.datetime
    ) -> PendingPlanJson | None:
        """Return the list entry of a plan, or None if it is no longer pending."""
        ids = OwnedJson(third_party_id=entry.function.third_party_id, parser_id=entry.function.parser_id)
        pending = state and approval_policy.with_expiry(state, now).pending_approval
        # A plan that was submitted twice has two objects. Only the one with the later expiry counts.
        if pending and _object_name(entry.function, pending) == entry.name:
            return {**ids, **pending.as_json()}
        change = self._secret_changes.find(entry.plan_id)
        if change is None or not change.is_pending(now):
            return None
        instructions = f"POST /plans/{change.id}/approve"
        return {**ids, **change.approval.as_json(), "approve": instructions}

    def _entries(self, after: str) -> Iterator[_IndexEntry]:
        for key in self._objects.keys(FOLDER, FOLDER + after):
            name = key.removeprefix(FOLDER)
            _, tenant, function_name, plan_id = name.split("/")
            yield _IndexEntry(name, FunctionId(tenant, function_name), plan_id)


def _object_name(function: FunctionId, pending: PendingApproval) -> str:
    """Return the name of a plan's object, below FOLDER."""
    ids = (function.third_party_id, function.parser_id, pending.plan_id)
    return "/".join((_sortable_time(pending.expires_at), *ids))


def _sortable_time(time: datetime.datetime) -> str:
    """Format a time as a string that sorts chronologically."""
    return f"{time.astimezone(datetime.UTC):%Y%m%dT%H%M%SZ}"


def find_keys(objects: Bucket, tenant: str) -> Iterator[list[str]]:
    """Yield the keys of a tenant's stored events, and then those of their plans."""
    plans = list(TenantKeys(FOLDER, -3).find(objects, tenant))
    events = {EVENTS_FOLDER + key.split("/")[-1] for key in plans}
    yield [key for key in objects.keys(EVENTS_FOLDER) if key in events]
    yield plans
