"""Client for a repository in an OCI registry, using the distribution API.

Tokens follow the Token Authentication Specification (distribution.github.io). This module has few imports,
because a container in the build pod also uses it.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import IO, Any, Final, NamedTuple, Self
from urllib.parse import urljoin, urlsplit

import urllib3
from urllib3.exceptions import HTTPError

from automation.errors import DependencyUnavailable, RegistryAccessDenied
from automation.source.image_layers import ImageConfig, PushedImage, digest_of
from kn_common.architecture import ARCHITECTURES

MANIFEST_TYPES: Final = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
_INDEX_TYPES: Final = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
TIMEOUT: Final = urllib3.Timeout(connect=2, read=5)
_TRANSFER_TIMEOUT: Final = urllib3.Timeout(connect=60, read=60)
"""Registries pause while they store or fetch a blob. urllib3 applies `connect` also while it sends a body."""
_PUSH_TIMEOUT: Final = urllib3.Timeout(connect=2, read=60)
"""Registries respond to the end of an upload only after they have stored it."""
DOCKER_HUB: Final = "docker.io"
DOCKER_HUB_API: Final = "registry-1.docker.io"
_PARAMETER: Final = re.compile(r'(\w+)="([^"]*)"')
_NEXT_PAGE: Final = re.compile(r'<([^>]*)>; *rel="?next')
_MAX_ERROR_CHARACTERS: Final = 300
_CHUNK_BYTES: Final = 1024 * 1024
_REFUSALS: Final = (400, 405, 409, 412, 501)
"""Besides 401 and 403, how registries reject the deletion of any image, or of a protected one."""

AuthProvider = Callable[[], Mapping[str, str]]
"""Returns a registry's Authorization header, or no headers. Raises DependencyUnavailable."""


class ImageName(NamedTuple):
    """An image name, such as `host:5000/team/functions:tag@sha256:…`. Missing parts are empty."""

    host: str
    repository: str
    tag: str
    digest: str

    @classmethod
    def parse(cls, image: str) -> Self:
        """Parse an image name that includes a registry host."""
        name, _, digest = image.partition("@")
        host, _, path = name.partition("/")
        repository, _, tag = path.partition(":")
        return cls(host, repository, tag, digest)


class RawManifest(NamedTuple):
    """A manifest or an index, as the registry stores it."""

    body: bytes
    content_type: str
    fields: dict[str, Any]


class Repository:
    """One repository. Thread-safe."""

    def __init__(
        self, http: urllib3.PoolManager, host: str, name: str, login: AuthProvider, *, insecure: bool
    ) -> None:
        self._http = http
        self._url = (
            f"{'http' if insecure else 'https'}://{DOCKER_HUB_API if host == DOCKER_HUB else host}/v2/{name}"
        )
        self._login = login
        self._authorization: Mapping[str, str] = {}
        self._rejects_head = False

    def manifest(self, reference: str) -> dict[str, Any] | None:
        """Return a manifest by tag or digest, or None if it is missing. Raises DependencyUnavailable."""
        result = self.raw_manifest(reference, MANIFEST_TYPES)
        return result.fields if result else None

    def raw_manifest(
        self, reference: str, accepted: Sequence[str] = (*MANIFEST_TYPES, *_INDEX_TYPES)
    ) -> RawManifest | None:
        """Return a manifest or an index, or None if it is missing. Raises DependencyUnavailable."""
        response = self._request("GET", f"manifests/{reference}", headers={"Accept": ", ".join(accepted)})
        if response.status == 404:
            return None
        content_type = response.headers.get("Content-Type", "")
        return RawManifest(response.data, content_type, _parse_json(response, (200,)))

    def find(self, reference: str) -> PushedImage | None:
        """Return the digest and size of an image. An image index has no size.

        The digest is empty if the image does not exist. Raises DependencyUnavailable.
        """
        result = self.raw_manifest(reference)
        if result is None:
            return PushedImage(digest="", image_bytes=None)
        digest, manifest = digest_of(result.body), result.fields
        descriptors = (manifest["config"], *manifest["layers"]) if "layers" in manifest else ()
        return PushedImage(
            digest=digest, image_bytes=sum(int(descriptor["size"]) for descriptor in descriptors) or None
        )

    def list_tags(self) -> Iterator[str]:
        """Yield all tags. A missing repository has none. Raises DependencyUnavailable."""
        response = self._request("GET", "tags/list")
        if response.status == 404:
            return
        while True:
            yield from _parse_json(response, (200,)).get("tags") or ()
            next_page = _NEXT_PAGE.search(response.headers.get("Link", ""))
            if next_page is None:
                return
            response = self._request("GET", f"tags/list?{urlsplit(next_page[1]).query}")

    def delete_manifest(self, digest: str) -> None:
        """Delete a manifest and its tags, if it exists. Raises DependencyUnavailable."""
        response = self._request("DELETE", f"manifests/{digest}")
        if response.status in _REFUSALS:
            raise RegistryAccessDenied(
                f"the registry returned {response.status} for the deletion of {digest}"
            )
        _check_status(response, (200, 202, 204, 404))

    def config(self, manifest: Mapping[str, Any]) -> dict[str, Any]:
        """Return the configuration of an image. Raises DependencyUnavailable."""
        return _parse_json(self._request("GET", f"blobs/{manifest['config']['digest']}"), (200,))

    def read_config(self, reference: str) -> ImageConfig | None:
        """Return an image's configuration, or None if access is denied. Raises DependencyUnavailable."""
        try:
            manifest = self.raw_manifest(reference)
            config = self.config(manifest.fields) if manifest and "config" in manifest.fields else {}
        except RegistryAccessDenied:
            return None
        process = config.get("config") or {}
        command = tuple(str(word) for name in ("Entrypoint", "Cmd") for word in process.get(name) or ())
        architecture = config.get("architecture")
        return ImageConfig(command, architecture if architecture in ARCHITECTURES else "")

    def has_blob(self, digest: str) -> bool:
        """Return whether a blob exists. Raises DependencyUnavailable."""
        return self.blob_size(digest) is not None

    def blob_size(self, digest: str) -> int | None:
        """Return a blob's size, or None if it is missing or not readable. Raises DependencyUnavailable."""
        response = None if self._rejects_head else self._request("HEAD", f"blobs/{digest}")
        if response is None or response.status == 401:
            # ECR Public rejects every HEAD request for a blob, so read the headers of a download.
            response = self._request("GET", f"blobs/{digest}", stream=True)
            response.close()
            response.release_conn()
            self._rejects_head |= response.status == 200
        return int(response.headers.get("Content-Length", 0)) if response.status == 200 else None

    def stream_blob(self, digest: str) -> Iterator[bytes]:
        """Yield a blob in chunks. Raises DependencyUnavailable."""
        response = _check_status(self._request("GET", f"blobs/{digest}", stream=True), (200,))
        try:
            yield from response.stream(_CHUNK_BYTES)
        except HTTPError as error:
            raise DependencyUnavailable(f"cannot read blob {digest}: {error}") from error
        finally:
            response.release_conn()

    def push_blob(self, digest: str, size: int, body: bytes | IO[bytes]) -> None:
        """Upload a blob with the same requests as Kaniko. Raises DependencyUnavailable."""
        started = _check_status(
            self._request("POST", "blobs/uploads/", headers={"Content-Length": "0"}), (202,)
        )
        upload_headers = {"Content-Type": "application/octet-stream", "Content-Length": str(size)}
        # The specification says 202, but ECR returns 201.
        uploaded = _check_status(
            self._request("PATCH", self._location(started), body=body, headers=upload_headers),
            (201, 202, 204),
        )
        location = self._location(uploaded)
        commit_url = f"{location}{'&' if urlsplit(location).query else '?'}digest={digest}"
        _check_status(self._request("PUT", commit_url, headers={"Content-Length": "0"}), (201,))

    def mount_blob(self, digest: str, source: str) -> bool:
        """Link a blob from another repository of the registry. Return whether the registry did."""
        path = f"blobs/uploads/?mount={digest}&from={source}"
        return self._request("POST", path, headers={"Content-Length": "0"}).status == 201

    def push_config(self, config: Mapping[str, Any]) -> dict[str, Any]:
        """Upload an image configuration and return its descriptor. Raises DependencyUnavailable."""
        encoded = json.dumps(config, separators=(",", ":")).encode()
        digest = digest_of(encoded)
        self.push_blob(digest, len(encoded), encoded)
        return {"digest": digest, "size": len(encoded)}

    def push_manifest(self, tag: str, manifest: Mapping[str, Any]) -> str:
        """Push a manifest under a tag and return its digest. Raises DependencyUnavailable."""
        body = json.dumps(manifest, separators=(",", ":")).encode()
        return self.push_raw_manifest(tag, body, manifest.get("mediaType", MANIFEST_TYPES[0]))

    def push_raw_manifest(self, tag: str, body: bytes, content_type: str) -> str:
        """Push an encoded manifest under a tag and return its digest. Raises DependencyUnavailable."""
        headers = {"Content-Type": content_type}
        _check_status(self._request("PUT", f"manifests/{tag}", body=body, headers=headers), (200, 201, 202))
        return digest_of(body)

    def _location(self, response: urllib3.BaseHTTPResponse) -> str:
        return urljoin(f"{self._url}/", response.headers.get("Location", ""))

    def _request(
        self,
        method: str,
        path: str,
        *,
        body: bytes | IO[bytes] | None = None,
        headers: Mapping[str, str] = {},
        stream: bool = False,
    ) -> urllib3.BaseHTTPResponse:
        """Send a request. After a 401, authenticate and retry once."""
        url = urljoin(f"{self._url}/", path)
        response = self._send(method, url, body, {**headers, **self._authorization}, stream=stream)
        if response.status != 401:
            return response
        # Another thread may replace the stored token with one for fewer operations.
        self._authorization = authorization = self._authenticate(response.headers.get("WWW-Authenticate", ""))
        return self._send(method, url, body, {**headers, **authorization}, stream=stream)

    def _authenticate(self, challenge: str) -> Mapping[str, str]:
        """Return the Authorization header for a challenge: basic credentials or a bearer token."""
        basic_auth = self._login()
        scheme, _, rest = challenge.partition(" ")
        parameters = dict(_PARAMETER.findall(rest))
        if scheme.lower() != "bearer" or "realm" not in parameters:
            return basic_auth
        realm = parameters.pop("realm")
        query = {name: parameters[name] for name in ("service", "scope") if name in parameters}
        token_response = _parse_json(self._send("GET", realm, None, basic_auth, query), (200,))
        return {
            "Authorization": f"Bearer {token_response.get('token') or token_response.get('access_token')}"
        }

    def _send(
        self,
        method: str,
        url: str,
        body: bytes | IO[bytes] | None,
        headers: Mapping[str, str],
        query: Mapping[str, str] | None = None,
        *,
        stream: bool = False,
    ) -> urllib3.BaseHTTPResponse:
        if body is not None and not isinstance(body, bytes):
            body.seek(0)
        options: dict[str, Any] = {"fields": query} if query else {"body": body}
        if stream:
            options["preload_content"] = False
        if stream or method == "PATCH":
            options["timeout"] = _TRANSFER_TIMEOUT
        elif method != "GET":
            options["timeout"] = _PUSH_TIMEOUT
        try:
            return self._http.request(method, url, headers=dict(headers), **options)
        except HTTPError as error:
            raise DependencyUnavailable(f"the registry did not respond: {error}") from error


def _check_status(response: urllib3.BaseHTTPResponse, expected: Iterable[int]) -> urllib3.BaseHTTPResponse:
    if response.status not in expected:
        detail = response.data[:_MAX_ERROR_CHARACTERS].decode(errors="replace").strip()
        path = urlsplit(response.url or "").path
        raise (RegistryAccessDenied if response.status in (401, 403) else DependencyUnavailable)(
            f"the registry returned {response.status} for {path}{detail and f': {detail}'}"
        )
    return response


def _parse_json(response: urllib3.BaseHTTPResponse, expected: Iterable[int]) -> dict[str, Any]:
    try:
        return dict(_check_status(response, expected).json())
    except (ValueError, TypeError) as error:
        raise DependencyUnavailable(
            f"the registry's response for {urlsplit(response.url or '').path} is not a JSON object"
        ) from error
