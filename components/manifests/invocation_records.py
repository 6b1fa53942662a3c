"""How a function's pod learns where to send invocation records, and how the control plane recognizes it."""

import enum
from typing import Final

PATH: Final = "/invocation-records"
"""The control plane's route for records, on its port for functions."""
VARIABLE: Final = "KNATIVE_LAMBDA_RECORDS"
"""The variable with the route's URL. Without it, a runtime sends nothing."""
ANNOTATION: Final = "build.notifi.network/sends-records"
"""Pod annotation of images that are known to send records. A function's specification cannot set it."""


class RecordSupport(enum.StrEnum):
    """Whether an image sends invocation records."""

    UNKNOWN = "unknown"
    """The image is prebuilt, so it can have the runtime of any release."""
    KNOWN = "known"
    """The platform built the image with a runtime that sends records."""


def annotations(*, sends_records: bool) -> dict[str, str]:
    """Return a pod's annotations."""
    return {ANNOTATION: "true"} if sends_records else {}
