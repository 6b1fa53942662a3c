"""Verifies AWS Signature Version 4, in headers and presigned URLs.

A trailer's signature is not verified, because its checksums are not either.
"""

import hashlib
import hmac
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from urllib.parse import quote, unquote_to_bytes

from local.emulator.objectstore.errors import S3Error
from local.emulator.objectstore.requests import Request

_ALGORITHM = "AWS4-HMAC-SHA256"
_HEADER = re.compile(rf"{_ALGORITHM}\s+Credential=(\S+?),\s*SignedHeaders=(\S+?),\s*Signature=(\S+)")
_VERSION_4_MESSAGE = "only Signature Version 4 is supported; with boto3, Config(signature_version='s3v4')"
_MAX_SKEW = timedelta(minutes=15)
_MAX_EXPIRY_SECONDS = 7 * 24 * 3600
_UNSIGNED = "UNSIGNED-PAYLOAD"


def verify(request: Request, secrets: Mapping[str, str]) -> None:
    """Raise S3Error unless a request is correctly signed.

    `secrets` maps access keys to secret keys. A body with signed chunks is verified while it is read, by the
    request's `check_chunk`.
    """
    query, headers = request.query, request.headers
    if match := _HEADER.fullmatch(headers.get("authorization", "").strip()):
        credential, signed, signature = match.groups()
        date, payload = headers.get("x-amz-date", ""), headers.get("x-amz-content-sha256", _UNSIGNED)
        expires = None
    elif "authorization" in headers or "AWSAccessKeyId" in query:
        raise S3Error("AuthorizationHeaderMalformed", _VERSION_4_MESSAGE)
    elif "X-Amz-Signature" in query:
        names = ("Credential", "SignedHeaders", "Signature", "Date", "Expires")
        credential, signed, signature, date, expires = (query.get(f"X-Amz-{name}", "") for name in names)
        payload = query.get("X-Amz-Content-Sha256", _UNSIGNED)
    else:
        raise S3Error("AccessDenied", "the request is not signed; use the keys that `make run` prints")
    access_key, _, scope = credential.partition("/")
    if access_key not in secrets:
        raise S3Error("InvalidAccessKeyId", f"the access key {access_key[:64]!r} does not exist")
    _check_time(date, expires)
    key = _bytes(f"AWS4{secrets[access_key]}")
    for part in scope.split("/"):
        key = hmac.digest(key, _bytes(part), "sha256")
    _check(
        key, signature, _ALGORITHM, date, scope, _sha256(_bytes(_canonical_request(request, signed, payload)))
    )

    def check_chunk(data: bytes, chunk_signature: str) -> None:
        nonlocal signature  # each chunk's signature depends on the previous one
        _check(
            key, chunk_signature, f"{_ALGORITHM}-PAYLOAD", date, scope, signature, _sha256(b""), _sha256(data)
        )
        signature = chunk_signature

    if payload.startswith(f"STREAMING-{_ALGORITHM}-PAYLOAD"):
        request.check_chunk = check_chunk


def _check(key: bytes, signature: str, *lines: str) -> None:
    computed = hmac.digest(key, _bytes("\n".join(lines)), "sha256").hex()
    if not hmac.compare_digest(_bytes(computed), _bytes(signature)):
        advice = "check the secret key, and that no proxy changes signed headers or the path"
        raise S3Error(
            "SignatureDoesNotMatch",
            f"the request's signature does not match the computed signature; {advice}",
        )


def _canonical_request(request: Request, signed_headers: str, payload: str) -> str:
    """Return the canonical request. In S3's variant, the path is encoded once."""
    pairs = (pair for pair in request.query.items() if pair[0] != "X-Amz-Signature")
    query = sorted([quote(_bytes(part), safe="") for part in pair] for pair in pairs)
    lines = [
        request.http.method,
        quote(unquote_to_bytes(request.http.raw_path.partition("?")[0])),
        "&".join(map("=".join, query)),
        *(f"{name}:{' '.join(request.headers.get(name, '').split())}" for name in signed_headers.split(";")),
        "",
        signed_headers,
        payload,
    ]
    return "\n".join(lines)


def _check_time(date: str, expires: str | None) -> None:
    try:
        age = datetime.now(UTC) - datetime.fromisoformat(date)
        if expires is not None and int(expires) > _MAX_EXPIRY_SECONDS:
            raise S3Error(
                "AccessDenied", f"X-Amz-Expires is {expires}; the maximum is {_MAX_EXPIRY_SECONDS} seconds"
            )
        if expires is not None and age.total_seconds() > int(expires):
            raise S3Error("AccessDenied", "the presigned request has expired")
    except (ValueError, TypeError) as error:
        raise S3Error("AccessDenied", f"cannot parse the request's date or expiry: {error}") from None
    if expires is None and abs(age) > _MAX_SKEW:
        raise S3Error(
            "RequestTimeTooSkewed",
            f"the request time {date} differs from the server's time by more than 15 minutes",
        )


def _sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
