"""Runs, the steps of durable runs, and traces."""

from typing import Any, NotRequired, TypedDict

from automation.api_types.common import OwnedJson, PageJson
from automation.api_types.status import SourceLineJson


class RunEventJson(TypedDict):
    """The attributes of a run's event."""

    id: str
    source: str
    type: str
    subject: str | None


class FrameJson(SourceLineJson):
    """A stack frame in the function's own code."""

    function: str


class ErrorJson(TypedDict):
    """The class and the message of an error."""

    code: str
    message: str


class RunErrorJson(ErrorJson):
    """The last error of a run. Its strings are empty if there is none. Lists omit the stack trace."""

    frames: list[FrameJson]
    stack: NotRequired[str]


class StepJson(TypedDict):
    """One step of a durable run."""

    type: str
    state: str
    began_at: str
    id: str
    parent: str | None
    name: str | None
    ended_at: str | None
    until: str | None
    attempts: int
    question: str | None
    by: str | None
    input: Any
    result: Any
    is_cut: bool
    error: ErrorJson | None


class ImportJson(TypedDict):
    """The time that a package took to import, with its dependencies."""

    name: str
    ms: int


class StartupJson(TypedDict):
    """The phases of a cold start. The imports are a part of the initialization."""

    pod_ms: int
    init_ms: int
    imports_ms: int
    slowest_imports: list[ImportJson]


class ColdStartsJson(TypedDict):
    """The invocations in a function's history, by their kind of start."""

    cold: int
    warm: int
    unknown: int
    median: StartupJson | None
    median_revision: int | None


class RunJson(OwnedJson):
    """A run, as lists show it."""

    id: str
    kind: str
    state: str
    title: str
    revision: int | None
    first_revision: int | None
    first_failed_at: str | None
    attempts: int
    retry_of: str | None
    retried_as: str | None
    more: int
    began_at: str
    ended_at: str
    updated_at: str
    next_try_at: str | None
    duration_ms: float | None
    cold_start: bool | None
    startup: StartupJson | None
    event: RunEventJson
    has_data: bool
    data_preview: str | None
    data_withheld: bool
    error: RunErrorJson
    correlation_id: str | None
    trace_id: str | None
    waits_for: list[StepJson]
    cost_usd: float | None
    obstacle: NotRequired[str | None]


class RunListJson(PageJson):
    """The response of `GET /runs`."""

    runs: list[RunJson]
    dropped_records: NotRequired[int]
    notes: NotRequired[list[str]]


class RetryProblemJson(TypedDict):
    """An event that was not retried, or whose retry has failed."""

    run_id: str
    event_id: str
    message: str


class RetryCountsJson(TypedDict):
    """What a request has retried, or would retry."""

    dead_letters: int
    runs: int
    failures: list[RetryProblemJson]
    skipped: list[RetryProblemJson]
    stopped: str | None


_ContinueJson = TypedDict("_ContinueJson", {"continue": str | None})


class RetryAllJson(RetryCountsJson, _ContinueJson):
    """The response of `POST /functions/{third_party_id}/{parser_id}/retry`."""

    complete: bool


class LogLineJson(TypedDict):
    """A log line of an invocation."""

    time: str
    level: str
    text: str
    stack: NotRequired[str]
    """The stack trace of an exception that the code has logged."""
    uncertain: NotRequired[bool]
    """Set if the line does not name its invocation, so it may belong to a concurrent one."""


class DeliveryJson(OwnedJson):
    """What one function did with an event."""

    event: RunEventJson
    state: str
    attempts: int
    revision: int | None
    ended_at: str
    next_try_at: str | None
    error: RunErrorJson | None
    run_id: str | None
    dead_letter: str | None
    note: str | None
    lines: list[LogLineJson]


class EventStatusJson(TypedDict):
    """The response of `GET /event-status`."""

    event_id: str
    message: str
    functions: list[DeliveryJson]
    dead_letters: list[dict[str, Any]]
    notes: list[str]


class HistoryEntryJson(TypedDict):
    """One entry in the history of a run."""

    at: str
    what: str
    revision: int | None
    duration_ms: float | None
    by: str | None


class JobProgressJson(TypedDict):
    """The progress that a Job's handler has logged."""

    value: float | str
    message: str
    at: str


class RunExtrasJson(TypedDict, total=False):
    """The details of a run that are not in its record. Only a durable run has the last three."""

    data: Any
    dead_letter: str | None
    progress: JobProgressJson | None
    steps: list[StepJson]
    ends_at: str
    retention_days: int


class RunDetailsJson(RunJson, RunExtrasJson):
    """The response of `GET /runs/{run_id}`."""

    result: Any
    lines: list[LogLineJson]
    history: list[HistoryEntryJson]


class RunWaitsJson(TypedDict, total=False):
    """The keys of an unfinished run that come from its journal or its pod."""

    state: str
    waits_for: list[StepJson]
    obstacle: str | None


class JournalJson(RunWaitsJson, total=False):
    """The keys of a durable run's details that come from its journal."""

    data: Any
    steps: list[StepJson]
    ends_at: str
    retention_days: int
    ended_at: str
    duration_ms: float | None
    result: Any
    error: RunErrorJson


class TracedRunJson(RunJson):
    """A run, and its place in a trace."""

    parent: str | None
    parent_is_ambiguous: bool
    depth: int
    offset_ms: float
    selected: bool


class TraceJson(TypedDict):
    """The runs that share a correlation ID. Each is followed by the runs that it caused."""

    correlation_id: str | None
    complete: bool
    runs: list[TracedRunJson]
