"""Capability keys of durable runs. Holding a key is sufficient permission to use it.

A checkpoint token lets an invocation record the handler's progress. A callback ID lets anyone complete the
callback. Both are the base64 encoding of the run's ID and two more dot-separated parts. Nothing else has this
form, so `redact_keys` finds them in any string, including what functions return, forward and log.

Replicas of the previous release must accept the same keys during a rolling update.
"""

import base64
import hashlib
import re
import uuid
from typing import Final

from automation.durable.operations import RequestRejected

_PLACEHOLDER_PREFIX: Final = "hidden-"
_DIGITS: Final = "[MNOYZ][2DGTWjmz][ABEFIJMNQRUVYZcdghkl][0-5h-mw-z]"
"""Three hexadecimal digits in base64. They also match after other letters, such as a JSON escape."""
_KEY: Final = re.compile(rf"{_DIGITS * 5}[MNOYZ][CSiy][45][0-9A-Za-z]+=*")
"""A 16-digit run ID, a dot and more, in base64. Such strings never encode to `+` or `/`."""
_PARTS: Final = re.compile(rb"([0-9a-f]{16}\.[\w-]{1,64})\.(?:[0-9a-f]{8}|([0-9]+)\0*$)")
"""The parts of a callback ID, which may be truncated, or of a token, which ends with a number."""


def checkpoint_token(run: str, call: str, checkpoints: int) -> str:
    """Return the token that an invocation must send with its next checkpoint."""
    return _encode_key(run, call, str(checkpoints))


def invocation_id(call: str) -> str:
    """Return an invocation's public ID for functions, logs and traces. No token can be derived from it.

    Invocations that an earlier version started have UUIDs, which are used unchanged.
    """
    return call if "-" in call else str(uuid.UUID(hashlib.sha256(call.encode()).hexdigest()[:32]))


def callback_id(run: str, operation: str, secret: str) -> str:
    """Return the secret ID that is needed to complete a callback."""
    return _encode_key(run, operation, hashlib.sha256(f"{secret}.{operation}".encode()).hexdigest())


def parse_callback_id(text: str) -> tuple[str, str]:
    """Return the run and the operation of a callback ID. Raises RequestRejected."""
    if text.startswith(_PLACEHOLDER_PREFIX):
        raise RequestRejected(
            f"{text} is a placeholder, not a callback ID; reading the ID requires the `operate` permission"
        )
    try:
        run, operation, _ = base64.b64decode(text, validate=True).decode().split(".")
    except ValueError as error:
        raise RequestRejected("Invalid callback id") from error
    return run, operation


def redact_keys(text: str) -> str:
    """Replace the keys in a string with placeholders. Equal keys get equal placeholders."""
    return _KEY.sub(_placeholder, text)


def _placeholder(match: re.Match[str]) -> str:
    key = match[0].rstrip("=")
    parts = _PARTS.match(base64.b64decode(key + "A" * (-len(key) % 4)))
    if parts is None:
        return match[0]
    kind = "checkpoint-token" if parts[2] else "callback-id"
    return f"{_PLACEHOLDER_PREFIX}{kind}-{hashlib.sha256(parts[1]).hexdigest()[:8]}"


def _encode_key(*parts: str) -> str:
    return base64.b64encode(".".join(parts).encode()).decode()
