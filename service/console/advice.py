"""Removes the advice for other clients from the platform's messages.

All clients get the same message, so it states its remedy in terms that they share, such as a field of `spec`.
A flag, a command or a route follows as an aside: `(CLI: --force)`, `(API: again=true)` or `; GET /runs lists
all runs`. A test checks that every message keeps to that.
"""

import re
from typing import Final

_ASIDE: Final = re.compile(r" \((?:CLI|API): [^()]*(?:\)|…$)|; GET /\S+ (?:lists|finds) [^;.]+")


def omit_asides(message: str) -> str:
    """Return a message of the platform as the console shows it."""
    return _ASIDE.sub("", message)
