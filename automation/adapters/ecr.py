"""Amazon ECR. ECR does not create a repository on push, so this module creates it.

A new repository gets the same settings as one created by the Pulumi stack. An existing repository is not
changed.
"""

import contextlib
import json
import logging
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import IO, Any, Final

import botocore.session
from botocore.config import Config
from botocore.credentials import EnvProvider
from botocore.exceptions import BotoCoreError, ClientError

from automation.adapters import code_layer, registry_credentials
from automation.adapters.http.proxy import proxied_pool
from automation.adapters.registries import RETRY, OciRegistry
from automation.adapters.registry_client import TIMEOUT, ImageName, Repository
from automation.errors import DependencyUnavailable, RegistryAccessDenied
from automation.ports import ImageRegistry, TaggedImage
from automation.settings import AutomationSettings
from automation.source.image_layers import ImageConfig, PushedImage
from components.manifests import aws_regions
from components.manifests import ecr_lifecycle as manifests
from components.manifests.aws_regions import Cloud
from kn_common.aws_sessions import create_session
from kn_common.expiring_cache import ExpiringCache
from kn_common.state_storage.s3_retries import error_code

_LOG: Final = logging.getLogger(__name__)

EXISTENCE_CACHE_SECONDS: Final = 600.0
"""How long a repository that was found is assumed to exist."""

_ACCESS_DENIED_CODES: Final = frozenset({"AccessDeniedException", "AccessDenied"})
_DENIED: Final[dict[str, Any]] = {}
"""Sentinel that replaces the response if read permission is denied."""
_MAX_ERROR_CHARACTERS: Final = 256
_MAX_LISTED: Final = 1000
_MAX_DELETED: Final = 100
"""ECR's limits for one request."""


def create(settings: AutomationSettings) -> ImageRegistry:
    """Create the client for the configured registry."""
    cloud = aws_regions.cloud_from_registry_host(settings.registry)
    return Ecr(settings, cloud) if cloud else OciRegistry(settings)


class Ecr(ImageRegistry):
    """An ImageRegistry for the repositories of one AWS account and region."""

    needs_digests = True  # Knative's controller has no IAM role.

    def __init__(self, settings: AutomationSettings, cloud: Cloud) -> None:
        self._settings = settings
        self._account = cloud.account
        self._region = cloud.region
        self._cached_client: Any = None
        self._lock = threading.Lock()
        self._existing_repositories = ExpiringCache[str, bool](EXISTENCE_CACHE_SECONDS)

    def is_tag_taken(self, image: str) -> bool:
        """See ImageRegistry.

        Without read permission, the build proceeds and its push detects the conflict.
        """
        if not self._settings.registry_options.immutable:
            return False
        return bool(self._describe_image(self._settings.repository, {"imageTag": ImageName.parse(image).tag}))

    def find(self, image: str) -> PushedImage | None:
        """See ImageRegistry. Returns None without read permission, and for images of other registries.

        Builds on the local platform do not push images.
        """
        host, repository, tag, digest = ImageName.parse(image)
        if self._settings.environment == "local" or host != self._settings.registry:
            return None
        image_id = {"imageDigest": digest} if digest else {"imageTag": tag or "latest"}
        response = self._describe_image(repository, image_id)
        if response is _DENIED:
            return None
        (detail,) = response["imageDetails"] if response else ({},)
        return PushedImage(digest=detail.get("imageDigest", ""), image_bytes=detail.get("imageSizeInBytes"))

    def read_config(self, image: str) -> ImageConfig | None:
        """See ImageRegistry. The role may pull only from the repository of functions."""
        host, name, tag, digest = ImageName.parse(image)
        if self._settings.environment == "local" or f"{host}/{name}" != self._settings.image_repository:
            return None
        with self._open_repository(image) as repository:
            return repository.read_config(digest or tag or "latest")

    def push_code(self, image: str, reused: str, context: IO[bytes]) -> PushedImage:
        with self._open_repository(image) as repository:
            return code_layer.push(
                repository, reused, image, context, architecture=self._settings.functions.architecture
            )

    def list_tags(self) -> Mapping[str, TaggedImage]:
        """See ImageRegistry. An index lacks its children, which ECR itself protects from deletion."""
        images = self._list_images("ANY")  # The tag of an archived image protects it too.
        return {tag: TaggedImage(digest, ()) for digest, tags in images.items() for tag in tags}

    def count_images(self) -> int:
        return len(self._list_images("ACTIVE"))

    def delete_images(self, digests: Sequence[str]) -> Iterator[str]:
        """See ImageRegistry. ECR lists failures in a successful response. They stop no other image."""
        name, problems = self._settings.repository, []
        delete = partial(self._client.batch_delete_image, registryId=self._account, repositoryName=name)
        for start in range(0, len(digests), _MAX_DELETED):
            ids = [{"imageDigest": digest} for digest in digests[start : start + _MAX_DELETED]]
            response = self._request(name, partial(delete, imageIds=ids), set(), "ecr:BatchDeleteImage") or {}
            # An image is listed once for each of its tags.
            yield from dict.fromkeys(image["imageDigest"] for image in response.get("imageIds", ()))
            for failure in response.get("failures", ()):
                digest, code = failure["imageId"].get("imageDigest"), failure["failureCode"]
                if code == "ImageNotFound":
                    yield digest
                elif code != "ImageReferencedByManifestList":
                    problems.append(f"{digest}: {code}: {failure.get('failureReason')}")
        if problems:
            raise DependencyUnavailable(
                f"ECR did not delete {len(problems)} of the unused images in {name}, such as {problems[0]}"
            )

    @contextlib.contextmanager
    def _open_repository(self, image: str) -> Iterator[Repository]:
        host, name, *_ = ImageName.parse(image)
        with proxied_pool(f"https://{host}/v2", timeout=TIMEOUT, retries=RETRY) as http:
            login = partial(registry_credentials.fetch_ecr_auth, self._client)
            yield Repository(http, host, name, login, insecure=False)

    def ensure_repositories(self) -> None:
        settings = self._settings
        options = settings.registry_options
        self._ensure_repository(settings.repository, options.immutable, options.retention_days)
        self._ensure_repository(settings.cache_repository, immutable=False, expire_days=options.cache_days)

    def close(self) -> None:
        if self._cached_client is not None:
            self._cached_client.close()

    def _list_images(self, status: str) -> Mapping[str, Sequence[str]]:
        """Return the tags of each image with this status, by its digest."""

        def list_all() -> dict[str, Any]:
            pages = self._client.get_paginator("describe_images").paginate(
                registryId=self._account,
                repositoryName=self._settings.repository,
                filter={"imageStatus": status},
                PaginationConfig={"PageSize": _MAX_LISTED},
            )
            # The full details of 100,000 images would not fit into memory.
            return {
                image["imageDigest"]: image.get("imageTags", ()) for image in pages.search("imageDetails")
            }

        missing = {"RepositoryNotFoundException"}
        return self._request(self._settings.repository, list_all, missing, "ecr:DescribeImages") or {}

    def _describe_image(self, repository: str, image: dict[str, str]) -> dict[str, Any] | None:
        """Return ECR's details of an image, None if it is missing, or _DENIED without permission."""
        return self._request(
            f"{repository} {next(iter(image.values()))}",
            lambda: self._client.describe_images(
                registryId=self._account, repositoryName=repository, imageIds=[image]
            ),
            # ECR allows fewer names than an image reference does.
            {"ImageNotFoundException", "RepositoryNotFoundException", "InvalidParameterException"},
        )

    def _ensure_repository(self, name: str, immutable: bool, expire_days: int) -> None:
        if self._existing_repositories.get(name):
            return
        owner = {"registryId": self._account}
        existing = self._request(
            name,
            lambda: self._client.describe_repositories(**owner, repositoryNames=[name]),
            {"RepositoryNotFoundException"},
        )
        if existing is None:
            repository_settings = self._repository_settings(name, immutable)
            self._request_with_permission(
                name,
                "ecr:CreateRepository",
                lambda: self._client.create_repository(**owner, **repository_settings),
            )
            if expire_days:
                policy = json.dumps(manifests.expiry(expire_days))
                repository_id = {**owner, "repositoryName": name}
                self._request_with_permission(
                    name,
                    "ecr:PutLifecyclePolicy",
                    lambda: self._client.put_lifecycle_policy(**repository_id, lifecyclePolicyText=policy),
                )
            _LOG.info("created repository", extra={"kl_repository": name})
        self._existing_repositories.put(name, True)

    def _repository_settings(self, name: str, immutable: bool) -> dict[str, Any]:
        key = self._settings.registry_kms_key_arn
        encryption = {"encryptionType": "KMS", "kmsKey": key} if key else {"encryptionType": "AES256"}
        return {
            "repositoryName": name,
            "imageTagMutability": "IMMUTABLE" if immutable else "MUTABLE",
            "imageScanningConfiguration": {"scanOnPush": True},
            "encryptionConfiguration": encryption,
        }

    def _request(
        self, resource: str, call: Callable[[], Any], ignored_codes: set[str], permission: str = ""
    ) -> dict[str, Any] | None:
        """Return the response, None for an error in `ignored_codes`, or _DENIED without read permission.

        If `permission` is set, a denied request is an error that names it.
        """
        try:
            return dict(call())
        except (ClientError, BotoCoreError) as error:
            code = error_code(error) if isinstance(error, ClientError) else ""
            if code in ignored_codes:
                return None
            if code in _ACCESS_DENIED_CODES and permission:
                raise RegistryAccessDenied(
                    f"ECR denied a request for repository {resource}: grant {permission} to the control "
                    "plane's role"
                ) from error
            if code in _ACCESS_DENIED_CODES:
                _LOG.warning("registry lookup failed", extra={"kl_repository": resource, "kl_error": code})
                return _DENIED
            detail = str(error)[:_MAX_ERROR_CHARACTERS]
            raise DependencyUnavailable(f"ECR request for {resource} failed: {detail}") from error

    def _request_with_permission(self, resource: str, permission: str, call: Callable[[], Any]) -> None:
        """Make a request that needs a permission. Another replica may already have made it."""
        self._request(resource, call, {"RepositoryAlreadyExistsException"}, permission)

    @property
    def _client(self) -> Any:
        """The ECR client. It is created lazily, because that is slow and most replicas never need it."""
        with self._lock:
            if self._cached_client is None:
                config = Config(
                    connect_timeout=2,
                    read_timeout=10,
                    retries={"mode": "standard", "max_attempts": 3},
                    parameter_validation=False,
                )
                self._cached_client = self._create_session().create_client("ecr", config=config)
            return self._cached_client

    def _create_session(self) -> botocore.session.Session:
        """Return a session with AWS credentials.

        Credentials in the environment are skipped if they belong to a non-AWS state backend. AWS would reject
        them, and they would take precedence over the pod's role.
        """
        session = create_session()
        session.set_config_variable("region", self._region)
        if not aws_regions.is_aws(self._settings.storage.endpoint):
            providers = session.get_component("credential_provider")
            credentials = providers.get_provider(EnvProvider.METHOD).load()
            if credentials and credentials.access_key == self._settings.access_key_id:
                providers.remove(EnvProvider.METHOD)
        return session
