"""Lists functions page by page. It reads only stacks that have changed since they were cached.

A page starts after the last name that the previous page examined, so functions that are added or deleted in
between do not shift the others. A cached stack is used only while the listing shows it unchanged, so all
replicas return the same list.

A function whose record cannot be read is not absent, so a list fails if it would have to include one.
Displays opt out with `skip_unreadable`.
"""

import datetime
import json
import logging
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

from automation.api_types.functions import (
    FailureCountsJson,
    FunctionSummaryJson,
    HistoryJson,
    LastReleaseJson,
)
from automation.errors import DeployFailed
from automation.events.configuration import Schedule
from automation.events.model import FunctionId
from automation.functions import approval_policy, quota_usage, releases, revisions, serialization
from automation.functions.description import describe, describe_latest_deployment
from automation.functions.state import FunctionState, Shutdown
from automation.functions.status import status_of
from automation.functions.texts import describe_unreadable
from automation.ports import DeploymentEngine, StackEntry
from components import naming
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import REAL, System

DEFAULT_LIMIT: Final = 30
MAX_LIMIT: Final = 100
MAX_READ: Final = 400
"""Maximum number of stacks read for one page, so that a search for a rare phase does not time out."""

MAX_LISTED: Final = 5000
"""Maximum number of stacks examined for one page, whether read or cached."""

MAX_CACHED: Final = 20_000
"""Maximum number of cached stacks, at about a kilobyte each. Longer lists need more reads."""

_LOG: Final = logging.getLogger(__name__)

_SHARED_LISTING_SECONDS: Final = 60.0
_READERS: Final = 8
"""Number of stacks read in parallel. Each read from a bucket takes tens of milliseconds."""


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects functions. An empty string matches any value."""

    third_party_id: str = ""
    """A tenant with its stages, or some of its stages. See `stages.includes`."""
    text: str = ""
    """A case-insensitive substring of `tenant/function`."""
    phase: str = ""
    """One of `automation.functions.state.Phase`."""
    application: str = ""
    skip_unreadable: bool = False
    limit: int = DEFAULT_LIMIT
    after: str = ""
    """The `Page.after` of the previous page. Empty for the first page."""


@dataclass(frozen=True)
class UnreadableStack:
    """A stack whose record is damaged, or was written by a newer release."""

    stack: str
    function: FunctionId | None
    """None if its name does not tell. It may then belong to any tenant with that name prefix."""

    def may_be_in(self, scope: str) -> bool:
        """Return whether a scope may include its function."""
        if self.function:
            return self.function.matches(scope)
        return self.stack.startswith(naming.stack_prefix(scope))

    def format_name(self, scope: str) -> str:
        """Return a name that reveals no function outside a scope."""
        return str(self.function or (f"{naming.stack_prefix(scope)}*" if scope else self.stack))


@dataclass(frozen=True, kw_only=True)
class Page:
    """One page of the list, sorted by the stacks' names."""

    functions: tuple[FunctionSummaryJson, ...]
    """Results of `summary`. There may be fewer than requested even if more pages follow."""
    after: str
    """Cursor for the next page. Empty if this is the last page."""
    unreadable: tuple[UnreadableStack, ...] = ()

    def require_readable(self, scope: str) -> None:
        """Raise DeployFailed if the page may lack a function of a scope."""
        if names := [stack.format_name(scope) for stack in self.unreadable if stack.may_be_in(scope)]:
            raise DeployFailed(describe_unreadable(names), public="a function's record cannot be read")


@dataclass(frozen=True, kw_only=True)
class Outline:
    """What background tasks need to know about every function."""

    function: FunctionId
    mark: str
    """Changes with the function's record. Empty if unknown."""
    schedules: tuple[Schedule, ...]
    is_suspended: bool = False
    shutdown: Shutdown | None = None


class FunctionList:
    """Lists functions. Thread-safe."""

    def __init__(
        self,
        engine: DeploymentEngine,
        clock: Callable[[], datetime.datetime],
        system: System = REAL,
        identify: Callable[[str], FunctionId | None] = lambda stack: None,
    ) -> None:
        self._identify = identify
        self._system = system
        self._engine = engine
        self._clock = clock
        self._cache: dict[str, tuple[str, str | UnreadableStack]] = {}
        """Version mark and JSON summary by stack."""
        self._outlines: dict[str, Outline | None] = {}
        self._lock = system.lock()
        self._shared_listing = ExpiringCache[None, list[StackEntry]](_SHARED_LISTING_SECONDS, system)

    def refresh_listing(self) -> list[StackEntry]:
        """List all stacks, and share the result with `list_recent`. Raises DependencyUnavailable."""
        stacks = self._shared_listing.put(None, list(self._engine.list_stacks(eager=True)))
        for name in self._outlines.copy().keys() - {stack.name for stack in stacks}:
            self._outlines.pop(name, None)
            with self._lock:  # A stack that is newer than the listing must get its outline again.
                self._cache.pop(name, None)
        return stacks

    def list_recent(self, after: str = "") -> Iterator[StackEntry]:
        """Yield the stacks as they were up to a minute ago, for background tasks."""
        if (stacks := self._shared_listing.get(None)) is None:
            return self._engine.list_stacks(after=after)
        return (stack for stack in stacks if stack.name > after)

    def recent_summaries(self) -> Iterator[FunctionSummaryJson]:
        """Yield the `summary` of each readable function in `list_recent`. Raises DependencyUnavailable."""
        texts = (self._get_cached_summary(stack) or self._read(stack) for stack in self.list_recent())
        return filter(None, (json.loads(text) for text in texts if isinstance(text, str)))

    def recent_outlines(self) -> dict[FunctionId, Outline] | None:
        """Return the existing functions as they were last read. None if there is no recent listing.

        It rarely makes a request, because the reconciler reads every stack that changes. Raises
        DependencyUnavailable.
        """
        if (stacks := self._shared_listing.get(None)) is None:
            return None
        for stack in reversed(stacks):  # After a start, the reconciler reads from the other end.
            if stack.name not in self._outlines:
                self._read(stack)
        return {outline.function: outline for outline in self._outlines.copy().values() if outline}

    def list_deployed(self, scope: str) -> list[Outline]:
        """Return the readable functions in a scope that have a revision. Raises DependencyUnavailable."""
        entries = self.summaries(scope, skip_unreadable=True)
        deployed = {FunctionId.from_json(entry) for entry in entries if entry["revision"]}
        return [each for each in self._outlines.copy().values() if each and each.function in deployed]

    def page(self, query: Query) -> Page:
        """Return one page. Raises DependencyUnavailable, and DeployFailed for an unreadable record."""
        page = self._read_page(query)
        if not query.skip_unreadable:
            page.require_readable(query.third_party_id)
        return page

    def _read_page(self, query: Query) -> Page:
        stacks = self._engine.list_stacks(naming.stack_prefix(query.third_party_id), query.after)
        functions: list[FunctionSummaryJson] = []
        unreadable: list[UnreadableStack] = []
        listed_count, read_count, last = 0, 0, ""

        def end_page(after: str) -> Page:
            return Page(functions=tuple(functions), after=after, unreadable=tuple(unreadable))

        with self._system.executor(_READERS, "directory") as pool:
            while batch := list(islice(stacks, min(max(query.limit, _READERS), MAX_READ))):
                cached = [self._get_cached_summary(stack) for stack in batch]
                read_count += cached.count(None)
                listed_count += len(batch)
                loaded = pool.map(
                    self._read, (entry for entry, text in zip(batch, cached, strict=True) if text is None)
                )
                for stack, text in zip(batch, cached, strict=True):
                    result = next(loaded) if text is None else text
                    if len(functions) == query.limit:
                        return end_page(last)
                    last = stack.name
                    if isinstance(result, UnreadableStack):
                        if result.may_be_in(query.third_party_id):
                            unreadable.append(result)
                    elif (function_summary := json.loads(result)) and _matches(function_summary, query):
                        functions.append(function_summary)
                if len(functions) == query.limit or read_count >= MAX_READ or listed_count >= MAX_LISTED:
                    return end_page(last if next(stacks, None) else "")
        return end_page("")

    def find_by_name(self, name: str) -> FunctionId | None:
        """Return the function with this Kubernetes name, or None."""
        state = read_state(self._engine, naming.stack_of(name)) if name.startswith(naming.FUNCTION) else None
        return state.function if state else None

    def ids(self, scope: str = "", *, skip_unreadable: bool = False) -> Iterator[FunctionId]:
        """Yield all functions, or those in a scope. Raises what `page` raises."""
        return map(FunctionId.from_json, self.summaries(scope, skip_unreadable=skip_unreadable))

    def summaries(
        self, scope: str = "", *, skip_unreadable: bool = False, for_tenant: str = ""
    ) -> Iterator[FunctionSummaryJson]:
        """Yield the `summary` of every function, or those in a scope. Raises what `page` raises.

        A list across tenants that is made `for_tenant` fails only for that tenant's unreadable records.
        """
        for page in self.pages(Query(third_party_id=scope, limit=MAX_LISTED, skip_unreadable=True)):
            if not skip_unreadable:
                page.require_readable(for_tenant or scope)
            yield from page.functions

    def pages(self, query: Query) -> Iterator[Page]:
        """Yield all pages. Raises what `page` raises."""
        while True:
            yield (page := self.page(query))
            if not page.after:
                return
            query = replace(query, after=page.after)

    def _get_cached_summary(self, stack: StackEntry) -> str | UnreadableStack | None:
        mark, text = self._cache.get(stack.name, ("", ""))
        return text if mark and mark == stack.mark else None

    def _read(self, stack: StackEntry) -> str | UnreadableStack:
        """Read a stack and return its summary as JSON, which is `null` if it holds no function."""
        try:
            state = self._engine.outputs(stack.name).state()
        except (serialization.UnreadableRecord, DeployFailed) as error:
            _log_unreadable(stack.name, error)
            unreadable = UnreadableStack(stack.name, self._identify(stack.name))
            self._outlines.setdefault(stack.name, None)
            with self._lock:
                self._cache[stack.name] = stack.mark, unreadable
            return unreadable
        return self.cache_summary(stack, state)

    def cache_summary(self, stack: StackEntry, state: FunctionState | None) -> str:
        """Cache the summary of a stack that was read after the listing, and return it as JSON."""
        text = json.dumps(summary(approval_policy.with_expiry(state, self._clock())) if state else None)
        self._outlines[stack.name] = _outline(state, stack.mark) if state and not state.is_gone else None
        with self._lock:
            self._cache.pop(stack.name, None)
            if stack.mark and not (state and state.pending_approval):  # a plan expires without a new mark
                self._cache[stack.name] = stack.mark, text
            if len(self._cache) > MAX_CACHED:
                del self._cache[next(iter(self._cache))]
        return text


def _outline(state: FunctionState, mark: str) -> Outline:
    schedules = state.applied.configuration.schedules if state.applied and not state.suspended else ()
    return Outline(
        function=state.function,
        mark=mark,
        schedules=tuple(replace(each, payload="") for each in schedules),
        is_suspended=state.suspended,
        shutdown=state.shutdown,
    )


def summary(state: FunctionState) -> FunctionSummaryJson:
    """Return a function's list entry, with the status derived from its record."""
    deployment, build, description = state.deployment, state.build, describe(state)
    status = status_of(description)
    entry: FunctionSummaryJson = {
        **state.function.as_json(),
        "phase": state.visible_phase.value,
        "revision": deployment.number if deployment else None,
        "image_uri": deployment.image if deployment else None,
        "build_id": build.build_id if build else None,
        "build_status": build.status.value if build else None,
        "status": status.as_json(),
        "why": status.why or None,
        "given_up": description["given_up"],
        "deployed": describe_latest_deployment(state),
        "parked": {
            "plan_id": state.pending_approval.plan_id,
            "type": state.pending_approval.type,
            "by": state.pending_approval.by or None,
        }
        if state.pending_approval
        else None,
        "desired_at": state.desired_at.astimezone(datetime.UTC).isoformat() if state.desired_at else None,
        **quota_usage.to_list_fields(state),
        **FailureCountsJson(),  # `LiveStatus` adds these keys.
        **LastReleaseJson(),
        **HistoryJson(),
        "secrets": sorted(revisions.list_secrets(revisions.list_in_use(state))),
        "runtime": (description["revisions"][0]["runtime"] or "") if deployment else "",
    }
    if not entry["secrets"]:
        del entry["secrets"]
    if not entry["runtime"]:
        del entry["runtime"]
    if since := description["history_since"]:
        entry["history_since"] = since
    if state.application:
        entry["application"] = state.application
    if known_releases := releases.list_releases([state]):
        entry["last_release"] = known_releases[0]
    return entry


def read_states(
    engine: DeploymentEngine, names: Sequence[str], limit: int, system: System = REAL
) -> Iterator[FunctionState | None]:
    """Yield the state of each stack, reading about `limit` at a time."""
    batch_size = max(limit, _READERS)
    with system.executor(_READERS, "directory") as pool:
        for start in range(0, len(names), batch_size):
            yield from pool.map(lambda name: read_state(engine, name), names[start : start + batch_size])


def read_state(engine: DeploymentEngine, stack: str) -> FunctionState | None:
    """Return a stack's state, or None if it is missing or unreadable. Raises DependencyUnavailable."""
    try:
        return engine.outputs(stack).state()
    except (serialization.UnreadableRecord, DeployFailed) as error:
        # A request for this function reports the error. Raising it here would hide all other functions.
        _log_unreadable(stack, error)
        return None


def list_unreadable(engine: DeploymentEngine, stacks: Iterable[str]) -> Iterator[str]:
    """Yield the stacks that `read_state` omits although they exist. Raises DependencyUnavailable."""
    for stack in stacks:
        try:
            engine.outputs(stack).state()
        except (serialization.UnreadableRecord, DeployFailed):
            yield stack


def _log_unreadable(stack: str, error: Exception) -> None:
    _LOG.warning(
        "omitted an unreadable function from the list", extra={"kl_stack": stack, "kl_error": str(error)}
    )


def _matches(entry: FunctionSummaryJson, query: Query) -> bool:
    function = FunctionId(entry["third_party_id"], entry["parser_id"])
    matches_tenant = function.matches(query.third_party_id)
    matches_text = query.text.casefold() in str(function).casefold()
    matches_application = query.application in ("", entry.get("application"))
    return matches_text and matches_tenant and matches_application and query.phase in ("", entry["phase"])
