"""The number of examples for property tests: a few fixed ones, or many random ones.

`HYPOTHESIS_PROFILE=long make test-all PYTEST_ARGS=tests/automation/events` runs the long search.
"""

import os
from typing import Final

IS_LONG_PROFILE: Final = os.environ.get("HYPOTHESIS_PROFILE") == "long"


def examples(number: int) -> int:
    """Return the number of examples: as given by default, or 50 times as many in the long profile."""
    return number * 50 if IS_LONG_PROFILE else number
