"""The kinds of a revision's failure. Decisions use them, because its message may quote the function's log."""

import enum
import re
from typing import Final

MISSING_SECRET: Final = re.compile(
    r'secret "(?P<secret>[^"]+)" not found'
    r"|couldn't find key (?P<key>\S+) in Secret [^/\s]+/(?P<of_key>[a-z0-9.-]+)"
)
"""The kubelet's messages about a Secret."""
_IMAGE_NOT_FOUND: Final = re.compile("not found|manifest[ _]unknown|does not exist|no image", re.IGNORECASE)
"""An unavailable registry causes different errors."""
_KNATIVE_PREFIX: Final = re.compile(r'\ARevision "[^"]+" failed with message: ')


class FailureKind(enum.StrEnum):
    """The values are stored in records, and returned by the REST API."""

    OTHER = "other"
    IMAGE_MISSING = "image_missing"
    IMAGE_PULL = "image_pull"
    SECRET_MISSING = "secret_missing"  # noqa: S105
    CONTAINER_CREATION = "container_creation"
    UNPROTECTED = "unprotected"
    FAILED_INVOCATIONS = "failed_invocations"
    TEST_NOT_RUN = "test_not_run"

    @classmethod
    def _missing_(cls, value: object) -> "FailureKind":
        """A newer release may know more kinds."""
        return cls.OTHER


def classify_pull_error(error: str) -> FailureKind:
    """Return the kind of a registry's error."""
    return FailureKind.IMAGE_MISSING if _IMAGE_NOT_FOUND.search(error) else FailureKind.IMAGE_PULL


def classify_creation_error(error: str) -> FailureKind:
    """Return the kind of the kubelet's error about a container that it cannot create."""
    return FailureKind.SECRET_MISSING if MISSING_SECRET.search(error) else FailureKind.CONTAINER_CREATION


def classify_knative_message(message: str) -> FailureKind:
    """Return the kind of a Service's failure. Only the start counts, because the rest may be a log."""
    cause = _KNATIVE_PREFIX.sub("", message)
    if cause.startswith("Unable to fetch image"):
        return classify_pull_error(cause)
    return FailureKind.SECRET_MISSING if MISSING_SECRET.match(cause) else FailureKind.OTHER
