"""A registry without TLS that only serves: images, and other artifacts."""

import gzip
import io
import json
import tarfile
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.image_registry import LAYER, MANIFEST, digest_of
from tests.servers import answering

_CONFIG = "application/vnd.oci.image.config.v1+json"
_EMPTY = "application/vnd.oci.empty.v1+json"


def packed(files):
    """Return a tar archive of these contents by their paths."""
    with tarfile.open(fileobj=(whole := io.BytesIO()), mode="w") as archive:
        for path, content in files.items():
            member = tarfile.TarInfo(path)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return whole.getvalue()


class Registry:
    """What is served, by path, with its media type."""

    def __init__(self, address):
        self.address = address
        self.served = {"/v2/": (b"{}", "application/json")}

    def image(self, name, files):
        """Serve an image with one layer of these files; return its reference by digest."""
        layer = packed({path: text.encode() for path, text in files.items()})
        layers = {"type": "layers", "diff_ids": [digest_of(layer)]}
        config = json.dumps({"architecture": "amd64", "os": "linux", "config": {}, "rootfs": layers}).encode()
        return self.artifact(name, gzip.compress(layer), LAYER, config, _CONFIG)

    def artifact(self, name, layer, layer_type, config=b"{}", config_type=_EMPTY):
        """Serve an artifact of one layer, also as `name:1`; return its reference by digest."""
        blobs = [
            {"mediaType": kind, "digest": digest_of(body), "size": len(body)}
            for body, kind in ((config, config_type), (layer, layer_type))
        ]
        # Trivy's name for the file.
        blobs[1]["annotations"] = {"org.opencontainers.image.title": "layer.tar.gz"}
        for blob, body in zip(blobs, (config, layer), strict=True):
            self.served[f"/v2/{name}/blobs/{blob['digest']}"] = (body, "application/octet-stream")
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "config": blobs[0], "layers": blobs[1:]}
        body = json.dumps(manifest).encode()
        for reference in (digest_of(body), "1"):
            self.served[f"/v2/{name}/manifests/{reference}"] = (body, MANIFEST)
        return f"{self.address}/{name}@{digest_of(body)}"


@contextmanager
def serving():
    """Serve on a free port of this machine until the end of the block."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            body, kind = registry.served.get(self.path, (b"", ""))
            self.send_response(200 if kind else 404)
            self.send_header("Content-Type", kind or "text/plain")
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Docker-Content-Digest", digest_of(body))
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(body)

        do_HEAD = do_GET

        def log_message(self, format, *args):
            pass

    with answering(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as server:
        registry = Registry(f"127.0.0.1:{server.server_port}")
        yield registry
