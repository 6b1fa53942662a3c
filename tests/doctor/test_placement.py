"""Tests the doctor's check of `tenantPlacement`."""

import json

from components.manifests.knative import KnativeArgs, serving
from components.manifests.network_policies import NetworkArgs, network_policies
from doctor.placement import check_placement
from tests.automation.tables import cases
from tests.doctor.test_checks import cluster, format_findings, make_object

POLICIES = network_policies(NetworkArgs(namespace="own", broker_name="b", rabbitmq_namespace="r")).values()
MANAGED = serving(KnativeArgs(replicas=1))
TAINT = {"key": "tenants", "value": "yes", "effect": "NoSchedule"}
NODES = [
    make_object("/a", labels={"pool": "shared"}),
    make_object("/b", spec={"taints": [TAINT]}, labels={"pool": "tenants"}),
]
CLASSES = [
    make_object("/gvisor"),
    make_object("/kata") | {"scheduling": {"nodeSelector": {"pool": "tenants"}, "tolerations": [TAINT]}},
]
OK = "ok: each placement in tenantPlacement matches a node"


def check(table, *manifests, kinds=(), features=None, **variables):
    variables["TENANT_PLACEMENT"] = json.dumps(table) if table else ""
    container = {"env": [{"name": name, "value": value} for name, value in variables.items()]}
    service = make_object(
        "own/knative-lambda-builder", spec={"template": {"spec": {"containers": [container]}}}
    )
    config = make_object("knative-serving/config-features") | {"data": features or {}}
    target = cluster(*kinds, nodes=NODES, runtimeclasses=CLASSES, configmaps=[config])
    return format_findings(check_placement(target, [service, *POLICIES, *manifests]))


@cases(
    ({"runtimeClassName": "gvisor"}, OK),
    ({"runtimeClassName": "kata"}, OK),
    ({"nodeSelector": {"pool": "tenants"}, "tolerations": [{"operator": "Exists"}]}, OK),
    (
        {"builds": {"runtimeClassName": "runsc"}},
        'missing: RuntimeClass runsc not found (builds of "*"); available: gvisor, kata',
    ),
    (
        {"functions": {"nodeSelector": {"pool": "gpu"}}},
        'missing: no node has the labels pool=gpu (functions, jobs of "*")',
    ),
    (
        {"jobs": {"runtimeClassName": "kata", "nodeSelector": {"pool": "shared"}}},
        'missing: no node has the labels pool=shared,pool=tenants (jobs of "*")',
    ),
    (
        {"builds": {"nodeSelector": {"pool": "tenants"}, "tolerations": [{**TAINT, "value": "no"}]}},
        "missing: every matching node has a taint that is not tolerated, such as "
        'tenants=yes:NoSchedule (builds of "*")',
    ),
)
def test_reports_placement_that_no_node_accepts(placement, finding):
    assert check({"*": placement, "inheriting": {}}, MANAGED).partition(" → ")[0] == finding


def test_missing_node_is_a_note_if_the_cluster_adds_nodes():
    table = {"acme": {"nodeSelector": {"pool": "gpu"}}}
    assert check(table, MANAGED, kinds=[("karpenter.sh/v1", "NodePool")]).startswith("note: no node has")


def test_reports_missing_flags_of_an_unmanaged_knative():
    table = {"acme": {"runtimeClassName": "gvisor", "tolerations": [TAINT]}}
    features = {"kubernetes.podspec-tolerations": "Enabled", "kubernetes.podspec-nodeselector": "allowed"}
    assert check(table, features=features).endswith(
        "does not enable kubernetes.podspec-runtimeclassname → kubectl -n knative-serving patch configmap "
        """config-features --type merge -p '{"data": {"kubernetes.podspec-runtimeclassname": "enabled"}}'"""
    )
    assert check(table, features=features | {"kubernetes.podspec-runtimeclassname": "enabled"}) == OK
    assert "does not enable kubernetes.podspec-nodeselector" in check({})
    assert check({}, features=features) == ""
