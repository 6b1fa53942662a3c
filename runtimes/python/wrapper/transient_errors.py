"""Recognizes the temporary errors of common client libraries by their codes, without importing them.

Such lists are never complete, so these are closed. For other libraries, there is `retries: {errors: all}`.
"""

import re
from typing import Any

_SQLSTATE = re.compile(r"080..|25006|40001|40P01|53300|55P03|57P0[1235]")
"""A lost connection, a read-only server after a failover, a conflict, too many clients, or a shutdown."""
_MYSQL_ERRORS = (1040, 1053, 1203, 1205, 1213, 1836, 1927, 2002, 2003, 2006, 2013, 2055, 4031)
"""MySQL's numbers for the same."""
_REDIS_CLASSES = frozenset({"ClusterDownError", "MasterDownError", "ReadOnlyError", "TryAgainError"})
_GRPC_CODES = ("ABORTED", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "UNAVAILABLE")
_AWS_CODE = re.compile(
    r"Throttl|ThroughputExceeded|^(?:RequestLimitExceeded|RequestTimeout|SlowDown|TooManyRequests"
    r"|TransactionConflict|TransactionInProgress)"
)
"""AWS sends most of these with status 400."""
_JSON_RPC_LIMIT_EXCEEDED = -32005


def has_transient_code(error: BaseException) -> bool:
    """Return whether a server has said that the same request may succeed later."""
    try:
        return _is_transient(error)
    except Exception:  # An attribute with a familiar name can be anything, and a property can raise.
        return False


def _is_transient(error: Any) -> bool:
    classes = {base.__name__ for base in type(error).__mro__}
    detail = error.args[0] if error.args else None
    if "RpcError" in classes:
        return error.code().name in _GRPC_CODES
    if classes & {"RedisError", "ValkeyError"}:
        return bool(classes & _REDIS_CLASSES) or str(detail).startswith("BUSY ")
    if classes & {"DatabaseError", "InterfaceError", "PostgresError"}:
        state = detail.get("C") if isinstance(detail, dict) else _read_first(error, "sqlstate", "pgcode")
        return bool(_SQLSTATE.fullmatch(str(state))) or getattr(error, "errno", detail) in _MYSQL_ERRORS
    # web3.py has a node's error in `rpc_response`, and before version 7 in the argument of a ValueError.
    rpc_error = (getattr(error, "rpc_response", None) or {}).get("error", detail)
    if isinstance(rpc_error, dict) and rpc_error.get("code") == _JSON_RPC_LIMIT_EXCEEDED:
        return True
    response = getattr(error, "response", None)
    if isinstance(response, dict) and "Error" in response:
        status = response.get("ResponseMetadata", {}).get("HTTPStatusCode")
        return bool(_AWS_CODE.search(str(response["Error"].get("Code")))) or _is_transient_status(status)
    response = error if response is None else response
    status = _read_first(response, "status_code", "status", "http_status")
    return _is_transient_status(status) and getattr(response, "headers", None) is not None


def _read_first(value: object, *names: str) -> Any:
    return next(filter(None, (getattr(value, name, None) for name in names)), None)


def _is_transient_status(status: object) -> bool:
    return isinstance(status, int) and (status in (408, 429) or status >= 500)
