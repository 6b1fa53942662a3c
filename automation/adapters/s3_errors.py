"""Converts S3 errors to platform errors: either the sender can fix them, or a dependency is unavailable."""

from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from typing import Final

from botocore.exceptions import BotoCoreError, ClientError

from automation.errors import DependencyUnavailable, PlatformError, SourceDenied, SourceNotFound
from kn_common.state_storage.s3_retries import error_code

_NOT_FOUND_CODES: Final = frozenset({"NoSuchKey", "NoSuchBucket", "404"})
_DENIED_CODES: Final = frozenset({"AccessDenied", "AllAccessDisabled", "403"})
_CHANGED_CODES: Final = frozenset({"PreconditionFailed", "412", "NoSuchKey", "InvalidRange"})
_MAX_ERROR_CHARACTERS: Final = 256


@contextmanager
def translate_errors(
    url: str, *, foreign: bool = False, listed: bool = False, ours: bool = False
) -> Iterator[None]:
    """Convert S3 client errors to platform errors.

    - `sender_bucket`: the sender chose the bucket and can grant access to it.
    - `was_listed`: the file was just listed.
    - `internal`: the sender can neither cause nor fix the error.
    """
    try:
        yield
    except ClientError as error:
        raise _to_platform_error(
            error, url, sender_bucket=foreign, was_listed=listed, internal=ours
        ) from error
    except (BotoCoreError, OSError) as error:
        raise DependencyUnavailable(f"storage did not respond for {url}: {error_text(error)}") from error


@contextmanager
def translate_object_errors(subject: str) -> Iterator[None]:
    """Convert the errors of a request for one of the platform's own objects."""
    try:
        yield
    except (ClientError, BotoCoreError, OSError) as error:
        raise DependencyUnavailable(f"storage request for {subject} failed: {error_text(error)}") from error


def is_full(error: ClientError) -> bool:
    """Return whether the storage has no room for a write."""
    return bool(
        error.response.get("ResponseMetadata", {}).get("HTTPStatusCode") == HTTPStatus.INSUFFICIENT_STORAGE
    )


def _to_platform_error(
    error: ClientError, url: str, *, sender_bucket: bool, was_listed: bool, internal: bool
) -> PlatformError:
    code = error_code(error)
    if was_listed and code in _CHANGED_CODES:
        return DependencyUnavailable(f"{url} changed while it was being read; resend the event")
    if code in _NOT_FOUND_CODES and not internal and (sender_bucket or code != "NoSuchBucket"):
        return SourceNotFound(f"no code found at {url}; upload handler.py there and resend the event")
    if code in _DENIED_CODES and sender_bucket:
        return SourceDenied(
            f"the platform is not permitted to read {url}: grant its role s3:GetObject and "
            "s3:ListBucket there, or upload the code to the platform's own bucket"
        )
    return DependencyUnavailable(f"storage rejected the request for {url}: {error_text(error)}")


def error_text(error: Exception) -> str:
    """Return the start of an error's message."""
    return str(error)[:_MAX_ERROR_CHARACTERS]
