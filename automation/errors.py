"""Errors that cross the boundary between automation and its callers.

Each error has a fault (sender, platform or dependency), an HTTP status, and the seconds after which a retry
makes sense (None: never). The message is for the caller and holds no stack trace and no secret.
"""

import enum
from typing import ClassVar


class Fault(enum.StrEnum):
    """Whose fault an error is."""

    SENDER = "sender"
    PLATFORM = "platform"
    DEPENDENCY = "dependency"


class PlatformError(Exception):
    """Base class of the errors that callers of automation may get."""

    fault: ClassVar[Fault] = Fault.PLATFORM
    status: ClassVar[int] = 500
    error_type: ClassVar[str] = "system_error"
    retry_after: ClassVar[float | None] = None
    """Seconds after which a retry makes sense; None: never."""

    def __init__(self, message: str, *, details: tuple[str, ...] = (), public: str | None = None) -> None:
        """`public` is all that callers without the right to read are told; None: everything."""
        super().__init__(message)
        self.message = message
        self.details = details
        self.public = public


class InvalidEvent(PlatformError):
    """The event is malformed; `details` lists every problem found."""

    fault = Fault.SENDER
    status = 400
    error_type = "validation_error"


class SourceNotFound(PlatformError):
    """There is no code at the place that the event names."""

    fault = Fault.SENDER
    status = 422  # not 404: a Trigger would deliver it again
    error_type = "not_found"


class RevisionNotFound(PlatformError):
    """There is no such revision of a function, or its code is not kept."""

    fault = Fault.SENDER
    status = 404
    error_type = "not_found"


class FunctionUnknown(PlatformError):
    """There is no function with the name in the call."""

    fault = Fault.SENDER
    status = 404
    error_type = "not_found"


class FunctionNotReady(PlatformError):
    """The called function exists, but no working revision of it is rolled out."""

    fault = Fault.SENDER
    status = 409
    error_type = "conflict"
    retry_after: ClassVar[float | None] = 5.0


class FunctionBroken(FunctionNotReady):
    """The called function's revision does not start, and no other revision runs."""

    retry_after = None


class SourceDenied(PlatformError):
    """The platform may not read the place that the event names."""

    fault = Fault.SENDER
    status = 403
    error_type = "validation_error"


class ApprovalDenied(PlatformError):
    """The sender may not approve the plan that the event names."""

    fault = Fault.SENDER
    status = 403
    error_type = "forbidden"


class PlanOutdated(PlatformError):
    """The event would change something other than the plan that it approves."""

    fault = Fault.SENDER
    status = 412  # not 409: a Trigger would deliver it again, and it would be outdated again
    error_type = "plan_outdated"


class CallUnderWay(PlatformError):
    """The same signed call was sent before, and has no answer yet."""

    fault = Fault.SENDER
    status = 409
    error_type = "conflict"
    retry_after = 5.0


class StackBusy(PlatformError):
    """Another process holds the lock of the function's stack, or changed it meanwhile."""

    status = 409
    error_type = "conflict"
    retry_after = 5.0


class ReplicaOutdated(PlatformError):
    """A replica of an earlier release still runs, and would lose or not read what the event sets."""

    status = 503
    error_type = "system_error"
    retry_after = 5.0


class OutOfTurn(PlatformError):
    """Another event of this function and batch has to be sent again, and their order has to hold."""

    status = 409
    error_type = "conflict"
    retry_after = 5.0


class Saturated(PlatformError):
    """A queue or a limit is full; nothing was accepted."""

    status = 429
    error_type = "rate_limit_exceeded"
    retry_after = 5.0


class DependencyUnavailable(PlatformError):
    """Storage, the API server or the state backend failed."""

    fault = Fault.DEPENDENCY
    status = 503
    error_type = "system_error"
    retry_after = 5.0


class DeployFailed(PlatformError):
    """The engine refused or failed the update; the stack's diagnostics are in `details`."""

    status = 500
    error_type = "system_error"
    retry_after = 5.0
