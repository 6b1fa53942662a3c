"""Image registry and repositories."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Final

import pulumi

from components import naming
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.settings import values
from components.settings.fields import SECRET, Group, from_environment_name, setting
from kn_common.variables import to_variables

REGISTRIES: Final = ("ghcr.io/osscontainertools", "ghcr.io/aquasecurity")
"""Default registries besides the platform's own: Kaniko's executor and Trivy are there."""

ECR: Final = "ecr"
"""ECR repositories, created by the platform."""
OCI: Final = "oci"
"""Any other registry. Its repositories exist or are created by the first push."""
REGISTRY_PROVIDERS: Final = (ECR, OCI)

_LOCAL: Final = "localhost:5001"
"""Registry address in the local platform."""
_AUTHENTICATED_UPSTREAMS: Final = (
    "registry-1.docker.io",
    "ghcr.io",
    "registry.gitlab.com",
    "cgr.dev",
    ".azurecr.io",
)
"""Host suffixes of upstream registries that ECR can only read with credentials."""


def _hosts(value: str) -> tuple[str, ...]:
    hosts = values.registries(value)
    if any("/" in host for host in hosts):
        raise ValueError("expected a comma-separated list of host[:port]; remove the paths")
    return hosts


def _provider(environment: str, explicit: Mapping[str, Any]) -> str:
    return OCI if environment == "local" or explicit.get("address") else ECR


@dataclass(frozen=True, kw_only=True)
class RegistrySettings(Group):
    """The registry, its repositories and its credentials."""

    PREFIX: ClassVar[str] = "registry"

    provider: str = setting(values.choice(*REGISTRY_PROVIDERS), "", derived=_provider)
    """With `ecr`, the stack creates the repositories in ECR.

    With `oci`, it uses another registry.

    Default: `oci` in `local` or if `registryAddress` is set; otherwise `ecr`.
    """
    address: str = setting(
        values.registry_host, "", derived=lambda environment, _: _LOCAL if environment == "local" else ""
    )
    """OCI only. Address of the registry.

    Default: `{awsAccountId}.dkr.ecr.{awsRegion}.amazonaws.com` with ECR; `localhost:5001` in `local`.
    """
    repository: str = setting(
        values.repository, "", derived=from_environment_name(naming.functions_repository)
    )
    """Repository for function images."""
    cache_repository: str = setting(
        values.repository, "", derived=from_environment_name(naming.cache_repository)
    )
    """Repository for cached build layers."""
    service_repository: str = setting(
        values.repository, "", derived=from_environment_name(naming.service_repository)
    )
    """Repository for the platform's own image."""
    push_address: str = setting(values.registry_host, "", variable="REGISTRY_PUSH_ADDRESS")
    """OCI only. Address at which pods reach the registry.

    Set it if nodes use a different address, such as `localhost:5000`.

    Default: the value of `registryAddress`.
    """
    insecure: bool = setting(values.flag, False, variable="REGISTRY_INSECURE")
    """OCI only. Whether the registry uses plain HTTP. For other registries, see `registryInsecureHosts`."""
    insecure_hosts: tuple[str, ...] = setting(_hosts, (), variable="REGISTRY_INSECURE_HOSTS")
    """Other registries that builds and scans may reach over plain HTTP, such as the host of `imageMirror`.

    Each entry must match the host and port in the image references exactly.

    Type: list of `host[:port]`.
    """
    unused_image_minutes: int | None = setting(
        values.within(0, 525_600), None, variable="REGISTRY_UNUSED_IMAGE_MINUTES"
    )
    """Minutes after which a build's image is deleted if this environment does not use it.

    Another environment may still run it. 0 keeps all images, and the in-cluster registry's cached layers.

    Default: `1440` in the in-cluster registry. In any other, only the images of deleted tenants are deleted.
    """
    kms_key_arn: str = setting(values.kms_key_arn, "")
    """ECR only. KMS key that encrypts the repositories.

    Changing it replaces the repositories, which must be empty. In `dev`, they are emptied automatically.

    Default: a key managed by ECR.
    """
    retention_days: int = setting(values.days, 0, variable="ECR_RETENTION_DAYS")
    """ECR only. Days after the push until function images are deleted.

    0 means never. ECR also deletes images that are in use, and such a function cannot start on a new node.
    Prefer `registryUnusedImageMinutes`.
    """
    cache_days: int = setting(values.within(1, 3650), 3, variable="ECR_CACHE_DAYS")
    """ECR only. Days after the push until cached layers are deleted."""
    immutable: bool = setting(values.flag, True, variable="ECR_TAGS_IMMUTABLE")
    """ECR only. Whether the tags of function images are immutable.

    If they are, a rebuild of the same content gets a new tag.
    """
    upstream: str = setting(values.registry_host, "")
    """ECR only. Registry whose base images ECR caches (pull-through cache), such as `public.ecr.aws`.

    The names of cached images start with the stack output `base_images`.
    """
    upstream_secret_arn: str = setting(values.secret_arn, "")
    """ECR only. Secrets Manager secret with the credentials for `registryUpstream`.

    Required for Docker Hub (`registry-1.docker.io`), GitHub, GitLab, Azure and Chainguard.
    """
    pull_config: pulumi.Output[str] | None = setting(SECRET, None)
    """Docker `config.json` with credentials for pulling images, such as private base images.

    It can also be used with ECR. Creates the Secret `knative-lambda-registry-pull`.
    """
    push_config: pulumi.Output[str] | None = setting(SECRET, None)
    """OCI only. Docker `config.json` with the credentials that builds use to push images.

    Without `tenantIsolation`, commands that run in a build can read them. Creates the Secret
    `knative-lambda-registry-push`.

    Default: the value of `registryPullConfig`.
    """

    @property
    def expiring_repository(self) -> str:
        """The repository of cached layers, or an empty string if it also holds images."""
        is_shared = self.cache_repository in (self.repository, self.service_repository)
        return "" if is_shared else self.cache_repository

    def variables(self) -> dict[str, str]:
        """Return the control plane's environment variables. Those for new repositories are only for ECR."""
        kms_key = to_variables(ControlPlaneVariables, registry_kms_key_arn=self.kms_key_arn)
        return {
            name: text
            for name, text in (super().variables() | kms_key).items()
            if self.provider == ECR or not name.startswith("ECR_")
        }

    def problems(self, environment: str) -> list[str]:
        """Reject settings that the selected kind of registry does not support."""
        if self.provider == ECR:
            return [*self._ecr_problems(), *self._upstream_problems()]
        return self._oci_problems()

    def _ecr_problems(self) -> list[str]:
        oci_options = {
            "registryAddress": self.address,
            "registryPushAddress": self.push_address,
            "registryInsecure": self.insecure,
            "registryPushConfig": self.push_config is not None,
        }
        return [
            f"{key} is set, but registryProvider is {ECR!r}, which derives its address from the account "
            f"and region and uses IAM for access; remove the key, or set registryProvider to {OCI}"
            for key, value in oci_options.items()
            if value
        ]

    def _upstream_problems(self) -> list[str]:
        if self.upstream_secret_arn and not self.upstream:
            return ["registryUpstreamSecretArn is set without registryUpstream; set both, or neither"]
        if self.upstream.endswith(_AUTHENTICATED_UPSTREAMS) and not self.upstream_secret_arn:
            return [
                f"registryUpstream is {self.upstream!r}, which ECR can only read with credentials; set "
                "registryUpstreamSecretArn, or use public.ecr.aws"
            ]
        return []

    def _oci_problems(self) -> list[str]:
        errors = []
        if not self.address:
            errors.append(
                f"registryAddress is required when registryProvider is {OCI!r}; set it to the registry's "
                "host[:port]"
            )
        if not self.insecure and {self.address, self.push_address} & set(self.insecure_hosts):
            errors.append(
                "registryInsecureHosts lists the platform's own registry, but registryInsecure is false; "
                "set registryInsecure to true, or remove that host"
            )
        if self.upstream:
            errors.append(
                f"registryUpstream is {self.upstream!r} and registryProvider is {OCI!r}: only ECR caches"
                " images of other registries; remove the key"
            )
        return errors
