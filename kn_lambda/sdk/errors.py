"""The errors of the client."""

import contextlib
from collections.abc import Iterator
from typing import Any

from kn_lambda.api.responses import ResponseError, describe_error, is_temporary
from kn_lambda.errors import CommandError, Exit
from kn_lambda.redaction import redact


class ClientError(Exception):
    """The base class. `status` and `code` are the HTTP status and the `error_type` of a response, if any."""

    def __init__(self, message: str, *, status: int | None = None, code: str = "") -> None:
        super().__init__(redact(message))
        self.status = status
        self.code = code


class InvalidRequest(ClientError):
    """An argument is invalid, exceeds a quota, or conflicts with the current state."""


class AccessDenied(ClientError):
    """The token is invalid or lacks a permission, or the tenant is suspended or deleted."""


class NotFound(ClientError):
    """The function, the run, the dead letter or the secret does not exist."""


class Unavailable(ClientError):
    """The control plane is unreachable, overloaded or failing. The request may have taken effect."""


class DeploymentFailed(ClientError):
    """The change does not run. The message and `build_log` are written for the author of the code."""

    def __init__(
        self, message: str, *, status: int | None = None, code: str = "", build_log: str = ""
    ) -> None:
        super().__init__(message, status=status, code=code)
        self.build_log = build_log


class InvocationFailed(ClientError):
    """The function has failed or timed out. `code` is the error code of its response.

    If the handler has returned an error status, that is `status`, and `result` is the body.
    """

    def __init__(
        self, message: str, *, status: int | None = None, code: str = "", result: Any = None
    ) -> None:
        super().__init__(message, status=status, code=code)
        self.result = result


class Pending(ClientError):
    """The operation has no outcome yet, and continues. `id` identifies it."""

    def __init__(self, message: str, *, id: str = "") -> None:
        super().__init__(message)
        self.id = id


@contextlib.contextmanager
def translate_errors(rejected: type[ClientError] = InvalidRequest) -> Iterator[None]:
    """Convert the transport's errors. `rejected` is the class for a request whose content is invalid."""
    try:
        yield
    except ResponseError as error:
        response = error.response
        kind = {401: AccessDenied, 403: AccessDenied, 404: NotFound}.get(response.status, rejected)
        if response.status in (408, 429) or response.status >= 500 or is_temporary(response):
            kind = Unavailable
        code = str(response.field("error_type") or "")
        message = describe_error(response)
        # A backend takes NotFound for proof that something is deleted.
        if kind is NotFound and response.is_unsupported:
            kind, code = InvalidRequest, "unsupported"
            message = f"the control plane does not support {response.request}; upgrade it, or check its URL"
        elif kind is NotFound and not code:  # The response is a proxy's.
            kind = Unavailable
        raise kind(message, status=response.status, code=code) from error
    except CommandError as error:
        raise (InvalidRequest if error.status is Exit.USAGE_ERROR else Unavailable)(error.message) from error
