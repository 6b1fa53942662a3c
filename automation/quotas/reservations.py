"""Reservations of quota for changes that are in progress. All replicas share them.

A change appends its reservation with a conditional write, which orders concurrent changes. It then reads the
recorded usage, and adds the reservations ahead of its own. It removes its reservation only after its result
is recorded. Each change therefore sees every earlier one, either as a reservation or as a record.
"""

import contextlib
import datetime
import json
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from automation.errors import PlatformError, StackBusy
from automation.events.model import FunctionId
from automation.periodic.task_leases import TaskCursor
from kn_common.system import System

TASK: Final = "quota-reservations"
TTL: Final = datetime.timedelta(minutes=5)
"""Time after which the reservation of an exited replica expires. A slower change may exceed the quota."""
_MAX_WRITE_ATTEMPTS: Final = 10
_LOG: Final = logging.getLogger(__name__)

Amounts = Mapping[str, int]
"""What one function uses of each quota."""


@dataclass(frozen=True, kw_only=True)
class Reservation:
    """What a function will use once a change is recorded."""

    id: str
    tenant: str
    parser_id: str
    amounts: Amounts
    expires: float
    """Seconds since the epoch."""

    @property
    def function(self) -> FunctionId:
        """The function that it is for."""
        return FunctionId(self.tenant, self.parser_id)


class Reservations:
    """Adds and removes reservations. Thread-safe."""

    def __init__(self, cursor: TaskCursor, clock: Callable[[], datetime.datetime], system: System) -> None:
        self._cursor = cursor
        self._clock = clock
        self._system = system
        self._lock = system.lock()

    @contextlib.contextmanager
    def reserve(self, function: FunctionId, amounts: Amounts) -> Iterator[list[Reservation]]:
        """Hold a reservation, and yield the tenant's reservations ahead of it. Raises PlatformError."""
        own = Reservation(
            id=self._system.uuid().hex,
            tenant=function.third_party_id,
            parser_id=function.parser_id,
            amounts=amounts,
            expires=(self._clock() + TTL).timestamp(),
        )
        try:
            ahead = self._update(lambda current: [*current, own])
            yield [reservation for reservation in ahead if reservation.function.owner == function.owner]
        finally:  # A write that reported an error may still have taken effect.
            self._release(own)

    def _release(self, own: Reservation) -> None:
        try:
            self._update(lambda current: [reservation for reservation in current if reservation.id != own.id])
        except PlatformError as error:
            _LOG.warning("failed to release a quota reservation", extra={"kl_error": error.message})

    def _update(self, change: Callable[[list[Reservation]], Sequence[Reservation]]) -> list[Reservation]:
        """Change the unexpired reservations, and return them as they were before."""
        with self._lock:
            for _ in range(_MAX_WRITE_ATTEMPTS):
                position, now = self._cursor.position(), self._clock().timestamp()
                current = [reservation for reservation in _parse(position.last) if reservation.expires > now]
                document = json.dumps([vars(reservation) for reservation in change(current)])
                if self._cursor.advance(replace(position, last=document)):
                    return current
        raise StackBusy("other replicas are changing the quota reservations; retry shortly")


def _parse(document: str) -> list[Reservation]:
    """Return the stored reservations. An invalid document has none, so the next write repairs it."""
    with contextlib.suppress(ValueError, TypeError):
        return [Reservation(**fields) for fields in json.loads(document)]
    return []
