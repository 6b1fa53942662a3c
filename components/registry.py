"""Registry: an environment's image registry."""

from dataclasses import dataclass
from typing import Final

import pulumi

from components.kubernetes_objects import kubernetes_object
from components.manifests import metadata
from components.manifests.aws_regions import Cloud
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
    """Namespace of the Secrets."""
    address: str
    """Host and port of the registry."""
    repository: str
    """Repository of functions' images."""
    cache_repository: str
    """Repository of cached image layers."""
    service_repository: str
    """Repository of the platform's own image."""
    kms_key_arn: str = ""
    """KMS key of the layers. Empty: ECR's own key."""
    retention_days: int
    """Days after the push until functions' images are deleted. 0: never."""
    cache_days: int = 3
    """Days after the push until cached layers are deleted."""
    immutable: bool = True
    """Whether a function's tag, which contains a hash of the content, can never be reused for another
    image."""
    force_delete: bool = False
    """Whether images are deleted with their repository. Otherwise only empty repositories can be deleted."""
    upstream: str = ""
    """Upstream registry that ECR caches base images from. Empty: none."""
    upstream_prefix: str = ""
    """Prefix of the repositories of cached base images."""
    upstream_secret_arn: str = ""
    """Secrets Manager secret with the upstream's credentials. Empty: anonymous."""
    pull_config: pulumi.Input[str] | None = None
    """Docker config.json with credentials to pull images. None: nodes or IAM roles have access."""
    push_config: pulumi.Input[str] | None = None
    """Docker config.json with credentials to push images. None: `pull_config`."""


class Registry(pulumi.ComponentResource):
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
    """Prefix, with a slash, for the names of base images that ECR caches. Empty: none."""
    pull_secret: pulumi.Output[str]
    """Name of the Secret to pull images with. Empty: none."""
    push_secret: pulumi.Output[str]
    """Name of the Secret to push images with. Empty: none."""

    def __init__(self, name: str, args: RegistryArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("knative-lambda:components:Registry", name, None, opts)
        self.address = pulumi.Output.from_input(args.address)
        self._set_repositories(name, args)
        self.base_images = self._cache(name, args)
        self.pull_secret = self._secret(f"{name}-pull", PULL_SECRET, args.namespace, args.pull_config)
        self.push_secret = (
            self.pull_secret
            if args.push_config is None
            else self._secret(f"{name}-push", PUSH_SECRET, args.namespace, args.push_config)
        )
        self.register_outputs({key: getattr(self, key) for key in Registry.__annotations__})

    def _set_repositories(self, name: str, args: RegistryArgs) -> None:
        """Create the ECR repositories, which must exist before a push, and set the outputs."""
        if args.provider != ECR:
            self.repository = pulumi.Output.from_input(args.repository)
            self.cache_repository = pulumi.Output.from_input(args.cache_repository)
            self.service_repository = pulumi.Output.from_input(args.service_repository)
            return
        functions = (args.repository, args.immutable, args.retention_days)
        self.repository = self._repository(f"{name}-functions", args, *functions)
        cache = (args.cache_repository, False, args.cache_days)
        self.cache_repository = self._repository(f"{name}-cache", args, *cache)
        # The platform's images never expire: their tags move with each release, and a rollback needs older
        # images.
        service = (args.service_repository, False, 0)
        self.service_repository = self._repository(f"{name}-service", args, *service)

    def _repository(
        self, name: str, args: RegistryArgs, repository: str, immutable: bool, expire_days: int
    ) -> pulumi.Output[str]:
        # Loaded only for environments in AWS, because the SDK for AWS is slow to import.
        from components.repository import Repository, RepositoryArgs

        wanted = RepositoryArgs(
            repository=repository,
            region=args.cloud.region,
            immutable=immutable,
            expire_days=expire_days,
            kms_key_arn=args.kms_key_arn,
            force_delete=args.force_delete,
        )
        return Repository(name, wanted, pulumi.ResourceOptions(parent=self)).repository

    def _cache(self, name: str, args: RegistryArgs) -> pulumi.Output[str]:
        """Return the prefix of cached base images: the registry and the rule's prefix. Empty: none."""
        if not args.upstream:
            return pulumi.Output.from_input("")
        from components.repository import pull_through_cache

        rule = pull_through_cache(
            f"{name}-upstream",
            prefix=args.upstream_prefix,
            region=args.cloud.region,
            upstream=args.upstream,
            credential_arn=args.upstream_secret_arn,
            opts=pulumi.ResourceOptions(parent=self),
        )
        return pulumi.Output.concat(args.address, "/", rule.ecr_repository_prefix, "/")

    def _secret(
        self, name: str, secret: str, namespace: pulumi.Input[str], config: pulumi.Input[str] | None
    ) -> pulumi.Output[str]:
        """Create a Secret if there are credentials. Return its name, or an empty text."""
        if config is None:
            return pulumi.Output.from_input("")
        manifest = metadata.secret(secret, namespace, "registry", {_DOCKER_CONFIG: config})
        manifest["type"] = "kubernetes.io/dockerconfigjson"
        made = kubernetes_object(name, manifest, pulumi.ResourceOptions(parent=self))
        name_of_secret: pulumi.Output[str] = made.id.apply(lambda _: secret)
        return name_of_secret
