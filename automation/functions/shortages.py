"""Describes a lack of capacity in a status. `automation.functions.capacity` detects it."""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from automation.functions import texts
from automation.functions.conditions import Condition, Level, Reason, Remedy

QUOTA_FULL: Final = "the environment's resource quota is full"
_MAX_NAMES: Final = 10


class Shortage(NamedTuple):
    """Why an instance cannot start."""

    cause: str
    quota: str = ""
    """The name and the figures of a full quota. They cover all tenants, so only operators may see them."""
    has_instance: bool = False
    """Whether another instance of the function is ready."""

    @property
    def message(self) -> str:
        """The text for the function's owner."""
        return f"waiting for capacity: {self.cause}"


def shortage_conditions(shortage: Shortage | None) -> Iterator[Condition]:
    """Yield a function's condition."""
    if shortage:
        subject = "A further instance" if shortage.has_instance else "The function"
        yield Condition(
            reason=Reason.CAPACITY,
            level=Level.WAITS if shortage.has_instance else Level.FAILED,
            title=f"{subject} is waiting for capacity",
            cause=shortage.cause,
            note="The instance starts once the cluster has room for it.",
            remedies=(Remedy(label="Check the environment", command="doctor", page="platform"),),
        )


def fleet_shortage_conditions(shortages: Mapping[str, Shortage]) -> Iterator[Condition]:
    """Yield an environment's conditions: one for the nodes, and one for quotas."""
    for is_quota, remedy in ((False, "add nodes"), (True, "raise the quota")):
        if names := sorted(name for name in shortages if (shortages[name].cause == QUOTA_FULL) == is_quota):
            cause, quota, _ = shortages[names[0]]
            yield Condition(
                reason=Reason.CAPACITY,
                level=Level.WAITS if all(shortages[name].has_instance for name in names) else Level.FAILED,
                title=f"{texts.pluralize(len(names), 'function')} waiting for capacity",
                cause=f"{cause}; an operator should {remedy}" + (f" {quota}" if quota else ""),
                note=f"This affects {texts.abbreviate(names, _MAX_NAMES)}.",
                remedies=(
                    Remedy(
                        label="View a function", command=f"describe {names[0]}", page=f"functions/{names[0]}"
                    ),
                ),
            )
