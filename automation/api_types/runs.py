"""Runs, the steps of durable runs, and traces."""

from typing import Annotated, Any, NotRequired, TypedDict

from automation.api_types.annotations import Count, New, Schema, Time, closed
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
    """The last error of a run. Its strings are empty if there is none."""

    frames: list[FrameJson]
    stack: NotRequired[str]
    """Lists omit it."""


@closed
class StepJson(TypedDict):
    """One step of a durable run."""

    type: str
    """One of `step`, `wait`, `callback`, `condition`, `invoke`, `map`, `parallel` and `context`, or `handler`
    if the handler failed and will be retried.
    """
    state: Annotated[str, Schema(enum=["running", "waiting", "succeeded", "failed", "cancelled"])]
    began_at: Time
    id: str
    """Empty for `handler`."""
    parent: str | None
    """ID of the parent step."""
    name: str | None
    ended_at: Time | None
    until: Time | None
    """When the step resumes or times out automatically."""
    attempts: int
    """Number of finished attempts."""
    question: str | None
    """The string returned by the code that hands out the callback ID."""
    by: str | None
    """Who completed the callback."""
    input: Any
    """The input of an invoked function."""
    result: Any
    """The result as JSON, or as a string if it is not valid JSON."""
    is_cut: bool
    """Whether `result` is truncated."""
    error: ErrorJson | None
    """The error. For a step that eventually succeeded, the error of its last failed attempt."""


class ImportJson(TypedDict):
    """The time that a package took to import, with its dependencies."""

    name: str
    ms: int


class StartupJson(TypedDict):
    """The phases of a cold start."""

    pod_ms: int
    """The wait for scheduling, the image pull, the containers and routing."""
    init_ms: int
    """Time from the start of the function's process until it was ready."""
    imports_ms: int
    """The part of `init_ms` that imported packages. 0 if none was measured."""
    slowest_imports: list[ImportJson]
    """Up to five packages, slowest first."""


class ColdStartsJson(TypedDict):
    """The invocations in a function's history, by their kind of start."""

    cold: int
    warm: int
    unknown: int
    median: StartupJson | None
    """The median cold start of `median_revision`."""
    median_revision: int | None
    """The newest revision with a cold start."""


class RunJson(OwnedJson):
    """A run, as lists show it."""

    id: str
    kind: Annotated[str, Schema(enum=["call", "job", "durable"])]
    state: Annotated[
        str, Schema(enum=["failed", "sent-again", "succeeded", "waiting", "running", "cancelled"])
    ]
    title: str
    revision: int | None
    first_revision: int | None
    """The earliest revision on which the run failed with its last error."""
    first_failed_at: Time | None
    """When the run first failed with its last error."""
    attempts: int
    """Number of failed invocations for this event."""
    retry_of: str | None
    """The ID of the durable run that this one retries."""
    retried_as: str | None
    """The ID of the durable run that retries this one."""
    more: int
    """Number of other invocations that failed within the same few seconds and were not recorded."""
    began_at: Time
    ended_at: Time
    """When the run ended or, while it is in progress, when it last changed."""
    updated_at: New[Time]
    """When the run got its state. A failure is retried or dismissed after its `ended_at`."""
    next_try_at: Time | None
    """When the platform will retry the event automatically."""
    duration_ms: float | None
    cold_start: bool | None
    """Whether the invocation waited for its instance to start. Null if unknown, and for Jobs and durable
    runs.
    """
    startup: StartupJson | None
    """Null unless the invocation was a cold start. `duration_ms` excludes this wait."""
    event: RunEventJson
    has_data: bool
    """Whether the event is stored with the run."""
    data_preview: str | None
    """The beginning of the event data of a recorded invocation."""
    data_withheld: bool
    """Whether the event, result or error text is omitted because it requires the `data` permission."""
    error: RunErrorJson
    correlation_id: str | None
    trace_id: str | None
    waits_for: list[StepJson]
    """The first 20 steps that a durable run is waiting for."""
    cost_usd: float | None
    """The cost of a Job's resources for its duration."""
    obstacle: NotRequired[str | None]
    """Why a Job's pod is not scheduled yet, such as `waiting for a node: 0/1 nodes are available: 1
    Insufficient cpu`.
    """


@closed
class RunListJson(PageJson):
    """The response of `GET /runs`."""

    runs: list[RunJson]
    dropped_records: NotRequired[int]
    """Invocation records that were dropped in the last 24 hours. Present only on the first page, and only if
    there are any.
    """
    notes: NotRequired[list[str]]
    """What was not searched, and how to search it."""


@closed
class RetryProblemJson(TypedDict):
    """An event that was not retried, or whose retry has failed."""

    run_id: str
    event_id: str
    message: str


class RetryCountsJson(TypedDict):
    """What a request has retried, or would retry."""

    dead_letters: int
    """The number of dead letters that this request has replayed."""
    runs: int
    """The number of other failed runs that it has retried."""
    failures: list[RetryProblemJson]
    """Synchronous invocations that failed again, and dead letters that could not be replayed."""
    skipped: list[RetryProblemJson]
    """Runs that were not retried, for example because their event is not stored."""
    stopped: str | None
    """The error that ended the request early."""


_Continue = Annotated[
    str | None,
    Schema(
        description="Pass it to the next request, until it is null. "
        "That of a dry run starts with the first failure."
    ),
]
_ContinueJson = TypedDict("_ContinueJson", {"continue": _Continue})


@closed
class RetryAllJson(RetryCountsJson, _ContinueJson):
    """The response of `POST /functions/{third_party_id}/{parser_id}/retry`."""

    complete: bool
    """Whether the request has reached the last failure."""


class LogLineJson(TypedDict):
    """A log line of an invocation."""

    time: Time
    level: str
    text: str
    stack: NotRequired[str]
    """The stack trace of an exception that the code has logged."""
    uncertain: NotRequired[bool]
    """Set if the line does not name its invocation, so it may belong to a concurrent one."""


class DeliveryJson(OwnedJson):
    """What one function did with an event."""

    event: RunEventJson
    state: Annotated[
        str, Schema(enum=["failed", "sent-again", "succeeded", "waiting", "running", "cancelled", "held"])
    ]
    attempts: int
    """The number of attempts that left a record or a log line."""
    revision: int | None
    ended_at: Time
    next_try_at: Time | None
    error: RunErrorJson | None
    run_id: str | None
    """Null if the event is only held, or only the log knows of it."""
    dead_letter: str | None
    note: New[str | None]
    """For people: why the event is held, or that its outcome may be undelivered."""
    lines: list[LogLineJson]
    """Log lines of the invocation."""


class EventStatusJson(TypedDict):
    """The response of `GET /event-status`."""

    event_id: str
    message: str
    """A summary for people."""
    functions: list[DeliveryJson]
    """One entry for each function that is known to have the event, and for each source that has used the ID.
    The last retry of a durable run stands for all.
    """
    dead_letters: list[dict[str, Any]]
    """The event's dead letters, including those of its outcomes. Each is a `DeadLetter` with its `place`."""
    notes: list[str]
    """What was not searched, and how to search it."""


class HistoryEntryJson(TypedDict):
    """One entry in the history of a run."""

    at: Time
    what: str
    revision: int | None
    duration_ms: float | None
    by: str | None


class JobProgressJson(TypedDict):
    """The progress that a Job's handler has logged."""

    value: float | str
    message: str
    at: Time


class RunExtrasJson(TypedDict, total=False):
    """The details of a run that are not in its record. Only a durable run has the last three."""

    data: Any
    """The event payload, also if the event is in the dead-letter queue; null if it is not stored."""
    dead_letter: str | None
    """ID of the dead letter with its event, or null if there is none. Absent if the search did not finish."""
    progress: JobProgressJson | None
    """The progress of a Job, from the last line that its handler logged with `progress`."""
    steps: list[StepJson]
    """The steps of a durable run, each followed by its child steps. If there are more than 500, successful
    child steps are omitted first, then the oldest steps.
    """
    ends_at: Time
    """When the durable run times out if it has not finished."""
    retention_days: int
    """How many days the steps of a durable run are retained after it finishes."""


class RunDetailsJson(RunJson, RunExtrasJson):
    """The response of `GET /runs/{run_id}`."""

    result: Any
    """The handler's return value."""
    lines: list[LogLineJson]
    """Log lines of the invocation."""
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
    """ID of the run that caused this one."""
    parent_is_ambiguous: bool
    """Whether another run could equally be the parent."""
    depth: Count
    offset_ms: Annotated[float, Schema(minimum=0)]
    """Time from the start of the trace to the start of this run."""
    selected: bool
    """Whether this is the run in the request's path."""


class TraceJson(TypedDict):
    """The runs that share a correlation ID. Each is followed by the runs that it caused."""

    correlation_id: str | None
    complete: bool
    """False if the tenant has too many functions to search or the trace has too many runs."""
    runs: list[TracedRunJson]
    """Each run is followed by the runs that it caused."""
