"""Parses a stack's function connections.

They are JSON such as `{"orders-db": "postgres.data.svc:5432", "mail": "0.0.0.0/0:587"}`. The stack
configuration and the control plane both use this parser.
"""

import json
import re
from typing import Any, Final

from components.manifests.function_connections import FUNCTIONS, Connection
from components.settings import values

_ALLOWED: Final = (
    'a JSON object that maps names to a Service or a CIDR range, such as {"orders-db": '
    '"postgres.data.svc:5432", "mail": "0.0.0.0/0:587"}'
)
_TO, _THIRD_PARTIES, _ALL_FUNCTIONS = _KEYS = ("to", "thirdParties", "allFunctions")
_SERVICE: Final = re.compile(r"([a-z0-9-]+)\.([a-z0-9-]+)\.svc(?:\.[a-z0-9.-]+)?")
_TENANT_ID: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")
_PORT: Final = re.compile(r"[1-9][0-9]{0,4}")


def parse(text: str) -> tuple[Connection, ...]:
    """Return the connections, sorted by name. Raises ValueError with all validation errors."""
    try:
        entries = json.loads(text)
    except ValueError:
        entries = None
    if not isinstance(entries, dict):
        raise ValueError(f"expected {_ALLOWED}")
    connections, problems = [], []
    for name, entry in sorted(entries.items()):
        try:
            connections.append(_connection(name, entry))
        except ValueError as error:
            problems.append(f"{name}: {error}")
    if problems:
        raise ValueError("; ".join(problems))
    return tuple(connections)


def _connection(name: str, entry: Any) -> Connection:
    values.label(name)
    if name == FUNCTIONS:
        raise ValueError("this name is reserved for functions of the same tenant; choose another name")
    fields = {_TO: entry} if isinstance(entry, str) else entry
    if not isinstance(fields, dict) or not isinstance(fields.get(_TO), str) or not fields.keys() <= {*_KEYS}:
        raise ValueError(
            'expected a destination such as "postgres.data.svc:5432", or an object with the destination in '
            f"`to` and optionally {_THIRD_PARTIES} or {_ALL_FUNCTIONS}"
        )
    for_all, tenants = fields.get(_ALL_FUNCTIONS, False), fields.get(_THIRD_PARTIES)
    if not isinstance(for_all, bool):
        raise ValueError(f"{_ALL_FUNCTIONS} is {for_all!r}: expected true or false")
    if tenants is not None and not _is_tenant_list(tenants):
        raise ValueError(
            f'{_THIRD_PARTIES} is {tenants!r}: expected a list such as ["acme"], or omit it to allow all '
            "tenants"
        )
    return Connection(
        name=name,
        **_parse_destination(fields[_TO]),
        third_parties=tuple(tenants or ()),
        all_functions=for_all,
    )


def _is_tenant_list(value: Any) -> bool:
    return (
        isinstance(value, list)
        and bool(value)
        and all(isinstance(item, str) and _TENANT_ID.fullmatch(item) for item in value)
    )


def _parse_destination(text: str) -> dict[str, Any]:
    """Return the fields of a Connection for `{service}.{namespace}.svc:{port}` or `{network}:{port}`."""
    host, _, port = text.rpartition(":")
    if not host or not _PORT.fullmatch(port) or int(port) > 65535:
        raise ValueError(f"{text!r} does not end with a port, such as :5432")
    if match := _SERVICE.fullmatch(host):
        return {"service": (match[2], match[1]), "port": int(port)}
    if "/" not in host:
        raise ValueError(
            f"{text!r} is neither a Service (postgres.data.svc:{port}) nor a CIDR range "
            f"(203.0.113.7/32:{port}). Network policies do not support host names; use the CIDR range of "
            f"the host, or 0.0.0.0/0:{port} for any address"
        )
    return {"network": values.cidr(host.strip("[]")), "port": int(port)}
