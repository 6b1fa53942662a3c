"""Any registry except ECR, through the OCI distribution API. `ecr.create` selects between the two.

These registries create a repository on the first push, and their tags are mutable. Requests use the pull
credentials for function images, if any, or the push credentials if the control plane may push.
"""

import logging
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import IO, Final

import urllib3

from automation.adapters import code_layer
from automation.adapters.http.failures import describe_connection_error
from automation.adapters.http.proxy import proxied_pool
from automation.adapters.registry_client import TIMEOUT, ImageName, Repository
from automation.adapters.registry_credentials import read_docker_auth
from automation.errors import DependencyUnavailable, RegistryAccessDenied
from automation.ports import ImageRegistry, TaggedImage
from automation.settings import AutomationSettings
from automation.source.image_layers import ImageConfig, PushedImage, digest_of

_LOG: Final = logging.getLogger(__name__)


RETRY: Final = urllib3.Retry(total=2, connect=0, read=1, status=0, other=0)
"""Retries a read once, because a pooled connection may be dead.

Error statuses are not retried, because that would delay the function's events.
"""


class OciRegistry(ImageRegistry):
    """See ImageRegistry."""

    def __init__(self, settings: AutomationSettings) -> None:
        self._settings = settings
        address = settings.registry_options.push_address or settings.registry
        self._host = address
        scheme = "http" if settings.registry_options.insecure else "https"
        self._url = f"{scheme}://{address}/v2"
        self._http = proxied_pool(self._url, timeout=TIMEOUT, retries=RETRY)

    def check(self) -> None:
        """See ImageRegistry. The request has no credentials, so a 401 also shows that the registry is up."""
        if self._settings.environment == "local":
            return
        try:
            status = self._http.request("GET", f"{self._url}/", redirect=False).status
        except urllib3.exceptions.HTTPError as error:
            reason = describe_connection_error(error)
            raise DependencyUnavailable(f"{self._host} did not respond: {reason}") from error
        if status >= 500:
            raise DependencyUnavailable(f"{self._host} returned status {status}")

    def find(self, image: str) -> PushedImage | None:
        """See ImageRegistry. Returns None without read permission, and for images of other registries.

        Other registries need other credentials. On the local platform, the registry address points to nothing
        or to an unrelated registry.
        """
        host, repository, tag, digest = ImageName.parse(image)
        if self._settings.environment == "local" or host != self._settings.registry:
            return None
        try:
            return self._repository(repository).find(digest or tag or "latest")
        except RegistryAccessDenied as error:
            _LOG.warning(
                "registry lookup failed", extra={"kl_repository": repository, "kl_error": str(error)}
            )
            return None

    def read_config(self, image: str) -> ImageConfig | None:
        host, repository, tag, digest = ImageName.parse(image)
        if self._settings.environment == "local" or host != self._settings.registry:
            return None
        return self._repository(repository).read_config(digest or tag or "latest")

    def push_code(self, image: str, reused: str, context: IO[bytes]) -> PushedImage:
        repository = self._repository(ImageName.parse(image).repository)
        return code_layer.push(
            repository, reused, image, context, architecture=self._settings.functions.architecture
        )

    def list_tag_names(self) -> Set[str]:
        return set(self._repository(self._settings.repository).list_tags())

    def list_tags(self) -> Mapping[str, TaggedImage]:
        repository, images = self._repository(self._settings.repository), {}
        for tag in repository.list_tags():
            if manifest := repository.raw_manifest(tag):
                children = tuple(child["digest"] for child in manifest.fields.get("manifests") or ())
                images[tag] = TaggedImage(digest_of(manifest.body), children)
        return images

    def delete_images(self, digests: Sequence[str]) -> Iterator[str]:
        """See ImageRegistry. An image that the registry protects stops no other."""
        repository, refusal = self._repository(self._settings.repository), None
        for digest in digests:
            try:
                repository.delete_manifest(digest)
            except RegistryAccessDenied as error:
                refusal = error
            else:
                yield digest
        if refusal:
            raise refusal

    def close(self) -> None:
        self._http.clear()

    def _repository(self, name: str) -> Repository:
        settings = self._settings
        names = settings.registry, self._host
        return Repository(
            self._http,
            self._host,
            name,
            lambda: read_docker_auth(settings.registry_login_file, *names, repository=name),
            insecure=settings.registry_options.insecure,
        )
