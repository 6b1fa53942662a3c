"""What is kept of a function's calls, and how its runtime is told: `runtimes/*/wrapper/kept_calls`."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

VARIABLE: Final = "KNATIVE_LAMBDA_CALLS"
MASKED: Final = "masked"
"""What stands for a masked text, and for the value of a Secret."""
MAX_MASKS: Final = 50
MASKS_ALLOWED: Final = f"up to {MAX_MASKS} field names, such as email, without dots or spaces"

_NAME: Final = re.compile(r"[\w$@-]{1,64}")


@dataclass(frozen=True, kw_only=True)
class Keeping:
    """The section `calls` of a specification, or what an environment says for all of its functions."""

    off: bool = False
    """Whether only failed calls are recorded."""
    mask: tuple[str, ...] = ()
    """Names of fields whose values are kept nowhere, in lower case and sorted."""
    requests: bool = False
    """Whether the HTTP requests of a call are kept with their answers, for trials."""

    def within(self, environment: "Keeping") -> "Keeping":
        """Return what holds in an environment: a function can only have less kept."""
        mask = tuple(sorted({*self.mask, *environment.mask}))
        return Keeping(off=self.off or environment.off, mask=mask, requests=self.requests)

    def variables(self, secrets: Iterable[str]) -> dict[str, str]:
        """Return the runtime's variables; none as a rule, so that an upgrade makes no new revisions.

        `secrets` are the names of variables from Secrets: addresses and bodies of requests may have them.
        """
        said = {"mask": self.mask, "requests": self.requests, "secrets": sorted(secrets)}
        return {} if self == Keeping() else {VARIABLE: json.dumps(False if self.off else said)}


def masks(names: object) -> tuple[str, ...]:
    """Return a list of names as `Keeping` has it. Raises ValueError."""
    if not isinstance(names, list) or len(names) > MAX_MASKS or not all(map(_is_name, names)):
        raise ValueError(f"expected {MASKS_ALLOWED}")
    return tuple(sorted({name.lower() for name in names}))


def _is_name(name: object) -> bool:
    return isinstance(name, str) and _NAME.fullmatch(name) is not None
