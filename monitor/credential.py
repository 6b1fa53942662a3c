"""The credential with which the monitor of an isolated build reports its result.

An init container generates it before any tenant code runs. The credential goes to a volume that only the
monitor mounts. Its hash becomes the init container's termination message, and so part of the pod's status,
where the control plane reads it. No Kubernetes object and no stack contains the credential itself.
"""

import hashlib
import hmac
import secrets
from pathlib import Path

from monitor.pod_status import Pod

POD_HEADER = "knative-lambda-pod"
"""Request header with the name of the build's pod."""


def generate(credential_file: Path, hash_file: Path) -> None:
    """Write a new credential and its hash."""
    credential = secrets.token_urlsafe(32)
    credential_file.write_text(credential)
    hash_file.write_text(_hash(credential))


def create_headers(credential_file: Path, pod_name: str) -> dict[str, str]:
    """Return the headers that authenticate a result."""
    return {"authorization": f"Bearer {credential_file.read_text()}", POD_HEADER: pod_name}


def is_credential_of(credential: str, pod: Pod, container: str) -> bool:
    """Return whether the named init container of a pod generated a credential."""
    statuses = pod.get("status", {}).get("initContainerStatuses") or ()
    states = (status.get("state") or {} for status in statuses if status.get("name") == container)
    message = (next(states, {}).get("terminated") or {}).get("message", "")
    return hmac.compare_digest(message.encode(), _hash(credential).encode())


def _hash(credential: str) -> str:
    return hashlib.sha256(credential.encode()).hexdigest()
