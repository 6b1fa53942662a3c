"""A combined PyPI index, npm registry and Go proxy that serves the package `greeting` 1.0.0.

The npm registry also serves it as `@acme/greeting`. A private server rejects requests without credentials.
"""

import base64
import hashlib
import io
import json
import ssl
import tarfile
import threading
import zipfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.emulator.builder.conftest import make_wheel

MODULE = "example.com/greeting"
USER, PASSWORD = "reader", "hush-hush"
_BASIC = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
PAGES = "example.com/pages"
"""A Go module that takes some seconds to compile, as it needs much of the standard library."""
_GO_SOURCES = {
    MODULE: 'package greeting\n\nconst Word = "hello"\n',
    PAGES: """package pages

import (
	_ "database/sql"
	_ "encoding/xml"
	_ "go/types"
	"html/template"
)

var Escape = template.HTMLEscapeString
""",
}


class Registries:
    """The served files by path, and the requested paths."""

    def __init__(self, url: str, folder: Path) -> None:
        self.url = url
        self.asked: list[str] = []
        self.files = {**_python(folder), **_npm(url), **_go(MODULE), **_go(PAGES)}

    def mirror(self, language: str) -> str:
        """Return the mirror URL for builds of a language."""
        return f"{self.url}/simple/" if language == "python" else self.url


@contextmanager
def serving(
    folder: Path, address: str = "127.0.0.1", *, private: bool = False, tls: ssl.SSLContext | None = None
) -> Iterator[Registries]:
    """Serve at an address of this machine until the end of the block.

    With `private`, requests need USER and PASSWORD, or PASSWORD as bearer token.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            path = self.path.lower()
            registries.asked.append(path)
            if private and self.headers["Authorization"] not in (_BASIC, f"Bearer {PASSWORD}"):
                self.send_response(401)
                self.send_header("WWW-Authenticate", "Basic")
                self.send_header("Content-Length", "0")
                self.end_headers()
                return
            body = registries.files.get(path)
            self.send_response(404 if body is None else 200)
            self.send_header(
                "Content-Type", "text/html" if self.path.startswith("/simple") else "application/json"
            )
            self.send_header("Content-Length", str(len(body or b"")))
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(body or b"")

        do_HEAD = do_GET

        def log_message(self, format: str, *args: object) -> None:
            pass

    with ThreadingHTTPServer((address, 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        registries = Registries(f"http{'s' * bool(tls)}://{address}:{server.server_port}", folder)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield registries
        server.shutdown()


def go_sum(module: str = MODULE) -> str:
    """Return the go.sum of a module that requires this one."""
    files = {"go.mod": _go_mod(module), "a.go": _GO_SOURCES[module]}
    module_hash = _h1({f"{module}@v1.0.0/{name}": text for name, text in files.items()})
    return f"{module} v1.0.0 {module_hash}\n{module} v1.0.0/go.mod {_h1({'go.mod': files['go.mod']})}\n"


def _go_mod(module: str) -> str:
    return f"module {module}\n\ngo 1.24\n"


def _h1(files: dict[str, str]) -> str:
    """Return Go's hash of a folder: of the list of its files with theirs."""
    lines = "".join(f"{hashlib.sha256(files[name].encode()).hexdigest()}  {name}\n" for name in sorted(files))
    return "h1:" + base64.b64encode(hashlib.sha256(lines.encode()).digest()).decode()


def _python(folder: Path) -> dict[str, bytes]:
    make_wheel(folder, "greeting", "1.0.0", "WORD = 'hello'\n")
    name = "greeting-1.0.0-py3-none-any.whl"
    page = f'<!doctype html><a href="{name}">{name}</a>'
    return {"/simple/greeting/": page.encode(), f"/simple/greeting/{name}": (folder / name).read_bytes()}


def _npm(url: str) -> dict[str, bytes]:
    return {**_greeting(url, "greeting"), **_greeting(url, "@acme/greeting")}


def _greeting(url: str, name: str) -> dict[str, bytes]:
    manifest = {"name": name, "version": "1.0.0", "main": "index.js"}
    files = {"package.json": json.dumps(manifest), "index.js": "exports.word = 'hello';\n"}
    return npm_package(url, {path: text.encode() for path, text in files.items()})


def npm_package(url: str, files: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return what npm's registry has of a package with these files, by path."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        for path, data in files.items():
            member = tarfile.TarInfo(f"package/{path}")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    manifest, tarball = json.loads(files["package.json"]), buffer.getvalue()
    name, version = manifest["name"], manifest["version"]
    tarball_path = f"/{name}/-/{name.rpartition('/')[2]}-{version}.tgz"
    integrity = "sha512-" + base64.b64encode(hashlib.sha512(tarball).digest()).decode()
    dist = {"tarball": f"{url}{tarball_path}", "integrity": integrity}
    packument = {
        "name": name,
        "dist-tags": {"latest": version},
        "versions": {version: {**manifest, "dist": dist}},
    }
    return {f"/{name.replace('/', '%2f')}": json.dumps(packument).encode(), tarball_path: tarball}


def _go(module: str) -> dict[str, bytes]:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        archive.writestr(f"{module}@v1.0.0/go.mod", _go_mod(module))
        archive.writestr(f"{module}@v1.0.0/a.go", _GO_SOURCES[module])
    folder = f"/{module}/@v/v1.0.0"
    info = json.dumps({"Version": "v1.0.0", "Time": "2026-01-01T00:00:00Z"})
    return {
        f"{folder}.info": info.encode(),
        f"{folder}.mod": _go_mod(module).encode(),
        f"{folder}.zip": buffer.getvalue(),
    }
