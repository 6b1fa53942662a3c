"""What the first update requests on an empty cluster, with the real requests of the operators."""

import pytest

from components.constants.operator_releases import INSTALLABLE
from components.settings.aws import EKS_DEFAULTS
from doctor.capacity import ZERO, check_capacity, pending_requests, pod_requests
from doctor.finding import State
from installer.choices import choose_configuration
from tests.cluster.release_mirror import list_release_objects, make_deployment
from tests.components.pulumi_mocks import environment
from tests.docs.pages import read_page
from tests.doctor.test_checks import cluster, make_object, node
from tests.knative.releases import write_mirror

KIND_REQUESTS = ("250m", "200m", "100m", "100m", "100m", "100m", "100m", "0", "0")
"""The API server, controller manager, scheduler, etcd, two CoreDNS, kindnet, kube-proxy and provisioner."""


@pytest.fixture(scope="module")
def mirror(tmp_path_factory):
    files = {
        name: [manifest for manifest in objects if manifest["kind"] != "Deployment"]
        for name, objects in list_release_objects().items()
    }
    for operator in INSTALLABLE.values():
        for number, (cpu, memory) in enumerate(operator.pods):
            resources = {"requests": {"cpu": cpu, "memory": memory}}
            name = f"{operator.namespace}/{operator.key}-{number}"
            files[operator.files[0]].append(make_deployment(name, "image", resources=resources))
    return write_mirror(tmp_path_factory.mktemp("mirror"), files)


@pytest.fixture
def declare_manifests(mirror, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # for the lock file
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))

    def declare(**keys):
        declared = environment(**keys, operatorsMirror=str(mirror))
        names = [name for name, request in declared.requests.items() if not request.type.endswith("Patch")]
        return [manifest for manifest in map(declared.inputs, names) if "apiVersion" in manifest]

    return declare


@pytest.fixture
def list_manifests(declare_manifests):
    def declare(**keys):
        keys |= {choice.key: choice.value for choice in choose_configuration("dev", keys, cluster())}
        return declare_manifests(**keys, awsAccountId="")

    return declare


@pytest.mark.parametrize(
    ("keys", "state"), [({}, State.OK), ({"buildRequestsMillicores": "500"}, State.MISSING)]
)
def test_only_the_default_build_fits_the_default_nodes_of_eksctl(declare_manifests, keys, state):
    """The larger build would fit if it came first. Each m5.large has 1930m, of which add-ons take 440m."""
    eks = cluster(nodes=[node(name, cpu="1490m", pods=23) for name in "ab"])

    (finding,) = check_capacity(eks, declare_manifests(**EKS_DEFAULTS, **keys))

    assert finding.state == state, finding.found


def test_default_with_one_build_fits_kind_with_four_cpus(list_manifests):
    specs = [
        {"nodeName": "a", "containers": [{"resources": {"requests": {"cpu": cpu}}}]} for cpu in KIND_REQUESTS
    ]
    kind = cluster(nodes=[node(cpu="4")], pods=[make_object("kube-system/pod", spec=spec) for spec in specs])

    (finding,) = check_capacity(kind, list_manifests())

    assert finding.state == State.OK, finding.found


@pytest.mark.parametrize(("delivery", "keys"), [("triggers", {}), ("amqp", {"eventingDelivery": "amqp"})])
def test_installation_guide_has_the_total(list_manifests, delivery, keys):
    manifests = list_manifests(**keys)
    own = [manifest for manifest in manifests if "notifi.network/operator" not in str(manifest["metadata"])]

    total = sum([*pod_requests(own), *pending_requests(cluster(), manifests)], ZERO)

    row = f"| `eventingDelivery: {delivery}` | {total.pods} | {total.cores:.1f} | {total.gib:.1f} |"
    assert row in read_page("get-started/install.md")
