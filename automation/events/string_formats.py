"""Formats of the strings in events, such as image and bucket names, with descriptions for errors."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from components import naming

MAX_KEY_BYTES: Final = 1024
"""Maximum length of an object key in UTF-8 bytes. This is the S3 limit."""

MAX_ATTRIBUTE_CHARACTERS: Final = 1024
"""Maximum length of a CloudEvents attribute. It is several times what senders need."""

_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]")
_DOTTED_NAME: Final = r"[A-Za-z0-9_-]+(?:\.[A-Za-z0-9_-]+)*"
_STAGE_FOLDER: Final = re.compile(
    rf"^(?:third-party|build-context/{_DOTTED_NAME})/{_DOTTED_NAME}\.\.(?=[a-z0-9])"
)
"""The start of a key in a stage's own folder, up to the two dots that precede the stage's name."""


def is_printable(text: str) -> bool:
    """Return whether the text has no control characters, line separators or lone surrogates."""
    return _CONTROL.search(text) is None


def is_object_key(key: str) -> bool:
    """Return whether a string is an object key that cannot escape its bucket or backing folder."""
    return (
        0 < len(key.encode("utf-8", "replace")) <= MAX_KEY_BYTES
        and not key.startswith("/")
        and ".." not in _STAGE_FOLDER.sub("", key)
        and "\\" not in key
        and is_printable(key)
    )


@dataclass(frozen=True)
class Syntax:
    """The syntax of a string: a predicate, and its description for error messages."""

    allowed: str
    accepts: Callable[[str], bool]
    pattern: str = ""
    """The regular expression that `accepts` matches, if there is one."""


def matching(pattern: str, allowed: str) -> Syntax:
    """Return the syntax of strings that fully match a pattern."""
    compiled = re.compile(pattern)
    return Syntax(allowed, lambda text: compiled.fullmatch(text) is not None, pattern)


def one_of(*allowed: str) -> Syntax:
    """Return the syntax of strings that are in a list."""
    return Syntax(", ".join(allowed), allowed.__contains__)


BUILD_ID: Final = matching(
    r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?",
    "1 to 63 letters, digits and '-', starting and ending with a letter or digit",
)
VARIABLE_NAME: Final = matching(
    r"[A-Za-z_][A-Za-z0-9_]{0,252}", "a name of letters, digits and '_' that does not start with a digit"
)
BUCKET: Final = Syntax(naming.BUCKET_ALLOWED, naming.is_bucket)
OBJECT_KEY: Final = Syntax(
    f"a relative path of 1 to {MAX_KEY_BYTES} bytes, without '..', '\\' or control characters", is_object_key
)
IMAGE: Final = Syntax(naming.IMAGE_ALLOWED, naming.is_image)
DIGEST: Final = matching(r"sha256:[0-9a-f]{64}", "sha256:<64 lower-case hex digits>")
CONTENT_HASH: Final = matching(r"[0-9a-f]{64}", "64 lower-case hex digits")
PLAN_ID: Final = matching(r"plan-[0-9a-f]{32}", "the plan_id of a plan: plan-<32 lower-case hex digits>")
OBJECT_NAME: Final = matching(
    r"[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?", "a Kubernetes object name of at most 253 characters"
)
TOKEN: Final = matching(
    r"[A-Za-z0-9](?:[A-Za-z0-9 _.-]{0,61}[A-Za-z0-9])?", "1 to 63 letters, digits, ' ', '.', '-' and '_'"
)
ATTRIBUTE: Final = Syntax(
    f"1 to {MAX_ATTRIBUTE_CHARACTERS} characters without control characters",
    lambda text: 0 < len(text) <= MAX_ATTRIBUTE_CHARACTERS and is_printable(text),
)
PRINTABLE: Final = Syntax(
    "1 to 256 characters without control characters", lambda text: 0 < len(text) <= 256 and is_printable(text)
)
