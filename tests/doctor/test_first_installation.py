"""Tests the doctor's checks of a cluster before a stack's first update."""

from components.constants.operator_releases import INSTALLABLE
from components.manifests.knative import KnativeArgs, eventing, serving
from components.manifests.operator_objects import adapt
from doctor import capacity
from doctor.command import _CHECKS
from doctor.other_environments import check_collisions
from doctor.survey import Survey, survey_cluster
from tests.automation.tables import cases
from tests.cluster.release_mirror import list_release_objects
from tests.doctor.test_checks import cluster, format_findings, make_object, node, running
from tests.kn_lambda.cli_helpers import Like

SERVING = serving(KnativeArgs(replicas=1))
CONTROLLER = running("knative-serving/controller", "controller:1")
SCALED_DOWN = eventing(KnativeArgs(replicas=2))
SCALED_DOWN["spec"]["workloads"] = [
    *({"name": name, "replicas": 0} for name in ("job-sink", "request-reply")),
    {
        "name": "eventing-webhook",
        "resources": [{"container": "eventing-webhook", "requests": {"cpu": "50m"}}],
    },
]
OWNED = adapt(
    INSTALLABLE["knative-operator"], list_release_objects()["operator.yaml"], owner="p/s", mirror=""
)


def test_survey_lists_missing_operators():
    deployments = [CONTROLLER, running("a/cert-manager", "x"), running("m/p", "prometheus-operator:1")]

    assert survey_cluster(cluster(), over_amqp=False).missing_operators == tuple(INSTALLABLE)
    assert survey_cluster(cluster(deployments=deployments), over_amqp=True) == Survey(
        missing_operators=("rabbitmq-cluster-operator", "rabbitmq-topology-operator"),
        has_knative=True,
        has_prometheus=True,
    )


@cases(
    ([], [SERVING], 9, 1.23),
    ([], [SERVING, *OWNED], 8, 1.04),
    ([CONTROLLER, running("knative-operator/knative-operator", "x")], [SERVING, *OWNED], 6, 0.93),
    ([], [eventing(KnativeArgs(replicas=2, eventing_minimal=False)), *OWNED], 18, 1.26),
    ([], [eventing(KnativeArgs(replicas=2)), *OWNED], 5, 0.41),
    ([], [SCALED_DOWN, *OWNED], 15, 0.91),
)
def test_counts_pods_that_do_not_run_yet(deployments, manifests, pods, cores):
    requests = capacity.pending_requests(cluster(deployments=deployments), manifests)
    assert (len(requests), round(sum(requests, capacity.ZERO).cores, 2)) == (pods, cores)


@cases(("", "ok"), ("3000", "missing"))
def test_counts_build_requests_of_the_stack(millicores, state):
    pod = {"containers": [{"env": [{"name": "BUILD_REQUESTS_MILLICORES", "value": millicores}]}]}
    service = make_object("own/knative-lambda-builder", spec={"template": {"spec": pod}})
    (finding,) = capacity.check_capacity(cluster(nodes=[node()]), [service])
    assert finding.state == state


@cases(
    (cluster(), "ok: knative-v1.23.0 will be installed by this stack"),
    (cluster(minor="33"), "missing: …requires Kubernetes 1.34 → upgrade Kubernetes…"),
    (
        cluster(deployments=[running("a/knative-operator", "x")]),
        "missing: …did not install the one that runs…",
    ),
)
def test_reports_operator_that_the_stack_owns(live, expected):
    findings = _CHECKS["operators"](live, [SERVING, *OWNED])
    assert format_findings(finding for finding in findings if finding.name == "Knative's operator") == Like(
        expected
    )


def test_reports_only_objects_that_the_stack_has_not_created():
    namespace = make_object("/own", ("v1", "Namespace"))
    live, manifests = cluster(namespaces=[namespace], deployments=[CONTROLLER]), [SERVING, namespace]

    assert format_findings(check_collisions(live, manifests, [])) == ""
    assert format_findings(check_collisions(live, manifests, manifests)) == Like(
        "missing: …: Knative Serving → …knativeManaged false\nmissing: …: Namespace own → …set namespace NAME"
    )
