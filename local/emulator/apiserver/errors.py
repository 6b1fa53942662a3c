"""API errors as `Status` objects. The messages match the real server's, which clients rely on."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from local.emulator.apiserver.kinds import Kind
from local.emulator.objects import Json


class Cause(NamedTuple):
    """An entry of `details.causes`, with a reason such as `FieldValueRequired`."""

    reason: str
    message: str
    field: str


class ApiError(Exception):
    """An error response: a Status with `code` (HTTP) and `reason` (machine-readable)."""

    def __init__(self, code: int, reason: str, message: str, **details: Any) -> None:
        super().__init__(message)
        self.code = code
        self.reason = reason
        self.message = message
        self._details = details

    def status(self) -> Json:
        """Return the error as a v1 Status object."""
        return status(
            "Failure", message=self.message, reason=self.reason, code=self.code, details=self._details
        )


def status(outcome: str, **fields: Any) -> Json:
    """Return a v1 Status object."""
    return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": outcome, **fields}


def object_details(kind: Kind, name: str) -> Json:
    """Return the `details` that name an object."""
    return {"name": name, "kind": kind.plural} | ({"group": kind.group} if kind.group else {})


def not_found(kind: Kind, name: str) -> ApiError:
    """Return the 404 error for an object that does not exist."""
    return ApiError(404, "NotFound", f'{kind.resource} "{name}" not found', **object_details(kind, name))


def path_not_found() -> ApiError:
    """Return the 404 error for a path or a kind that the server does not serve."""
    return ApiError(404, "NotFound", "the server could not find the requested resource")


def conflict(kind: Kind, name: str, cause: str) -> ApiError:
    """Return the 409 error for a conflicting write or a failed precondition."""
    text = f'Operation cannot be fulfilled on {kind.resource} "{name}": {cause}'
    return ApiError(409, "Conflict", text, **object_details(kind, name))


def invalid(kind: Kind, name: str, causes: Sequence[Cause]) -> ApiError:
    """Return the 422 error for an invalid object, with all causes."""
    texts = ", ".join(f"{cause.field}: {cause.message}" for cause in causes)
    summary = f"[{texts}]" if len(causes) > 1 else texts
    text = f'{kind.kind}{kind.resource.removeprefix(kind.plural)} "{name}" is invalid: {summary}'
    details = object_details(kind, name) | {
        "kind": kind.kind,
        "causes": [cause._asdict() for cause in causes],
    }
    return ApiError(422, "Invalid", text, **details)


def bad_request(message: str) -> ApiError:
    """Return the 400 error for an invalid request."""
    return ApiError(400, "BadRequest", message)


def forbidden(kind: Kind, name: str, cause: str, **details: Any) -> ApiError:
    """Return the 403 error for a request that permissions or the object's state forbid."""
    text = (
        f'{kind.resource} "{name}" is forbidden: {cause}'
        if name
        else f"{kind.resource} is forbidden: {cause}"
    )
    return ApiError(403, "Forbidden", text, **object_details(kind, name), **details)


def not_applicable(problem: str) -> ApiError:
    """Return the error for a server-side apply that does not match the kind's schema.

    The real API server also responds with status 500.
    """
    return ApiError(500, "", f"failed to create typed patch object: {problem}")
