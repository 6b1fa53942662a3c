"""What the control plane needs of the HTTP service, which is built from it and attaches these later."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import NoReturn

from automation.errors import DependencyUnavailable
from automation.invocations.delayed_events import Allowance, allow_all
from automation.status.backlogs import FunctionQueues
from monitor.events import Message


def _reject(*_: object) -> NoReturn:
    raise DependencyUnavailable("the control plane has not started yet")


@dataclass
class ServiceHooks:
    """`service.app` sets each field. The callables raise PlatformError."""

    process_build_result: Callable[[Message], None] = _reject
    """Processes a result without the Broker, from a worker thread."""
    purge_dead_letters: Callable[[str], Awaitable[None]] = _reject
    """Deletes the dead letters of a tenant ID."""
    function_queues: FunctionQueues | None = None
    """Counts and purges the queues of functions."""
    charge_returned_events: Allowance = allow_all
    """Charges the events in a function's response."""

    async def delete_dead_letters(self, tenant_id: str) -> None:
        """Call `purge_dead_letters`, for the parts that exist before it is set."""
        await self.purge_dead_letters(tenant_id)
