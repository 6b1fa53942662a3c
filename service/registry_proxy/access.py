"""Decides what one build may read and write, and forwards those operations to the registries.

All tenants share the repository of images and the repository of cached layers. A registry serves every blob
of a repository to whoever names its digest. The proxy therefore tracks the blobs that this build may use:
those that it has uploaded, and those in the manifests that it may pull. All other blobs appear not to exist.
"""

import json
import re
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Final

from automation.adapters.registry_client import ImageName, RawManifest, Repository
from automation.errors import RegistryAccessDenied
from automation.source.image_layers import digest_of
from components.manifests.registry_proxy import CACHE, IMAGE, ProxyRules, base_path
from components.naming import image_names
from service.registry_proxy import image_manifests
from service.registry_proxy.errors import BlobUnknown, Denied, ManifestUnknown
from service.registry_proxy.image_manifests import DIGEST

_TAG: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
_PATH: Final = re.compile(r"[a-z0-9][a-z0-9._-]*(?:/[a-z0-9][a-z0-9._-]*)*")

Connect = Callable[[str, bool], Repository]
"""Returns the client of a repository. The second argument is whether the client has credentials."""


@dataclass(frozen=True)
class _Upstream:
    """A repository, and the blobs in it that the build may use."""

    name: str
    """The registry's host, a slash and the repository's path."""
    client: Repository
    is_anonymous: bool = False
    blobs: set[str] = field(default_factory=set)


class BuildAccess:
    """The registry operations of one build. Thread-safe.

    `name` is a repository as the build addresses it. Methods raise RegistryError and DependencyUnavailable.
    `result_file` gets the pushed image's digest, in the format of Kaniko's list of pushed images.
    """

    def __init__(self, rules: ProxyRules, connect: Connect, result_file: Path) -> None:
        self._rules = rules
        self._connect = connect
        self._result_file = result_file
        self._tag = ImageName.parse(rules.image).tag
        self._push_lock = threading.Lock()
        repositories = {
            IMAGE: image_names.repository_of(rules.image),
            CACHE: image_names.repository_of(rules.cache_repository),
        }
        self._upstreams = {
            name: _Upstream(repository, connect(repository, True))
            for name, repository in repositories.items()
        }

    def read_manifest(self, name: str, reference: str) -> RawManifest:
        """Return a manifest, and let the build use its blobs."""
        upstream, allowed_reference = self._find_upstream(name), self._resolve(name, reference)
        try:
            manifest = upstream.client.raw_manifest(allowed_reference) if allowed_reference else None
        except RegistryAccessDenied as error:
            if not upstream.is_anonymous:
                raise
            raise Denied(
                f"{upstream.name} is private or does not exist; allowed: public images, and images under "
                f"{', '.join(self._rules.private_bases)}; an operator can add a path to functionImageSources"
            ) from error
        if manifest is None:
            raise ManifestUnknown(f"manifest {reference} was not found")
        upstream.blobs.update(image_manifests.list_blobs(manifest.fields))
        return manifest

    def write_manifest(self, name: str, tag: str, body: bytes, content_type: str) -> str:
        """Push the build's image or a cached layer, and return the manifest's digest."""
        upstream = self._find_writable(name)
        stored_tag = self._resolve(name, tag) if name == CACHE else tag if tag == self._tag else ""
        if not stored_tag:
            raise Denied(f"this build may push only its image {self._rules.image} and cached layers")
        for blob in sorted(image_manifests.validate(body, content_type)):
            if not self._adopt(upstream, blob):
                raise Denied(f"the manifest references {blob}, which this build has not pulled or uploaded")
        if name == CACHE:
            return upstream.client.push_raw_manifest(stored_tag, body, content_type)
        with self._push_lock:
            # A second image would replace the one that is scanned and reported.
            if self._read_pushed_digest() not in ("", digest_of(body)):
                raise Denied("this build has already pushed its image")
            digest = upstream.client.push_raw_manifest(stored_tag, body, content_type)
            partial = self._result_file.with_suffix(".partial")
            partial.write_text(json.dumps({"name": self._rules.image, "digest": digest}))
            partial.replace(self._result_file)
            return digest

    def blob_size(self, name: str, digest: str) -> int | None:
        """Return the size of a blob, or None unless the repository has it and the build may use it."""
        upstream = self._find_upstream(name)
        is_usable = digest in upstream.blobs or (name in (IMAGE, CACHE) and self._adopt(upstream, digest))
        return upstream.client.blob_size(digest) if is_usable else None

    def read_blob(self, name: str, digest: str) -> Iterator[bytes]:
        """Return the chunks of a blob."""
        upstream = self._find_upstream(name)
        if digest not in upstream.blobs or not DIGEST.fullmatch(digest):
            raise BlobUnknown(f"blob {digest} was not found")
        return upstream.client.stream_blob(digest)

    def require_writable(self, name: str) -> None:
        """Raise Denied unless the build may upload blobs to a repository."""
        self._find_writable(name)

    def write_blob(self, name: str, digest: str, size: int, content: IO[bytes]) -> None:
        """Store a blob whose digest the caller has verified."""
        upstream = self._find_writable(name)
        if not upstream.client.has_blob(digest):
            upstream.client.push_blob(digest, size, content)
        upstream.blobs.add(digest)

    def _adopt(self, target: _Upstream, digest: str) -> bool:
        """Make a blob usable in `target` if the build may read it elsewhere. Return whether it is usable.

        The source must really have the blob. A tenant can write any digest into a base image's manifest.
        """
        if digest in target.blobs:
            return True
        if not DIGEST.fullmatch(digest):
            return False
        for source in list(self._upstreams.values()):
            if digest in source.blobs and source.client.has_blob(digest):
                host, _, path = source.name.partition("/")
                is_same_registry = target.name.startswith(f"{host}/")
                if target.client.has_blob(digest) or (
                    is_same_registry and target.client.mount_blob(digest, path)
                ):
                    target.blobs.add(digest)
                    return True
        return False

    def _resolve(self, name: str, reference: str) -> str:
        """Return the reference in the registry, or an empty string if the build may not read it."""
        if name == IMAGE:
            # Until this build has pushed, its tag is hidden. Otherwise a client could skip the push.
            pushed = self._read_pushed_digest()
            readable = (pushed, ImageName.parse(self._rules.reused_image).digest)
            return pushed if reference == self._tag else reference if reference in readable else ""
        if name == CACHE:
            tag = f"{self._rules.cache_tag_prefix}{reference}"
            return tag if _TAG.fullmatch(tag) else ""
        return reference if _TAG.fullmatch(reference) or DIGEST.fullmatch(reference) else ""

    def _read_pushed_digest(self) -> str:
        """Return the digest of the pushed image, if any. The file outlasts a restart of the proxy."""
        try:
            return str(json.loads(self._result_file.read_text())["digest"])
        except FileNotFoundError:
            return ""

    def _find_writable(self, name: str) -> _Upstream:
        if name not in (IMAGE, CACHE):
            raise Denied(f"this build may push only its image {self._rules.image} and cached layers")
        return self._upstreams[name]

    def _find_upstream(self, name: str) -> _Upstream:
        return self._upstreams.get(name) or self._upstreams.setdefault(name, self._connect_base(name))

    def _connect_base(self, name: str) -> _Upstream:
        """Return a base image's repository. Without credentials, it shows only what is public anyway."""
        alias, _, path = name.partition("/")
        hosts = {base_path(number): host for number, host in enumerate(self._rules.registries)}
        if alias not in hosts or not _PATH.fullmatch(path):
            raise Denied(f"{name!r} is not a repository of this build")
        repository = f"{hosts[alias]}/{path}"
        if image_names.is_under(repository, (self._upstreams[shared].name for shared in (IMAGE, CACHE))):
            raise Denied(
                f"{repository} holds the builds of all tenants, so it cannot provide a base image; push the "
                f"base image under {self._rules.private_bases[0]}/"
            )
        has_credentials = image_names.is_granted(
            repository, self._rules.private_bases, self._rules.service_repository
        )
        return _Upstream(repository, self._connect(repository, has_credentials), not has_credentials)
