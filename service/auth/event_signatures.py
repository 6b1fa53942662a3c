"""Verifies Standard Webhooks signatures on events, if keys are configured.

A sender signs `{webhook-id}.{webhook-timestamp}.{content}` with HMAC-SHA256, and sends the result in base64
as `webhook-signature: v1,...`. The content is the body. In binary mode the `ce-*` headers precede it
(`signed_content`), because otherwise a signed build could be turned into a deletion.

Replay detection costs two storage requests for each signed invocation.
"""

import base64
import binascii
import hmac
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final, NamedTuple

from automation.errors import DependencyUnavailable
from components.manifests.server_variables import SignatureSettings
from components.settings.event_signature_keys import KeyLine, parse_key_line
from service.auth.secret_files import SecretLines
from service.http.errors import InvalidSignature

ID: Final = "webhook-id"
TIMESTAMP: Final = "webhook-timestamp"
SIGNATURE: Final = "webhook-signature"

TOLERANCE_SECONDS: Final = 300
"""Maximum message age and clock skew, as the standard specifies."""

MAX_SIGNATURES: Final = 16
"""Maximum signatures checked in one header. A sender that rotates its key sends two."""

_VERSION: Final = "v1,"
_DOCS_HINT: Final = "see docs/reference/event-api.md#sign-an-event"


class SignedMessage(NamedTuple):
    """The result of verifying a message. Both fields are empty if no signature is required."""

    id: str = ""
    tenant: str = ""
    """The tenant of the key. Empty means all tenants."""


class Signatures:
    """Verifies signatures. `clock` returns a Unix timestamp."""

    def __init__(self, settings: SignatureSettings, clock: Callable[[], float]) -> None:
        self._keys = SecretLines(settings.keys_file, parse_key_line) if settings.keys_file else None
        self._paths = frozenset(settings.paths)
        self._clock = clock

    def check(self, paths: Iterable[str], headers: Collection[tuple[str, str]], body: bytes) -> SignedMessage:
        """Verify a message with lowercase header names, if one of these paths requires a signature.

        Raises InvalidSignature, or DependencyUnavailable if the keys cannot be read.
        """
        if self._keys is None or self._paths.isdisjoint(paths):
            return SignedMessage()
        fields = _signature_headers(headers)
        text = f"{fields[ID]}.{self._check_timestamp(fields[TIMESTAMP])}."
        message = text.encode("latin-1") + signed_content(headers, body)
        offered = [_parse_signature(signature) for signature in fields[SIGNATURE].split()[:MAX_SIGNATURES]]
        expected = [
            (hmac.digest(key, message, "sha256"), tenant) for key, tenant in self._load_keys(self._keys)
        ]
        # Every pair is compared, so that the time taken does not reveal a partial match.
        tenants = [
            tenant for valid, tenant in expected for digest in offered if hmac.compare_digest(valid, digest)
        ]
        if not tenants:
            raise InvalidSignature(f"{SIGNATURE}: the signature does not match any known key; {_DOCS_HINT}")
        tenant = max(tenants)  # If several keys match, one with a tenant takes precedence.
        # Messages are deduplicated by ID, so one tenant's IDs must not collide with another's.
        return SignedMessage(f"{tenant}/{fields[ID]}" if tenant else fields[ID], tenant)

    def list_tenants(self) -> list[str]:
        """Return the tenant of each key. Raises DependencyUnavailable."""
        return [tenant for _, tenant in self._load_keys(self._keys)] if self._keys else []

    def _check_timestamp(self, timestamp: str) -> str:
        """Return the timestamp if it is within the tolerance. Raises InvalidSignature."""
        seconds = int(timestamp) if timestamp.isascii() and timestamp.isdigit() and len(timestamp) < 16 else 0
        if abs(self._clock() - seconds) > TOLERANCE_SECONDS:
            raise InvalidSignature(
                f"{TIMESTAMP}: {timestamp[:40]!a} is not allowed; allowed: a Unix timestamp within "
                f"{TOLERANCE_SECONDS} seconds of the current time; sign the message again"
            )
        return timestamp

    @staticmethod
    def _load_keys(keys: SecretLines[KeyLine]) -> tuple[KeyLine, ...]:
        try:
            loaded = keys.current()
        except OSError as error:
            raise DependencyUnavailable("cannot read the signing key file") from error
        if not loaded:
            raise DependencyUnavailable("the signing key file contains no keys")
        return loaded


def signed_content(headers: Iterable[tuple[str, str]], body: bytes) -> bytes:
    """Return the signed content: the body, preceded by the `ce-*` headers in binary mode.

    The headers are sorted by name, with one `name:value` line each, and are followed by an empty line.
    """
    fields = dict(headers)
    if fields.get("content-type", "").strip().lower().startswith("application/cloudevents"):
        return body
    lines = sorted(f"{name}:{value.strip()}\n" for name, value in fields.items() if name.startswith("ce-"))
    return "".join(lines).encode("latin-1") + b"\n" + body


def _signature_headers(headers: Iterable[tuple[str, str]]) -> Mapping[str, str]:
    """Return the three signature headers. Raises InvalidSignature if one is missing, empty or repeated."""
    pairs = [(name, value) for name, value in headers if name in (ID, TIMESTAMP, SIGNATURE)]
    fields = {name: value for name, value in pairs if value}
    missing = [name for name in (ID, TIMESTAMP, SIGNATURE) if name not in fields]
    if missing or len(pairs) != len(fields):
        problem = f"{', '.join(missing)}: missing" if missing else f"{', '.join(fields)}: duplicate header"
        raise InvalidSignature(
            f"{problem}; events sent to this path must be signed, with each header sent once; {_DOCS_HINT}"
        )
    return fields


def _parse_signature(signature: str) -> bytes:
    """Decode a `v1,<base64>` signature. Other formats return empty bytes, which never match."""
    version, comma, digest = signature.partition(",")
    return (_decode_base64(digest) or b"") if version + comma == _VERSION else b""


def _decode_base64(text: str) -> bytes | None:
    try:
        return base64.b64decode(text, validate=True)
    except (binascii.Error, ValueError):
        return None
