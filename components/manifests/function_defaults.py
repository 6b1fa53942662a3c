"""Default CPU, memory and scale of functions, and their maximum timeout, in every environment."""

from typing import Final

REQUESTS: Final = ("100m", "128Mi")
LIMITS: Final = ("500m", "512Mi")
MIN_SCALE: Final = 0
MAX_SCALE: Final = 10
MAX_TIMEOUT_SECONDS: Final = 300
