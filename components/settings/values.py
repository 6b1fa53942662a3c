"""Parsers for single values of the stack configuration.

A parser raises ValueError with a message that completes "key is 'value':". Empty strings never reach a
parser, because they select the default.
"""

import ipaddress
import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlsplit

from components.manifests.network_policies import METADATA_ADDRESSES
from components.naming import MAX_LABEL, is_bucket, is_image

_HOST: Final = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?")
_REGISTRY: Final = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:\d{1,5})?(/[a-z0-9._/-]*[a-z0-9])?")
_URL: Final = re.compile(r"https?://[^\s/?#{}]+[!-~]*", re.IGNORECASE)
_ANNOTATION: Final = re.compile(rf"({_HOST.pattern}/)?[A-Za-z0-9]([A-Za-z0-9._-]{{0,61}}[A-Za-z0-9])?")
_SHARE: Final = re.compile(r"[1-9][0-9]?")
_DOMAIN_LABEL: Final = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_MAX_DOMAIN_LENGTH: Final = 200
"""Leaves room for a function's name in the 253 characters of a host."""


def text(value: str) -> str:
    """Return any string unchanged."""
    return value


def accepted(accepts: Callable[[str], object], allowed: str) -> Callable[[str], str]:
    """Return a parser that checks a string with `accepts`. Its error message names `allowed`."""

    def read(value: str) -> str:
        if not accepts(value):
            raise ValueError(f"expected {allowed}")
        return value

    return read


def matching(pattern: str, allowed: str) -> Callable[[str], str]:
    """Return a parser of strings that match a regular expression."""
    return accepted(lambda value: re.fullmatch(pattern, value), allowed)


def checked(parse: Callable[[str], Any]) -> Callable[[str], str]:
    """Return a parser that validates with `parse` but keeps the string for the control plane."""

    def read(value: str) -> str:
        parse(value)
        return value

    return read


def listed(accepts: Callable[[str], object], allowed: str) -> Callable[[str], tuple[str, ...]]:
    """Return a parser of comma-separated strings that each satisfy `accepts`."""
    return lambda value: tuple(accepted(accepts, allowed)(part.strip()) for part in value.split(","))


class choice:  # noqa: N801 - used like the parser functions
    """Parses one of the allowed strings, ignoring case."""

    def __init__(self, *allowed: str) -> None:
        self.allowed = allowed

    def __call__(self, value: str) -> str:
        """Return the value in its declared spelling."""
        spellings = {word.lower(): word for word in self.allowed}
        if value.lower() not in spellings:
            raise ValueError(f"expected one of {', '.join(self.allowed)}")
        return spellings[value.lower()]


class choices:  # noqa: N801 - used like the parser functions
    """Parses a comma-separated list of the allowed strings."""

    def __init__(self, *allowed: str) -> None:
        self.allowed = allowed

    def __call__(self, value: str) -> tuple[str, ...]:
        """Return the items without duplicates."""
        items = tuple(part.strip() for part in value.split(",") if part.strip())
        if not set(items) <= set(self.allowed):
            raise ValueError(f"expected one or more of {', '.join(self.allowed)}, separated by commas")
        return tuple(dict.fromkeys(items))


def flag(value: str) -> bool:
    """Parse `true` or `false`."""
    if value not in {"true", "false"}:
        raise ValueError("expected true or false")
    return value == "true"


def https_url(value: str) -> str:
    """Parse an absolute https URL, and remove trailing slashes."""
    if not _has_valid_port(value) or not urlsplit(value).hostname or urlsplit(value).scheme != "https":
        raise ValueError("expected an absolute https URL")
    return value.rstrip("/")


@dataclass(frozen=True)
class within:  # noqa: N801 - a reader like the others
    """Parses an integer within inclusive bounds."""

    least: int
    most: int
    allowed: str = ""
    """The expected values in error messages, if the bounds do not describe them."""

    def __call__(self, value: str) -> int:
        """Return the number."""
        if not (re.fullmatch("[0-9]{1,20}", value) and self.least <= int(value) <= self.most):
            default = f"an integer from {self.least} to {self.most}"
            raise ValueError(f"expected {self.allowed or default}")
        return int(value)


count: Final = within(1, 100_000)
days: Final = within(0, 3650, "a number of days from 1 to 3650, or 0 for never")
interval: Final = within(0, 3600, "a number of seconds from 0 (never) to 3600")


def percents(value: str) -> tuple[int, ...]:
    """Parse increasing percentages from 1 to 99, separated by commas."""
    parts = [part.strip() for part in value.split(",")]
    percentages = tuple(int(part) if _SHARE.fullmatch(part) else 0 for part in parts)
    if 0 in percentages or list(percentages) != sorted(set(percentages)):
        raise ValueError("expected increasing percentages from 1 to 99, separated by commas, such as 10,50")
    return percentages


def registries(value: str) -> tuple[str, ...]:
    """Parse registries in the form host[:port][/prefix], separated by commas."""
    items = tuple(part.strip().rstrip("/") for part in value.split(","))
    invalid = [
        part for part in items if not (_REGISTRY.fullmatch(part) and _has_valid_port(f"https://{part}"))
    ]
    if invalid:
        invalid_names = ", ".join(repr(part) for part in invalid)
        raise ValueError(
            f"{invalid_names} is not a registry; expected a comma-separated list of host[:port][/prefix]"
        )
    return items


def annotations(value: str) -> tuple[tuple[str, str], ...]:
    """Parse the annotations of a Kubernetes object from a JSON object."""
    try:
        entries = json.loads(value)
    except ValueError:
        entries = None
    if not isinstance(entries, dict) or not all(
        _ANNOTATION.fullmatch(name) and isinstance(text, str) for name, text in entries.items()
    ):
        raise ValueError('expected a JSON object of annotations, such as {"example.com/name": "a string"}')
    return tuple(entries.items())


def cidr(value: str) -> str:
    """Parse an IPv4 or IPv6 network in CIDR notation."""
    try:
        network = str(ipaddress.ip_network(value))
    except ValueError as error:
        raise ValueError("expected a CIDR range such as 10.0.0.0/16 or 10.0.0.1/32") from error
    if network in METADATA_ADDRESSES:
        raise ValueError("pods may not reach the metadata service, because it exposes the node's credentials")
    return network


def _has_valid_port(address: str) -> bool:
    """Return whether a URL's port is valid or absent."""
    try:
        return urlsplit(address).port != 0
    except ValueError:
        return False


url: Final = accepted(
    lambda value: _URL.fullmatch(value) and _has_valid_port(value) and urlsplit(value).hostname,
    "an absolute http or https URL",
)
label: Final = matching(
    r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?", f"1 to {MAX_LABEL} lowercase letters, digits and inner hyphens"
)
"""The name of a Kubernetes object: a DNS-1123 label."""
image: Final = accepted(is_image, "[registry/]repository[:tag][@sha256:digest]")
registry_prefix: Final = accepted(
    lambda value: _REGISTRY.fullmatch(value) and _has_valid_port(f"https://{value}"),
    "host[:port][/prefix], without a scheme or a trailing slash",
)
registry_host: Final = accepted(
    lambda value: "/" not in value and _REGISTRY.fullmatch(value) and _has_valid_port(f"https://{value}"),
    "host[:port] without a path; put the path in the repository names",
)
repository: Final = matching(
    r"(?=.{1,256}\Z)[a-z0-9]+([._/-]+[a-z0-9]+)*",
    "lowercase letters and digits, separated by '/', '-', '_' and '.', without a tag",
)
bucket: Final = accepted(is_bucket, "3 to 63 lowercase letters, digits, inner hyphens and single dots")
storage_region: Final = matching(
    r"(?!\d+$)[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?",
    "the storage provider's region name, such as auto or fr-par: 1 to 63 letters, digits and inner "
    "hyphens, not only digits",
)
"""Regions that S3 clients accept."""
tenant: Final = matching(
    r"(?a)[\w!.*'()-]{1,150}(\|[\w!.*'()-]{1,150})*",
    "a Loki tenant ID, or several as one|two, consisting of letters, digits and !-_.*'()",
)
origins: Final = listed(
    lambda part: part == "*" or _HOST.fullmatch(part),
    "host names such as eventgrid.azure.net, separated by commas, or * for any",
)
sources: Final = listed(
    lambda part: part and part.isprintable() and "*" not in part[:-1],
    "event sources such as https://github.com/team/*, separated by commas, or * for all sources that do "
    "not belong to a tenant",
)
region: Final = matching(r"[a-z]{2,4}(-[a-z]+)+-\d+", "a region name such as us-west-2")
account_id: Final = matching(
    r"\d{12}", "a 12-digit account ID in quotes; without quotes, YAML parses it as a number"
)
role_arn: Final = matching(
    r"arn:aws[a-z-]*:iam::\d{12}:role/.+", "an IAM role ARN such as arn:aws:iam::123456789012:role/name"
)
oidc_provider_arn: Final = matching(
    r"arn:aws[a-z-]*:iam::\d{12}:oidc-provider/[^\s*?]+",
    "an OIDC provider ARN such as "
    "arn:aws:iam::123456789012:oidc-provider/oidc.eks.us-west-2.amazonaws.com/id/A1B2",
)
kms_key_arn: Final = matching(
    r"arn:aws[a-z-]*:kms:[a-z0-9-]+:\d{12}:key/[A-Za-z0-9-]+",
    "a KMS key ARN such as arn:aws:kms:us-west-2:123456789012:key/1234abcd-..., not an alias",
)
"""Policies need the key itself, so an alias is rejected."""
secret_arn: Final = matching(
    r"arn:aws[a-z-]*:secretsmanager:[a-z0-9-]+:\d{12}:secret:ecr-pullthroughcache/[^\s*?]+",
    "a secret ARN such as "
    "arn:aws:secretsmanager:us-west-2:123456789012:secret:ecr-pullthroughcache/docker-hub-AbCdEf",
)
"""A secret of Secrets Manager with the name prefix that ECR requires."""


def public_domain(value: str) -> str:
    """Validate a domain name that Knative's gateway can serve."""
    is_cluster_local = f".{value}".endswith((".svc", ".cluster.local"))
    if (
        is_cluster_local
        or len(value) > _MAX_DOMAIN_LENGTH
        or not re.fullmatch(rf"(?:{_DOMAIN_LABEL}\.)*{_DOMAIN_LABEL}", value)
    ):
        raise ValueError("expected a public domain name in lowercase, such as fn.example.com, without `*.`")
    return value
