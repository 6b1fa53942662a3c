"""Runs a Kubernetes cluster for tests on this machine, without a container engine.

Programs, state and logs are in $KUBE_TESTCLUSTER_HOME (default: ~/.cache/kube-testcluster).
See "Test cluster" in docs/contributing/test-infrastructure.md.
"""

import argparse
import contextlib
import fcntl
import shutil
import sys
from collections.abc import Callable, Iterator

from tests.infrastructure import containers, control_plane, host, node, policies, workers
from tests.infrastructure.commands import SetupError, report, require_root
from tests.infrastructure.layout import API_PORT, Layout
from tests.infrastructure.processes import Supervisor

COMPONENTS = (*control_plane.COMPONENTS, *node.COMPONENTS, policies.COMPONENT)
"""In the order in which they start."""


def up(layout: Layout, *, with_node: bool = False, with_policies: bool = False) -> None:
    """Add the missing components to a healthy cluster, or else start an empty one."""
    parts: list[tuple[Callable[[Layout], None], Callable[[Layout, Supervisor], None]]]
    parts = [(control_plane.prepare, control_plane.start)]
    if with_node or with_policies:
        require_root("run a node")
        parts.append((node.prepare, node.start))
    if with_policies:
        parts.append((policies.prepare, policies.start))
    supervisor = Supervisor(layout.run)
    with _lock(layout):
        for prepare, _ in parts:
            prepare(layout)
        if exited := supervisor.list_exited():
            report(f"no longer running: {', '.join(exited)}; starting an empty cluster")
        if exited or not all(supervisor.find(name) for name in control_plane.COMPONENTS):
            _remove(layout, supervisor)
            if control_plane.is_port_in_use():
                raise SetupError(f"port {API_PORT} is in use; stop that server, or set KUBECONFIG to use it")
            for log in layout.run.glob("*.log"):
                log.unlink()
        try:
            for _, start in parts:
                start(layout, supervisor)
        except SetupError:
            _remove(layout, supervisor)
            raise


def down(layout: Layout) -> None:
    """Stop the cluster, and remove everything except the cached programs and the logs."""
    if layout.home.exists():
        with _lock(layout):
            _remove(layout, Supervisor(layout.run))


def describe(layout: Layout) -> str:
    """Return one line for each component, with its pid."""
    processes = {name: Supervisor(layout.run).find(name) for name in COMPONENTS}
    return "\n".join(f"{name}: {found.pid if found else 'not running'}" for name, found in processes.items())


def _remove(layout: Layout, supervisor: Supervisor) -> None:
    has_node = layout.kubelet_config.exists()
    if has_node:
        require_root("remove a node")
        workers.remove_all(layout)
    for name in reversed(COMPONENTS):
        supervisor.stop(name, grace_seconds=2)  # their state is discarded anyway
    if has_node:
        containers.remove_all(layout)
        containers.unmount_all(layout)
        # If a cluster with another home folder has started since, the network and cgroups are its own.
        if not control_plane.is_port_in_use():
            containers.remove_cgroups()
            host.revert(layout)
    for path in layout.state():
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)


@contextlib.contextmanager
def _lock(layout: Layout) -> Iterator[None]:
    layout.home.mkdir(parents=True, exist_ok=True)
    with open(layout.home / "lock", "w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.infrastructure.cluster", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    start = commands.add_parser("up", help="start the cluster, wait for it, and print its kubeconfig's path")
    start.add_argument("--node", action="store_true", help="also run pods and an image registry; needs root")
    start.add_argument("--policies", action="store_true", help="also enforce NetworkPolicies; implies --node")
    for name, text in (("boot", "add or restart a further node"), ("power-off", "make a further node fail")):
        commands.add_parser(name, help=text).add_argument("number", type=int, choices=range(2, 10))
    commands.add_parser("down", help="stop the cluster and delete its data")
    commands.add_parser("status", help="list the components and their pids")
    commands.add_parser("kubeconfig", help="print the path of the administrator's kubeconfig")
    arguments, layout = parser.parse_args(), Layout.from_environment()
    try:
        if arguments.command == "up":
            up(layout, with_node=arguments.node, with_policies=arguments.policies)
        if arguments.command == "boot":
            up(layout, with_policies=True)
            workers.Worker(layout, arguments.number).boot()
        if arguments.command == "power-off":
            workers.Worker(layout, arguments.number).power_off()
        if arguments.command == "down":
            down(layout)
        else:
            sys.stdout.write(f"{describe(layout) if arguments.command == 'status' else layout.kubeconfig}\n")
    except (SetupError, PermissionError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
