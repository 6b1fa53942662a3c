"""Addresses of a running local platform. `run` writes them, the other commands read them."""

import dataclasses
import json
import os
import secrets
import sys
from dataclasses import dataclass
from pathlib import Path

from kn_common.atomic_files import PRIVATE, write_atomically
from kn_common.loopback import LOOPBACK_HOSTS

ENVIRONMENT = "local"
NAMESPACE = f"knative-lambda-{ENVIRONMENT}"
BROKER = f"knative-lambda-broker-{ENVIRONMENT}"
SOURCE_BUCKET = f"knative-lambda-{ENVIRONMENT}-fusion-modules-tmp"
CONTEXT_BUCKET = f"knative-lambda-{ENVIRONMENT}-context-tmp"
REGISTRY = "localhost:5001"
"""Registry in image references. No server listens there: the node and the builder share a folder."""
KANIKO_IMAGE = f"{REGISTRY}/kaniko-executor:local"
MONITOR_IMAGE = f"{REGISTRY}/knative-lambda:local"
PYTHON_IMAGE = f"python:{sys.version_info.major}.{sys.version_info.minor}-slim"
"""Base image of Python functions. It uses this machine's interpreter and has its version."""
MAX_BUILDS = max(2, (os.cpu_count() or 1) // 2)
"""Maximum number of concurrent build pods."""
INGRESS_HOST = "broker.localhost"
"""Host name of the Broker ingress in object URLs. The URLs stay valid when its port changes."""
NETWORK_VARIABLES = {"AWS_EC2_METADATA_DISABLED": "true", "NO_PROXY": LOOPBACK_HOSTS}
"""Variables of every process that does not inherit the user's environment.

Without them, AWS SDKs ask the instance metadata address for credentials, and HTTP clients on macOS use the
system's proxy.
"""
ACCESS_KEY, SECRET_KEY = "local", "local-secret"
"""The keys of an object store that runs on its own. A platform has the secret of `provide_storage_key`."""
_FILE = "addresses.json"
OBJECTS = "objects.jsonl"
"""File in the data folder with the objects of the API server."""


def provide_secret(path: Path) -> str:
    """Return the secret in a file that only this user can read. The first call creates it."""
    if not path.exists() or not path.stat().st_size:
        write_atomically(path, f"{secrets.token_urlsafe(24)}\n", PRIVATE)
    return path.read_text().strip()


def provide_broker_key(data: Path) -> str:
    """Return the secret that takes the place of a cluster's network policies around the Broker."""
    return provide_secret(data / "broker-key")


def provide_storage_key(data: Path) -> str:
    """Return the secret key of a platform's object store."""
    return provide_secret(data / "storage-key")


@dataclass(frozen=True, kw_only=True)
class Addresses:
    """Base URLs without a trailing slash, and files of a running platform."""

    api: str
    """Kubernetes API server."""
    storage: str
    """S3 endpoint."""
    eventing: str
    """Broker ingress, with its key as the path; events go to `/{namespace}/{broker}` below it."""
    gateway: str
    """Gateway for Knative Services, which it selects by the Host header."""
    service: str
    """URL of the control plane. Empty until it is running."""
    dead_letter_api: str = ""
    """URL of the dead letter API. Empty if it is not running."""
    data: str
    """Folder with all data of this platform."""

    @property
    def broker(self) -> str:
        """URL of the environment's broker."""
        return f"{self.eventing}/{NAMESPACE}/{BROKER}"

    @property
    def kubeconfig(self) -> Path:
        """The admin's kubeconfig."""
        return Path(self.data) / "kubeconfig"

    @property
    def buckets(self) -> Path:
        """Folder of the object storage, with a subfolder for each bucket."""
        return Path(self.data) / "buckets"

    def save(self, name: str = _FILE) -> None:
        """Write a file into the data folder, atomically."""
        text = json.dumps(dataclasses.asdict(self), indent=1)
        write_atomically(Path(self.data) / name, text, PRIVATE)  # The Broker's address contains its key.

    @classmethod
    def load(cls, data: Path, name: str = _FILE) -> "Addresses":
        """Read the addresses. Raises FileNotFoundError if no platform has run in this folder."""
        saved = json.loads((data / name).read_text())
        field_names = {
            field.name for field in dataclasses.fields(cls)
        }  # another version may have written the file
        return cls(**{name: value for name, value in saved.items() if name in field_names})
