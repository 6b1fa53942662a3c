"""AWS Signature Version 4, the verifying side, for headers and presigned URLs.

A request without any signature is anonymous, which the local store allows. So signatures guard nothing here:
they show whether a client has the right keys. Those of a body's chunks are not looked at.
"""

import hashlib
import hmac
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from urllib.parse import quote, unquote_to_bytes

from emulator.objectstore.errors import S3Error
from emulator.objectstore.requests import Request

_ALGORITHM = "AWS4-HMAC-SHA256"
_HEADER = re.compile(rf"{_ALGORITHM}\s+Credential=(\S+?),\s*SignedHeaders=(\S+?),\s*Signature=(\S+)")
_VERSION_4 = "only Signature Version 4 is supported; with boto3, Config(signature_version='s3v4')"
_MAX_SKEW = timedelta(minutes=15)


def verify(request: Request, secrets: Mapping[str, str]) -> None:
    """Raise S3Error unless a request is anonymous, or rightly signed. `secrets` are by access key."""
    query, headers = request.query, request.headers
    if "X-Amz-Signature" in query:
        names = ("Credential", "SignedHeaders", "Signature", "Date")
        credential, signed, signature, date = (query.get(f"X-Amz-{name}", "") for name in names)
    elif match := _HEADER.fullmatch(headers.get("authorization", "").strip()):
        credential, signed, signature, date = *match.groups(), headers.get("x-amz-date", "")
    elif "authorization" in headers or "AWSAccessKeyId" in query:
        raise S3Error("AuthorizationHeaderMalformed", _VERSION_4)
    else:
        return
    access_key, _, scope = credential.partition("/")
    if access_key not in secrets:
        raise S3Error("InvalidAccessKeyId", f"the access key {access_key[:64]!r} does not exist here")
    _check_time(date, query.get("X-Amz-Expires"))
    digest = hashlib.sha256(_bytes(_canonical(request, signed))).hexdigest()
    chained = _bytes(f"AWS4{secrets[access_key]}")
    for part in (*scope.split("/"), f"{_ALGORITHM}\n{date}\n{scope}\n{digest}"):
        chained = hmac.digest(chained, _bytes(part), "sha256")
    if chained.hex() != signature:
        advice = "check the secret key, and that no proxy changes signed headers or the path"
        raise S3Error("SignatureDoesNotMatch", f"the request's signature is not the computed one; {advice}")


def _canonical(request: Request, signed: str) -> str:
    """Return the form that is hashed, in S3's variant: the path is encoded once."""
    pairs = (pair for pair in request.query.items() if pair[0] != "X-Amz-Signature")
    query = sorted([quote(_bytes(part), safe="") for part in pair] for pair in pairs)
    lines = [
        request.http.method,
        quote(unquote_to_bytes(request.http.raw_path.partition("?")[0])),
        "&".join(map("=".join, query)),
        *(f"{name}:{' '.join(request.headers.get(name, '').split())}" for name in signed.split(";")),
        "",
        signed,
        request.headers.get("x-amz-content-sha256", "UNSIGNED-PAYLOAD"),
    ]
    return "\n".join(lines)


def _check_time(date: str, expires: str | None) -> None:
    try:
        age = datetime.now(UTC) - datetime.fromisoformat(date)
        if expires is not None and age.total_seconds() > int(expires):
            raise S3Error("AccessDenied", "the presigned request has expired")
    except (ValueError, TypeError) as error:
        raise S3Error("AccessDenied", f"the request's date or expiry cannot be read: {error}") from None
    if expires is None and abs(age) > _MAX_SKEW:
        raise S3Error("RequestTimeTooSkewed", f"the request is dated {date}, more than 15 minutes off")


def _bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
