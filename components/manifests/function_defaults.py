"""The defaults and limits of functions that apply if no stack key sets another value."""

from typing import Final

REQUESTS: Final = ("100m", "128Mi")
LIMITS: Final = ("1", "512Mi")
"""With a whole CPU, an instance starts without throttling."""
TMP_MIB: Final = 2048
"""One function cannot fill a shared node's disk."""
MIN_SCALE: Final = 0
MAX_SCALE: Final = 10
TIMEOUT_SECONDS: Final = 60
MAX_TIMEOUT_SECONDS: Final = 300
MAX_KEEP_WARM_SECONDS: Final = 3600
"""Knative rejects a longer period (serving, pkg/apis/autoscaling/annotation_validation.go)."""
SOURCE_FILE_BYTES: Final = 100 * 1024 * 1024
SOURCE_TOTAL_BYTES: Final = 256 * 1024 * 1024
RETRIES: Final = 5
"""Retries after the first delivery. The consumer has a queue for each, so a function cannot have more."""
RETRY_SECONDS: Final = 1
"""Delay before the first retry. It doubles with each retry."""
