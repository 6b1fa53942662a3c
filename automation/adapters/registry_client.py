"""A repository of an OCI registry, by the distribution API.

The registry's "Token Authentication Specification" describes its tokens (distribution.github.io). Imports
little, because a program beside a build's monitor uses it, too.
"""

import base64
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, Any, Final, NamedTuple, Self
from urllib.parse import urljoin, urlsplit

import urllib3
from urllib3.exceptions import HTTPError

from automation.errors import DependencyUnavailable
from automation.source.image_layers import Pushed, digest_of

MANIFESTS: Final = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
_INDEXES: Final = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
TIMEOUT: Final = urllib3.Timeout(connect=2, read=5)
PUSH_TIMEOUT: Final = urllib3.Timeout(connect=2, read=60)
"""Registries answer an upload once they have stored it."""
HUB: Final = "docker.io"
HUB_API: Final = "registry-1.docker.io"
_PARAMETER: Final = re.compile(r'(\w+)="([^"]*)"')
_SAID_CHARACTERS: Final = 300
_PIECE_BYTES: Final = 1024 * 1024


class AccessRefused(DependencyUnavailable):
    """The registry wants another login, or none may do this."""


Login = Callable[[], Mapping[str, str]]
"""Returns a registry's login as a header; empty: there is none. Raises DependencyUnavailable."""


class ImageName(NamedTuple):
    """An image's name, such as `host:5000/team/functions:tag@sha256:…`. Parts that it lacks are empty."""

    host: str
    repository: str
    tag: str
    digest: str

    @classmethod
    def parse(cls, image: str) -> Self:
        """Return the parts of a name with a host."""
        name, _, digest = image.partition("@")
        host, _, path = name.partition("/")
        repository, _, tag = path.partition(":")
        return cls(host, repository, tag, digest)


class Repository:
    """One repository. Thread-safe, but for its pushes."""

    def __init__(
        self, http: urllib3.PoolManager, host: str, name: str, login: Login, *, insecure: bool
    ) -> None:
        self._http = http
        self._url = f"{'http' if insecure else 'https'}://{HUB_API if host == HUB else host}/v2/{name}"
        self._login = login
        self._authorization: Mapping[str, str] = {}

    def manifest(self, reference: str) -> dict[str, Any] | None:
        """Return a manifest by tag or digest; None if there is none. Raises DependencyUnavailable."""
        found = self._manifest(reference, MANIFESTS)
        return found and found[1]

    def find(self, reference: str) -> Pushed | None:
        """Return the digest and the size of an image; an index of several images has no size of its own.

        Without an image there is no digest. Raises DependencyUnavailable.
        """
        found = self._manifest(reference, (*MANIFESTS, *_INDEXES))
        if found is None:
            return Pushed(digest="", image_bytes=None)
        digest, manifest = found
        parts = (manifest["config"], *manifest["layers"]) if "layers" in manifest else ()
        return Pushed(digest=digest, image_bytes=sum(int(part["size"]) for part in parts) or None)

    def config(self, manifest: Mapping[str, Any]) -> dict[str, Any]:
        """Return the configuration of an image. Raises DependencyUnavailable."""
        return _document(self._ask("GET", f"blobs/{manifest['config']['digest']}"), (200,))

    def has_blob(self, digest: str) -> bool:
        """Return whether a blob is there. Raises DependencyUnavailable."""
        return self._ask("HEAD", f"blobs/{digest}").status == 200

    def pieces(self, digest: str) -> Iterator[bytes]:
        """Yield a blob as it comes. Raises DependencyUnavailable."""
        answer = _checked(self._ask("GET", f"blobs/{digest}", stream=True), (200,))
        try:
            yield from answer.stream(_PIECE_BYTES)
        except HTTPError as error:
            raise DependencyUnavailable(f"cannot read blob {digest}: {error}") from error
        finally:
            answer.release_conn()

    def push_blob(self, digest: str, size: int, body: bytes | IO[bytes]) -> None:
        """Store a blob, by the requests that Kaniko sends. Raises DependencyUnavailable."""
        begun = _checked(self._ask("POST", "blobs/uploads/", headers={"Content-Length": "0"}), (202,))
        sent = {"Content-Type": "application/octet-stream", "Content-Length": str(size)}
        # The specification has 202; ECR answers 201.
        taken = _checked(self._ask("PATCH", self._place(begun), body=body, headers=sent), (201, 202, 204))
        place = self._place(taken)
        end = f"{place}{'&' if urlsplit(place).query else '?'}digest={digest}"
        _checked(self._ask("PUT", end, headers={"Content-Length": "0"}), (201,))

    def push_config(self, config: Mapping[str, Any]) -> dict[str, Any]:
        """Store an image's configuration; return how manifests name it. Raises DependencyUnavailable."""
        written = json.dumps(config, separators=(",", ":")).encode()
        digest = digest_of(written)
        self.push_blob(digest, len(written), written)
        return {"digest": digest, "size": len(written)}

    def push_manifest(self, tag: str, manifest: Mapping[str, Any]) -> str:
        """Store a manifest under a tag; return its digest. Raises DependencyUnavailable."""
        body = json.dumps(manifest, separators=(",", ":")).encode()
        kind = {"Content-Type": manifest.get("mediaType", MANIFESTS[0])}
        _checked(self._ask("PUT", f"manifests/{tag}", body=body, headers=kind), (200, 201, 202))
        return digest_of(body)

    def _manifest(self, reference: str, accepted: Sequence[str]) -> tuple[str, dict[str, Any]] | None:
        """Return a manifest with its digest, which is that of its bytes."""
        answer = self._ask("GET", f"manifests/{reference}", headers={"Accept": ", ".join(accepted)})
        return None if answer.status == 404 else (digest_of(answer.data), _document(answer, (200,)))

    def _place(self, answer: urllib3.BaseHTTPResponse) -> str:
        return urljoin(f"{self._url}/", answer.headers.get("Location", ""))

    def _ask(
        self,
        method: str,
        path: str,
        *,
        body: bytes | IO[bytes] | None = None,
        headers: Mapping[str, str] = {},
        stream: bool = False,
    ) -> urllib3.BaseHTTPResponse:
        """Send a request, and once more with the login that the registry then asks for."""
        url = urljoin(f"{self._url}/", path)
        answer = self._send(method, url, body, {**headers, **self._authorization}, stream=stream)
        if answer.status != 401:
            return answer
        self._authorization = self._authorized(answer.headers.get("WWW-Authenticate", ""))
        return self._send(method, url, body, {**headers, **self._authorization}, stream=stream)

    def _authorized(self, challenge: str) -> Mapping[str, str]:
        """Return the header that a registry asks for: the login itself, or a token for it."""
        login = self._login()
        scheme, _, rest = challenge.partition(" ")
        asked = dict(_PARAMETER.findall(rest))
        if scheme.lower() != "bearer" or "realm" not in asked:
            return login
        realm = asked.pop("realm")
        query = {name: asked[name] for name in ("service", "scope") if name in asked}
        given = _document(self._send("GET", realm, None, login, query), (200,))
        return {"Authorization": f"Bearer {given.get('token') or given.get('access_token')}"}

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
        if method != "GET":
            options["timeout"] = PUSH_TIMEOUT
        try:
            return self._http.request(method, url, headers=dict(headers), **options)
        except HTTPError as error:
            raise DependencyUnavailable(f"the registry did not respond: {error}") from error


def _checked(answer: urllib3.BaseHTTPResponse, wanted: Iterable[int]) -> urllib3.BaseHTTPResponse:
    if answer.status not in wanted:
        said = answer.data[:_SAID_CHARACTERS].decode(errors="replace").strip()
        place = urlsplit(answer.url or "").path
        raise (AccessRefused if answer.status in (401, 403) else DependencyUnavailable)(
            f"the registry returned {answer.status} for {place}{said and f': {said}'}"
        )
    return answer


def _document(answer: urllib3.BaseHTTPResponse, wanted: Iterable[int]) -> dict[str, Any]:
    try:
        return dict(_checked(answer, wanted).json())
    except (ValueError, TypeError) as error:
        raise DependencyUnavailable(
            f"the registry's response for {urlsplit(answer.url or '').path} is not a JSON object"
        ) from error


# Logins for registries: by Docker's config.json, or for ECR by a role of AWS.

_RETRY: Final = urllib3.Retry(total=2, status=0, backoff_factor=0.5)
"""For connections that break off; redirects count, too. After another answer a build is as quick."""
_HUB_HOSTS: Final = frozenset({"index.docker.io", HUB_API})
"""Hosts of Docker Hub, in config.json and of its API."""


def login_in(file: Path | None, *names: str) -> Mapping[str, str]:
    """Return the login for a registry in Docker's config.json as a header; empty if there is none.

    `names` are the hosts by which it is known. Raises DependencyUnavailable.
    """
    if file is None:
        return {}
    try:
        entries = json.loads(file.read_bytes()).get("auths") or {}
    except (OSError, ValueError, AttributeError) as error:
        raise DependencyUnavailable(f"cannot read the registry credentials: {error}") from error
    for place, entry in entries.items():
        if _host(place) in names:
            user = f"{entry.get('username', '')}:{entry.get('password', '')}"
            encoded = entry.get("auth") or base64.b64encode(user.encode()).decode()
            return {"Authorization": f"Basic {encoded}"}
    return {}


def repository_of(image: str, environ: Mapping[str, str]) -> Repository:
    """Return the repository of an image, for a build's pod, whose environment says how to log in."""
    host, name, *_ = ImageName.parse(image)
    http = urllib3.PoolManager(timeout=TIMEOUT, retries=_RETRY)
    return Repository(http, host, name, _login(host, environ), insecure="INSECURE_REGISTRY" in environ)


def _login(host: str, environ: Mapping[str, str]) -> Login:
    """Return the way to the registry's login: Docker's config.json, or for ECR the pod's role."""
    if folder := environ.get("DOCKER_CONFIG"):
        return lambda: login_in(Path(folder, "config.json"), host)
    region = environ.get("ECR_REGION")
    return (lambda: _ecr_login(region)) if region else dict


def _ecr_login(region: str) -> Mapping[str, str]:
    """Return a login for ECR with the pod's role. Raises DependencyUnavailable."""
    import botocore.session

    return login_of(botocore.session.get_session().create_client("ecr", region_name=region))


def login_of(ecr: Any) -> Mapping[str, str]:
    """Return the login that a client of ECR gets, for 12 hours. Raises DependencyUnavailable."""
    from botocore.exceptions import BotoCoreError, ClientError

    try:
        (given,) = ecr.get_authorization_token()["authorizationData"]
    except (BotoCoreError, ClientError) as error:
        raise DependencyUnavailable(f"cannot get an ECR authorization token: {error}") from error
    return {"Authorization": f"Basic {given['authorizationToken']}"}


def _host(place: str) -> str:
    """Return the registry's host in a key of config.json, which may be a URL."""
    host = place.removeprefix("https://").removeprefix("http://").partition("/")[0]
    return HUB if host in _HUB_HOSTS else host
