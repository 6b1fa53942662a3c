"""How many of a function's invocations its history retains."""

from typing import Final

MAX_INVOCATIONS: Final = 500
"""Number of invocations kept per function with their data. The same number is kept without data."""
MIN_PER_REVISION: Final = 20
"""Number of each revision's invocations that later ones do not displace. They are evidence for a rollback."""
MAX_STORED_BYTES: Final = 1024 * 1024
"""Maximum size of a function's invocation history in the bucket."""
