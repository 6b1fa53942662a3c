"""A resource's timeout: from its option, from its annotation, or ten minutes by default."""

from typing import Any

from engine.kubernetes.objects.annotations import PREFIX, annotation
from engine.provider import ProviderError

Json = dict[str, Any]

DEFAULT_TIMEOUT_SECONDS = 600.0


def timeout_seconds(document: Json, custom_timeout: float | None) -> float:
    """Return the timeout: the resource option, or `pulumi.com/timeoutSeconds`, or 600 seconds."""
    if custom_timeout:
        return custom_timeout
    text = annotation(document, "timeoutSeconds")
    if text is None:
        return DEFAULT_TIMEOUT_SECONDS
    if not text.isdigit():
        raise ProviderError(
            f"the annotation {PREFIX}timeoutSeconds is {text!r}; it must be a whole number of seconds"
        )
    return float(text)
