"""Registries that builds push to: Amazon ECR, or any other one."""

import json
import logging
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import IO, Any, Final

import boto3
import botocore.session
import urllib3
from botocore.config import Config
from botocore.credentials import EnvProvider
from botocore.exceptions import BotoCoreError, ClientError

from automation.adapters import code_layer, registry_client
from automation.adapters.http import proxied_pool
from automation.adapters.registry_client import TIMEOUT, AccessRefused, ImageName, Repository, login_in
from automation.errors import DependencyUnavailable
from automation.ports import Destination
from automation.settings import AutomationSettings
from automation.source.image_layers import Pushed
from components.manifests import aws_regions
from components.manifests import ecr_lifecycle as manifests
from components.manifests.aws_regions import Cloud
from state_storage.s3_retries import error_code

_LOG: Final = logging.getLogger(__name__)

# Any registry but ECR, by the OCI distribution API.
#
# These registries create a repository with its first push, and tags can be changed. Requests use the
# credentials for pulling functions' images, if there are any, or those for pushing where the service may
# push.

RETRY: Final = urllib3.Retry(total=2, connect=0, read=1, status=0, other=0)
"""Repeats a read, as a kept connection may be dead. Error statuses are not retried: a function's events wait
meanwhile."""


class OciRegistry(Destination):
    """See Destination."""

    def __init__(self, settings: AutomationSettings) -> None:
        self._settings = settings
        reached = settings.registry_options.push_address or settings.registry
        self._host = reached
        scheme = "http" if settings.registry_options.insecure else "https"
        self._http = proxied_pool(f"{scheme}://{reached}/v2", timeout=TIMEOUT, retries=RETRY)

    def find(self, image: str) -> Pushed | None:
        """See Destination. None without permission to read; images of other registries need another login.

        No registry listens at the local platform's address, or somebody else's.
        """
        host, repository, tag, digest = ImageName.parse(image)
        if self._settings.environment == "local" or host != self._settings.registry:
            return None
        try:
            return self._repository(repository).find(digest or tag or "latest")
        except AccessRefused as error:
            _LOG.warning(
                "registry lookup failed", extra={"kl_repository": repository, "kl_error": str(error)}
            )
            return None

    def push_code(self, image: str, reused: str, context: IO[bytes]) -> Pushed:
        return code_layer.push(self._repository(ImageName.parse(image).repository), reused, image, context)

    def close(self) -> None:
        self._http.clear()

    def _repository(self, name: str) -> Repository:
        settings = self._settings
        names = settings.registry, self._host
        return Repository(
            self._http,
            self._host,
            name,
            lambda: login_in(settings.registry_login_file, *names),
            insecure=settings.registry_options.insecure,
        )


# Amazon ECR as a registry. A push does not create a repository there, so this module does.
#
# A new repository gets the same settings as from the Pulumi stack. An existing one is not changed.

REMEMBERED_SECONDS: Final = 600.0
"""How long a repository that was found is assumed to exist."""

UNTAGGED_DAYS: Final = 1
_DENIALS: Final = frozenset({"AccessDeniedException", "AccessDenied"})
_DENIED: Final[dict[str, Any]] = {}
"""Takes the place of a response without permission to read."""
_TEXT_CHARACTERS: Final = 256


def create(settings: AutomationSettings) -> Destination:
    """Return the destination for the registry in the settings."""
    place = aws_regions.of_registry(settings.registry)
    return Ecr(settings, place) if place else OciRegistry(settings)


class Ecr(Destination):
    """A Destination: the functions' repository and that of cached layers, in one account and region."""

    def __init__(self, settings: AutomationSettings, place: Cloud) -> None:
        self._settings = settings
        self._account = place.account
        self._region = place.region
        self._made: Any = None
        self._lock = threading.Lock()
        self._seen: dict[str, float] = {}
        """Repositories, with the time until which they are assumed to exist."""

    def is_taken(self, image: str) -> bool:
        """See Destination. Without permission to read, the build goes on, and its push finds a taken tag."""
        if not self._settings.registry_options.immutable:
            return False
        return bool(self._find({"imageTag": ImageName.parse(image).tag}))

    def find(self, image: str) -> Pushed | None:
        """See Destination. None without permission to read, and for images of other repositories.

        The local platform's builds push nowhere.
        """
        host, repository, tag, digest = ImageName.parse(image)
        own = (host, repository) == (self._settings.registry, self._settings.repository)
        if self._settings.environment == "local" or not own:
            return None
        found = self._find({"imageDigest": digest} if digest else {"imageTag": tag or "latest"})
        if found is _DENIED:
            return None
        (detail,) = found["imageDetails"] if found else ({},)
        return Pushed(digest=detail.get("imageDigest", ""), image_bytes=detail.get("imageSizeInBytes"))

    def push_code(self, image: str, reused: str, context: IO[bytes]) -> Pushed:
        host, name, *_ = ImageName.parse(image)
        with proxied_pool(f"https://{host}/v2", timeout=TIMEOUT, retries=RETRY) as http:
            login = partial(registry_client.login_of, self._client)
            repository = Repository(http, host, name, login, insecure=False)
            return code_layer.push(repository, reused, image, context)

    def make_ready(self) -> None:
        settings = self._settings
        options = settings.registry_options
        self._make(settings.repository, options.immutable, options.retention_days)
        self._make(settings.cache_repository, immutable=False, expire_days=options.cache_days)

    def close(self) -> None:
        if self._made is not None:
            self._made.close()

    def _find(self, image: dict[str, str]) -> dict[str, Any] | None:
        """Return ECR's details of a function's image; None if there is none, _DENIED as `_ask`."""
        repository = self._settings.repository
        return self._ask(
            f"{repository} {next(iter(image.values()))}",
            lambda: self._client.describe_images(
                registryId=self._account, repositoryName=repository, imageIds=[image]
            ),
            {"ImageNotFoundException", "RepositoryNotFoundException"},
        )

    def _make(self, name: str, immutable: bool, expire_days: int) -> None:
        if time.monotonic() < self._seen.get(name, 0.0):
            return
        owner = {"registryId": self._account}
        there = self._ask(
            name,
            lambda: self._client.describe_repositories(**owner, repositoryNames=[name]),
            {"RepositoryNotFoundException"},
        )
        if there is None:
            wanted = self._wanted(name, immutable)
            self._must(
                name, "ecr:CreateRepository", lambda: self._client.create_repository(**owner, **wanted)
            )
            policy = json.dumps(manifests.expiry(expire_days, UNTAGGED_DAYS))
            place = {**owner, "repositoryName": name}
            self._must(
                name,
                "ecr:PutLifecyclePolicy",
                lambda: self._client.put_lifecycle_policy(**place, lifecyclePolicyText=policy),
            )
            _LOG.info("created repository", extra={"kl_repository": name})
        self._seen[name] = time.monotonic() + REMEMBERED_SECONDS

    def _wanted(self, name: str, immutable: bool) -> dict[str, Any]:
        key = self._settings.registry_kms_key_arn
        encryption = {"encryptionType": "KMS", "kmsKey": key} if key else {"encryptionType": "AES256"}
        return {
            "repositoryName": name,
            "imageTagMutability": "IMMUTABLE" if immutable else "MUTABLE",
            "imageScanningConfiguration": {"scanOnPush": True},
            "encryptionConfiguration": encryption,
        }

    def _ask(
        self, place: str, call: Callable[[], Any], absent: set[str], right: str = ""
    ) -> dict[str, Any] | None:
        """Return the response; None for one of the errors `absent`, _DENIED without permission to read.

        `right` is one without which a repository cannot be made: its lack is an error.
        """
        try:
            return dict(call())
        except (ClientError, BotoCoreError) as error:
            code = error_code(error) if isinstance(error, ClientError) else ""
            if code in absent:
                return None
            if code in _DENIALS and right:
                raise DependencyUnavailable(
                    f"repository {place} does not exist and cannot be created: grant {right} to the "
                    "control plane's role, or create the repository"
                ) from error
            if code in _DENIALS:
                _LOG.warning("registry lookup failed", extra={"kl_repository": place, "kl_error": code})
                return _DENIED
            said = str(error)[:_TEXT_CHARACTERS]
            raise DependencyUnavailable(f"ECR request for {place} failed: {said}") from error

    def _must(self, place: str, right: str, call: Callable[[], Any]) -> None:
        """Make a request that needs a right; another replica may have been faster."""
        self._ask(place, call, {"RepositoryAlreadyExistsException"}, right)

    @property
    def _client(self) -> Any:
        """The client, created on first use: that takes time, and most replicas never need it."""
        with self._lock:
            if self._made is None:
                config = Config(
                    connect_timeout=2, read_timeout=10, retries={"mode": "standard", "max_attempts": 3}
                )
                self._made = self._session().client("ecr", config=config)
            return self._made

    def _session(self) -> boto3.Session:
        """Return a session with the credentials for AWS.

        Credentials in the environment are skipped if they belong to other S3 storage, which holds the state.
        AWS does not know them, and they would hide those of the pod's own role.
        """
        session = botocore.session.get_session()
        session.set_config_variable("region", self._region)
        if not aws_regions.is_aws(self._settings.storage.endpoint):
            providers = session.get_component("credential_provider")
            found = providers.get_provider(EnvProvider.METHOD).load()
            if found and found.access_key == self._settings.access_key_id:
                providers.remove(EnvProvider.METHOD)
        return boto3.Session(botocore_session=session)
