"""The status of a function or an environment, and its conditions."""

from typing import Any, NotRequired, TypedDict


class SourceLineJson(TypedDict):
    """A line of a function's own code."""

    file: str
    line: int


class PlaceJson(SourceLineJson):
    """The line at which a revision failed."""

    revision: int | None


class RemedyJson(TypedDict):
    """A suggested next action."""

    label: str
    command: str
    page: str
    event: str
    data: dict[str, Any]


class ConditionJson(TypedDict):
    """A problem, a pending user action or an operation in progress."""

    reason: str
    level: str
    title: str
    cause: str
    note: str
    since: str | None
    revision: int | None
    by: str | None
    place: PlaceJson | None
    remedies: list[RemedyJson]
    headline: str
    line: str


class BlockerJson(TypedDict):
    """The event at which an ordered function has stopped."""

    event_id: str
    source: str
    error: str
    gap: bool


class BacklogJson(TypedDict):
    """The events that wait for a function."""

    events: int | None
    age_seconds: float | None
    full: bool
    error: str | None
    blocked_by: NotRequired[BlockerJson]


class StatusJson(TypedDict):
    """The status of a function."""

    state: str
    conditions: list[ConditionJson]
    backlog: NotRequired[BacklogJson]


class LaggingFunctionJson(TypedDict):
    """A function that does not have the environment's current settings yet."""

    function: str
    error: str | None


class EnvironmentStatusJson(TypedDict):
    """The response of `GET /status`."""

    conditions: list[ConditionJson]
    lagging_functions: list[LaggingFunctionJson] | None
    tenant_isolation: NotRequired[str | None]
