"""IAM trust policies and permissions.

Every statement allows named actions on named resources, with one exception: AWS supports
`ecr:GetAuthorizationToken` only on `*` (Service Authorization Reference, "Actions, resources, and
condition keys for Amazon Elastic Container Registry").
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from components.manifests.aws_regions import Cloud
from components.manifests.metadata import Manifest
from components.naming import OWN_SOURCES

AUDIENCE: Final = "sts.amazonaws.com"
"""Audience of the tokens that EKS mounts into pods."""

ROLE_ANNOTATION: Final = "eks.amazonaws.com/role-arn"
"""ServiceAccount annotation with the role that EKS injects into new pods."""

SKIP_CONTAINERS: Final = "eks.amazonaws.com/skip-containers"
"""Pod annotation with the containers that do not get the role."""

CONTEXT_KEYS: Final = "build-context/*"
"""Keys of build contexts, see `naming.context_folder`."""

RECORD_KEYS: Final = ("builds/*", "runs/*", "logs/*", "event-data/*")
"""Keys of builds, runs, function logs and events' data in the context bucket. Builds cannot read them."""

PROVENANCE_KEYS: Final = "provenance/*"
"""Keys of provenance records in the context bucket."""

_PULL: Final = ("ecr:BatchCheckLayerAvailability", "ecr:BatchGetImage", "ecr:GetDownloadUrlForLayer")
_PUSH: Final = (
    *_PULL,
    "ecr:CompleteLayerUpload",
    "ecr:InitiateLayerUpload",
    "ecr:PutImage",
    "ecr:UploadLayerPart",
)


@dataclass(frozen=True, kw_only=True)
class Buckets:
    """Names of the buckets in the policies."""

    source: str
    context: str
    state: str
    kms_key_arn: str = ""
    """KMS key that encrypts the objects. If empty, the S3-managed key is used, which needs no permissions."""


@dataclass(frozen=True, kw_only=True)
class Repositories:
    """Names of the repositories in the policies."""

    functions: str
    """Repository of function images. Per-function repositories use it as a prefix."""
    cache: str
    service: str
    upstream_prefix: str = ""
    """Prefix of the repositories with cached base images. Optional."""
    kms_key_arn: str = ""
    """KMS key that encrypts the layers. If empty, ECR's default key is used, which needs no permissions."""


@dataclass(frozen=True, kw_only=True)
class Places:
    """The environment's resources in AWS.

    A field is None if those resources are outside AWS and need no policy statements.
    """

    cloud: Cloud
    buckets: Buckets | None = None
    repositories: Repositories | None = None
    service_pushes: bool = False
    """Whether the control plane may push functions' images."""
    builds_service_image: bool = False
    """Whether the control plane's image is built in the cluster, with the control plane's role."""
    isolates_builds: bool = False
    """Whether only the registry proxy of a build has the build's role, and not the tenant's code."""

    @property
    def is_empty(self) -> bool:
        """Whether nothing is in AWS."""
        return not (self.buckets or self.repositories)


def trust(provider_arn: str, namespace: str, account: str) -> Manifest:
    """Return the trust policy for pods of one service account, with a token for AWS.

    `provider_arn` is the cluster's OIDC provider, whose ARN ends with the issuer.
    """
    issuer = provider_arn.partition(":oidc-provider/")[2]
    claims = {f"{issuer}:sub": f"system:serviceaccount:{namespace}:{account}", f"{issuer}:aud": AUDIENCE}
    statement = {
        "Effect": "Allow",
        "Principal": {"Federated": provider_arn},
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": {"StringEquals": claims},
    }
    return {"Version": "2012-10-17", "Statement": [statement]}


def service_policy(places: Places) -> Manifest:
    """Return the control plane's permissions: read code, store contexts and states, manage images."""
    cloud, statements = places.cloud, list[Manifest]()
    if buckets := places.buckets:
        source, context, state = map(cloud.bucket_arn, (buckets.source, buckets.context, buckets.state))
        write = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
        statements += [
            _allow("ListBuckets", ["s3:ListBucket"], [source, context, state]),
            _allow("ReadSource", ["s3:GetObject"], [f"{source}/*"]),
            _allow("KeepContexts", write, [f"{context}/{CONTEXT_KEYS}"]),
            _allow("KeepBuilds", write, [f"{context}/{keys}" for keys in RECORD_KEYS]),
            _allow("DeleteTenantCode", ["s3:DeleteObject"], [f"{source}/{OWN_SOURCES}*"]),
            _allow("KeepProvenance", write, [f"{context}/{PROVENANCE_KEYS}"]),
            _allow("KeepStates", write, [f"{state}/*"]),
            _allow("KnowVersions", ["s3:GetBucketVersioning"], [state]),
            *_allow_key_via(cloud.host("s3"), "UseKey", ["kms:Decrypt", "kms:GenerateDataKey"], buckets),
        ]
    if repositories := places.repositories:
        functions = _arns(cloud, repositories.functions, f"{repositories.functions}/*")
        managed = functions + _arns(cloud, repositories.cache)
        # Required to create an encrypted repository (ECR, "Encryption at rest").
        grants = ["kms:CreateGrant", "kms:DescribeKey", "kms:RetireGrant"]
        pushed = [
            *(functions if places.service_pushes else []),
            *(_arns(cloud, repositories.service) if places.builds_service_image else []),
        ]
        statements += [
            # Prebuilt images can be in any repository. This action reveals no image's content.
            _allow("ResolveTags", ["ecr:DescribeImages"], _arns(cloud, "*")),
            _allow("FindRepositories", ["ecr:DescribeRepositories"], managed),
            _allow("MakeRepositories", ["ecr:CreateRepository", "ecr:PutLifecyclePolicy"], managed),
            *_allow_key_via(cloud.host("ecr"), "EncryptRepositories", grants, repositories),
            _allow("ReadImageCommands", _PULL, functions),
            _allow("DeleteUnusedImages", ["ecr:BatchDeleteImage"], _arns(cloud, repositories.functions)),
            *([_allow("PushImages", _PUSH, pushed)] if pushed else []),
            _allow_ecr_login(),
        ]
    return _policy(statements)


def build_policy(places: Places) -> Manifest:
    """Return a build's permissions: read contexts, push functions' images, read and write the layer cache."""
    cloud, statements = places.cloud, list[Manifest]()
    if buckets := places.buckets:
        contexts = f"{cloud.bucket_arn(buckets.context)}/{CONTEXT_KEYS}"
        statements.append(_allow("ReadContexts", ["s3:GetObject"], [contexts]))
        statements += _allow_key_via(cloud.host("s3"), "UseKey", ["kms:Decrypt"], buckets)
    if repositories := places.repositories:
        pushed = _arns(cloud, repositories.functions, f"{repositories.functions}/*", repositories.cache)
        statements.append(_allow("PushImages", _PUSH, pushed))
        if repositories.upstream_prefix:  # the first pull through ECR's cache creates a repository
            fetch = [*_PULL, "ecr:BatchImportUpstreamImage", "ecr:CreateRepository"]
            statements.append(
                _allow("FetchBaseImages", fetch, _arns(cloud, f"{repositories.upstream_prefix}/*"))
            )
        if places.isolates_builds:  # Tenants are not known here. The proxy limits a build to its base images.
            statements.append(_allow("PullBaseImages", _PULL, _arns(cloud, "*")))
        statements.append(_allow_ecr_login())
    return _policy(statements)


def gitops_policy(places: Places) -> Manifest:
    """Return Flux's permissions: list and resolve the tags of the platform's and the functions' images."""
    if not places.repositories:
        return _policy([])
    arns = _arns(places.cloud, places.repositories.functions, places.repositories.service)
    return _policy([_allow("ReadTags", ["ecr:BatchGetImage", "ecr:ListImages"], arns), _allow_ecr_login()])


def _allow_key_via(
    service: str, sid: str, actions: list[str], resource: Buckets | Repositories
) -> list[Manifest]:
    """Return the permission to use a resource's KMS key, if any, through one AWS service only."""
    condition = {"Condition": {"StringEquals": {"kms:ViaService": service}}}
    return [_allow(sid, actions, [resource.kms_key_arn]) | condition] if resource.kms_key_arn else []


def _allow_ecr_login() -> Manifest:
    return _allow("LogIn", ["ecr:GetAuthorizationToken"], ["*"])


def _arns(cloud: Cloud, *repositories: str) -> list[str]:
    return [cloud.repository_arn(name) for name in repositories]


def _allow(sid: str, actions: Iterable[str], resources: list[str]) -> Manifest:
    return {"Sid": sid, "Effect": "Allow", "Action": sorted(actions), "Resource": resources}


def _policy(statements: list[Manifest]) -> Manifest:
    return {"Version": "2012-10-17", "Statement": statements}
