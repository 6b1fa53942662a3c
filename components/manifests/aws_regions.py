"""An environment's AWS account and region, with the ARNs and host names derived from them."""

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

_DEFAULT_PARTITION: Final = ("aws", "amazonaws.com")
_PARTITIONS: Final = {
    "cn-": ("aws-cn", "amazonaws.com.cn"),
    "eu-isoe-": ("aws-iso-e", "cloud.adc-e.uk"),
    "eusc-": ("aws-eusc", "amazonaws.eu"),
    "us-gov-": ("aws-us-gov", "amazonaws.com"),
    "us-iso-": ("aws-iso", "c2s.ic.gov"),
    "us-isob-": ("aws-iso-b", "sc2s.sgov.gov"),
    "us-isof-": ("aws-iso-f", "csp.hci.ic.gov"),
}
"""Partition and DNS suffix by the prefix of a region's name."""
_SUFFIXES: Final = tuple(sorted({suffix for _, suffix in (_DEFAULT_PARTITION, *_PARTITIONS.values())}))
_REGISTRY: Final = re.compile(
    rf"(\d{{12}})\.dkr\.ecr(?:-fips)?\.([a-z0-9-]+)\.(?:{'|'.join(map(re.escape, _SUFFIXES))})"
)


@dataclass(frozen=True, kw_only=True)
class Cloud:
    """An account in a region. ARNs are computed, so that a preview shows complete policies."""

    account: str
    """Account id of 12 digits."""
    region: str
    """Region, for example us-west-2."""

    @property
    def partition(self) -> str:
        """Partition in ARNs, for example `aws`."""
        return self._partition_and_suffix[0]

    @property
    def registry(self) -> str:
        """Host of the account's ECR registry."""
        return f"{self.account}.dkr.{self.host('ecr')}"

    def host(self, service: str) -> str:
        """Return a service's host name, which is also its principal in policy conditions."""
        return f"{service}.{self.region}.{self._partition_and_suffix[1]}"

    def bucket_arn(self, bucket: str) -> str:
        """Return a bucket's ARN."""
        return f"arn:{self.partition}:s3:::{bucket}"

    def repository_arn(self, repository: str) -> str:
        """Return an ECR repository's ARN."""
        return f"arn:{self.partition}:ecr:{self.region}:{self.account}:repository/{repository}"

    @property
    def _partition_and_suffix(self) -> tuple[str, str]:
        matches = [parts for prefix, parts in _PARTITIONS.items() if self.region.startswith(prefix)]
        return matches[0] if matches else _DEFAULT_PARTITION


def cloud_from_registry_host(host: str) -> Cloud | None:
    """Return the account and region of an ECR registry, or None for other registries."""
    match = _REGISTRY.fullmatch(host)
    return Cloud(account=match[1], region=match[2]) if match else None


def is_aws(endpoint: str) -> bool:
    """Return whether an endpoint URL belongs to AWS. An empty endpoint means AWS."""
    host = urlsplit(endpoint).hostname or ""
    return not endpoint or host.endswith(tuple(f".{suffix}" for suffix in _SUFFIXES))
