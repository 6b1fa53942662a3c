"""Parses bucket URLs as Pulumi does: `s3://bucket/prefix?region=…&endpoint=…`.

The query parameters come from gocloud, which the Pulumi CLI uses. Both their current and former names are
accepted.
"""

from dataclasses import dataclass
from typing import Final
from urllib.parse import parse_qsl, unquote, urlsplit

from kn_common.state_storage.errors import BackendError

_RENAMED: Final = {"disableSSL": "disable_https", "s3ForcePathStyle": "use_path_style"}
_BOOLEANS: Final = frozenset(
    {"disable_https", "use_path_style", "anonymous", "dualstack", "fips", "accelerate", "hostname_immutable"}
)
_STRINGS: Final = frozenset(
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
    parameters = _parse_parameters(parts.query, f"s3://{parts.hostname}{parts.path}")
    https = parameters.get("disable_https") not in _TRUE
    prefix = unquote(parts.path).strip("/")
    return S3Address(
        # Taken from netloc, because urlsplit converts hostname to lower case.
        bucket=parts.netloc.rpartition("@")[2],
        prefix=f"{prefix}/" if prefix else "",
        region=parameters.get("region"),
        endpoint=_with_scheme(parameters.get("endpoint"), https),
        profile=parameters.get("profile"),
        path_style=parameters["use_path_style"] in _TRUE if "use_path_style" in parameters else None,
        https=https,
        anonymous=parameters.get("anonymous") in _TRUE,
        dualstack=parameters.get("dualstack") in _TRUE,
        fips=parameters.get("fips") in _TRUE,
        accelerate=parameters.get("accelerate") in _TRUE,
        request_checksums=parameters.get("request_checksum_calculation"),
        response_checksums=parameters.get("response_checksum_validation"),
        encryption=parameters.get("ssetype"),
        kms_key=parameters.get("kmskeyid"),
    )


def _parse_parameters(query: str, url: str) -> dict[str, str]:
    parameters: dict[str, str] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        key = _RENAMED.get(name, name)
        if key not in _BOOLEANS | _STRINGS:
            allowed = ", ".join(sorted(_BOOLEANS | _STRINGS | _RENAMED.keys()))
            raise BackendError(f"{url}: unknown query parameter {name!r}; allowed: {allowed}")
        if key in _BOOLEANS and value not in _TRUE | _FALSE:
            raise BackendError(
                f"{url}: invalid value for query parameter {name!r}: {value!r} is not a boolean"
            )
        if key == "awssdk" and value.lower() not in ("v1", "v2"):
            raise BackendError(f"{url}: invalid value for query parameter 'awssdk': {value!r}; use v2")
        parameters[key] = value
    return {key: value for key, value in parameters.items() if value}


def _with_scheme(endpoint: str | None, https: bool) -> str | None:
    if not endpoint or "://" in endpoint:
        return endpoint
    return f"{'https' if https else 'http'}://{endpoint}"
