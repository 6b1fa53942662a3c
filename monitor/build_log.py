"""Truncates build logs, strips control characters and masks secrets. It has no side effects."""

import re

READ_LINES = 1000
"""Number of lines searched for the cause of a failure. npm prints 100 lines of help after it."""
READ_BYTES = 64 * 1024
MAX_LINES = 100
MAX_BYTES = 8 * 1024
"""Maximum size of the log tail that is sent with the event."""
MASK = "***"

_ANSI = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)?|[@-Z\\-_]|[ -/]+[0-~])")
_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029]")
_SECRETS = (
    re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.DOTALL),
    re.compile(r"\b(?:AKIA|ASIA|AROA|AIDA)[A-Z0-9]{16}\b"),
    re.compile(r"\b(?:gh[pousr]_|github_pat_|glpat-|npm_|pypi-|xox[abprs]-)[\w-]{16,}"),
    re.compile(r"(?<=://)[^\s/@:]*:[^\s/@]+(?=@)"),
    re.compile(r"(?i)(?<=bearer )\S+|(?<=basic )[A-Za-z0-9+/=]{8,}"),
    re.compile(
        r"(?i)(?<=x-amz-signature=)[^&\s]+|(?<=x-amz-credential=)[^&\s]+|(?<=x-amz-security-token=)[^&\s]+"
    ),
)
_JWT = re.compile(r"\beyJ[\w-]{8,}+(?P<rest>\.[\w-]{8,}+\.[\w-]*)?")
"""Also matches a first segment that is not a token, so that the search does not restart inside it."""
_USAGE = re.compile(r"^Usage:\n +executor \[flags\]\n.*", re.DOTALL | re.MULTILINE)
"""Kaniko's usage message after some errors. Its 9 KiB would displace the error."""
_NAMED_SECRET = re.compile(
    r"(?i)((?:secret|token|passw(?:or)?d|passphrase|api[_-]?key|access[_-]?key)[\w.-]{0,40}"
    r"[\"']?[ \t]{0,8}[:=][ \t]{0,8})(\"[^\"\n]*\"|'[^'\n]*'|[^\s,;&]+)"
)
"""Repetitions are bounded, because logs are untrusted and the search time must not grow quadratically."""
_KEYWORDS = (
    *("-----begin ", "akia", "asia", "aroa", "aida", "_pat_", "glpat-", "npm_", "pypi-", "xox", "eyj"),
    *("ghp_", "gho_", "ghu_", "ghs_", "ghr_", "://", "bearer ", "basic ", "x-amz-"),
    *("secret", "token", "passw", "passphrase", "key"),
)
"""Each pattern for secrets needs one of these. Looking for them takes a tenth of the patterns' time."""


def clean(text: str) -> str:
    """Remove terminal sequences, control characters and Kaniko's usage, and mask secrets."""
    if not text.isprintable():  # Most lines of functions have no control characters or line breaks.
        text = _ANSI.sub("", text.replace("\r\n", "\n").replace("\r", "\n"))
        text = _USAGE.sub("", text)
        text = _CONTROL.sub("", text)
    # Only ASCII is skipped, because the patterns treat some other letters as variants of ASCII letters.
    if text.isascii() and not any(map(text.lower().__contains__, _KEYWORDS)):
        return text
    text = _JWT.sub(lambda match: MASK if match["rest"] else match[0], text)
    for pattern in _SECRETS:
        text = pattern.sub(MASK, text)
    return _NAMED_SECRET.sub(rf"\g<1>{MASK}", text)


def tail(log: str, *, max_bytes: int = MAX_BYTES) -> str:
    """Return the cleaned tail of a log, limited by line count and UTF-8 size."""
    lines = clean(log).rstrip("\n").split("\n")[-MAX_LINES:]
    raw = "\n".join(lines).encode("utf-8", "replace")
    return raw[-max_bytes:].decode("utf-8", "ignore")


def search_window(raw: bytes) -> bytes:
    """Return the tail to search, without a partial first line, whose secrets could escape masking."""
    if len(raw) <= READ_BYTES:
        return raw
    window = raw[-READ_BYTES:]
    return window[window.find(b"\n") + 1 :]
