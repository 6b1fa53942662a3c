"""An image registry that requires credentials, as an environment with isolated tenants needs."""

import base64
import contextlib
import io
import json
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import bcrypt
import urllib3

from automation.adapters.registry_client import ImageName, Repository
from automation.adapters.registry_credentials import create_repository_client
from components import naming
from kn_common.ports import reserve_port
from tests.infrastructure.layout import Layout
from tests.support.waiting import eventually

FUNCTIONS = "functions"
LAYER_CACHE = naming.cache_repository("dev")


@dataclass(frozen=True)
class PrivateRegistry:
    """A running registry. Like the in-cluster registry, it has separate node and pod addresses."""

    node_address: str
    pod_address: str
    login: str
    """The registry's user and password, in Base64."""

    @property
    def base_image(self) -> str:
        return f"{self.pod_address}/bases/python:1"

    def stack_keys(self, other_registry: str) -> dict[str, str]:
        """Return the keys of a stack that uses this registry, including its secrets."""
        auths = {address: {"auth": self.login} for address in (self.node_address, self.pod_address)}
        return {
            "allowedRegistries": f"{other_registry},{self.node_address}",
            "registryAddress": self.node_address,
            "registryPushAddress": self.pod_address,
            "registryRepository": FUNCTIONS,
            "registryPullConfig": json.dumps({"auths": auths}),
            "buildPythonImage": self.base_image,
        }

    def repository(self, name: str) -> Repository:
        """Return a client with the operator's credentials."""
        login = {"Authorization": f"Basic {self.login}"}
        http = urllib3.PoolManager(headers={"Connection": "close"})
        return Repository(http, self.pod_address, name, lambda: login, insecure=True)

    def copy_base_image(self, image: str) -> None:
        """Copy an image from an open registry to `base_image`."""
        source = create_repository_client(image, {"INSECURE_REGISTRY": "true"})
        target, manifest = self.repository("bases/python"), source.manifest(ImageName.parse(image).digest)
        for blob in (manifest["config"], *manifest["layers"]):
            content = io.BytesIO(b"".join(source.stream_blob(blob["digest"])))
            target.push_blob(blob["digest"], blob["size"], content)
        target.push_manifest("1", manifest)


@contextlib.contextmanager
def running(folder: Path, host: str) -> Iterator[PrivateRegistry]:
    """Start a registry that pods reach at this host."""
    password = secrets.token_hex(16)
    login = base64.b64encode(f"builder:{password}".encode()).decode()
    hashed = bcrypt.hashpw(password.encode(), bcrypt.gensalt(4)).decode()
    (folder / "htpasswd").write_text(f"builder:{hashed}\n")
    config = {
        "version": 0.1,
        "storage": {"filesystem": {"rootdirectory": str(folder / "registry")}},
        "auth": {"htpasswd": {"realm": "tests", "path": str(folder / "htpasswd")}},
    }
    program = (
        shutil.which("docker-registry") or Layout.from_environment().home / "debian/usr/bin/docker-registry"
    )
    log_file = folder / "registry.log"
    # The node and the pods reach the registry at different addresses, so it binds all of them.
    with reserve_port() as port, log_file.open("wb") as log:
        (folder / "registry.yml").write_text(json.dumps(config | {"http": {"addr": f":{port}"}}))
        server = subprocess.Popen([program, "serve", folder / "registry.yml"], stdout=log, stderr=log)
        try:
            eventually(lambda: "listening on" in log_file.read_text())
            yield PrivateRegistry(f"localhost:{port}", f"{host}:{port}", login)
        finally:
            server.kill()
            server.wait()
