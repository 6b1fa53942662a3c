"""Whom the current work is for. Every shared thread, slot and rate is divided among these requesters.

A request counts for the tenant of its credential, whatever it reads or changes. The operator's work on a
tenant's function counts separately from that tenant's own, so a tenant cannot keep the operator out by using
up its share. Work without a credential counts for the tenant that it concerns.

The requester is a context variable, because most queries do not know who asks. It follows a request into
the tasks that it starts, but not into threads.
"""

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Final

from components.naming import stages

# No tenant ID has parentheses.
PLATFORM: Final = "(platform)"
"""The platform's own work, such as a periodic task."""
ANONYMOUS: Final = "(anonymous)"
"""A request that has no credential, and whose tenant is not known yet."""
OPERATOR: Final = "(operator)"
"""A credential without a tenant. It is followed by the tenant that the work concerns, if there is one."""

_current: Final = ContextVar("requester", default=PLATFORM)


def requester(tenant_id: str = "") -> str:
    """Return the requester of the current work. `tenant_id` is the tenant that it concerns, if known."""
    current, tenant = _current.get(), stages.owner_of(tenant_id).lstrip("(")  # An event may name any tenant.
    if is_tenant(current) or not tenant:
        return current
    return OPERATOR + tenant if is_operator(current) else tenant


def is_tenant(name: str) -> bool:
    """Return whether a requester is a tenant."""
    return not name.startswith("(")


def is_operator(name: str) -> bool:
    """Return whether a requester may use the capacity that is reserved for the operator."""
    return name.startswith(OPERATOR)


def of_credential(scope: str) -> str:
    """Return the requester for a credential with this tenant or these stages, or without a tenant."""
    return stages.owner_of(scope) or OPERATOR


def act_as(name: str) -> None:
    """Set the requester for the rest of the current task."""
    _current.set(name)


@contextlib.contextmanager
def acting_as(name: str) -> Iterator[None]:
    """Set the requester for a block, and for the tasks that start in it."""
    token = _current.set(name)
    try:
        yield
    finally:
        _current.reset(token)
