"""Registry: an environment's image registry."""

from dataclasses import dataclass
from typing import Any, Final

import pulumi

from components.manifests import metadata
from components.manifests.aws_regions import Cloud
from components.resources.kubernetes_objects import BaseComponent, known_after
from components.settings.registry import ECR

PULL_SECRET: Final = "knative-lambda-registry-pull"  # noqa: S105 - an object's name
PUSH_SECRET: Final = "knative-lambda-registry-push"  # noqa: S105 - an object's name
_DOCKER_CONFIG: Final = ".dockerconfigjson"


@dataclass(frozen=True, kw_only=True)
class RegistryArgs:
    """Provider, repositories, retention and credentials."""

    provider: str
    """One of REGISTRY_PROVIDERS. Repositories are created only in ECR."""
    cloud: Cloud
    """Account and region of ECR."""
    namespace: pulumi.Input[str]
    address: str
    """Host and port of the registry."""
    repository: str
    """Repository of functions' images."""
    cache_repository: str
    """Repository of cached image layers."""
    service_repository: str
    """Repository of the platform's own image."""
    kms_key_arn: str = ""
    """KMS key that encrypts the layers. If empty, ECR's default key is used."""
    retention_days: int
    """Days after the push until function images are deleted. 0 disables expiration."""
    cache_days: int = 3
    """Days after the push until cached layers are deleted."""
    immutable: bool = True
    """Whether function image tags, which contain a content hash, are immutable."""
    force_delete: bool = False
    """Whether images are deleted with their repository. Otherwise only empty repositories can be deleted."""
    upstream: str = ""
    """Upstream registry from which ECR caches base images. Optional."""
    upstream_prefix: str = ""
    """Prefix of the repositories of cached base images."""
    upstream_secret_arn: str = ""
    """Secrets Manager secret with the upstream's credentials. If empty, access is anonymous."""
    pull_config: pulumi.Input[str] | None = None
    """Docker config.json with pull credentials. None if nodes or IAM roles already have access."""
    push_config: pulumi.Input[str] | None = None
    """Docker config.json with push credentials. Defaults to `pull_config`."""


class Registry(BaseComponent):
    """ECR repositories with their lifecycles, or Secrets with credentials for another registry."""

    address: pulumi.Output[str]
    """Host and port of the registry."""
    repository: pulumi.Output[str]
    """Repository of functions' images, without the address."""
    cache_repository: pulumi.Output[str]
    """Repository of cached layers, without the address."""
    service_repository: pulumi.Output[str]
    """Repository of the platform's own image, without the address."""
    base_images: pulumi.Output[str]
    """Name prefix of the base images that ECR caches, with a trailing slash. Empty without a cache."""
    pull_secret: pulumi.Output[str]
    """Name of the image pull Secret, or an empty string."""
    push_secret: pulumi.Output[str]
    """Name of the image push Secret, or an empty string."""

    def __init__(self, name: str, args: RegistryArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Registry", name, opts)

        def repository(part: str, repository: str, expire_days: int, *, immutable: bool = False) -> Any:
            """Return a repository's name. With ECR, also create it, because it must exist before a push."""
            if args.provider != ECR:
                return repository
            # Loaded only for environments in AWS, because the SDK for AWS is slow to import.
            from components.repository import Repository, RepositoryArgs

            repository_args = RepositoryArgs(
                repository=repository,
                region=args.cloud.region,
                immutable=immutable,
                expire_days=expire_days,
                kms_key_arn=args.kms_key_arn,
                force_delete=args.force_delete,
            )
            return Repository(f"{name}-{part}", repository_args, self._child()).repository

        pull = self._create_secret("pull", PULL_SECRET, args.pull_config, args)
        self._finish(
            address=args.address,
            repository=repository(
                "functions", args.repository, args.retention_days, immutable=args.immutable
            ),
            cache_repository=repository("cache", args.cache_repository, args.cache_days),
            # Its images never expire: their tags move with each release, and a rollback needs older images.
            service_repository=repository("service", args.service_repository, 0),
            base_images=self._create_cache(f"{name}-upstream", args) if args.upstream else "",
            pull_secret=pull,
            push_secret=self._create_secret("push", PUSH_SECRET, args.push_config, args) or pull,
        )

    def _create_cache(self, name: str, args: RegistryArgs) -> pulumi.Output[str]:
        """Create an ECR pull through cache rule. Return the registry address with the rule's prefix."""
        from components.repository import pull_through_cache

        rule = pull_through_cache(
            name,
            prefix=args.upstream_prefix,
            region=args.cloud.region,
            upstream=args.upstream,
            credential_arn=args.upstream_secret_arn,
            opts=self._child(),
        )
        return pulumi.Output.concat(args.address, "/", rule.ecr_repository_prefix, "/")

    def _create_secret(
        self, part: str, secret: str, config: pulumi.Input[str] | None, args: RegistryArgs
    ) -> Any:
        """Create a Secret if there are credentials. Return its name, or an empty string."""
        if config is None:
            return ""
        manifest = metadata.secret(secret, args.namespace, "registry", {_DOCKER_CONFIG: config})
        resource = self._add(part, {**manifest, "type": "kubernetes.io/dockerconfigjson"})
        return known_after(resource.id, secret)
