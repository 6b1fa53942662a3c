"""Tests the checks for CRI-O, Docker Desktop and GKE Autopilot."""

import subprocess
import tomllib

from components.manifests.operator_objects import OPERATOR
from components.manifests.stores import StoresArgs, forwarder
from doctor.nodes import check_autopilot, check_docker_desktop, check_runtime
from kn_common.kubernetes_client.rest import ApiError
from tests.automation.tables import cases
from tests.doctor.test_checks import cluster, format_findings, make_object
from tests.kn_lambda.cli_helpers import Like

FORWARDER = forwarder(StoresArgs(client_namespace="own", node_port=5002))
CERT_MANAGER = make_object("cert-manager/cert-manager", annotations={OPERATOR: "cert-manager"})
DENIAL = (
    '{"[denied by autogke-disallow-hostnamespaces]":["enabling hostNetwork is not allowed in Autopilot."]}'
)


def node(runtime="cri-o://1.35.6", image="other/image", **metadata):
    status = {
        "nodeInfo": {"containerRuntimeVersion": runtime},
        "images": [{"names": [image]}, {"names": None}],
    }
    return make_object("/a", status=status, **metadata)


@cases(
    ([node("containerd://2.1.0"), node("cri-o://1.34.11")], [FORWARDER], []),
    ([node()], [], []),
    ([node()], [FORWARDER], ["missing"]),
    ([node(image="localhost:5001/functions")], [FORWARDER], ["missing"]),
    ([node(image="localhost:5002/functions")], [FORWARDER], []),
    ([node(image="localhost:5002/functions"), node()], [FORWARDER], ["note"]),
)
def test_newer_crio_needs_an_insecure_registry(nodes, manifests, states):
    assert [finding.state for finding in check_runtime(cluster(nodes=nodes), manifests)] == states


def test_crio_remedy_prints_the_entry_and_clears_the_finding():
    (finding,) = check_runtime(cluster(nodes=[node()]), [FORWARDER])
    command = finding.remedy.partition(": ")[2].partition(" >")[0]
    name, _, value = finding.remedy.split()[-1].partition("=")

    entry = subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=True).stdout

    assert tomllib.loads(entry) == {"registry": [{"location": "localhost:5002", "insecure": True}]}
    assert not [*check_runtime(cluster(nodes=[node(annotations={name: value})]), [FORWARDER])]


@cases(
    (DENIAL, [FORWARDER], "missing: …hostNetwork…config set registryAddress HOST…"),
    (DENIAL, [CERT_MANAGER], "missing: …kube-system…"),
    (DENIAL, [], ""),
    ("violates PodSecurity", [FORWARDER], ""),
    ("", [FORWARDER, CERT_MANAGER], ""),
)
def test_autopilot_is_detected_with_a_dry_run(error, manifests, expected):
    def create(path, body, **query):
        assert (query, body["spec"]["hostNetwork"]) == ({"dryRun": "All"}, True)
        if error:
            raise ApiError(400, "", error)

    live = cluster(build="-gke.100")
    live.client.create = create

    assert format_findings(check_autopilot(live, manifests)) == Like(expected)


@cases(("desktop", [FORWARDER], ["note"]), ("desktop", [], []), ("kind", [FORWARDER], []))
def test_docker_desktop_may_not_reach_the_registry(name, manifests, states):
    live = cluster(nodes=[make_object(f"/{name}-control-plane")])

    assert [finding.state for finding in check_docker_desktop(live, manifests)] == states
