"""The defaults and limits of functions that are the same in every environment."""

from typing import Final

REQUESTS: Final = ("100m", "128Mi")
LIMITS: Final = ("500m", "512Mi")
MIN_SCALE: Final = 0
MAX_SCALE: Final = 10
MAX_TIMEOUT_SECONDS: Final = 300
SOURCE_FILE_BYTES: Final = 100 * 1024 * 1024
SOURCE_TOTAL_BYTES: Final = 256 * 1024 * 1024
