"""Tests which of Pulumi's locks are removed because of what the API server says about their pods."""

import json
import os
import socket
from functools import partial
from unittest.mock import Mock

import pytest

from automation.adapters.automation_api.function_stacks import AutomationApiStacks
from automation.function_stacks.lock_holders import has_pod_ended
from kn_common.kubernetes_client.rest import Forbidden, Unreachable
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.stack_files import Storage, StorageOptions
from kn_common.state_storage.stack_names import StackRef
from tests.automation.tables import cases

POD = "knative-lambda-builder-5d8f7c9b64-x2x7q"
NO_PODS = {"items": []}


def list_pod(phase="Running", container="service", **seconds):
    states = {key: {"terminated": {"finishedAt": f"2026-01-01T00:00:{at}Z"}} for key, at in seconds.items()}
    return {"items": [{"status": {"phase": phase, "containerStatuses": [{"name": container, **states}]}}]}


@cases(
    gone=(POD, NO_PODS, True),
    evicted=(POD, list_pod("Failed"), True),
    exited=(POD, list_pod(state=31), True),
    restarted=(POD, list_pod(lastState=30), True),
    running=(POD, list_pod(), False),
    node_lost=(POD, list_pod("Unknown"), False),
    restarted_before_the_lock=(POD, list_pod(lastState=29), False),
    sidecar_restarted=(POD, list_pod(container="istio-proxy", lastState=31), False),
    unreachable=(POD, Unreachable("timed out"), False),
    forbidden=(POD, Forbidden(403, "Forbidden", "no"), False),
    laptop=("laptop", NO_PODS, False),
)
@pytest.mark.parametrize("is_own_host", [False, True])
def test_removes_only_locks_of_ended_pods(host, response, is_removed, is_own_host, tmp_path, monkeypatch):
    """The PID is in use, as it often is in a restarted container."""
    monkeypatch.setattr(socket, "gethostname", lambda: host if is_own_host else "other")
    backend, key = FileBackend(tmp_path), f"{StackRef('functions', 'fn-a').locks_folder}/lock.json"
    lock = {"pid": os.getppid(), "hostname": host, "timestamp": "2026-01-01T00:00:30.123456789Z"}
    backend.write(key, json.dumps(lock).encode())
    client = Mock(list=Mock(side_effect=[response]))
    storage = Storage(backend, StorageOptions(has_holder_ended=partial(has_pod_ended, client, "dev")))

    AutomationApiStacks(None, storage, None, "functions", {}).remove_abandoned_locks()

    assert (backend.read(key) is None) == is_removed
