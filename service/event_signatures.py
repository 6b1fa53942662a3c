"""Verifies signatures of events, by Standard Webhooks. Off until there are keys.

A sender signs `{webhook-id}.{webhook-timestamp}.{content}` by HMAC-SHA256 and sends the result in base64 as
`webhook-signature: v1,...`. The content is the body, in binary mode after the `ce-*` headers
(`signed_content`): otherwise a build could be turned into a deletion under the same signature.

Recognising a repeated call costs two requests to the storage for each signed one.
"""

import base64
import binascii
import hmac
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from automation.errors import DependencyUnavailable
from components.settings.event_signature_keys import signature_key
from service.errors import InvalidSignature
from service.secret_files import SecretLines

ID: Final = "webhook-id"
TIMESTAMP: Final = "webhook-timestamp"
SIGNATURE: Final = "webhook-signature"

TOLERANCE_SECONDS: Final = 300
"""Allowed age of a message, and difference between the clocks; the standard's value."""

MAX_SIGNATURES: Final = 16
"""Signatures that are checked in one header; a sender that rotates its key sends two."""

_VERSION: Final = "v1,"
_SEND: Final = "see docs/reference/event-api.md#sign-an-event"


@dataclass(frozen=True, kw_only=True)
class SignatureSettings:
    """Keys of signatures, and the paths that require them."""

    keys_file: Path | None = None
    """Accepted keys, one a line; None: no signatures are required."""
    paths: tuple[str, ...] = ()
    """Paths that accept only signed messages."""


UNSIGNED: Final = SignatureSettings()
"""No signatures are required."""


class Signatures:
    """Verifies signatures; `clock` returns seconds since 1970."""

    def __init__(self, settings: SignatureSettings, clock: Callable[[], float]) -> None:
        self._keys = SecretLines(settings.keys_file, signature_key) if settings.keys_file else None
        self._paths = frozenset(settings.paths)
        self._clock = clock

    def check(self, paths: Iterable[str], headers: Collection[tuple[str, str]], body: bytes) -> str:
        """Verify a message with lower-case header names, if one of these paths requires a signature.

        Return its id; empty: none was required. Raises InvalidSignature, or DependencyUnavailable when the
        keys cannot be read.
        """
        if self._keys is None or self._paths.isdisjoint(paths):
            return ""
        fields = _once(headers)
        text = f"{fields[ID]}.{self._timely(fields[TIMESTAMP])}."
        message = text.encode("latin-1") + signed_content(headers, body)
        given = [_digest(each) for each in fields[SIGNATURE].split()[:MAX_SIGNATURES]]
        right = [hmac.digest(key, message, "sha256") for key in self._read(self._keys)]
        # Every pair is compared, so that the time taken does not reveal a partial match.
        found = [hmac.compare_digest(one, digest) for one in right for digest in given]
        if not any(found):
            raise InvalidSignature(f"{SIGNATURE}: the signature does not match any known key; {_SEND}")
        return fields[ID]

    def _timely(self, timestamp: str) -> str:
        """Return a timestamp that is close enough to the clock. Raises InvalidSignature."""
        seconds = int(timestamp) if timestamp.isascii() and timestamp.isdigit() and len(timestamp) < 16 else 0
        if abs(self._clock() - seconds) > TOLERANCE_SECONDS:
            raise InvalidSignature(
                f"{TIMESTAMP}: {timestamp[:40]!a} is not allowed; allowed: a Unix timestamp within "
                f"{TOLERANCE_SECONDS} seconds of the current time; sign the message again"
            )
        return timestamp

    @staticmethod
    def _read(keys: SecretLines[bytes]) -> tuple[bytes, ...]:
        try:
            known = keys.known()
        except OSError as error:
            raise DependencyUnavailable("cannot read the signing key file") from error
        if not known:
            raise DependencyUnavailable("the signing key file contains no keys")
        return known


def signed_content(headers: Iterable[tuple[str, str]], body: bytes) -> bytes:
    """Return the signed content: the body, in binary mode after the `ce-*` headers.

    The headers are sorted by name, a line `name:value` each, and end with an empty line.
    """
    fields = dict(headers)
    if fields.get("content-type", "").strip().lower().startswith("application/cloudevents"):
        return body
    lines = sorted(f"{name}:{value.strip()}\n" for name, value in fields.items() if name.startswith("ce-"))
    return "".join(lines).encode("latin-1") + b"\n" + body


def _once(headers: Iterable[tuple[str, str]]) -> Mapping[str, str]:
    """Return the three signature headers. Raises InvalidSignature if one is missing, empty or repeated."""
    found = [(name, value) for name, value in headers if name in (ID, TIMESTAMP, SIGNATURE)]
    fields = {name: value for name, value in found if value}
    missing = [name for name in (ID, TIMESTAMP, SIGNATURE) if name not in fields]
    if missing or len(found) != len(fields):
        problem = f"{', '.join(missing)}: missing" if missing else f"{', '.join(fields)}: duplicate header"
        raise InvalidSignature(
            f"{problem}; events sent to this path must be signed, with each header sent once; {_SEND}"
        )
    return fields


def _digest(signature: str) -> bytes:
    """Return the bytes of `v1,<base64>`; for anything else none, which match no message."""
    version, comma, digest = signature.partition(",")
    return (_decoded(digest) or b"") if version + comma == _VERSION else b""


def _decoded(text: str) -> bytes | None:
    try:
        return base64.b64decode(text, validate=True)
    except (binascii.Error, ValueError):
        return None
