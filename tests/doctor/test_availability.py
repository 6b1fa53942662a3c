"""Tests the checks for drains and node failures."""

from doctor import availability
from tests.automation.tables import cases
from tests.doctor.test_checks import cluster, format_findings, make_object

SERVING = make_object("knative-serving/knative-serving", ("operator.knative.dev/v1beta1", "KnativeServing"))


def define_budget(name="activator-pdb", pods=3, required=3, **metadata):
    return make_object(
        f"knative-serving/{name}", status={"expectedPods": pods, "desiredHealthy": required}, **metadata
    )


@cases(
    (define_budget(), "kubectl -n knative-serving patch pdb activator-pdb"),
    (
        define_budget(ownerReferences=[{"kind": "KnativeServing", "name": "main"}]),
        "of the KnativeServing main",
    ),
)
def test_names_a_budget_that_blocks_drains(budget, remedy):
    found = format_findings(availability.check_budgets(cluster(poddisruptionbudgets=[budget]), []))

    assert found.startswith("note: the PodDisruptionBudget knative-serving/activator-pdb allows no eviction")
    assert remedy in found


@cases(
    allows_one=(define_budget(required=2), []),
    has_no_pods=(define_budget(pods=0, required=0), []),
    of_another_application=(define_budget("database"), []),
    corrected_by_the_stack=(define_budget(), [SERVING]),
)
def test_ignores_other_budgets(budget, manifests):
    assert not [*availability.check_budgets(cluster(poddisruptionbudgets=[budget]), manifests)]


def test_names_only_the_failed_node():
    nodes = [
        make_object(
            f"/{name}", status={"conditions": [{"type": "Ready", "status": status, "message": "no status"}]}
        )
        for name, status in (("a", "True"), ("b", "Unknown"))
    ]

    (finding,) = availability.check_nodes(cluster(nodes=nodes), [])

    assert (finding.state, finding.found) == ("note", "the node b is not ready: no status")
