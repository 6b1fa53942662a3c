"""A registry of images in memory: as much of the distribution API as pushes and pulls of one image use.

Like the real ones it refuses blobs of another content than their digest, and manifests without their parts.
`make test-node` uses a real one.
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

from tests.servers import answering

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"


def digest_of(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


@dataclass
class ImageRegistry:
    """What it holds, and who may come."""

    address: str = ""
    blobs: dict[str, bytes] = field(default_factory=dict)
    manifests: dict[str, bytes] = field(default_factory=dict)
    """By tag and by digest."""
    uploads: dict[str, bytes] = field(default_factory=dict)
    asked: list[str] = field(default_factory=list)
    """Methods and paths of the requests."""
    login: str = ""
    """The Authorization that it wants; empty: none."""
    written: int = 202
    """Its answer to a blob's content; that of ECR is 201."""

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
        return self.keep(tag, json.dumps(manifest).encode())

    def keep(self, tag: str, manifest: bytes) -> str:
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
                self.say(401, WWW_Authenticate='Basic realm="images"')
                return
            url = urlsplit(self.path)
            kind, _, name = url.path.partition("/v2/functions/")[2].partition("/")
            getattr(self, f"{self.command.lower()}_{kind or 'version'}")(name, body, parse_qs(url.query))

        do_GET = do_HEAD = do_POST = do_PATCH = do_PUT = do

        def get_version(self, name: str, body: bytes, query: Any) -> None:
            self.say(200 if self.path == "/v2/" else 404)

        def get_manifests(self, name: str, body: bytes, query: Any) -> None:
            found = registry.manifests.get(name)
            self.say(200 if found else 404, found or b"", Content_Type=MANIFEST)

        def get_blobs(self, name: str, body: bytes, query: Any) -> None:
            found = registry.blobs.get(name)
            self.say(200 if found else 404, found or b"")

        def head_blobs(self, name: str, body: bytes, query: Any) -> None:
            self.say(200 if name in registry.blobs else 404)

        def post_blobs(self, name: str, body: bytes, query: Any) -> None:
            place = f"/v2/functions/blobs/uploads/{uuid.uuid4().hex}"
            registry.uploads[place] = b""
            self.say(202, Location=f"{place}?state=new")

        def patch_blobs(self, name: str, body: bytes, query: Any) -> None:
            place = urlsplit(self.path).path
            registry.uploads[place] += body
            self.say(registry.written, Location=f"{place}?state=written")

        def put_blobs(self, name: str, body: bytes, query: Any) -> None:
            data = registry.uploads.pop(urlsplit(self.path).path) + body
            fits = query["digest"] == [digest_of(data)] and query["state"] == ["written"]
            if fits:
                registry.blobs[digest_of(data)] = data
            self.say(201 if fits else 400)

        def put_manifests(self, name: str, body: bytes, query: Any) -> None:
            manifest = json.loads(body)
            parts = [manifest["config"], *manifest["layers"]]
            whole = all(len(registry.blobs.get(part["digest"], b"")) == part["size"] for part in parts)
            if whole:
                registry.keep(name, body)
            self.say(201 if whole else 400, b"" if whole else b"MANIFEST_BLOB_UNKNOWN")

        def say(self, status: int, body: bytes = b"", **headers: str) -> None:
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name.replace("_", "-"), value)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with answering(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as server:
        registry.address = f"127.0.0.1:{server.server_port}"
        yield registry
