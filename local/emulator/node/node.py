"""The node: runs every pod of the local API server as processes of this machine.

There is one node and no scheduler, so all pods belong to it. It departs from a kubelet where it has to:

- No namespaces and no chroot: containers see the machine's files, processes and network. Paths are
  translated in the strings that a container is started with (`paths.py`); `readOnly` mounts, users and
  capabilities are not enforced, but no privileges can be gained.
- A pod's address is a loopback address of its own; containers find it in HOST and are expected to listen
  there.
- Memory limits are sampled, CPU limits are not enforced (`resource_limits.py`).
- Images are never pulled: they are in the machine's image store or they are missing.
- No API token is mounted unless a projected volume asks for one; no lifecycle hooks, no ephemeral
  containers, no sidecars among the init containers.
- Pods are not bound, `spec.nodeName` stays empty.
- A deleted pod is kept in the API by a finalizer until its containers have ended.
"""

import asyncio
import contextlib
import os
import shutil
import sys
from collections.abc import AsyncIterator
from pathlib import Path

from local.emulator.apiserver.errors import not_found
from local.emulator.apiserver.etcd import Event
from local.emulator.apiserver.kinds import NODE, POD
from local.emulator.apiserver.store import Store
from local.emulator.apiserver.tokens import Tokens
from local.emulator.images import ImageStore
from local.emulator.log_files import shorten
from local.emulator.node.environment_variables import NODE_NAME
from local.emulator.node.host import Host, NodeOptions
from local.emulator.node.pod import PodWorker
from local.emulator.objects import is_terminating, key
from local.emulator.tasks import Tasks

_SHORTEN_SECONDS = 10.0


class Node:
    """Runs the store's pods between `start` and `stop`. `api_url` is the API server's URL for containers."""

    def __init__(
        self,
        store: Store,
        tokens: Tokens,
        images: ImageStore,
        *,
        api_url: str,
        data_dir: Path,
        options: NodeOptions,
    ) -> None:
        self._host = Host(store, tokens, images, api_url, data_dir.resolve(), options)
        self._pods: dict[str, PodWorker] = {}
        self._terminating: set[str] = set()
        self._tasks = Tasks()

    async def start(self) -> None:
        """Start the watchdog, then all existing pods and each new one."""
        # Remove the folders that a killed platform left. Its pods were lost with its store.
        shutil.rmtree(self._host.folder / "pods", ignore_errors=True)
        _link_python(self._host.programs)
        await self._host.launcher.start()
        self._register()
        self._tasks.follow(self._host.store.watch(POD), self._handle)
        self._tasks.spawn(self._shorten_logs())

    async def stop(self) -> None:
        """Stop every container, within `stop_grace_seconds`. The objects stay in the store."""
        await self._tasks.stop()
        grace = self._host.options.stop_grace_seconds
        await asyncio.gather(*(pod.stop(min(grace, pod.grace_seconds)) for pod in self._pods.values()))
        self._pods.clear()
        await self._host.launcher.stop()

    def logs(
        self, namespace: str, pod: str, container: str, follow: bool = False, previous: bool = False
    ) -> AsyncIterator[bytes]:
        """Return a container's log in chunks. Raises ApiError.

        With `follow`, continue until that run of the container exits. `previous` selects the run before the
        latest.
        """
        for worker in reversed(self._pods.values()):
            if key(worker.pod) == (namespace, pod):
                return worker.logs(container, follow=follow, previous=previous)
        raise not_found(POD, pod)

    def _register(self) -> None:
        """Create the Node object in the API, for `kubectl get nodes`."""
        store = self._host.store
        if not store.find(NODE, None, NODE_NAME):
            store.create(NODE, {"metadata": {"name": NODE_NAME}})
        status = {
            "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady"}],
            "capacity": {"cpu": str(os.cpu_count() or 1)},
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
        }
        store.update_status(NODE, None, NODE_NAME, status)

    def _handle(self, event: Event) -> None:
        pod, uid = event.object, event.object["metadata"]["uid"]
        if worker := self._pods.get(uid):
            worker.pod = pod
            if (event.type == "DELETED" or is_terminating(pod)) and uid not in self._terminating:
                self._terminating.add(uid)
                self._tasks.spawn(self._remove(uid))
        elif event.type != "DELETED":
            self._pods[uid] = PodWorker(self._host, pod)

    async def _remove(self, uid: str) -> None:
        """Stop a deleted pod's containers, then release the pod."""
        worker = self._pods[uid]
        await worker.stop(worker.grace_seconds)
        self._host.tokens.revoke_pod(uid)
        worker.release()
        del self._pods[uid]
        self._terminating.remove(uid)

    async def _shorten_logs(self) -> None:
        while True:
            await asyncio.sleep(_SHORTEN_SECONDS)
            for file in self._host.folder.glob("pods/*/containers/*/*.log"):
                with contextlib.suppress(FileNotFoundError):
                    shorten(file)


def _link_python(folder: Path) -> None:
    """Link the host's Python as `python` for containers, without the platform's packages."""
    folder.mkdir(parents=True, exist_ok=True)
    for name in ("python", "python3"):
        (folder / name).unlink(missing_ok=True)
        (folder / name).symlink_to(getattr(sys, "_base_executable", sys.executable))
