"""Runs a part of the platform with the code of the release in PYTHONPATH: `release_driver.py COMMAND DATA`.

It uses only names that all releases since 0.3.0 have.
"""

import asyncio
import contextlib
import datetime
import json
import os
import signal
import sys
from pathlib import Path

from automation.adapters.kubernetes.task_cursor import KubernetesTaskCursor
from automation.events.model import FunctionId
from automation.quotas import reservations
from automation.settings import AutomationSettings
from components.manifests.server_variables import HttpVariables
from installer.backup_file import Origin, read_backup, write_backup
from installer.buckets import Buckets
from kn_common.system import REAL
from kn_common.variables import to_variables
from local.emulator.addresses import CONTEXT_BUCKET, NAMESPACE, SOURCE_BUCKET, Addresses
from local.processes import Session
from local.settings import service_environment

BUCKETS = [SOURCE_BUCKET, CONTEXT_BUCKET]
VARIABLES = {
    "GATE_RULES": json.dumps([{"name": "review", "when": {"functions": ["acme/gated"]}}]),
    "TENANT_QUOTAS": json.dumps({"*": {"functions": 20}, "small": {"functions": 1}}),
    **json.loads(os.environ.get("SERVICE_VARIABLES", "{}")),
}


async def _serve(data: Path, **options) -> None:
    # Replicas of two releases share the storage, and those up to 0.7.0 know only this key.
    data.mkdir(parents=True, exist_ok=True)
    (data / "storage-key").write_text("local-secret")
    session = Session(
        data, data.parent / "cache", service_environment=VARIABLES, dead_letter_api=True, **options
    )
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)
    try:
        print((await session.start()).service, flush=True)  # noqa: T201
        await stopped.wait()
    finally:
        await session.stop()


def run_platform(data: Path) -> None:
    """Run the local platform until SIGTERM. Prints the control plane's URL."""
    asyncio.run(_serve(data))


def run_replica(data: Path, port: str) -> None:
    """Become another replica of a running platform's control plane. Prints its URL."""
    print(f"http://127.0.0.1:{port}", flush=True)  # noqa: T201
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    addresses = Addresses.load(data)  # As in a cluster, all replicas give functions the same address.
    variables = service_environment(addresses, int(addresses.service.rpartition(":")[2])) | VARIABLES
    variables |= to_variables(HttpVariables, port=int(port))
    os.execve(sys.executable, [sys.executable, "-m", "service"], variables)


def leave_reservation(data: Path) -> None:
    """Reserve the whole quota of the tenant `small` for a day, and exit as a killed replica does."""
    settings = AutomationSettings(
        backend_url=f"file://{data}/state",
        registry="registry.test",
        monitor_image="monitor",
        namespace=NAMESPACE,
        kubeconfig=str(data / "service-kubeconfig"),
    )
    tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
    store = reservations.Reservations(
        KubernetesTaskCursor(settings, reservations.TASK), lambda: tomorrow, REAL
    )
    with store.reserve(FunctionId("small", "reserved"), {"functions": 1}):
        os._exit(0)


def _open_buckets(data: Path) -> contextlib.closing[Buckets]:
    variables = {"AWS_REGION": "us-west-2"} | service_environment(Addresses.load(data), 0)
    return contextlib.closing(Buckets(variables, BUCKETS, print))


def back_up(data: Path) -> None:
    """Write the file of `env backup`. The command itself needs a cluster."""
    origin = Origin(
        environment="local", namespace=NAMESPACE, buckets=BUCKETS, cluster="", release="", created_at=""
    )
    with _open_buckets(data) as buckets, write_backup(data.parent / "backup.zip", origin) as writer:
        buckets.save(writer)


def _restore(data: Path) -> None:
    with _open_buckets(data) as buckets, read_backup(data.parent / "backup.zip") as backup:
        buckets.restore(backup, backup.entries)


def run_restored_platform(data: Path) -> None:
    """Like `run_platform`, but restore the backup before the control plane starts."""
    asyncio.run(_serve(data, announce=lambda _: _restore(data)))


if __name__ == "__main__":
    globals()[sys.argv[1]](Path(sys.argv[2]), *sys.argv[3:])
