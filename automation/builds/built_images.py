"""Records the images that a tenant has built, so that its other functions can reuse them.

Two functions with the same dependencies differ only in their code. An image is reused only within the
tenant that built it, because install scripts may have changed more than the Dockerfile shows.
"""

import datetime
import json
import logging
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Set
from typing import Final

from automation.concurrency.listings import TenantKeys
from automation.errors import PlatformError
from automation.events.model import Event
from automation.functions.state import BuiltImage, FunctionState
from automation.ports import ObjectStore
from automation.settings import AutomationSettings
from automation.source.image_layers import MAX_REUSE_AGE
from components import naming

_IMAGES_FOLDER: Final = "builds/images"
TENANT_KEYS: Final = (TenantKeys(f"{_IMAGES_FOLDER}/"),)
_LOG: Final = logging.getLogger(__name__)


class BuiltImages:
    """A thread-safe UpdateObserver. If the bucket is unavailable, no image is found."""

    def __init__(self, objects: ObjectStore) -> None:
        self._objects = objects

    def find(self, third_party_id: str, base_layers_hash: str) -> BuiltImage | None:
        """Return a tenant's latest image whose base layers have this hash."""
        try:
            body = self._objects.get(_key(third_party_id, base_layers_hash))
            return _parse_built_image(body, base_layers_hash) if body else None
        except (PlatformError, ValueError, KeyError) as error:
            _LOG.warning("failed to look up earlier images", extra={"kl_error": str(error)})
            return None

    def list_reusable(self, now: datetime.datetime) -> list[str]:
        """Return the images of all tenants that builds may still reuse. Raises DependencyUnavailable."""
        bodies = filter(None, map(self._objects.get, self._objects.keys(f"{_IMAGES_FOLDER}/")))
        images = (_parse_built_image(body, "") for body in bodies)
        return [built.image for built in images if now - built.began_at < MAX_REUSE_AGE]

    def forget(self, third_party_id: str) -> None:
        """Stop offering a tenant's images for reuse. Raises DependencyUnavailable."""
        for key in list(self._objects.keys(f"{_IMAGES_FOLDER}/{third_party_id}/")):
            self._objects.delete(key)

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        built = new.built
        if built is None or not built.image or built == old.built or new.reuse:
            return
        body = json.dumps({"image": built.image, "began_at": built.began_at.isoformat()}).encode()
        try:
            self._objects.put(
                _key(new.function.third_party_id, built.base_layers_hash), body, "application/json"
            )
        except PlatformError as error:
            _LOG.warning("failed to record an image for reuse", extra={"kl_error": str(error)})


def _parse_built_image(body: bytes, base_layers_hash: str) -> BuiltImage:
    record = json.loads(body)
    began_at = datetime.datetime.fromisoformat(record["began_at"])
    return BuiltImage(base_layers_hash=base_layers_hash, began_at=began_at, image=record["image"])


def _key(third_party_id: str, base_layers_hash: str) -> str:
    return f"{_IMAGES_FOLDER}/{third_party_id}/{base_layers_hash}.json"


OWN_IMAGES: Final = "builds/own-images/"
"""Has an empty object `{tag or digest}@{tenant}` for each build's push, without an unknown tenant."""
UNUSED_IMAGES: Final = "builds/unused-images.json"
"""Maps each unused digest to the time of the first pass of the cleanup that found it unused."""
TAG_OR_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}|[\w.-]+")
"""Matches every word that could be a digest or a tag."""


class OwnImages:
    """Records the tags and digests of the platform's builds. A thread-safe UpdateObserver."""

    def __init__(self, objects: ObjectStore, settings: AutomationSettings) -> None:
        self._objects = objects
        self._settings = settings

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """Record an image when it enters a record, and when it leaves, in case it has not been recorded."""
        if not self._settings.deletes_images:
            return
        try:
            self.add(self.find_in(new) ^ self.find_in(old), new.function.owner)
        except PlatformError as error:
            _LOG.warning("failed to record an image for cleanup", extra={"kl_error": error.message})

    def find_in(self, state: FunctionState) -> set[str]:
        """Return the tags and digests of the images that the platform has built for a function."""
        settings, build, function = self._settings, state.build, state.function
        images = [build.image, f"{settings.image_repository}@{build.digest}"] if build else []
        for deployment in state.deployments:
            if deployment.content_hash:  # a deployment has only the digest
                parts = function.third_party_id, function.name, deployment.content_hash
                tagged = naming.image_uri(
                    settings.registry, settings.repository, *parts, isolated=settings.tenants.isolation
                )
                images += [deployment.image, tagged]
        own = re.compile(rf"{re.escape(settings.image_repository)}[:@]({TAG_OR_DIGEST.pattern})")
        return {match[1] for image in images if (match := own.fullmatch(image))}

    def list_all(self) -> set[str]:
        """Return the recorded tags and digests. Raises DependencyUnavailable."""
        return set(self._read_tenants())

    def select(self, tenants: Collection[str], tags: Iterable[str]) -> set[str]:
        """Return the tags and digests that only these tenants have built. Raises DependencyUnavailable.

        Those of the registry's `tags` that were built before the records are found by their names.
        """
        owners = set(tenants)
        recorded = {
            reference for reference, found in self._read_tenants().items() if found and found <= owners
        }
        return recorded | naming.select_image_tags(tags, tenants)

    def add(self, references: Set[str], tenant: str = "") -> None:
        """Record tags and digests. Raises DependencyUnavailable."""
        for reference in sorted(references):
            self._objects.put(f"{OWN_IMAGES}{reference}@{tenant}".removesuffix("@"), b"", "text/plain")

    def forget(self, reference: str) -> None:
        """Remove the record of a tag or a digest. Raises DependencyUnavailable."""
        for key in [*self._objects.keys(f"{OWN_IMAGES}{reference}@"), OWN_IMAGES + reference]:
            self._objects.delete(key)

    def _read_tenants(self) -> dict[str, set[str]]:
        tenants = defaultdict[str, set[str]](set)
        for key in self._objects.keys(OWN_IMAGES):
            reference, *tenant = key.removeprefix(OWN_IMAGES).split("@", 1)
            tenants[reference].update(tenant)
        return tenants
