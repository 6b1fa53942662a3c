"""The conditions for work that a function has not done: dead letters and missed schedules."""

import datetime
from collections.abc import Iterator, Mapping

from automation.functions import texts
from automation.functions.conditions import Condition, Level, Reason, Remedy
from components import stages


def dead_letter_conditions(name: str, count: int) -> Iterator[Condition]:
    """Yield a condition if a function has dead letters. It outlasts the revision that caused them."""
    if count:
        tenant, stage = stages.split_tenant(name.partition("/")[0])
        command = f"dlq ls --tenant {tenant}" + (f" --stage {stage}" if stage else "")
        yield Condition(
            reason=Reason.DEAD_LETTERS,
            level=Level.ASKS,
            title=f"{texts.pluralize(count, 'event')} in the dead-letter queue",
            note="Replay or purge dead letters before they expire. The count includes the poison queue.",
            remedies=(Remedy(label="View dead letters", command=command, page="dead-letters"),),
        )


def schedule_conditions(name: str, missed: Mapping[str, datetime.datetime]) -> Iterator[Condition]:
    """Yield a condition for each schedule that did not fire at the given time."""
    for schedule, due_at in missed.items():
        yield Condition(
            reason=Reason.SCHEDULE_MISSED,
            title=f"The schedule {schedule} did not fire",
            cause=f"it was due at {due_at:%Y-%m-%d %H:%M} UTC",
            since=due_at.isoformat(),
            remedies=(
                Remedy(label="Run the schedule now", command=f"invoke {name} --schedule {schedule}"),
                Remedy(label="Check for drift", command=f"diff {name} --drift"),
            ),
        )
