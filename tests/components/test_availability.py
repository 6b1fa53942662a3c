"""What a stack declares for drains and node failures."""

import json

import pytest

from automation.functions.program import function_args
from components.manifests.function import knative_service
from components.settings import SettingsError
from components.settings.tenant_placement import Workload
from tests.automation import factories
from tests.automation.environments import settings
from tests.components.examples import UNWATCHED
from tests.components.pulumi_mocks import environment, parse

SAFE_VOLUMES = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
DEPLOYMENTS = ("service-deployment", "consumer-deployment", "dead-letters-deployment")


@pytest.fixture(scope="module")
def new_stack():
    return environment(**UNWATCHED, eventingDelivery="amqp")


def render_function_template(**keys):
    stack, state = parse(**keys), factories.running()
    args = function_args(state, state.deployment, settings(functions=stack.functions, tenants=stack.tenants))
    return knative_service(args)["spec"]["template"]


def find_rabbitmq_template(stack):
    return stack["backing-rabbitmq-cluster"]["spec"]["override"]["statefulSet"]["spec"]["template"]


def test_no_volume_keeps_the_cluster_autoscaler_from_removing_a_node(new_stack):
    templates = [new_stack[name]["spec"]["template"] for name in DEPLOYMENTS]
    for template in (*templates, render_function_template()):
        local = [volume["name"] for volume in template["spec"]["volumes"] if "emptyDir" in volume]
        assert template["metadata"]["annotations"][SAFE_VOLUMES].split(",") == local
    assert SAFE_VOLUMES in find_rabbitmq_template(new_stack)["metadata"]["annotations"]


def test_functions_can_keep_their_node():
    template = render_function_template(functionSafeToEvict="false")

    assert SAFE_VOLUMES not in template["metadata"]["annotations"]


def test_only_functions_leave_a_failed_node_early(new_stack):
    own = {"key": "tenants", "operator": "Exists"}
    keys = {"tenantPlacement": json.dumps({"*": {"tolerations": [own]}})}

    first, *added = render_function_template(**keys)["spec"]["tolerations"]

    assert first == own
    assert {item["key"]: item["tolerationSeconds"] for item in added} == {
        "node.kubernetes.io/not-ready": 20,
        "node.kubernetes.io/unreachable": 20,
    }
    for workload in (Workload.JOBS, Workload.BUILDS):
        assert parse(**keys).tenants.placement_of("acme", workload).pod_fields() == {"tolerations": [own]}
    features = new_stack["backing-knative-serving"]["spec"]["config"]["features"]
    assert features["kubernetes.podspec-tolerations"] == "enabled"


@pytest.mark.parametrize("keys", [{"knativeManaged": "false"}, {"tenantFailoverSeconds": "0"}])
def test_no_tolerations_for_another_knative_or_if_disabled(keys):
    assert "tolerations" not in render_function_template(**keys)["spec"]


def test_shared_pods_have_priority_over_functions(new_stack):
    templates = [
        find_rabbitmq_template(new_stack),
        *(new_stack[name]["spec"]["template"] for name in DEPLOYMENTS),
    ]
    priority = new_stack["priority"]

    assert {template["spec"]["priorityClassName"] for template in templates} == {priority["metadata"]["name"]}
    assert priority["value"] > 0
    assert "priorityClassName" not in render_function_template()["spec"]


def test_only_rabbitmq_nodes_reach_its_cli(new_stack):
    policy = new_stack["backing-rabbitmq-policy"]["spec"]
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        (rule,) = (rule for rule in policy[direction] if any(port["port"] == 35672 for port in rule["ports"]))
        assert rule[peers] == [{"podSelector": policy["podSelector"]}]


def test_size_of_rabbitmq_volumes():
    cluster = environment(**UNWATCHED, rabbitmqVolumeGib="1024")["backing-rabbitmq-cluster"]

    assert cluster["spec"]["persistence"] == {"storage": "1Ti"}
    with pytest.raises(SettingsError, match=r"rabbitmqVolumeGib is 9, .* at least 10"):
        parse(rabbitmqVolumeGib="9")
