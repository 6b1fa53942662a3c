"""The stack keys for queue-proxy's requests: what they change in a stack, and what they leave alone."""

from dataclasses import replace

import pytest

from components.manifests import function
from components.settings import SettingsError
from service.config.settings import read as read_service
from tests.components.examples import FUNCTION
from tests.components.manifest_assertions import variables
from tests.components.pulumi_mocks import environment, parse

CPU, MEMORY = "functionQueueProxyRequestsMillicores", "functionQueueProxyRequestsMib"
SMALL = {CPU: "5", MEMORY: "24"}
PREFIX = "queue.sidecar.serving.knative.dev/"


def read_variables(declared):
    container = declared.pod("service")["containers"][0]
    return {name: value for name, value in variables(container).items() if isinstance(value, str)}


def read_annotations(functions):
    service = function.knative_service(replace(FUNCTION, queue_proxy=functions.queue_proxy))
    annotations = service["spec"]["template"]["metadata"]["annotations"]
    return {name.removeprefix(PREFIX): text for name, text in annotations.items() if name.startswith(PREFIX)}


def test_stack_without_the_keys_has_no_variable_and_no_annotation():
    assert not [name for name in read_variables(environment()) if "QUEUE_PROXY" in name]
    assert read_annotations(parse().functions) == {}


@pytest.mark.parametrize(
    ("keys", "cpu", "memory"),
    [
        (SMALL | {"knativeManaged": "false"}, "5m", "24Mi"),
        ({CPU: "25"}, "25m", "64Mi"),
        ({MEMORY: "1"}, "25m", "1Mi"),
        ({CPU: "500", MEMORY: "128"}, "500m", "128Mi"),
    ],
)
def test_either_key_annotates_all_requests_and_limits(keys, cpu, memory):
    assert read_annotations(parse(**keys).functions) == {
        "cpu-resource-request": cpu,
        "memory-resource-request": memory,
        "cpu-resource-limit": "500m",
        "memory-resource-limit": "128Mi",
    }


def test_keys_reach_the_control_plane_but_not_knative_or_the_defaults_of_other_containers():
    before, after = environment(), environment(**SMALL)

    proxy = read_service(read_variables(after)).automation.functions.queue_proxy

    assert (proxy.cpu_requests, proxy.memory_requests) == (5, 24)
    for name in ("backing-knative-serving", "quotas-limits"):
        assert after[name]["spec"] == before[name]["spec"]


@pytest.mark.parametrize(
    ("keys", "cores", "gib"), [({}, 29, 51), (SMALL, 27, 47), ({CPU: "500", MEMORY: "128"}, 76, 57)]
)
def test_room_for_warm_instances_follows_the_keys(keys, cores, gib):
    capacity = parse(environment="prd", **keys).capacity

    assert (capacity.requests_cores, capacity.requests_gib) == (cores, gib)


@pytest.mark.parametrize(
    ("key", "value", "limit", "unit"),
    [
        (CPU, "501", 500, "millicores"),
        (CPU, "0", 500, "millicores"),
        (CPU, "5m", 500, "millicores"),
        (MEMORY, "129", 128, "MiB"),
    ],
)
def test_invalid_request_is_rejected_with_a_remedy(key, value, limit, unit):
    with pytest.raises(SettingsError) as caught:
        parse(**{key: value})

    (problem,) = caught.value.problems
    assert problem == (
        f"{key} is '{value}': expected an integer from 1 to {limit}, queue-proxy's limit in {unit}; "
        "set a number in that range, or remove the key"
    )
