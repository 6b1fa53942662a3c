"""Addresses of buckets as in Pulumi: `s3://bucket/prefix?region=…&endpoint=…`.

The parameters are those of gocloud, which Pulumi's CLI uses, with their present and their older names.
"""

from dataclasses import dataclass
from typing import Final
from urllib.parse import parse_qsl, unquote, urlsplit

from state_storage.errors import BackendError

_RENAMED: Final = {"disableSSL": "disable_https", "s3ForcePathStyle": "use_path_style"}
_BOOLEANS: Final = frozenset(
    {"disable_https", "use_path_style", "anonymous", "dualstack", "fips", "accelerate", "hostname_immutable"}
)
_TEXTS: Final = frozenset(
    {
        "region",
        "endpoint",
        "profile",
        "awssdk",
        "request_checksum_calculation",
        "response_checksum_validation",
        "ssetype",
        "kmskeyid",
    }
)
_TRUE: Final = frozenset({"1", "t", "T", "TRUE", "true", "True"})
_FALSE: Final = frozenset({"0", "f", "F", "FALSE", "false", "False"})


@dataclass(frozen=True, kw_only=True)
class S3Address:
    """Address and connection options of a bucket. None and "" use the AWS configuration."""

    bucket: str
    prefix: str = ""
    """Prefix of each key. Empty, or ends with `/`."""
    region: str | None = None
    endpoint: str | None = None
    """URL of a server other than AWS."""
    profile: str | None = None
    path_style: bool | None = None
    """Whether the bucket is part of the path instead of the host name."""
    https: bool = True
    anonymous: bool = False
    dualstack: bool = False
    fips: bool = False
    accelerate: bool = False
    request_checksums: str | None = None
    """When requests carry checksums: `when_required` or `when_supported`. Same for `response_checksums`."""
    response_checksums: str | None = None
    encryption: str | None = None
    """The requested server-side encryption: `AES256`, `aws:kms` or `aws:kms:dsse`."""
    kms_key: str | None = None

    @property
    def url(self) -> str:
        """The address without parameters."""
        return f"s3://{self.bucket}/{self.prefix}".rstrip("/")


def parse(url: str) -> S3Address:
    """Parse an address. Raises BackendError if it is malformed or has unknown parameters."""
    parts = urlsplit(url)
    if parts.scheme != "s3" or not parts.hostname:
        raise BackendError(f"{url!r} has no bucket: use s3://<bucket>/<prefix>")
    given = _parameters(parts.query, f"s3://{parts.hostname}{parts.path}")
    https = given.get("disable_https") not in _TRUE
    prefix = unquote(parts.path).strip("/")
    return S3Address(
        # Taken from netloc, because urlsplit converts hostname to lower case.
        bucket=parts.netloc.rpartition("@")[2],
        prefix=f"{prefix}/" if prefix else "",
        region=given.get("region"),
        endpoint=_with_scheme(given.get("endpoint"), https),
        profile=given.get("profile"),
        path_style=given["use_path_style"] in _TRUE if "use_path_style" in given else None,
        https=https,
        anonymous=given.get("anonymous") in _TRUE,
        dualstack=given.get("dualstack") in _TRUE,
        fips=given.get("fips") in _TRUE,
        accelerate=given.get("accelerate") in _TRUE,
        request_checksums=given.get("request_checksum_calculation"),
        response_checksums=given.get("response_checksum_validation"),
        encryption=given.get("ssetype"),
        kms_key=given.get("kmskeyid"),
    )


def _parameters(query: str, place: str) -> dict[str, str]:
    found: dict[str, str] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        key = _RENAMED.get(name, name)
        if key not in _BOOLEANS | _TEXTS:
            allowed = ", ".join(sorted(_BOOLEANS | _TEXTS | _RENAMED.keys()))
            raise BackendError(f"{place}: unknown query parameter {name!r}; allowed: {allowed}")
        if key in _BOOLEANS and value not in _TRUE | _FALSE:
            raise BackendError(
                f"{place}: invalid value for query parameter {name!r}: {value!r} is not a boolean"
            )
        if key == "awssdk" and value.lower() not in ("v1", "v2"):
            raise BackendError(f"{place}: invalid value for query parameter 'awssdk': {value!r}; use v2")
        found[key] = value
    return {key: value for key, value in found.items() if value}


def _with_scheme(endpoint: str | None, https: bool) -> str | None:
    if not endpoint or "://" in endpoint:
        return endpoint
    return f"{'https' if https else 'http'}://{endpoint}"
