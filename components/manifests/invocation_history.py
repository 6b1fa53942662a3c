"""The invocation history settings of a function, and the variable that passes them to its runtime."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

VARIABLE: Final = "KNATIVE_LAMBDA_CALLS"
MASKED: Final = "masked"
"""The placeholder for a masked string or the value of a Secret."""
MAX_MASKS: Final = 50
MASKS_ALLOWED: Final = f"up to {MAX_MASKS} field names, such as email, without dots or spaces"

_NAME: Final = re.compile(r"[\w$@-]{1,64}")


@dataclass(frozen=True, kw_only=True)
class HistorySettings:
    """The `calls` section of a specification, or an environment's settings for all functions."""

    off: bool = False
    """Whether only failed invocations are recorded."""
    mask: tuple[str, ...] = ()
    """Names of fields whose values are never stored, in lower case and sorted."""
    requests: bool = False
    """Whether an invocation's outgoing HTTP requests and responses are recorded, for replay tests."""

    def within(self, environment: "HistorySettings") -> "HistorySettings":
        """Return the effective settings in an environment. A function can only record less."""
        mask = tuple(sorted({*self.mask, *environment.mask}))
        return HistorySettings(off=self.off or environment.off, mask=mask, requests=self.requests)

    def variables(self, secrets: Iterable[str]) -> dict[str, str]:
        """Return the runtime's variables. Defaults need none, so an upgrade creates no revisions.

        `secrets` are the names of variables from Secrets, whose values may occur in request URLs and bodies.
        """
        settings = {"mask": self.mask, "requests": self.requests, "secrets": sorted(secrets)}
        return {} if self == HistorySettings() else {VARIABLE: json.dumps(False if self.off else settings)}


def parse_masks(names: object) -> tuple[str, ...]:
    """Return the field names in lower case and sorted. Raises ValueError."""
    if not isinstance(names, list) or len(names) > MAX_MASKS or not all(map(_is_name, names)):
        raise ValueError(f"expected {MASKS_ALLOWED}")
    return tuple(sorted({name.lower() for name in names}))


def _is_name(name: object) -> bool:
    return isinstance(name, str) and _NAME.fullmatch(name) is not None
