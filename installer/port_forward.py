"""Forwards a local port to a Service's pod, for machines without kubectl.

It accepts the arguments that `kn_lambda.api.port_forwarding` passes to kubectl, and prints the same
first line. Like kubectl, it exits when the pod is gone.
"""

import argparse
import contextlib
import selectors
import socket
import sys
import threading
from collections.abc import Callable
from typing import Any, Final

import websocket
from kubernetes import client, config, stream
from urllib3.exceptions import HTTPError

from kn_common.kubernetes_client.selectors import selector_text
from kn_common.tls import create_client_context

_CHUNK_BYTES: Final = 64 * 1024
_TIMEOUT_SECONDS: Final = 30


class _NoTarget(Exception):
    """A Service has no pod or port to forward to. `Tunnel` recognizes the messages, as it does kubectl's."""


_ERRORS: Final = (
    _NoTarget,
    OSError,
    HTTPError,
    client.ApiException,
    config.ConfigException,
    websocket.WebSocketException,
)


def main() -> str:
    """Forward connections until the pod is gone. Return the error message."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--context")
    parser.add_argument("--namespace", default="default")
    for name in ("verb", "service", "ports"):
        parser.add_argument(name)
    args = parser.parse_args()
    local_port, _, service_port = args.ports.partition(":")
    try:
        api = connect_api(args.context)
        pod, port = _find_pod(api, args.namespace, args.service.partition("/")[2], int(service_port))
        with socket.create_server(("127.0.0.1", int(local_port or 0))) as listener:
            sys.stdout.write(f"Forwarding from 127.0.0.1:{listener.getsockname()[1]} -> {port}\n")
            sys.stdout.flush()
            while True:
                local, _ = listener.accept()
                forward = stream.portforward(
                    api.connect_get_namespaced_pod_portforward, pod, args.namespace, ports=str(port)
                )
                threading.Thread(
                    target=_relay, args=(local, forward.socket(port), forward.close), daemon=True
                ).start()
    except _ERRORS as error:
        return f"error: {error.reason if isinstance(error, client.ApiException) else error}"


def connect_api(context: str | None) -> Any:
    """Return a client of the core API for a context of the kubeconfig."""
    api_client = config.new_client_from_config(context=context)  # type: ignore[no-untyped-call]
    if api_client.configuration.verify_ssl:
        # The package has no setting for the TLS context of its connections.
        tls = create_client_context(api_client.configuration.ssl_ca_cert)
        api_client.rest_client.pool_manager.connection_pool_kw["ssl_context"] = tls
    return client.CoreV1Api(api_client)


def _find_pod(api: Any, namespace: str, name: str, service_port: int) -> tuple[str, int]:
    """Return a running pod of a Service and its port. A ready pod is preferred. Raises _NoTarget."""
    spec = api.read_namespaced_service(name, namespace, _request_timeout=_TIMEOUT_SECONDS).spec
    target = next((port.target_port for port in spec.ports if port.port == service_port), None)
    if target is None:
        raise _NoTarget(f"Service {name} does not have a service port {service_port}")
    pods = api.list_namespaced_pod(
        namespace, label_selector=selector_text(spec.selector), _request_timeout=_TIMEOUT_SECONDS
    ).items
    running = [pod for pod in pods if pod.status.phase == "Running" and not pod.metadata.deletion_timestamp]
    if not running:
        raise _NoTarget("unable to forward port because pod is not running")
    pod = max(running, key=_is_ready)
    named = {
        port.name: port.container_port for container in pod.spec.containers for port in container.ports or ()
    }
    if isinstance(target, str) and target not in named:
        raise _NoTarget(f"Pod '{pod.metadata.name}' does not have a named port '{target}'")
    return pod.metadata.name, named.get(target, target)


def _is_ready(pod: Any) -> bool:
    """Read the pod's condition. On a lost node, no kubelet updates the statuses of its containers."""
    return any((each.type, each.status) == ("Ready", "True") for each in pod.status.conditions or ())


def _relay(local: socket.socket, remote: Any, close: Callable[[], None]) -> None:
    """Copy data in both directions until either side closes."""
    with local, selectors.DefaultSelector() as selector, contextlib.suppress(OSError):
        selector.register(local, selectors.EVENT_READ, (local, remote))
        selector.register(remote, selectors.EVENT_READ, (remote, local))
        while all(_copy(*key.data) for key, _ in selector.select()):
            pass
    close()


def _copy(source: socket.socket, destination: socket.socket) -> bool:
    data = source.recv(_CHUNK_BYTES)
    destination.sendall(data)
    return bool(data)


if __name__ == "__main__":
    sys.exit(main())
