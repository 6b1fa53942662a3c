"""Drift detection for the functions' objects, and repair."""

from dataclasses import dataclass
from typing import ClassVar, Final

from components.constants.engines import EMBEDDED
from components.settings import values
from components.settings.fields import Group, setting

ALL_KINDS: Final = "all"
REPAIRABLE_KINDS: Final = (
    "ServiceAccount",
    "ConfigMap",
    "Service",
    "Trigger",
    "PingSource",
    "CronJob",
    "DomainMapping",
)
"""Kinds of a function's objects whose drift can be repaired."""

DEFAULT_CHECKS_PER_MINUTE: Final = 30
"""Stacks checked per minute by the embedded engine.

Pulumi's CLI takes seconds per check, so its default is 0.
"""


@dataclass(frozen=True, kw_only=True)
class DriftSettings(Group):
    """Drift is detected and reported. Only objects of the kinds in `heal` are repaired."""

    PREFIX: ClassVar[str] = "drift"

    checks_per_minute: int | None = setting(values.within(0, 6000), None, variable="DRIFT_CHECKS_PER_MINUTE")
    """Number of functions that are checked for drift per minute, across all replicas.

    0 disables drift detection.

    Default: `30`; `0` with `engine: automation-api`.
    """
    heal: tuple[str, ...] = setting(values.choices(ALL_KINDS, *REPAIRABLE_KINDS), (), variable="DRIFT_HEAL")
    """Kinds of objects whose drift is corrected automatically.

    A function is corrected only if all of its drifted objects are of these kinds.

    Default: none; drift is only reported.
    """

    def rate(self, engine: str) -> int:
        """Return the number of drift checks per minute for an engine."""
        default = DEFAULT_CHECKS_PER_MINUTE if engine == EMBEDDED else 0
        return default if self.checks_per_minute is None else self.checks_per_minute
