"""Parses and validates query, pagination and path parameters."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request

from automation.errors import InvalidEvent
from automation.events.field_readers import format_value
from automation.events.function_filter import FunctionFilter
from automation.events.function_ids import NAME, TENANT_ID
from automation.events.model import FunctionId
from automation.events.string_formats import Syntax
from automation.events.trace_context import correlation_id
from service.auth.tenant_scope import select_tenant
from service.http.dry_runs import reject_dry_run_body
from service.http.errors import NotFound
from service.http.responses import JSONResponse

CORRELATION_ID: Final = Syntax(
    "1 to 128 printable ASCII characters without spaces", lambda text: correlation_id(text) is not None
)

BOOLEAN: Final = Syntax("true, false", {"true", "false"}.__contains__)
CONTINUE_TOKEN: Final = Syntax(
    "the `continue` token of the previous page",
    lambda text: len(text) < 300 and text.isascii() and text.isprintable(),
)

MAX_REVISION: Final = 10**9
_MAX_SHOWN_CHARACTERS: Final = 100


def integer_range(maximum: int, minimum: int = 1) -> Syntax:
    """Return the syntax of an integer within a range."""
    return Syntax(
        f"an integer from {minimum} to {maximum}",
        lambda text: (
            text.isascii() and text.isdecimal() and len(text) < 11 and minimum <= int(text) <= maximum
        ),
    )


def validate(parameters: QueryParams, allowed: Mapping[str, Syntax]) -> dict[str, str]:
    """Validate the parameters and return them by name. Raises InvalidEvent with every problem."""
    pairs = parameters.multi_items()
    names = [name for name, _ in pairs]
    problems = [text for name, value in pairs for text in parameter_errors(name, value, allowed)]
    problems += [f"{name}: specified more than once" for name in allowed if names.count(name) > 1]
    if problems:
        raise InvalidEvent(f"invalid query: {'; '.join(problems)}", details=tuple(problems))
    return dict(pairs)


def validate_paged(parameters: QueryParams, allowed: Mapping[str, Syntax], limit: int) -> dict[str, Any]:
    """Validate a list request's parameters. The result has `limit`, and `continue` as `after`."""
    values = validate(parameters, allowed)
    after = values.pop("continue", "")
    return {**values, "after": after, "limit": int(values.get("limit", limit))}


def select_functions(request: Request, values: Mapping[str, str]) -> FunctionFilter:
    """Return the functions that validated parameters select, within the sender's scope. Raises NotFound."""
    return FunctionFilter(
        third_party_id=select_tenant(request, values.get("third_party_id", "")),
        stage=values.get("stage", ""),
        parser_id=values.get("parser_id", ""),
    )


def is_dry_run(request: Request) -> bool:
    """Return the value of `dry_run`, for a request that has no other parameter. Raises InvalidEvent."""
    return validate(request.query_params, {"dry_run": BOOLEAN}).get("dry_run") == "true"


async def read_dry_run(request: Request) -> bool:
    """Like `is_dry_run`, for a route that takes no body. Rejects a body that asks for a dry run."""
    if not (dry_run := is_dry_run(request)):
        await reject_dry_run_body(request)
    return dry_run


def page_response(name: str, items: Sequence[Any], after: str, **fields: Any) -> JSONResponse:
    """Return a response with one page of a list."""
    return JSONResponse({name: list(items), "count": len(items), "continue": after or None, **fields})


def parameter_errors(name: str, value: str, allowed: Mapping[str, Syntax]) -> list[str]:
    """Return the validation errors of one parameter."""
    syntax = allowed.get(name)
    if syntax is None:
        return [f"unknown parameter {format_value(name)}; allowed: {', '.join(allowed)}"]
    if syntax.accepts(value):
        return []
    return [f"{name}: {format_value(value)} is not allowed; allowed: {syntax.allowed}"]


_REVISION: Final = integer_range(MAX_REVISION)


def function_from_path(request: Request) -> FunctionId:
    """Return the function named in the request path. Raises NotFound."""
    ids = (request.path_params["third_party_id"], request.path_params["parser_id"])
    for name, syntax in zip(ids, (TENANT_ID, NAME), strict=True):
        if not syntax.accepts(name):
            raise NotFound(
                f"{name[:_MAX_SHOWN_CHARACTERS]!r} is not a valid function name; allowed: {syntax.allowed}"
            )
    return FunctionId(*ids)


def revision_from_path(request: Request) -> int:
    """Return the revision number in the request path. Raises NotFound."""
    text = request.path_params["revision"]
    if not _REVISION.accepts(text):
        raise NotFound("revision not found; revisions are numbered from 1")
    return int(text)


def tenant_from_path(request: Request) -> str:
    """Return the tenant that a path names, which includes its stages. Raises InvalidEvent."""
    tenant: str = request.path_params["tenant"]
    if not NAME.accepts(tenant):
        raise InvalidEvent(
            f"tenant: {format_value(tenant)} is not allowed; allowed: an ID without a stage, {NAME.allowed}"
        )
    return tenant
