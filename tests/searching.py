"""How many examples property tests try: few and always the same ones, or many new ones.

`HYPOTHESIS_PROFILE=long make test PYTEST_ARGS=tests/automation/events` searches on.
"""

import os
from typing import Final

SEARCHING: Final = os.environ.get("HYPOTHESIS_PROFILE") == "long"


def examples(number: int) -> int:
    """Return how many examples to try where so many do for a change that is to be checked."""
    return number * 50 if SEARCHING else number
