"""Reads the connections of functions that a stack has. Pure.

They are JSON text such as `{"orders-db": "postgres.data.svc:5432", "mail": "0.0.0.0/0:587"}`. The stack
configuration and the service use this parser.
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
_THIRD_PARTY: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")
_PORT: Final = re.compile(r"[1-9][0-9]{0,4}")


def parse(text: str) -> tuple[Connection, ...]:
    """Return the connections, by name. Raises ValueError with all mistakes."""
    try:
        found = json.loads(text)
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise ValueError(f"expected {_ALLOWED}")
    connections, problems = [], []
    for name, said in sorted(found.items()):
        try:
            connections.append(_connection(name, said))
        except ValueError as error:
            problems.append(f"{name}: {error}")
    if problems:
        raise ValueError("; ".join(problems))
    return tuple(connections)


def _connection(name: str, said: Any) -> Connection:
    values.label(name)
    if name == FUNCTIONS:
        raise ValueError("this name is reserved for functions of the same tenant; choose another name")
    given = {_TO: said} if isinstance(said, str) else said
    if not isinstance(given, dict) or not isinstance(given.get(_TO), str) or not given.keys() <= {*_KEYS}:
        raise ValueError(
            'expected a destination such as "postgres.data.svc:5432", or an object with the destination in '
            f"`to` and optionally {_THIRD_PARTIES} or {_ALL_FUNCTIONS}"
        )
    for_all, owners = given.get(_ALL_FUNCTIONS, False), given.get(_THIRD_PARTIES)
    if not isinstance(for_all, bool):
        raise ValueError(f"{_ALL_FUNCTIONS} is {for_all!r}: expected true or false")
    if owners is not None and not _are_third_parties(owners):
        raise ValueError(
            f'{_THIRD_PARTIES} is {owners!r}: expected a list such as ["acme"], or omit it to allow all '
            "tenants"
        )
    return Connection(
        name=name, **_place(given[_TO]), third_parties=tuple(owners or ()), all_functions=for_all
    )


def _are_third_parties(given: Any) -> bool:
    return (
        isinstance(given, list)
        and bool(given)
        and all(isinstance(each, str) and _THIRD_PARTY.fullmatch(each) for each in given)
    )


def _place(text: str) -> dict[str, Any]:
    """Return the fields of a Connection for `{service}.{namespace}.svc:{port}` or `{network}:{port}`."""
    host, _, port = text.rpartition(":")
    if not host or not _PORT.fullmatch(port) or int(port) > 65535:
        raise ValueError(f"{text!r} does not end with a port, such as :5432")
    if found := _SERVICE.fullmatch(host):
        return {"service": (found[2], found[1]), "port": int(port)}
    if "/" not in host:
        raise ValueError(
            f"{text!r} is neither a Service (postgres.data.svc:{port}) nor a CIDR range "
            f"(203.0.113.7/32:{port}). Network policies do not support host names; use the CIDR range of "
            f"the host, or 0.0.0.0/0:{port} for any address"
        )
    return {"network": values.cidr(host.strip("[]")), "port": int(port)}
