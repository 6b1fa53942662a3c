"""Tests that the public API keeps the names, parameters and results of release b5a4ad7e."""

import pulumi
import pytest

from components import kubernetes_objects
from components.declarations import Component
from components.manifests import amqp_program as programs
from components.manifests import certificates, service
from components.manifests.containers import Compute
from components.manifests.observability import objectives
from components.manifests.observability.alert import Alert
from components.manifests.observability.alerts import builds, delivery, functions
from components.manifests.observability.alerts import service as service_alerts
from components.manifests.observability.dashboards import dead_letters
from components.manifests.observability.promql import Scope
from components.settings.environment_defaults import CAPACITIES
from tests.components.pulumi_mocks import declare

SCOPE = Scope(environment="dev", namespace="ns", rabbitmq_namespace="mq", rabbitmq_cluster="mq", builds=1)
COUNTS = dict.fromkeys(objectives.WINDOWS, "up")
OBJECTIVE = objectives.Objective(name="o", alert="O", title="O", percent=99, failed=COUNTS, all=COUNTS)
ALERT = Alert(name="Own", when="up == 0", lasts="1m", summary="It is down.")
LEAF = certificates.Leaf(name="tls", namespace="ns", hosts=("a.test",), usages=("server auth",), issuer="ca")
SMALL = Compute(cpu_requests=1, memory_requests=1, cpu_limits=1, memory_limits=1)
PROGRAM = programs.Program(name="own", component="own", module="own", compute=SMALL, shutdown_seconds=1)
CONFIG = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}}


@pytest.mark.parametrize(
    ("call", "result"),
    [
        *((lambda part=part: type(part.alerts(SCOPE)), list) for part in (builds, delivery, functions)),
        (lambda: type(service_alerts.alerts(SCOPE)), list),
        (lambda: objectives.objectives(SCOPE)[2].name, "builds"),
        (lambda: objectives.recordings(SCOPE, OBJECTIVE)[-1]["expr"], "vector(0.01)"),
        (lambda: objectives.burn_alerts(SCOPE, OBJECTIVE)[0].severity, "critical"),
        (lambda: ALERT.rule(SCOPE)["annotations"]["summary"], "It is down."),
        (lambda: dead_letters.handler(SCOPE, "up"), 'up{namespace="ns",job="knative-lambda-dlq-handler"}'),
        (lambda: certificates.leaf(LEAF)["spec"]["dnsNames"], ["a.test"]),
        (lambda: service.disruption_budget("ns", CAPACITIES["prd"])["metadata"]["namespace"], "ns"),
        (lambda: programs.account(PROGRAM, "ns")["automountServiceAccountToken"], False),
        (lambda: programs.service(PROGRAM, "ns")["metadata"]["name"], "own"),
        (lambda: programs.disruption_budget(PROGRAM, "ns")["spec"]["maxUnavailable"], 1),
    ],
)
def test_public_function_result_is_unchanged(call, result):
    assert call() == result


def test_child_inherits_component_dependencies():
    def program():
        first = kubernetes_objects.kubernetes_object("first", CONFIG, pulumi.ResourceOptions())
        opts = pulumi.ResourceOptions(depends_on=[first])
        own = pulumi.ComponentResource("own:index:Own", "own", None, opts)
        kubernetes_objects.kubernetes_object("child", CONFIG, kubernetes_objects.within(own, opts))

    assert declare(program).depends_on("child") == ["first"]


def test_components_as_data_become_a_program():
    resources = (kubernetes_objects.kubernetes_resource("config", CONFIG),)
    component = Component(type="own:index:Own", name="own", resources=resources)
    declared = declare(kubernetes_objects.declared_program([component], {"name": "c"}))
    assert (declared["config"], declared.exports) == (CONFIG, {"name": "c"})
