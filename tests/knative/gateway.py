"""Installs the stand-in gateway with Kourier's names, labels and ports, and sends requests to it.

Unlike Kourier, it buffers bodies, and supports only HTTP/1.1 and WebSockets.
"""

import http.client
import socket
import ssl
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path

from components.manifests.knative import GATEWAY_LABELS
from tests.cluster.server import Manifest, Server
from tests.infrastructure.layout import NODE_NAME
from tests.knative import gateway_server
from tests.knative.gateway_server import (
    EXTERNAL_SERVICE,
    HTTP_PORT,
    HTTPS_PORT,
    INTERNAL_PORT,
    INTERNAL_SERVICE,
)
from tests.knative.installer import Installer
from tests.knative.serving import NAMESPACE

_LABELS = dict(GATEWAY_LABELS["kourier"])


def install(installer: Installer, python_image: str) -> None:
    installer.apply(define_objects(python_image))


def define_objects(python_image: str) -> list[Manifest]:
    container = {
        "name": "gateway",
        "image": python_image,
        "command": ["python", "-c", Path(gateway_server.__file__).read_text()],
        "resources": {"requests": {"cpu": "50m", "memory": "32Mi"}},
        "readinessProbe": {"tcpSocket": {"port": INTERNAL_PORT}, "periodSeconds": 2},
    }
    pod = {
        "serviceAccountName": "controller",  # Knative's account, which may read Secrets and update Ingresses
        "nodeName": NODE_NAME,  # Unlike Kourier, it cannot finish its requests during a drain.
        "terminationGracePeriodSeconds": 0,
        "containers": [container],
    }
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "gateway", "namespace": NAMESPACE},
        "spec": {
            "selector": {"matchLabels": _LABELS},
            "template": {"metadata": {"labels": _LABELS}, "spec": pod},
        },
    }
    external = _define_service(EXTERNAL_SERVICE, {80: HTTP_PORT, 443: HTTPS_PORT})
    return [deployment, external, _define_service(INTERNAL_SERVICE, {80: INTERNAL_PORT})]


def connect(server: Server, host: str, ca: str = "") -> socket.socket:
    """Connect to the external Service. With a CA certificate, use verified TLS."""
    address = server.call(f"/api/v1/namespaces/{NAMESPACE}/services/{EXTERNAL_SERVICE}")["spec"]["clusterIP"]
    connection = socket.create_connection((address, 443 if ca else 80), timeout=120)
    if not ca:
        return connection
    return ssl.create_default_context(cadata=ca).wrap_socket(connection, server_hostname=host)


def get_from_outside(
    server: Server, host: str, headers: Mapping[str, str] | None = None, ca: str = "", path: str = "/"
) -> tuple[int, str]:
    """GET a host's path through the external Service. With a CA certificate, use verified HTTPS."""
    with closing(http.client.HTTPConnection(host)) as connection:
        connection.sock = connect(server, host, ca)
        connection.request("GET", path, headers=dict(headers or {}))
        response = connection.getresponse()
        return response.status, response.read().decode()


def _define_service(name: str, target_ports: Mapping[int, int]) -> Manifest:
    ports = [
        {"name": f"port-{port}", "port": port, "targetPort": target} for port, target in target_ports.items()
    ]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {"selector": _LABELS, "ports": ports},
    }
