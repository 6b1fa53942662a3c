"""CPU, memory and scale of a function whose specification names none. Every environment has the same."""

from typing import Final

REQUESTS: Final = ("100m", "128Mi")
LIMITS: Final = ("500m", "512Mi")
MIN_SCALE: Final = 0
MAX_SCALE: Final = 10
