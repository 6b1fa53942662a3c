"""Removes the node's containers and their traces. This also works after containerd was killed."""

import contextlib
import os
import re
from pathlib import Path

from tests.infrastructure.commands import run
from tests.infrastructure.layout import Layout
from tests.infrastructure.processes import Process

WORKERS_CGROUP, NETWORK_CGROUP = "kube-workers", "kube-network"


def remove_all(layout: Layout) -> None:
    """Kill the containers and their shims. Stop the kubelet first, or it starts them again."""
    runc_root = layout.run / "runc" / "k8s.io"
    for container in runc_root.glob("*"):
        run("runc", "--root", runc_root, "delete", "--force", container.name)
    for shim in _find_shims(layout):
        shim.stop(grace_seconds=0)
    # containerd, the CNI library and the kubelet have no settings for the locations of these files.
    for bundle in layout.run.glob("containerd/io.containerd.runtime.v2.task/k8s.io/*"):
        with contextlib.suppress(FileNotFoundError):
            Path((bundle / "address").read_text().removeprefix("unix://")).unlink()
        for result in Path("/var/lib/cni/results").glob(f"*-{bundle.name}-*"):
            result.unlink()
    for link in Path("/var/log/containers").glob("*.log"):
        if link.is_symlink() and link.readlink().is_relative_to(layout.home):
            link.unlink()


def unmount_all(layout: Layout) -> None:
    """Unmount the volumes, root file systems and network namespaces of pods."""
    state = layout.state()
    while mounts := [mount for mount in _list_mounts() if any(mount.is_relative_to(path) for path in state)]:
        # One at a time, because unmounting a shared mount also removes its copies.
        run("umount", "--lazy", mounts[-1])


def remove_cgroups() -> None:
    """Remove the nodes' empty cgroups, in cgroup v1 or v2."""
    root, names = Path("/sys/fs/cgroup"), ("kubepods", WORKERS_CGROUP, NETWORK_CGROUP)
    for top in (top for name in names for top in (root / name, *root.glob(f"*/{name}"))):
        for folder, _, _ in os.walk(top, topdown=False):
            with contextlib.suppress(OSError):  # the kernel keeps a cgroup that is in use
                os.rmdir(folder)


def _find_shims(layout: Layout) -> list[Process]:
    shims = []
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            process = Process.find(int(folder.name))
            program, *arguments = (folder / "cmdline").read_text(errors="replace").split("\0")
            is_shim = Path(program).name.startswith("containerd-shim")
            if process and is_shim and str(layout.containerd_socket) in arguments:
                shims.append(process)
    return shims


def _list_mounts() -> list[Path]:
    escaped = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    return [Path(re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), path)) for path in escaped]
