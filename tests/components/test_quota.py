"""Tests that an environment's quota fits the platform, builds and functions."""

from dataclasses import astuple, replace

import pytest

from components.manifests import function, kaniko, quota
from components.manifests.containers import Compute
from components.manifests.scan import ScanArgs
from components.settings.environment_defaults import CAPACITIES
from engine.kubernetes.readiness.wait_for import conditions
from tests.components.examples import BUILD, FUNCTION
from tests.components.manifest_assertions import at, that
from tests.components.pulumi_mocks import environment, environment_with

USES = ("requests.cpu", "requests.memory", "limits.cpu", "limits.memory")
BIG = Compute(cpu_requests=1000, memory_requests=4096, cpu_limits=8000, memory_limits=16384)
TRIGGERS = 23
TRIVY = ScanArgs(image="trivy")


def number(quantity):
    """Return millicores, mebibytes or a count."""
    return int(quantity.rstrip("mMi"))


def hard(name="dev", **options):
    limits = quota.resource_quota("ns", CAPACITIES[name], TRIGGERS, **options)["spec"]["hard"]
    return {key: number(quantity) for key, quantity in limits.items()}


def pod_resources(job_or_service):
    """Return the pod's total requests and limits, in the order of USES."""
    pod = job_or_service["spec"]["template"]["spec"]
    resources = [each["resources"] for each in (*pod.get("initContainers", ()), *pod["containers"])]
    return [sum(number(at(each, *use.split("."))) for each in resources) for use in USES]


@pytest.mark.parametrize(
    ("name", "uses", "counts"),
    [
        ("dev", [10350, 18752, 58000, 54048], [85, 2, 20]),
        ("stg", [21700, 40192, 108500, 111008], [155, 5, 50]),
        ("prd", [46700, 88320, 206500, 234144], [270, 10, 100]),
    ],
)
def test_the_quota_of_each_environment(name, uses, counts):
    keys = (*USES, "pods", "persistentvolumeclaims", "count/services.serving.knative.dev")
    closed = {"services.loadbalancers": 0, "services.nodeports": 0}
    assert hard(name) == dict(zip(keys, uses + counts, strict=True)) | closed


@pytest.mark.parametrize(("name", "cores", "gib"), [("dev", 4, 8), ("stg", 8, 16), ("prd", 16, 32)])
def test_functions_keep_their_share_under_full_load(name, cores, gib):
    """The CPU limit also includes 300m per pod for queue-proxy startup."""
    capacity, build = CAPACITIES[name], pod_resources(kaniko.job(replace(BUILD, compiler="compiled-1")))
    platform = astuple(quota.platform_compute(capacity, TRIGGERS))
    taken = [own + one * capacity.builds for own, one in zip(platform, build, strict=True)]
    room = [hard(name)[use] - part for use, part in zip(USES, taken, strict=True)]
    assert room == [cores * 1000, gib * 1024, 2 * cores * 1000 + 300 * capacity.pods, 2 * gib * 1024]
    # Ten is a function's default max-scale; a pod is its container and Knative's queue-proxy.
    pod = map(sum, zip(pod_resources(function.knative_service(FUNCTION)), (25, 64, 500, 128), strict=True))
    assert all(10 * one <= left for one, left in zip(pod, room, strict=True))


@pytest.mark.parametrize(
    ("options", "of_build", "times", "pods"),
    [
        ({"executor": BIG}, {"executor": BIG}, 5, 0),
        ({"scanned": True}, {"scan": TRIVY}, 5 + 1, 1),
        ({"rescanned": True}, {"scan": TRIVY}, 1, 1),
    ],
)
def test_quota_grows_with_build_and_scan_resources(options, of_build, times, pods):
    bigger, usual = pod_resources(kaniko.job(replace(BUILD, **of_build))), pod_resources(kaniko.job(BUILD))
    for use, more, less in zip(USES, bigger, usual, strict=True):
        assert hard(**options)[use] - hard()[use] == times * (more - less)
    assert hard(**options)["pods"] - hard()["pods"] == pods


@pytest.mark.parametrize(
    ("keys", "pods"),
    [
        (
            {"rabbitmqManaged": "false"},
            52 + 20 + 5 + 1 + 10,
        ),  # warm instances, dispatchers, a scan, schedules
        ({"quotaPods": "7"}, 88 - 40 + 7 - 1 + 2),  # that example has no scan, but outcome callbacks
        ({"gitopsEnabled": "true"}, 88 + 8),
        ({"eventingDelivery": "amqp"}, 40 + 5 + 2 + 2 + 2 + 1 + 10),  # service, sink, consumer and schedules
        ({"eventingDelivery": "amqp", "environment": "prd"}, 200 + 20 + 11 + 3 + 3 + 1 + 10),
    ],
)
def test_quota_counts_environment_pods(keys, pods):
    assert environment_with(**keys)["quotas-quota"]["spec"]["hard"]["pods"] == str(pods)


def test_quota_includes_mesh_sidecars():
    plain = environment(tenantIsolation="false")["quotas-quota"]["spec"]["hard"]
    linkerd = environment_with(mesh="linkerd")["quotas-quota"]["spec"]["hard"]
    assert number(linkerd["limits.memory"]) == number(plain["limits.memory"]) + int(plain["pods"]) * 128
    istio = environment_with(mesh="istio", eventingDelivery="amqp")["quotas-quota"]["spec"]["hard"]
    assert (
        istio == environment(tenantIsolation="false", eventingDelivery="amqp")["quotas-quota"]["spec"]["hard"]
    )


def test_limit_range_defaults_and_maximum():
    assert environment().outputs["platform-quotas"] == {"quota_name": "knative-lambda-quota"}
    that(quota.limit_range("ns", BIG)).has("spec limits 0 max: {cpu: 8000m, memory: 16384Mi}")
    that(environment()["quotas-limits"]).has("""
        metadata name: knative-lambda-limits
        spec limits:
            - type: Container
              default: {cpu: 500m, memory: 128Mi}
              defaultRequest: {cpu: 25m, memory: 64Mi}
              max: {cpu: 4000m, memory: 4096Mi}
    """)


def test_new_stack_waits_until_the_quota_counts_functions():
    declared = environment()
    ((_, is_met),) = conditions(declared["quotas-quota"]["metadata"]["annotations"]["pulumi.com/waitFor"])

    assert not is_met({"status": {"used": {"pods": "0"}}})
    assert is_met({"status": {"used": {"count/services.serving.knative.dev": "0"}}})
    assert "platform-backing-knative-serving" in declared.depends_on("platform-quotas-quota")
    (build,) = declared.of_kind("Job")
    assert "platform-quotas-quota" not in declared.depends_on(build)
