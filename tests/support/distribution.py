"""Runs the container of the in-cluster registry on loopback, with the real Distribution registry."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import urllib3

from automation.adapters.registry_client import Repository
from automation.adapters.registry_credentials import read_docker_auth
from components.manifests import stores
from components.stores import _render_docker_config, _render_htpasswd
from tests.components.manifest_assertions import variables
from tests.support.image_registry import LAYER, MANIFEST, digest_of
from tests.support.loopback import own_address
from tests.support.waiting import eventually

CACHE = "team/cache"
# Like the configuration of the official image, this one caches which layers exist.
_CONFIG = "version: 0.1\nstorage: {cache: {blobdescriptor: inmemory}, filesystem: {rootdirectory: /none}}\n"


@dataclass
class Distribution:
    """A running registry and its volume."""

    address: str
    folder: Path
    process: subprocess.Popen

    @property
    def login_file(self) -> Path:
        return self.folder / "config.json"

    @property
    def log(self) -> str:
        return (self.folder / "log").read_text()

    def repository(self, name: str) -> Repository:
        login = read_docker_auth(self.login_file, self.address)
        return Repository(
            urllib3.PoolManager(retries=False), self.address, name, lambda: login, insecure=True
        )

    def push(self, name: str, tag: str, *layers: bytes, uploads: bool = True) -> str:
        """Push an image and return its digest. Without `uploads`, the registry must have its layers."""
        repository = self.repository(name)
        for layer in layers if uploads else ():
            repository.push_blob(digest_of(layer), len(layer), layer)
        config = {"mediaType": "application/vnd.oci.image.config.v1+json", **repository.push_config({})}
        described = [{"mediaType": LAYER, "digest": digest_of(layer), "size": len(layer)} for layer in layers]
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": described}
        return repository.push_manifest(tag, manifest)

    def pull(self, name: str, reference: str) -> list[bytes] | None:
        """Return an image's layers, or None if it has no manifest."""
        repository = self.repository(name)
        manifest = repository.manifest(reference)
        return manifest and [
            b"".join(repository.stream_blob(layer["digest"])) for layer in manifest["layers"]
        ]

    def stores(self, layer: bytes) -> bool:
        """Return whether a layer takes up space on the volume."""
        return any(self.folder.glob(f"images/**/blobs/sha256/*/{digest_of(layer)[7:]}/data"))

    def age_files(self, minutes: int) -> None:
        """Make everything on the volume older."""
        for path in (self.folder / "images").rglob("*"):
            with contextlib.suppress(FileNotFoundError):
                os.utime(path, (path.stat().st_mtime - 60 * minutes,) * 2)

    def is_listening(self) -> bool:
        host, _, port = self.address.partition(":")
        with socket.socket() as connection:
            return connection.connect_ex((host, int(port))) == 0

    def wait_for_check(self) -> None:
        """Wait until the script has looked for garbage, which it does between two pauses."""
        pauses = self.folder / "pauses"
        pauses.write_text("")
        eventually(lambda: len(pauses.read_text()) >= 2)

    def wait_for_collection(self) -> None:
        eventually(lambda: "garbage collection" in self.log and self.is_listening())


@contextlib.contextmanager
def run_registry(folder: Path) -> Iterator[Distribution]:
    """Run the registry on a loopback address of its own."""
    with own_address(15000) as (host, (port,)), _run_container(folder, f"{host}:{port}") as registry:
        yield registry


@contextlib.contextmanager
def _run_container(folder: Path, address: str) -> Iterator[Distribution]:
    """Run the container's own command and variables, except that it looks for garbage ten times a second."""
    program = shutil.which("docker-registry") or pytest.skip("docker-registry is not on the PATH")
    args = stores.StoresArgs(client_namespace="n", unused_image_minutes=1440, cache_repository=CACHE)
    (container,) = stores.deployment(stores.REGISTRY, args, "1")["spec"]["template"]["spec"]["containers"]
    folder.mkdir()
    (folder / "registry").symlink_to(program)
    (folder / "sleep").write_text(f"#!/bin/sh\necho >>{folder}/pauses\nexec {shutil.which('sleep')} 0.1\n")
    (folder / "sleep").chmod(0o755)
    (folder / "config.yml").write_text(_CONFIG)
    (folder / "htpasswd").write_text(_render_htpasswd("password"))
    (folder / "config.json").write_text(_render_docker_config((address,), "password"))
    environment = variables(container) | {
        "PATH": f"{folder}{os.pathsep}{os.environ['PATH']}",
        "CONFIG_FILE": str(folder / "config.yml"),
        "INTERVAL_SECONDS": "1",
        "REGISTRY_HTTP_ADDR": address,
        "REGISTRY_AUTH_HTPASSWD_PATH": str(folder / "htpasswd"),
        "REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY": str(folder / "images"),
    }
    with (
        (folder / "log").open("w") as log,
        subprocess.Popen(
            container["command"], env=environment, stdout=log, stderr=log, start_new_session=True
        ) as process,
    ):
        try:
            registry = Distribution(address, folder, process)
            eventually(registry.is_listening)
            yield registry
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
