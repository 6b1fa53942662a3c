"""The stack keys that make cold starts shorter and rarer, and the quota for warm instances."""

from dataclasses import replace

import pytest

from components.manifests import function, job_run, kaniko, quota, replay_test, schedule
from components.settings import SettingsError
from components.settings.environment_defaults import CAPACITIES
from service.config.settings import read as read_service
from tests.components.examples import BUILD, FUNCTION
from tests.components.manifest_assertions import variables
from tests.components.manifests.test_function import RUN
from tests.components.pulumi_mocks import environment, parse
from tests.components.test_quota import USES, number, pod_resources

NEVER_WARM = {"functionKeepWarmSeconds": "0"}
INSTANCE = (125, 192, 1500, 640, 1)
"""What a default function's container and queue-proxy use of USES, and of the pods."""


def read_quota(capacity, **options):
    hard = quota.resource_quota("ns", capacity, 0, **options)["spec"]["hard"]
    return [number(hard[resource]) for resource in (*USES, "pods")]


def count_instances(capacity, instance):
    """Return how many instances fit while the platform and all builds use their shares."""
    empty = replace(capacity, pods=0, requests_cores=0, requests_gib=0, limits_cores=0, limits_gib=0)
    amounts = zip(read_quota(capacity), read_quota(empty), instance, strict=True)
    return min((total - others) // size for total, others, size in amounts)


def read_cpu(workload, name):
    pod = workload["spec"]["template"]["spec"]
    (resources,) = (
        container["resources"]
        for container in (*pod.get("initContainers", ()), *pod["containers"])
        if container["name"] == name
    )
    return resources["requests"]["cpu"], resources["limits"]["cpu"]


@pytest.mark.parametrize("name", CAPACITIES)
@pytest.mark.parametrize("keys", [{}, {"quotaFunctions": "1000"}])
def test_busy_functions_keep_their_room_while_every_function_is_warm(name, keys):
    cold, warm = (parse(environment=name, **keys, **added).capacity for added in (NEVER_WARM, {}))

    assert count_instances(warm, INSTANCE) - warm.functions >= count_instances(cold, INSTANCE) >= 10


@pytest.mark.parametrize("name", CAPACITIES)
@pytest.mark.parametrize("millicores", [500, 1000, 4000])
def test_higher_limit_does_not_lower_the_number_of_instances(name, millicores):
    capacity = parse(environment=name, functionLimitsMillicores=str(millicores), **NEVER_WARM).capacity

    assert count_instances(capacity, (125, 192, millicores + 500, 640, 1)) == CAPACITIES[name].pods
    assert capacity.requests_cores == CAPACITIES[name].requests_cores


def test_quota_of_a_new_production_stack():
    capacity = parse(environment="prd").capacity

    assert (capacity.pods, capacity.requests_cores, capacity.requests_gib) == (200, 29, 51)
    assert (capacity.limits_cores, capacity.limits_gib) == (240, 127)


def test_operators_quota_is_not_raised():
    capacity = parse(environment="dev", quotaPods="25", quotaLimitsCores="9").capacity

    assert (capacity.pods, capacity.limits_cores) == (25, 9)


def test_requests_are_compared_with_the_raised_limits():
    assert parse(environment="dev", quotaRequestsCores="20").capacity.requests_cores == 20
    with pytest.raises(SettingsError, match="quotaRequestsCores is 20 and quotaLimitsCores is 9"):
        parse(environment="dev", quotaRequestsCores="20", quotaLimitsCores="9")


def test_quota_covers_the_raised_limits_of_builds_and_schedules():
    usual, raised = (replace(CAPACITIES["dev"], helper_millicores=millicores) for millicores in (0, 1000))
    build = replace(BUILD, compiler="compiled-1")
    pods = [pod_resources(kaniko.job(replace(build, helper_millicores=limit)))[2] for limit in (0, 1000)]

    added = read_quota(raised, consumers=1)[2] - read_quota(usual, consumers=1)[2]

    assert added == usual.builds * (pods[1] - pods[0]) + schedule.RESERVED_PODS * 500


@pytest.mark.parametrize(
    ("millicores", "limits"), [(0, ["100m", "500m", "500m", "100m", "500m"]), (1000, ["1000m"] * 5)]
)
def test_helpers_get_higher_limits_and_the_same_requests(millicores, limits):
    args = replace(FUNCTION, helper_millicores=millicores)
    scheduled = replace(args, schedules=(("nightly", "0 4 * * *", "", "null"),), schedule_image="monitor")
    test = replay_test.ReplayTestArgs(name="test", old=args, new=args, monitor_image="monitor")
    build = kaniko.job(replace(BUILD, compiler="compiled-1", helper_millicores=millicores))

    found = [
        read_cpu(job_run.job(replace(RUN, function=args)), job_run.CALLER),
        read_cpu(schedule.schedule_objects(scheduled)["cronjob-nightly"]["spec"]["jobTemplate"], "sender"),
        read_cpu(replay_test.job(test), replay_test.CALLER),
        read_cpu(build, kaniko.MONITOR),
        read_cpu(build, kaniko.KEEPER),
    ]

    assert found == list(zip(["10m", "10m", "50m", "100m", "50m"], limits, strict=True))


@pytest.mark.parametrize(
    ("keys", "expected"),
    [({}, ("1", 1000, 300)), ({**NEVER_WARM, "functionLimitsMillicores": "500"}, ("500m", 500, 0))],
)
def test_keys_reach_the_control_plane(keys, expected):
    container = environment(**keys).pod("service")["containers"][0]
    names = {name: value for name, value in variables(container).items() if isinstance(value, str)}

    functions = read_service(names).automation.functions

    assert (functions.cpu_limit, functions.helper_millicores, functions.keep_warm_seconds) == expected


def test_activator_probes_often():
    new = environment()["backing-knative-serving"]["spec"]

    frequency = {"container": "activator", "envVars": [{"name": "PROBE_FREQUENCY", "value": "50ms"}]}
    changed = [workload for workload in new["workloads"] if workload.keys() != {"name", "resources"}]
    assert changed == [{"name": "activator", "env": [frequency]}]


def test_function_without_a_volume_can_write_to_its_root_but_its_jobs_cannot():
    args = replace(FUNCTION, tmp_volume=False)

    pod = function.knative_service(args)["spec"]["template"]["spec"]

    (container,) = pod["containers"]
    assert ("volumes" in pod, "volumeMounts" in container) == (False, False)
    usual = function.container(FUNCTION)["securityContext"]
    assert container["securityContext"] == usual | {"readOnlyRootFilesystem": False}
    assert job_run.job(replace(RUN, function=args)) == job_run.job(RUN)
