"""Checks that the control plane runs. An update that changes nothing has not waited for it."""

import http.client
import json
import time
from collections.abc import Callable, Mapping
from contextlib import closing
from typing import Final
from urllib.parse import urlsplit

from components.manifests.service import NAME
from engine.cli.exit_codes import CliError
from installer.pod_watcher import PodWatcher
from kn_common.kubernetes_client.rest import Client, NotFound
from kn_lambda.api.port_forwarding import CONTROL_PLANE_PROBES, Tunnel
from kn_lambda.errors import CommandError

_AVAILABLE_SECONDS: Final = 120
_POLL_SECONDS: Final = 2
_REQUEST_SECONDS: Final = 20


def wait_for_control_plane(
    client: Client, namespace: str, echo: Callable[[str], None], sleep: Callable[[float], None] = time.sleep
) -> None:
    """Wait until one of the control plane's pods is ready. Raises CliError."""
    for attempt in range(_AVAILABLE_SECONDS // _POLL_SECONDS):
        try:
            deployment = client.get(f"/apis/apps/v1/namespaces/{namespace}/deployments/{NAME}")
        except NotFound:
            raise CliError(
                f"the Deployment {namespace}/{NAME} is missing; run the command again with --refresh"
            ) from None
        if deployment.get("status", {}).get("availableReplicas"):
            return
        if not attempt:
            echo(f"Waiting up to {_AVAILABLE_SECONDS} s for the control plane")
        sleep(_POLL_SECONDS)
    problems = "".join(f"\n  {problem}" for problem in PodWatcher(client).find_problems([namespace]))
    raise CliError(
        f"the stack is up to date, but no pod of the control plane is ready{problems}\n"
        "to find the cause, run `kn-lambda env doctor` in the project folder; to restore objects that were "
        "changed or deleted, run this command again with --refresh"
    )


def request_readiness(kube: Mapping[str, str]) -> str:
    """Return why the control plane does not respond as ready through a tunnel, or "" if it does."""
    try:
        with closing(Tunnel(kube, lambda _: None, CONTROL_PLANE_PROBES)) as tunnel:
            host = urlsplit(tunnel.url).netloc
            with closing(http.client.HTTPConnection(host, timeout=_REQUEST_SECONDS)) as connection:
                connection.request("GET", "/ready")
                response = connection.getresponse()
                status, body = response.status, response.read()
    except CommandError as error:
        return error.message
    except (OSError, http.client.HTTPException) as error:
        return f"the request through port forwarding failed: {error}"
    if status != http.HTTPStatus.OK:
        return f"GET /ready returned {status}"
    # A replica stays ready during an outage of its storage.
    states = json.loads(body).get("dependencies", {})
    return "; ".join(f"{name}: {state}" for name, state in states.items() if state != "ok")
