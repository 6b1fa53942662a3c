"""The doctor warns if warm instances could keep a function from scaling out."""

from dataclasses import replace

import pytest

from components.manifests import quota
from components.manifests.function import knative_service
from components.manifests.knative import QUEUE_PROXY
from doctor import warm_instances
from tests.components.examples import FUNCTION as ARGS
from tests.components.pulumi_mocks import parse
from tests.doctor.test_checks import FUNCTION, cluster, format_findings, make_object, pod

ROOMY = {
    "pods": "99",
    "requests.cpu": "99",
    "limits.cpu": "99",
    "requests.memory": "99Gi",
    "limits.memory": "99Gi",
}


def make_services(count, **fields):
    args = replace(ARGS, **{"keep_warm_seconds": 300} | fields)
    return [knative_service(replace(args, function_name=f"web-{index}")) for index in range(count)]


def check(hard, services, pods=()):
    manifest = make_object(f"own/{quota.QUOTA}", ("v1", "ResourceQuota"), {"hard": ROOMY | hard})
    return format_findings(warm_instances.check(cluster(FUNCTION, services=services, pods=pods), [manifest]))


def test_default_quota_of_a_new_stack_has_room():
    capacity = parse(environment="dev").capacity
    hard = quota.resource_quota("own", capacity, 0)["spec"]["hard"]

    assert check(hard, make_services(capacity.functions, limits=("1", "512Mi"))).startswith("ok: ")


@pytest.mark.parametrize(
    ("resource", "enough", "too_little", "remedy"),
    [
        ("pods", "14", "12", "quotaPods by at least 2"),
        ("requests.cpu", "1750m", "1749m", "quotaRequestsCores by at least 1"),
        ("limits.cpu", "21", "18", "quotaLimitsCores by at least 3"),
        ("requests.memory", "2688Mi", "2687Mi", "quotaRequestsGib by at least 1"),
        ("limits.memory", "8960Mi", "7Gi", "quotaLimitsGib by at least 2"),
    ],
)
def test_four_warm_instances_must_fit_next_to_ten_busy_ones(resource, enough, too_little, remedy):
    assert check({resource: enough}, make_services(5)).startswith("ok: ")
    assert check({resource: too_little}, make_services(5)) == (
        f"note: they can use so much of the quota's {resource} that web-0 cannot scale out fully → "
        f"raise {remedy}, or keep fewer functions warm"
    )


def test_only_running_pods_of_the_platform_reduce_the_room():
    ignored = [pod("other"), pod("own", "Succeeded"), pod("own", labels={"serving.knative.dev/service": "a"})]

    assert check({"pods": "14"}, make_services(5), ignored).startswith("ok: ")
    assert "quotaPods by at least 1" in check({"pods": "14"}, make_services(5), [pod("own")])


def test_quota_that_is_too_small_anyway_is_not_blamed_on_warm_instances():
    assert check({"pods": "3"}, make_services(1)).startswith("ok: ")


@pytest.mark.parametrize("fields", [{"keep_warm_seconds": 0}, {"min_scale": 1}])
def test_nothing_is_reported_without_warm_instances(fields):
    assert check({"pods": "3"}, make_services(5, **fields)) == ""


def test_each_function_counts_with_its_own_queue_proxy():
    proxy = replace(QUEUE_PROXY, cpu_requests=5)
    small, old = make_services(5, queue_proxy=proxy), make_services(1)

    assert check({"requests.cpu": "1470m"}, small).startswith("ok: ")
    assert "quotaRequestsCores" in check({"requests.cpu": "1469m"}, small)
    assert "quotaRequestsCores" in check({"requests.cpu": "1470m"}, [*old, *small[1:]])
