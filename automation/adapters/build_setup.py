"""Prepares the pod of an isolated build: `python -m automation.adapters.build_setup s3://bucket/key FILE`.

It runs as an init container. It downloads the build context, waits for the registry proxy, and generates the
monitor's credential.
"""

import contextlib
import os
import socket
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from automation.adapters import context_download
from automation.errors import DependencyUnavailable
from kn_common.job_variables import CREDENTIAL_HASH_FILE, REGISTRY_PROXY
from kn_common.monitor_variables import MonitorVariables
from kn_common.variables import variable_name
from monitor import credential

_PROXY_START_SECONDS: Final = 120
_POLL_SECONDS: Final = 0.05


def main(url: str, file: str, environ: Mapping[str, str]) -> None:
    """Prepare the pod. Raises DependencyUnavailable."""
    context_download.fetch(url, Path(file), environ)
    if address := environ.get(REGISTRY_PROXY):
        _wait_for_proxy(address)
    # This is last, because a termination message would replace the log of a failure.
    credential.generate(
        Path(environ[variable_name(MonitorVariables, "credential_file")]), Path(environ[CREDENTIAL_HASH_FILE])
    )


def _wait_for_proxy(address: str) -> None:
    """Wait until the proxy listens. The kubelet's network probes cannot reach a pod's loopback address."""
    host, _, port = address.partition(":")
    deadline = time.monotonic() + _PROXY_START_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError), socket.create_connection((host, int(port)), timeout=1):
            return
        time.sleep(_POLL_SECONDS)
    raise DependencyUnavailable(
        f"the registry proxy did not start within {_PROXY_START_SECONDS} s; see the log of the container "
        "registry-proxy"
    )


if __name__ == "__main__":
    try:
        main(sys.argv[1], sys.argv[2], os.environ)
    except DependencyUnavailable as error:
        sys.exit(error.message)
