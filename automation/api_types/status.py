"""The status of a function or an environment, and its conditions."""

from typing import Annotated, Any, NotRequired, TypedDict

from automation.api_types.annotations import Schema, Time, closed


class SourceLineJson(TypedDict):
    """A line of a function's own code."""

    file: str
    line: int


class PlaceJson(SourceLineJson):
    """The line at which a revision failed."""

    revision: int | None


@closed
class RemedyJson(TypedDict):
    """A suggested next action."""

    label: str
    command: str
    """Arguments for kn-lambda. May be empty."""
    page: str
    """A path under /console/. May be empty."""
    event: str
    """The event type that performs the action, without the prefix `io.knative.lambda.`. May be empty."""
    data: dict[str, Any]


@closed
class ConditionJson(TypedDict):
    """A problem, a pending user action or an operation in progress."""

    reason: str
    """A machine-readable reason, such as `CallsFailed`. Later versions may add reasons."""
    level: Annotated[str, Schema(enum=["failed", "asks", "waits"])]
    """`failed` means that something is broken, `asks` that a person must decide, and `waits` that no action
    is needed.
    """
    title: str
    cause: str
    """The error, the question, or what is being waited for. May be empty."""
    note: str
    since: Time | None
    revision: int | None
    """The revision that introduced the condition. For failed invocations, it is never a restart."""
    by: str | None
    """Who made the change that introduced the condition."""
    place: PlaceJson | None
    """The code that failed."""
    remedies: list[RemedyJson]
    """Suggested actions, most likely first."""
    headline: str
    """The cause on one line."""
    line: str
    """The title and cause on one line."""


@closed
class BlockerJson(TypedDict):
    """The event at which an ordered function has stopped."""

    event_id: str
    source: str
    error: str
    """It is empty without the `data` permission."""
    gap: bool
    """Whether the function has missed the event, so that only a purge lets it continue."""


@closed
class BacklogJson(TypedDict):
    """The events that wait for a function."""

    events: int | None
    """Their number, or null if it is unknown."""
    age_seconds: float | None
    """How long the oldest has waited. It is null if there is none, and with Triggers."""
    full: bool
    """Whether senders get 429."""
    error: str | None
    """Why their number is unknown or only a lower bound."""
    blocked_by: NotRequired[BlockerJson]


@closed
class StatusJson(TypedDict):
    """The health of a function. It is not included in the ETag."""

    state: str
    """The function's phase, or `failing` if it is ready but its invocations fail, it receives no events, or
    its public address is down.
    """
    conditions: list[ConditionJson]
    """The conditions, most severe first. Empty if the function is healthy."""
    backlog: NotRequired[BacklogJson]
    """The events that wait for a deployed function. Lists have it only for a blocked one."""


@closed
class LaggingFunctionJson(TypedDict):
    """A function that does not have the environment's current settings yet."""

    function: str
    """`tenant/function`."""
    error: str | None
    """Why the function cannot get the settings. It is null while the control plane proceeds by itself."""


@closed
class EnvironmentStatusJson(TypedDict):
    """The response of `GET /status`."""

    conditions: list[ConditionJson]
    """The conditions, most severe first. Empty if the function is healthy."""
    lagging_functions: list[LaggingFunctionJson] | None
    """The functions whose serving instances do not have the environment's current settings yet. It is null
    until the responding replica has compared all functions. A tenant's token gets only its own functions.
    """
    tenant_isolation: NotRequired[
        Annotated[
            str | None, Schema(type=["string", "null"], enum=["enforced", "ignored", "unknown", "off", None])
        ]
    ]
    """Whether the cluster enforces the NetworkPolicies that isolate tenants. It is `off` without
    `tenantIsolation`, and null for a tenant's token.
    """
