"""The conditions for work that a function has not done: dead letters and missed schedules."""

import datetime
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from automation.functions import texts
from automation.functions.conditions import Condition, Level, Reason, Remedy
from components.naming import stages

_MAX_NAMED_TENANTS: Final = 5
_MAX_TENANTS_WITH_LOSSES: Final = 20


@dataclass(frozen=True)
class DeadLetterReport:
    """What the dead-letter service has counted."""

    functions: Mapping[str, int] = field(default_factory=dict)
    """The numbers of dead letters by the functions' full names."""
    above_share: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """For each tenant above its share of the queue, the same for the functions without room, with overflow.

    The tenant's own name stands for all of its functions.
    """
    has_ample_room: bool = False
    """Whether the queue is known to be less than half full."""
    lost_outcomes: Mapping[str, float] = field(default_factory=dict)
    """See `LostOutcomes.read`."""

    def is_filling_queue(self, name: str) -> bool:
        """Return whether a function has a part in taking its tenant above its share."""
        return name in self.above_share.get(_owner_of(name), ())


def dead_letter_conditions(name: str, report: DeadLetterReport) -> Iterator[Condition]:
    """Yield a condition if a function has dead letters. It outlasts the revision that caused them."""
    if count := report.functions.get(name):
        yield Condition(
            reason=Reason.DEAD_LETTERS,
            level=Level.ASKS,
            title=f"{texts.pluralize(count, 'event')} in the dead-letter queue",
            note="Replay or purge dead letters before they expire. The count includes the poison queue.",
            remedies=(_build_view_remedy(name),),
        )


def discard_conditions(name: str, report: DeadLetterReport) -> Iterator[Condition]:
    """Yield a condition if a function's failed events are discarded."""
    tenant = _owner_of(name)
    if report.is_filling_queue(name) or report.is_filling_queue(tenant):
        yield Condition(
            reason=Reason.DEAD_LETTER_SHARE,
            level=Level.ASKS,
            title="Failed events are not kept",
            cause=f"tenant {tenant} is above its share of the dead-letter queue",
            note="Replay or purge the tenant's dead letters, in all stages and in the poison queue.",
            remedies=(_build_view_remedy(name),),
        )


def share_conditions(report: DeadLetterReport) -> Iterator[Condition]:
    """Yield an environment's conditions for the tenants that hold the most of a queue with little room."""
    by_size = sorted(report.above_share.items(), key=lambda item: -sum(item[1].values()))
    for tenant, counts in by_size[:_MAX_NAMED_TENANTS]:
        name = max(counts, key=counts.__getitem__, default=tenant)
        label = stages.format_name(name) if name != tenant else f"Tenant {tenant}"
        purge = Remedy(
            label="Purge the tenant's dead letters", command=f"dlq purge --tenant {_select_stage(name)}"
        )
        yield Condition(
            reason=Reason.DEAD_LETTER_SHARE,
            level=Level.ASKS,
            title=f"{label} is filling the dead-letter queue",
            cause=f"tenant {tenant} is above its share, so further failed events are not kept",
            remedies=(purge, _build_view_remedy(name)),
        )


def lost_outcome_conditions(lost_at: Mapping[str, float]) -> Iterator[Condition]:
    """Yield an environment's condition for the tenants whose outcomes were discarded, the latest first."""
    if tenants := sorted(lost_at, key=lambda tenant: -lost_at[tenant]):
        noun = "tenants" if len(tenants) > 1 else "tenant"
        latest = datetime.datetime.fromtimestamp(lost_at[tenants[0]], datetime.UTC)
        yield Condition(
            reason=Reason.OUTCOMES_DISCARDED,
            level=Level.ASKS,
            title=f"Outcomes of {noun} {texts.abbreviate(tenants, _MAX_TENANTS_WITH_LOSSES)} were discarded",
            cause=f"last at {latest:%Y-%m-%d %H:%M} UTC; fix the callbacks, and resend the events",
            note="This is shown for a day after a tenant's last loss.",
        )


def _owner_of(name: str) -> str:
    return stages.owner_of(name.partition("/")[0])


def _build_view_remedy(name: str) -> Remedy:
    tenant_id, _, function = name.partition("/")
    page = f"dead-letters?third_party_id={tenant_id}&parser_id={function}" if function else "dead-letters"
    return Remedy(label="View dead letters", command=f"dlq ls --tenant {_select_stage(name)}", page=page)


def _select_stage(name: str) -> str:
    """Return the value of `--tenant`, followed by the flag for a stage."""
    tenant, stage = stages.split_tenant(name.partition("/")[0])
    return tenant + (f" --stage {stage}" if stage else "")


def schedule_conditions(name: str, missed: Mapping[str, datetime.datetime]) -> Iterator[Condition]:
    """Yield a condition for each schedule that did not fire at the given time."""
    for schedule, due_at in missed.items():
        yield Condition(
            reason=Reason.SCHEDULE_MISSED,
            title=f"The schedule {schedule} did not fire",
            cause=f"it was due at {due_at:%Y-%m-%d %H:%M} UTC",
            note="Its event is sent late, unless it was skipped on purpose. This ends when it fires again.",
            since=due_at.isoformat(),
            remedies=(
                Remedy(
                    label="Check for drift", command=f"diff {name} --drift", page=f"functions/{name}#more"
                ),
            ),
        )
