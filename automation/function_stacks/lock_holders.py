"""Asks the API server whether the control plane's pod that holds a stack's lock has ended."""

import datetime
import re
from collections.abc import Mapping
from typing import Any, Final

from components.manifests.service import NAME
from kn_common.kubernetes_client.kubeconfig import ConfigError
from kn_common.kubernetes_client.rest import ApiError, Client, Unreachable

_POD_NAME: Final = re.compile(rf"{NAME}-[a-z0-9]{{1,10}}-[a-z0-9]{{5}}")
"""The host name of a replica. The absence of a pod says nothing about other hosts, such as a laptop."""


def has_pod_ended(client: Client, namespace: str, lock: Mapping[str, Any]) -> bool:
    """Return whether the lock's pod is gone or has ended, or its container has exited since it locked."""
    if not _POD_NAME.fullmatch(host := lock["hostname"]):
        return False
    try:
        pods = client.list(f"/api/v1/namespaces/{namespace}/pods", fields=f"metadata.name={host}")["items"]
    except (ApiError, Unreachable, ConfigError):
        return False
    if not pods or pods[0]["status"].get("phase") in ("Succeeded", "Failed"):
        return True
    # Both times are from the node's clock. Kubernetes truncates its own to seconds.
    locked_at = datetime.datetime.fromisoformat(lock["timestamp"]).replace(microsecond=0)
    return any(
        datetime.datetime.fromisoformat(finished_at) >= locked_at
        for container in pods[0]["status"].get("containerStatuses", ())
        if container["name"] == "service"
        for state in ("state", "lastState")
        if (finished_at := container.get(state, {}).get("terminated", {}).get("finishedAt"))
    )
