"""Image registry and repositories."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Final

import pulumi

from components import naming
from components.settings import values
from components.settings.fields import SECRET, Group, named, setting

REGISTRIES: Final = ("ghcr.io/osscontainertools", "ghcr.io/aquasecurity")
"""Default registries besides the platform's own: Kaniko's executor and Trivy are there."""

ECR: Final = "ecr"
"""ECR repositories, created by the platform."""
OCI: Final = "oci"
"""Any other registry. Its repositories exist or are created by the first push."""
REGISTRY_PROVIDERS: Final = (ECR, OCI)

_LOCAL: Final = "localhost:5001"
"""Registry address in the local platform."""
_WITH_LOGIN: Final = ("registry-1.docker.io", "ghcr.io", "registry.gitlab.com", "cgr.dev", ".azurecr.io")
"""Host suffixes of upstream registries that ECR can only read with credentials."""


def _provider(environment: str, given: Mapping[str, Any]) -> str:
    return OCI if environment == "local" or given.get("address") else ECR


@dataclass(frozen=True, kw_only=True)
class RegistrySettings(Group):
    """The registry, its repositories and its credentials."""

    PREFIX: ClassVar[str] = "registry"

    provider: str = setting(values.choice(*REGISTRY_PROVIDERS), "", derived=_provider)
    """`ecr` or `oci`. Default: `oci` if an address is set and in `local`, else `ecr`."""
    address: str = setting(
        values.registry_host, "", derived=lambda environment, _: _LOCAL if environment == "local" else ""
    )
    """Host and port of an OCI registry. ECR's address follows from account and region."""
    repository: str = setting(values.repository, "", derived=named(naming.functions_repository))
    """Repository of functions' images."""
    cache_repository: str = setting(values.repository, "", derived=named(naming.cache_repository))
    """Repository of cached image layers."""
    service_repository: str = setting(values.repository, "", derived=named(naming.service_repository))
    """Repository of the platform's own image."""
    push_address: str = setting(values.registry_host, "", variable="REGISTRY_PUSH_ADDRESS")
    """Host and port for pushes from pods, if nodes use another `address`. Empty: `address`."""
    insecure: bool = setting(values.flag, False, variable="REGISTRY_INSECURE")
    """Whether an OCI registry speaks plain HTTP."""
    kms_key_arn: str = setting(values.kms_key_arn, "")
    """KMS key for ECR's encryption. Empty: ECR's own key."""
    retention_days: int = setting(values.days, 0, variable="ECR_RETENTION_DAYS")
    """When ECR deletes functions' images, in days after their push; 0: never.

    ECR does not know which images run, and a function whose image is gone does not start on a new node.
    """
    cache_days: int = setting(values.within(1, 3650), 3, variable="ECR_CACHE_DAYS")
    """Days after the push until ECR deletes cached layers."""
    immutable: bool = setting(values.flag, True, variable="ECR_TAGS_IMMUTABLE")
    """Whether ECR rejects a second image for a function's tag."""
    upstream: str = setting(values.registry_host, "")
    """Upstream registry that ECR caches base images from. Empty: none."""
    upstream_secret_arn: str = setting(values.secret_arn, "")
    """Secrets Manager secret with the upstream's credentials. Empty: anonymous."""
    pull_config: pulumi.Output[str] | None = setting(SECRET, None)
    """Docker config.json with credentials to pull images."""
    push_config: pulumi.Output[str] | None = setting(SECRET, None)
    """Docker config.json with credentials to push images. None: `pull_config`."""

    def variables(self) -> dict[str, str]:
        """Return the service's environment variables. Those for new repositories are only for ECR."""
        found = {**super().variables(), "ECR_KMS_KEY_ARN": self.kms_key_arn}
        return {
            name: text for name, text in found.items() if self.provider == ECR or not name.startswith("ECR_")
        }

    def problems(self, environment: str) -> list[str]:
        """Reject settings that the selected kind of registry does not support."""
        if self.provider == ECR:
            return [*self._foreign_to_ecr(), *self._upstream_problems()]
        return self._oci_problems()

    def _foreign_to_ecr(self) -> list[str]:
        given = {
            "registryAddress": self.address,
            "registryPushAddress": self.push_address,
            "registryInsecure": self.insecure,
            "registryPushConfig": self.push_config is not None,
        }
        return [
            f"{key} is set and registryProvider is {ECR!r}, whose address follows from account and region and"
            f" whose access is by IAM: remove the key, or set registryProvider to {OCI}"
            for key, found in given.items()
            if found
        ]

    def _upstream_problems(self) -> list[str]:
        if self.upstream_secret_arn and not self.upstream:
            return ["registryUpstreamSecretArn is set without registryUpstream: set both, or neither"]
        if self.upstream.endswith(_WITH_LOGIN) and not self.upstream_secret_arn:
            return [
                f"registryUpstream is {self.upstream!r}, which ECR can only read with credentials:"
                " set registryUpstreamSecretArn, or use public.ecr.aws"
            ]
        return []

    def _oci_problems(self) -> list[str]:
        found = []
        if not self.address:
            found.append(
                f"registryAddress is not set and registryProvider is {OCI!r}: set the registry's host[:port]"
            )
        if self.upstream:
            found.append(
                f"registryUpstream is {self.upstream!r} and registryProvider is {OCI!r}: only ECR caches"
                " images of other registries; remove the key"
            )
        return found
