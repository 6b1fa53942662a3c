"""Deploys the benchmark's functions on the local platform, and finds their pods."""

import asyncio
import json
import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from automation.adapters.pod_metrics import metrics_url
from local.api_tokens import tokens_file
from local.client import Client, selector
from local.emulator.addresses import NAMESPACE
from local.processes import Session

TENANT: Final = "bench"
ECHO: Final = "echo"
"""Returns its event immediately. It also subscribes to CUSTOM_TYPE."""
SLOW: Final = "slow"
"""Takes a second per event, so that its events accumulate."""
LIMITED: Final = "limited"
"""Takes few events at a time, so that its capacity is below that of the platform."""
CUSTOM_TYPE: Final = "order.paid"

_HANDLER: Final = """\
import asyncio
import socket

receipts = socket.socket(type=socket.SOCK_DGRAM)


async def handler(event):
    if "seconds" in event:
        await asyncio.sleep(event["seconds"])
    if "id" in event:
        receipts.sendto(event["id"].encode(), ("127.0.0.1", event["port"]))
    return event
"""
"""Reports each invocation in a datagram, so that latency is measured without reading the queues."""

_SPECS: Final[Mapping[str, Any]] = {
    ECHO: {"scaling": {"minReplicas": 1}, "on": [{"type": CUSTOM_TYPE}]},
    SLOW: {},
    LIMITED: {"scaling": {"maxReplicas": 1, "containerConcurrency": 10}},
}


async def deploy_functions(session: Session, folder: Path) -> str:
    """Deploy the functions, and return the URL of ECHO's pod. Raises SystemExit if a deployment fails."""
    assert session.addresses is not None
    variables = {name: value for name, value in os.environ.items() if not name.startswith("KN_LAMBDA_")}
    variables |= {
        "KN_LAMBDA_SERVER": session.addresses.service,
        "KN_LAMBDA_TOKEN": tokens_file(session.addresses).read_text().split()[0],
        "KN_LAMBDA_TENANT": TENANT,
    }
    for name, spec in _SPECS.items():
        (folder / name).mkdir()
        (folder / name / "parser.py").write_text(_HANDLER)
        (folder / name / "function.yaml").write_text(json.dumps({"spec": spec}))
        arguments = ("deploy", str(folder / name), "--no-input")
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "kn_lambda", *arguments),
            env=variables,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output, _ = await process.communicate()
        if process.returncode:
            raise SystemExit(f"failed to deploy {name}:\n{output.decode()}")
    async with Client(session.addresses, session.token) as client:
        path = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector={selector(TENANT, ECHO)}"
        pods = (await client.api("GET", path))["items"]
    (pod,) = (pod for pod in pods if "serving.knative.dev/service" in pod["metadata"]["labels"])
    return metrics_url(pod).rpartition("/")[0]
