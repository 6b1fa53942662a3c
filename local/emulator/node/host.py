"""Node settings, and the services that the node provides to pods."""

import asyncio
import os
import re
from dataclasses import dataclass, field
from pathlib import Path

from local.emulator.apiserver.store import Store
from local.emulator.apiserver.tokens import Tokens
from local.emulator.images import Image, ImageError, ImageStore
from local.emulator.node.kubernetes_events import Recorder
from local.emulator.node.pod_addresses import Addresses
from local.emulator.node.processes import Launcher
from local.emulator.node.visible_folders import unpack_visibly


@dataclass(frozen=True, kw_only=True)
class NodeOptions:
    """Settings of a node. The defaults are the kubelet's where it has the same setting."""

    max_concurrent_jobs: int = field(default_factory=lambda: os.cpu_count() or 1)
    """The maximum number of concurrent Job pods. Additional pods stay Pending."""
    backoff_seconds: tuple[float, float] = (10.0, 300.0)
    """The initial and maximum delay before a container restart or an image lookup is retried."""
    retry_seconds: float = 1.0
    """The delay before a missing ConfigMap or Secret is checked again. The kubelet takes up to a minute."""
    stop_grace_seconds: float = 5.0
    """Maximum grace period of containers when the platform stops, in seconds."""
    own_addresses: bool | None = None
    """Whether each pod gets its own loopback address. If None, system support is detected."""


class Host:
    """The services of one node. `folder` is absolute, and each pod has a subfolder in it."""

    def __init__(
        self,
        store: Store,
        tokens: Tokens,
        images: ImageStore,
        api_url: str,
        folder: Path,
        options: NodeOptions,
    ) -> None:
        self.store = store
        self.tokens = tokens
        self.images = images
        self.api_url = api_url
        self.folder = folder
        self.options = options
        self.programs = folder / "bin"
        """The first folder on the PATH of containers."""
        self.launcher = Launcher()
        self.recorder = Recorder(store, "kubelet")
        self.addresses = Addresses(options.own_addresses)
        self.job_slots = asyncio.Semaphore(options.max_concurrent_jobs)
        roots = b"|".join(re.escape(os.fsencode(root)) for root in (images.root, folder))
        self._rootfs = re.compile(rb"(?:%b)/images/[0-9a-f]{64}/rootfs(?=/)" % roots)

    async def pull(self, reference: str) -> Image:
        """Return an image whose files containers can use. Raises ImageError."""
        image = self.images.resolve(reference)
        try:
            return await asyncio.to_thread(unpack_visibly, image, self.folder / "images")
        except OSError as error:
            raise ImageError(f"cannot unpack it into {self.folder}: {str(error)[:300]}") from error

    def to_container_paths(self, text: bytes) -> bytes:
        """Rewrite host paths in a container's output: `…/rootfs/app` becomes `/app`."""
        return self._rootfs.sub(b"", text)
