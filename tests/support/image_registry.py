"""An in-memory image registry with enough of the distribution API to push and pull.

Like a real registry, it rejects blobs that do not match their digest and manifests with missing blobs. `make
test-node` uses a real registry.
"""

import contextlib
import hashlib
import json
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

from tests.support.servers import serve_in_thread

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"


def digest_of(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


@dataclass
class ImageRegistry:
    """The registry's contents and credentials."""

    address: str = ""
    blobs: dict[str, bytes] = field(default_factory=dict)
    manifests: dict[str, bytes] = field(default_factory=dict)
    """By tag and by digest."""
    uploads: dict[str, bytes] = field(default_factory=dict)
    asked: list[str] = field(default_factory=list)
    """Methods and paths of the requests."""
    login: str = ""
    """The required Authorization header, or empty for none."""
    written: int = 202
    """The status of a blob upload. ECR returns 201."""
    rejects_head: bool = False
    """Whether HEAD requests for blobs get 401, as in ECR Public."""

    def add(self, layers: list[bytes], config: dict[str, Any], tag: str) -> str:
        """Add an image of compressed layers; return its digest."""
        parts = [json.dumps(config).encode(), *layers]
        self.blobs |= {digest_of(part): part for part in parts}
        described = [{"digest": digest_of(part), "size": len(part)} for part in parts]
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": {"mediaType": "application/vnd.oci.image.config.v1+json", **described[0]},
            "layers": [{"mediaType": LAYER, **layer} for layer in described[1:]],
        }
        return self.store_manifest(tag, json.dumps(manifest).encode())

    def store_manifest(self, tag: str, manifest: bytes) -> str:
        self.manifests |= {tag: manifest, digest_of(manifest): manifest}
        return digest_of(manifest)

    def image(self, reference: str) -> tuple[list[bytes], dict[str, Any]]:
        """Return an image's compressed layers and its configuration."""
        manifest = json.loads(self.manifests[reference])
        layers = [self.blobs[layer["digest"]] for layer in manifest["layers"]]
        return layers, json.loads(self.blobs[manifest["config"]["digest"]])


@contextlib.contextmanager
def serving() -> Iterator[ImageRegistry]:
    registry = ImageRegistry()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True  # else each body waits 40 ms behind its headers

        def do(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            registry.asked.append(f"{self.command} {self.path}")
            if registry.login and self.headers.get("Authorization") != registry.login:
                self.respond(401, WWW_Authenticate='Basic realm="images"')
                return
            url = urlsplit(self.path)
            kind, _, name = url.path.partition("/v2/functions/")[2].partition("/")
            getattr(self, f"{self.command.lower()}_{kind or 'version'}")(name, body, parse_qs(url.query))

        do_GET = do_HEAD = do_POST = do_PATCH = do_PUT = do

        def get_version(self, name: str, body: bytes, query: Any) -> None:
            self.respond(200 if self.path == "/v2/" else 404)

        def get_manifests(self, name: str, body: bytes, query: Any) -> None:
            manifest = registry.manifests.get(name)
            self.respond(200 if manifest else 404, manifest or b"", Content_Type=MANIFEST)

        def get_blobs(self, name: str, body: bytes, query: Any) -> None:
            blob = registry.blobs.get(name)
            self.respond(200 if blob else 404, blob or b"")

        def head_blobs(self, name: str, body: bytes, query: Any) -> None:
            if registry.rejects_head:
                self.respond(401, WWW_Authenticate='Basic realm="images"')
            else:
                self.get_blobs(name, body, query)

        def post_blobs(self, name: str, body: bytes, query: Any) -> None:
            location = f"/v2/functions/blobs/uploads/{uuid.uuid4().hex}"
            registry.uploads[location] = b""
            self.respond(202, Location=f"{location}?state=new")

        def patch_blobs(self, name: str, body: bytes, query: Any) -> None:
            location = urlsplit(self.path).path
            registry.uploads[location] += body
            self.respond(registry.written, Location=f"{location}?state=written")

        def put_blobs(self, name: str, body: bytes, query: Any) -> None:
            data = registry.uploads.pop(urlsplit(self.path).path) + body
            is_valid = query["digest"] == [digest_of(data)] and query["state"] == ["written"]
            if is_valid:
                registry.blobs[digest_of(data)] = data
            self.respond(201 if is_valid else 400)

        def put_manifests(self, name: str, body: bytes, query: Any) -> None:
            manifest = json.loads(body)
            parts = [manifest["config"], *manifest["layers"]]
            is_complete = all(len(registry.blobs.get(part["digest"], b"")) == part["size"] for part in parts)
            if is_complete:
                registry.store_manifest(name, body)
            self.respond(201 if is_complete else 400, b"" if is_complete else b"MANIFEST_BLOB_UNKNOWN")

        def respond(self, status: int, body: bytes = b"", **headers: str) -> None:
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name.replace("_", "-"), value)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with serve_in_thread(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as server:
        registry.address = f"127.0.0.1:{server.server_port}"
        yield registry
