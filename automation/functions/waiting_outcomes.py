"""The outcomes whose callbacks have failed: their room, and the conditions that report them.

"Failed callbacks" in docs/reference/retries.md states the rule. An outcome that exists always has room. What
bounds the outcomes is that the platform stops producing more.
"""

from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field
from functools import cached_property
from typing import Any, Final, Self

from automation.functions import texts, time_texts
from automation.functions.conditions import Condition, Level, Reason, Remedy

RETENTION_SECONDS: Final = 7 * 24 * 3600.0
"""An older outcome is deleted if one more attempt fails."""
FULL_SHARE: Final = 0.8
"""The share of its limit at which a backlog is full. A tenant's outcomes may be as large."""
NO_ROOM: Final = "its tenant has no room for more outcomes or held events"
"""Why an event fails that could neither run nor wait."""
_SHORT_OF_ROOM: Final = 8
_OUT_OF_ROOM: Final = 10
"""The sizes of all outcomes together, as multiples of one tenant's limit."""
_REPORTED_SECONDS: Final = 60
_MAX_NAMED_TENANTS: Final = 5
_VIEW_TENANTS: Final = Remedy(label="View the tenants", page="tenants?only=waiting")


class OutcomeRoom:
    """Decides whose events are accepted and run. `sizes` has the bytes of each tenant's outcomes."""

    def __init__(self, limit_bytes: int, sizes: Mapping[str, int]) -> None:
        self._limit_bytes, self._sizes = limit_bytes, sizes
        total_bytes = sum(sizes.values())
        self.is_short = total_bytes >= _SHORT_OF_ROOM * limit_bytes
        self.is_used_up = total_bytes >= _OUT_OF_ROOM * limit_bytes

    def may_run(self, tenant: str) -> bool:
        """Return whether a tenant's functions may get the events that were accepted."""
        return not self.is_used_up and self._sizes.get(tenant, 0) < self._limit_bytes

    def admits(self, tenant: str) -> bool:
        """Return whether to accept an event for a tenant's functions or, without a tenant, for anyone's."""
        if not tenant:
            return not self.is_short
        return self.may_run(tenant) and not (self.is_short and self._sizes.get(tenant))


@dataclass(frozen=True, kw_only=True)
class TenantOutcomes:
    """The waiting outcomes of one tenant. The field names are stored in the bucket."""

    count: int = 0
    size_bytes: int = 0
    age_seconds: float = 0.0
    """How long the oldest one has waited."""
    status: int | None = None
    """The receiver's status in `error`, or None if it did not respond."""
    error: str = ""
    """Why a recent attempt has failed."""

    def __str__(self) -> str:
        age = time_texts.format_seconds(self.age_seconds)
        return f"{texts.pluralize(self.count, 'outcome')}, oldest {age}" if self.count else "none"


@dataclass(frozen=True)
class WaitingOutcomes:
    """The waiting outcomes of all tenants. Those under "" have no tenant, or have not been tried yet."""

    limit_bytes: int = 1
    by_tenant: Mapping[str, TenantOutcomes] = field(default_factory=dict)

    @cached_property
    def room(self) -> OutcomeRoom:
        """The room that they leave."""
        return OutcomeRoom(self.limit_bytes, {name: each.size_bytes for name, each in self.by_tenant.items()})

    @classmethod
    def from_json(cls, document: Mapping[str, Any]) -> Self:
        """Parse the result of `as_json`. Fields of later releases are ignored."""
        names = vars(TenantOutcomes())
        by_tenant = {
            tenant: TenantOutcomes(**{name: fields[name] for name in names})
            for tenant, fields in document["by_tenant"].items()
        }
        return cls(document["limit_bytes"], by_tenant)

    def as_json(self) -> dict[str, Any]:
        """Return the figures for another process."""
        return asdict(self)


def stopped_function_conditions(tenant: str, waiting: WaitingOutcomes) -> Iterator[Condition]:
    """Yield a condition if a tenant's functions lack room. It omits the error, which is the operator's."""
    if not waiting.room.admits(tenant):
        yield Condition(
            reason=Reason.OUTCOMES_WAITING,
            title="Asynchronous events are rejected or wait, because too many outcomes are undelivered",
            cause=f"the receiver of callbacks has not accepted the outcomes of tenant {tenant}"
            if tenant in waiting.by_tenant
            else "the receiver of callbacks has not accepted the outcomes of this environment",
            note="This ends when the receiver accepts them, or an operator purges them.",
            remedies=(
                Remedy(label="Diagnose the problem", command="doctor", page="platform"),
                _build_purge_remedy(tenant) if tenant in waiting.by_tenant else _VIEW_TENANTS,
            ),
        )


def waiting_outcome_conditions(waiting: WaitingOutcomes) -> Iterator[Condition]:
    """Yield an environment's conditions: the lack of room, and the tenants that have the most outcomes."""
    late = {name: each for name, each in waiting.by_tenant.items() if _is_late(name, waiting)}
    tenants = sorted(late, key=lambda name: (-late[name].size_bytes, -late[name].age_seconds))
    if waiting.room.is_short:
        yield Condition(
            reason=Reason.OUTCOMES_WAITING,
            title="Too many outcomes are waiting, so senders get 429",
            note="Fix the receiver of callbacks, or purge the outcomes that it will never accept.",
            remedies=(_VIEW_TENANTS,),
        )
    for tenant in tenants[:_MAX_NAMED_TENANTS]:
        yield from failing_callback_conditions(tenant, waiting)
    if others := tenants[_MAX_NAMED_TENANTS:]:
        yield Condition(
            reason=Reason.OUTCOMES_WAITING,
            level=Level.ASKS,
            title=f"Callbacks of {texts.pluralize(len(others), 'more tenant')} are failing",
            cause=texts.abbreviate(others, 4 * _MAX_NAMED_TENANTS),
            remedies=(_VIEW_TENANTS,),
        )


def failing_callback_conditions(tenant: str, waiting: WaitingOutcomes) -> Iterator[Condition]:
    """Yield a condition for operators if a tenant's outcomes have waited for long, or fill its room."""
    if tenant in waiting.by_tenant and _is_late(tenant, waiting):
        outcomes, has_room = waiting.by_tenant[tenant], waiting.room.admits(tenant)
        effect = "" if has_room else "; its events are rejected or wait"
        view = Remedy(label="View the tenant", page=f"tenants?tenant={tenant}")
        purge = () if has_room else (_build_purge_remedy(tenant),)
        yield Condition(
            reason=Reason.OUTCOMES_WAITING,
            level=Level.ASKS if has_room else Level.FAILED,
            title=f"Callbacks of tenant {tenant or '(none)'} are failing ({outcomes}){effect}",
            cause=outcomes.error,
            note=f"{_advise(outcomes)} The outcomes are retried for seven days.",
            remedies=(view, *purge) if tenant else (),
        )


def _build_purge_remedy(tenant: str) -> Remedy:
    return Remedy(
        label="Purge the tenant's outcomes",
        command=f"backlog purge --outcomes {tenant}",
        page=f"tenants/{tenant}/purge",
    )


def _is_late(tenant: str, waiting: WaitingOutcomes) -> bool:
    outcomes = waiting.by_tenant[tenant]
    if not tenant:
        return bool(outcomes.error) and outcomes.age_seconds >= _REPORTED_SECONDS
    return outcomes.age_seconds >= _REPORTED_SECONDS or not waiting.room.may_run(tenant)


def _advise(outcomes: TenantOutcomes) -> str:
    """Receivers disagree on the status for a signature that they cannot verify."""
    if outcomes.status in (400, 401, 403) and "outcomeCallbackUri" in outcomes.error:
        return "Check that the receiver has the current outcomeCallbackKey, and that its clock is right."
    return "Check the receiver and its log."
