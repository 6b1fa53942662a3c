"""`tenantPlacement`: its syntax, and the pods of functions, Jobs, replay tests and builds."""

import json

from automation.events.job_limits import JobLimits
from components.manifests.knative import KnativeArgs, serving
from components.manifests.placement import KNATIVE_FLAGS
from components.settings import tenant_placement
from components.settings.functions import FunctionSettings
from components.settings.tenant_placement import Workload
from components.settings.tenants import TenantSettings
from tests.automation import factories
from tests.automation.invocations.test_jobs import FIRST, JobHarness
from tests.automation.tables import cases, expect_error

TOLERATION = {"key": "example.com/tenants", "operator": "Exists", "effect": "NoSchedule"}
TABLE = {
    "*": {
        "nodeSelector": {"pool": "tenants"},
        "tolerations": [TOLERATION],
        "functions": {"runtimeClassName": "gvisor"},
        "builds": {"runtimeClassName": "kata"},
    },
    "tp1": {"nodeSelector": {"pool": "tp1"}, "jobs": {"nodeSelector": {"pool": "batch"}}},
    "trusted": {"runtimeClassName": "", "nodeSelector": {}, "tolerations": []},
}
TENANTS = TenantSettings(placement=json.dumps(TABLE))


def fields(runtime_class, pool, **labels):
    selector = {"pool": pool, **labels}
    return {"runtimeClassName": runtime_class, "nodeSelector": selector, "tolerations": [TOLERATION]}


def placement_of(manifest):
    return {
        name: value for name, value in manifest["spec"]["template"]["spec"].items() if name in KNATIVE_FLAGS
    }


@cases(
    ("other", Workload.FUNCTIONS, fields("gvisor", "tenants")),
    ("other", Workload.JOBS, fields("gvisor", "tenants")),
    ("other", Workload.BUILDS, fields("kata", "tenants")),
    ("tp1", Workload.FUNCTIONS, fields("gvisor", "tp1")),
    ("tp1", Workload.JOBS, fields("gvisor", "batch")),
    ("trusted", Workload.BUILDS, {}),
)
def test_most_specific_value_applies(tenant, workload, expected):
    assert TENANTS.placement_of(tenant, workload).pod_fields() == expected


@cases(
    ([], 'expected a JSON object with the defaults under "*"'),
    ({"runtimeClassName": "gvisor"}, "runtimeClassName: expected an object for each tenant"),
    ({"a b": {}}, "a b: expected a tenant ID"),
    ({"*": {"runtimeClass": "x"}}, "*: unknown field runtimeClass (did you mean runtimeClassName?)"),
    ({"*": {"builds": {"jobs": {}}}}, "*: builds: unknown field jobs"),
    ({"*": {"builds": "kata"}}, "*: builds: expected an object"),
    ({"*": {"runtimeClassName": "gVisor"}}, 'runtimeClassName is "gVisor": expected the name'),
    ({"*": {"nodeSelector": {"gpu": True}}}, "expected node labels with string values"),
    ({"*": {"nodeSelector": {"kubernetes.io/arch": "arm64"}}}, "set functionArchitecture"),
    ({"*": {"tolerations": TOLERATION}}, "expected a list"),
    ({"*": {"tolerations": [{"value": "a"}]}}, "expected the key of a taint"),
    ({"*": {"tolerations": [{**TOLERATION, "operator": "In"}]}}, "expected Equal or Exists"),
    ({"*": {"tolerations": [{**TOLERATION, "value": "a"}]}}, "no value with the operator Exists"),
    ({"*": {"tolerations": [{**TOLERATION, "effect": "Never"}]}}, "expected one of NoSchedule"),
    ({"*": {"tolerations": [{**TOLERATION, "tolerationSeconds": 5}]}}, "requires the effect NoExecute"),
    ({"a": {"x": 1}, "b": {"y": 1}}, "a: unknown field x…; b: unknown field y"),
)
def test_invalid_placement_is_rejected(table, message):
    with expect_error(message, ValueError):
        tenant_placement.parse(json.dumps(table))


def test_knative_allows_only_the_fields_that_functions_use():
    table = {"*": {"builds": {"tolerations": [TOLERATION]}}, "tp1": {"runtimeClassName": "gvisor"}}
    pod_fields = TenantSettings(placement=json.dumps(table)).function_pod_fields
    features = serving(KnativeArgs(replicas=1, pod_fields=pod_fields))["spec"]["config"]["features"]
    assert features.keys() & KNATIVE_FLAGS.values() == {
        "kubernetes.podspec-runtimeclassname",
        "kubernetes.podspec-nodeselector",
    }


async def test_builds_and_functions_combine_placement_and_architecture(make_world):
    world = make_world(tenants=TENANTS, functions=FunctionSettings(architecture="arm64"))
    world.roll_out()
    architecture = {"kubernetes.io/arch": "arm64"}
    assert placement_of(world.cluster.the("Job")) == fields("kata", "tp1", **architecture)
    assert placement_of(world.cluster.the("Service")) == fields("gvisor", "tp1", **architecture)


def test_running_function_follows_a_changed_placement(world):
    world.roll_out()
    world.ready()
    for tenants, expected in ((TENANTS, fields("gvisor", "tp1")), (TenantSettings(), {})):
        world.reconfigure(tenants=tenants)
        world.cleanup.run_once()
        assert placement_of(world.cluster.the("Service")) == expected


async def test_replay_test_has_the_placement_of_jobs(make_world):
    world = make_world(tenants=TENANTS)
    world.specify(image="registry.test/other:1")
    world.ready()
    world.specify(image="registry.test/other:2", tries=True)
    (job,) = world.jobs.all.values()
    assert placement_of(job) == fields("gvisor", "batch")


@cases((TenantSettings(), {"nodeSelector": {"host": "mine"}}), (TENANTS, fields("gvisor", "batch")))
def test_placement_replaces_the_node_selector_of_an_earlier_deployment(tenants, expected):
    harness = JobHarness()
    harness.state = factories.with_spec(harness.state, jobs=JobLimits(node_selector=(("host", "mine"),)))
    harness.runs = harness.runs_with(tenants=tenants)
    harness.start()
    harness.store.close()
    assert placement_of(harness.cluster.all[FIRST]) == expected


async def test_tenant_cannot_select_nodes_if_the_environment_does(make_world):
    world = make_world(tenants=TENANTS)
    deployment = world.function_deploy(jobs=JobLimits(node_selector=(("host", "mine"),)))
    with expect_error("spec.jobs.nodeSelector: the environment selects the nodes…tenantPlacement"):
        await world.send(deployment)

    harness = JobHarness()
    harness.runs = harness.runs_with(tenants=TENANTS)
    with expect_error("job.nodeSelector: the environment selects the nodes"):
        harness.start(nodeSelector={"host": "mine"})
    harness.store.close()
