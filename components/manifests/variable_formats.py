"""Parsers for the environment variables that have no stack key."""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from components import naming


@dataclass(frozen=True)
class Format:
    """Parses a variable. Its error message names the allowed values and the remedy."""

    allowed: str
    accepts: Callable[[str], object]
    """Returns a false value, or raises ValueError, for an invalid text."""
    convert: Callable[[str], Any] = str
    ignores_case: bool = False
    """Whether the reader converts the text to lowercase first."""

    def __call__(self, text: str) -> Any:
        """Return the value. Only a required variable is parsed if it is empty."""
        if not text:
            raise ValueError(f"set it to {self.allowed}")
        try:
            is_valid = self.accepts(text)
        except ValueError:
            is_valid = False
        if not is_valid:
            raise ValueError(f"allowed: {self.allowed}; correct or unset it")
        return self.convert(text)


def matching(pattern: str, allowed: str, convert: Callable[[str], Any] = str) -> Format:
    """Return the format of strings that fully match a pattern."""
    return Format(allowed, re.compile(pattern).fullmatch, convert)


def one_of(*words: str, **aliases: str) -> Format:
    """Return the format of one of the words or of their aliases, in any case."""
    spellings = {word: word for word in words} | aliases
    return Format(", ".join(words), spellings.get, spellings.__getitem__, ignores_case=True)


def integer(minimum: int, maximum: int) -> Format:
    """Return the format of an integer within inclusive bounds."""
    return Format(
        f"an integer from {minimum} to {maximum}",
        lambda text: float(text).is_integer() and minimum <= float(text) <= maximum,
        lambda text: int(float(text)),
    )


def _number(minimum: float, maximum: float, allowed: str) -> Format:
    return Format(allowed, lambda text: minimum <= float(text) <= maximum, float)


_TRUE: Final = ("true", "1", "yes")
FLAG: Final = replace(one_of(*_TRUE, "false", "0", "no"), convert=_TRUE.__contains__)
PORT: Final = integer(0, 65535)
TIMEOUT: Final = _number(0.1, 3600, "seconds from 0.1 to 3600")
DELAY: Final = _number(0, 3600, "seconds from 0 to 3600")
RATE: Final = _number(0, 100_000, "a rate per second from 0 (no limit) to 100000")
SHARE: Final = _number(0, 1, "a number from 0 to 1")
PATH_TEXT: Final = matching(r"[^\x00-\x1f]{1,4096}", "a path")
PATH: Final = replace(PATH_TEXT, convert=Path)
BUCKET: Final = Format(naming.BUCKET_ALLOWED, naming.is_bucket)
IMAGE: Final = Format(naming.IMAGE_ALLOWED, naming.is_image)
HOST: Final = matching(r"[A-Za-z0-9:.-]{1,253}", "an IP address or a host name")
REGISTRY: Final = matching(
    r"[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?(?::\d{1,5})?", "a host name with an optional port"
)
REPOSITORY: Final = matching(
    r"[a-z0-9]+(?:[._/-]+[a-z0-9]+)*", "lower-case letters and digits, separated by '/', '-', '_' and '.'"
)
KMS_KEY: Final = matching(
    r"arn:aws[a-z-]*:kms:[a-z0-9-]{1,32}:[0-9]{12}:(?:key|alias)/[A-Za-z0-9/_-]{1,256}",
    "the ARN of a KMS key",
)
LABEL: Final = matching(
    r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?",
    "1 to 63 lower-case letters, digits and '-', not starting or ending with '-'",
)
WEB_URL: Final = matching(r"https?://[^\s/?#{}]+[!-~]*", "an absolute http or https URL")
BACKEND_URL: Final = matching(
    r"(?:file|s3)://[ -~]+",
    "a URL that starts with file:// or s3://, with non-ASCII characters percent-encoded",
)
FUNCTION_URL: Final = matching(
    r"https?://(?:[^\s{}]|\{name\}|\{namespace\})+",
    "an http or https URL that contains {name} and {namespace}",
)
AMQP_URL: Final = matching(
    r"amqps?://[A-Za-z0-9.-]{1,253}(?::\d{1,5})?(?:/[A-Za-z0-9._%-]*)?",
    "an amqp:// or amqps:// URL with host, port and virtual host, without credentials",
)
QUEUE: Final = matching(r"[A-Za-z0-9._:-]{1,255}", "1 to 255 letters, digits and '.', '_', ':', '-'")
EVENT_TYPES: Final = matching(
    r"[A-Za-z0-9._-]{1,255}(?:,[A-Za-z0-9._-]{1,255})*", "event types, separated by commas"
)
