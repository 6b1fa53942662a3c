"""Sums the usage records of a period by tenant, and by function."""

import datetime
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import takewhile
from typing import Any, Final

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import InvalidEvent
from automation.metering import intervals
from automation.metering.intervals import Interval
from automation.metering.records import HOUR, STORE_SECONDS, HourRecord, key_of, load_record, start_of_hour
from automation.ports import ObjectStore
from components.naming import USAGE, stages
from kn_common.system import System

MAX_DAYS: Final = 100
"""The longest period. A report reads one object for each hour."""

_DELAY_SECONDS: Final = 2 * STORE_SECONDS
"""How far the records may lag behind before a period without an end is incomplete."""
_FIELDS: Final = ("core_hours", "gib_hours", "invocations")
_READERS: Final = 8

_Amounts = dict[tuple[str, str], Counter[str]]
"""A tenant's usage by tenant ID and function name. An empty name has what no function accounts for."""


class UsageReports:
    """Reads reports. Use it from one event loop only."""

    def __init__(self, objects: ObjectStore, clock: Callable[[], datetime.datetime], system: System) -> None:
        self._objects = objects
        self._clock = clock
        self._system = system
        self._threads = BoundedExecutor(2, 16, "usage reports are being read", system)

    async def read(
        self,
        scope: str,
        since: datetime.datetime | None,
        until: datetime.datetime | None,
        not_before: float = 0,
        *,
        by_function: bool = False,
    ) -> dict[str, Any]:
        """Return the usage in a scope as the API describes it. Raises PlatformError.

        Both times are rounded down to whole hours, so that consecutive periods never overlap. The default
        period is the current month in UTC. Hours that begin before the Unix time `not_before` are omitted.
        """
        now = self._clock().astimezone(datetime.UTC)
        start = start_of_hour((since or now.replace(day=1, hour=0)).timestamp())
        end = start_of_hour(until.timestamp()) if until else now.timestamp()
        if not 0 <= start <= now.timestamp():
            raise InvalidEvent("since: the time is not allowed; allowed: a time from 1970 until now")
        if (until and end <= start) or end - start > MAX_DAYS * 24 * HOUR:
            raise InvalidEvent(f"the period is not allowed; allowed: from one hour to {MAX_DAYS} days")
        add_up = partial(self._sum, scope, start, end, not_before, by_function=by_function)
        amounts, gaps = await self._threads.run(add_up, requester())
        missing = intervals.clip(intervals.merge(gaps), start, end if until else end - _DELAY_SECONDS)
        tenants = [stages.owner_of(scope)] if scope else sorted(amounts)
        return {
            "since": _format_time(start),
            "until": _format_time(end),
            "complete": not missing,
            "missing": [{"since": _format_time(low), "until": _format_time(high)} for low, high in missing],
            "tenants": [
                {
                    "tenant": tenant,
                    **_format_totals(sum(amounts[tenant].values(), Counter()), is_complete=not missing),
                    **(
                        {"functions": _format_functions(amounts[tenant], is_complete=not missing)}
                        if by_function
                        else {}
                    ),
                }
                for tenant in tenants
            ],
        }

    def close(self) -> None:
        """Release threads."""
        self._threads.close()

    def _sum(
        self, scope: str, start: int, end: float, not_before: float, *, by_function: bool
    ) -> tuple[Mapping[str, _Amounts], list[Interval]]:
        """Return the amounts by tenant, and the times for which data may be missing."""
        totals, gaps = defaultdict[str, _Amounts](lambda: defaultdict(Counter)), list[Interval]()
        # A replica that was killed just after the start of the period last wrote in the hour before.
        for hour, record in self._read_records(range(start - HOUR, start_of_hour(end - 1) + 1, HOUR)):
            gaps += record.find_gaps()
            amounts = _list_amounts(record, by_function=by_function) if hour >= max(start, not_before) else ()
            for name, owner, amount in amounts:
                tenant_id, _, parser_id = owner.partition("/")
                if stages.includes(scope, tenant_id):
                    parts = totals[stages.owner_of(tenant_id)]
                    parts[tenant_id, parser_id].update({name: amount})
                    if parser_id:  # The tenant's total includes it.
                        parts[tenant_id, ""].update({name: -amount})
        return totals, gaps

    def _read_records(self, hours: range) -> Iterator[tuple[int, HourRecord]]:
        keys = self._objects.keys(USAGE, after=key_of(hours[0] - HOUR))
        stored = set(takewhile(lambda key: key <= key_of(hours[-1]), keys))

        def read(hour: int) -> tuple[int, HourRecord]:
            key = key_of(hour)
            return hour, load_record(hour, self._objects.get(key) if key in stored else None)

        with self._system.executor(_READERS, "usage") as pool:
            for offset in range(0, len(hours), 24):  # One day at a time, to bound the memory.
                yield from pool.map(read, hours[offset : offset + 24])


def _list_amounts(record: HourRecord, *, by_function: bool) -> Iterator[tuple[str, str, float]]:
    """Yield the field, the tenant ID or function, and the amount of each total in a record."""
    for name, totals in (("core_hours", record.core_seconds), ("gib_hours", record.gib_seconds)):
        yield from ((name, tenant_id, seconds / HOUR) for tenant_id, seconds in totals.items())
    for function, (cores, gib) in record.function_seconds.items() if by_function else ():
        yield from (("core_hours", function, cores / HOUR), ("gib_hours", function, gib / HOUR))
    for counts in (
        *record.invocations.values(),
        *(record.function_invocations.values() if by_function else ()),
    ):
        yield from (("invocations", owner, count) for owner, count in counts.items())


def _format_functions(amounts: _Amounts, *, is_complete: bool) -> list[dict[str, Any]]:
    return [
        {
            "stage": stages.stage_of(tenant_id) or stages.PRODUCTION,
            "parser_id": name or None,
            **_format_totals(+totals, is_complete=is_complete),
        }
        for (tenant_id, name), totals in sorted(amounts.items())
        if name or any(round(amount, 6) > 0 for amount in totals.values())
    ]


def _format_totals(totals: Counter[str], *, is_complete: bool) -> dict[str, float | None]:
    """Round a tenant's totals. In an incomplete period, a total without any data is unknown, not zero."""
    return {name: round(totals[name], 6) if totals[name] or is_complete else None for name in _FIELDS}


def _format_time(seconds: float) -> str:
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat(timespec="seconds")
