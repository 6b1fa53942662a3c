"""Repository: an ECR repository with its lifecycle. No other module creates ECR resources."""

import json
from dataclasses import dataclass

import pulumi
from pulumi_aws import ecr

from components.manifests import ecr_lifecycle as manifests
from components.resources.kubernetes_objects import BaseComponent


@dataclass(frozen=True, kw_only=True)
class RepositoryArgs:
    """Name, encryption and lifecycle of a repository."""

    repository: str
    """Repository name, which may contain slashes."""
    region: str
    immutable: bool
    """Whether image tags are immutable."""
    expire_days: int
    """Days after the push until images are deleted. 0 disables expiration."""
    untagged_days: int = 0
    """Days after the push until untagged images are deleted. 0 keeps them.

    Pods refer to images by digest, so an image whose tag has moved may still be in use.
    """
    kms_key_arn: str = ""
    """KMS key that encrypts the layers. If empty, ECR's default key is used.

    Changing the key replaces the repository.
    """
    force_delete: bool = False
    """Whether images are deleted with the repository. Otherwise only an empty one can be deleted."""


class Repository(BaseComponent):
    """An ECR repository that scans pushed images, and optionally deletes old ones."""

    repository: pulumi.Output[str]
    """Repository name, known after the repository is created."""
    url: pulumi.Output[str]
    """Repository URL, including the registry host."""
    arn: pulumi.Output[str]

    def __init__(self, name: str, args: RepositoryArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Repository", name, opts)
        kms_encryption = {"encryption_type": "KMS", "kms_key": args.kms_key_arn}
        repository = ecr.Repository(
            f"{name}-repository",
            name=args.repository,
            region=args.region,
            image_tag_mutability="IMMUTABLE" if args.immutable else "MUTABLE",
            image_scanning_configuration={"scan_on_push": True},
            encryption_configurations=[kms_encryption if args.kms_key_arn else {"encryption_type": "AES256"}],
            force_delete=args.force_delete,
            opts=self._child(),
        )
        if args.expire_days or args.untagged_days:
            ecr.LifecyclePolicy(
                f"{name}-lifecycle",
                repository=repository.name,
                region=args.region,
                policy=json.dumps(manifests.expiry(args.expire_days, args.untagged_days)),
                opts=self._child(),
            )
        self._finish(repository=repository.name, url=repository.repository_url, arn=repository.arn)


def pull_through_cache(
    name: str, *, prefix: str, region: str, upstream: str, credential_arn: str, opts: pulumi.ResourceOptions
) -> ecr.PullThroughCacheRule:
    """Create a rule that makes ECR fetch images under the prefix from the upstream on demand.

    `credential_arn` is a Secrets Manager secret with the upstream's credentials. If it is empty, access is
    anonymous.
    """
    return ecr.PullThroughCacheRule(
        name,
        ecr_repository_prefix=prefix,
        region=region,
        upstream_registry_url=upstream,
        credential_arn=credential_arn or None,
        opts=opts,
    )
