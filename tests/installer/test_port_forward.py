"""The replacement of `kubectl port-forward` selects ports, and reports missing ones, as kubectl does."""

import re
import sys
from types import SimpleNamespace

import pytest

from components.manifests.network_policies import API_HTTP
from installer import port_forward
from kn_lambda.api import port_forwarding
from kn_lambda.errors import UnreachableError


def make_api(service_ports, pod_ports, readiness=("True",)):
    ports = [SimpleNamespace(port=port, target_port=name) for name, port in service_ports.items()]
    named = [SimpleNamespace(name=name, container_port=port) for name, port in pod_ports.items()]
    service = SimpleNamespace(spec=SimpleNamespace(ports=ports, selector={"app": "service"}))
    pods = [
        SimpleNamespace(
            metadata=SimpleNamespace(name=f"pod-{number}", deletion_timestamp=None),
            spec=SimpleNamespace(containers=[SimpleNamespace(ports=named)]),
            status=SimpleNamespace(
                phase="Running",
                conditions=[SimpleNamespace(type="Ready", status=status)],
                container_statuses=[SimpleNamespace(ready=True)],
            ),
        )
        for number, status in enumerate(readiness, 1)
    ]
    return SimpleNamespace(
        read_namespaced_service=lambda *_, **__: service,
        list_namespaced_pod=lambda *_, **__: SimpleNamespace(items=pods),
    )


def test_tunnel_of_the_cli_ends_at_the_api_port():
    api = make_api({"http": 80, "api": API_HTTP}, {"http": 8080, "api": API_HTTP})
    target = port_forwarding._CONTROL_PLANE

    assert port_forward._find_pod(api, "own", target.service, target.port) == ("pod-1", API_HTTP)


def test_avoids_the_pod_of_a_lost_node():
    api = make_api({"http": 80}, {"http": 8080}, readiness=("False", "True", "Unknown"))

    assert port_forward._find_pod(api, "own", "control-plane", 80) == ("pod-2", 8080)


@pytest.mark.parametrize("service_ports", [{"http": 80}, {"http": 80, "api": API_HTTP}])
def test_error_names_a_missing_port(service_ports, monkeypatch):
    monkeypatch.setattr(port_forward, "connect_api", lambda _: make_api(service_ports, {"http": 8080}))
    monkeypatch.setattr(sys, "argv", ["", "port-forward", "service/control-plane", f":{API_HTTP}"])

    assert re.search(f"does not have a (service port {API_HTTP}|named port 'api')", port_forward.main())


def test_error_of_the_tunnel_omits_warnings(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text("import warnings\nwarnings.warn('outdated library')\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path))  # without kubectl

    with pytest.raises(UnreachableError, match="failed: error: Invalid kube-config file"):
        port_forwarding.Tunnel({}, print, kubeconfig=str(tmp_path / "missing"))
