"""Customers' functions with a new stack's defaults, and with Kubernetes' own scheduler, quotas and timers."""

import contextlib
import json
import secrets
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from components.manifests.containers import parse_millicores
from kn_lambda import ClientError, Pending, Unavailable
from tests.knative_install.conftest import DURABLE_SDK
from tests.knative_install.fleet import NAMESPACE, SECONDS, Fleet
from tests.support.waiting import eventually

pytestmark = pytest.mark.knative

WAITING = "WaitingForCapacity"
INSTANCE_MILLICORES = 120
QUOTA_BACKOFF_SECONDS = 170
"""After rejections for this long, a ReplicaSet waits more than two minutes for its next attempt."""
PARSER = """\
import os
import time


def handler(event):
    print("started", event, flush=True)
    if event.get("do") == "fill-tmp":
        os.posix_fallocate(os.open("/tmp/cache", os.O_CREAT | os.O_WRONLY), 0, 2100 * 2**20)
    time.sleep(event.get("seconds", 0))
    if event.get("do") == "allocate":
        return len(b"x" * 2**30)
    return os.environ.get("VERSION", "ok")
"""
WORKFLOW = """\
import os

from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration


@durable_execution
def handler(event, context):
    context.wait(Duration.from_seconds(45), name="pause")
    return os.environ["VERSION"]
"""


@pytest.fixture(scope="module")
def fleet(installation, server):
    fleet = Fleet(server)
    with fleet.receiving():
        yield fleet


@pytest.fixture
def tenant(fleet):
    name = f"t{secrets.token_hex(3)}"
    yield name
    for function in fleet.read(f"/functions?third_party_id={name}")["functions"]:
        fleet.client.delete(f"{name}/{function['parser_id']}")


def deploy(fleet, tenant, name="parser", timeout=SECONDS, **spec):
    fleet.client.deploy(f"{tenant}/{name}", PARSER, spec={"on": ["block.mined"], **spec}, timeout=timeout)
    return f"{tenant}/{name}"


def publish(fleet, tenant, **data):
    return fleet.client.publish("block.mined", data, tenant=tenant).id


def start_deployment(fleet, tenant, name="parser", **spec):
    with contextlib.suppress(Pending):
        deploy(fleet, tenant, name, timeout=0, **spec)


def read_traffic(fleet, tenant):
    """Return the percentages that Knative has applied, by the VERSION of each revision that exists."""
    versions = {
        revision["metadata"]["name"]: variable["value"]
        for revision in fleet.list_objects("revisions", tenant)
        for variable in revision["spec"]["containers"][0]["env"]
        if variable["name"] == "VERSION"
    }
    targets = fleet.list_objects("routes", tenant)[0]["status"]["traffic"]
    return [(versions.get(each["revisionName"]), each["percent"]) for each in targets if each.get("percent")]


def await_canary(fleet, tenant, stable):
    """Wait for a split of 90 to 10. Until then, the canary must never have more."""

    def read():
        traffic = read_traffic(fleet, tenant)
        assert sum(percent for version, percent in traffic if version == "canary") <= 10
        return traffic

    eventually(read, SECONDS, until=lambda traffic: traffic in [[(v, 90), ("canary", 10)] for v in stable])


def define_placeholder(fleet, instances):
    """Return a pod that leaves room for some instances. It holds its place without ever starting."""
    (node,) = fleet.server.call("/api/v1/nodes")["items"]
    requested = sum(
        parse_millicores(container.get("resources", {}).get("requests", {}).get("cpu", 0))
        for pod in fleet.server.call("/api/v1/pods?fieldSelector=status.phase=Running")["items"]
        for container in pod["spec"]["containers"]
    )
    rest = (
        parse_millicores(node["status"]["allocatable"]["cpu"]) - requested - instances * INSTANCE_MILLICORES
    )
    container = {"name": "none", "image": "localhost/none", "imagePullPolicy": "Never"}
    spec = {"containers": [container | {"resources": {"requests": {"cpu": f"{rest:.0f}m"}}}]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "full", "namespace": "default"},
        "spec": spec,
    }


def test_event_reaches_three_times_as_many_functions_as_fit(fleet, tenant):
    names = [deploy(fleet, tenant, f"parser{number}", timeoutSeconds=1) for number in range(6)]
    eventually(lambda: not fleet.list_instances(""), SECONDS)

    fleet.server.call("/api/v1/namespaces/default/pods", define_placeholder(fleet, instances=2))
    try:
        event = publish(fleet, tenant)
        eventually(fleet.read_conditions, 60, until=lambda found: "4 functions" in found.get(WAITING, ""))
        assert sum("Insufficient cpu" in fleet.read_conditions(name).get(WAITING, "") for name in names) == 4
        outcomes = fleet.await_outcomes(event, len(names), 2 * SECONDS)
    finally:
        fleet.server.delete("/api/v1/namespaces/default/pods/full?gracePeriodSeconds=0")

    assert sorted(f"{tenant}/{each['function']}" for each in outcomes if each["succeeded"]) == names
    eventually(
        lambda: [fleet.read_conditions(name) for name in names], 60, until=lambda found: not any(found)
    )


def test_events_and_rollouts_wait_for_a_full_quota(fleet, tenant):
    cold, changed = deploy(fleet, tenant, timeoutSeconds=1), deploy(fleet, tenant, "changed", on=[])
    fleet.kubectl("create", "quota", "operators-own", "--hard=pods=0")
    try:
        eventually(lambda: '"used"' in fleet.kubectl("get", "quota", "operators-own", "-ojson"), 60)
        fleet.kubectl("delete", "pods", f"--selector=third-party-id={tenant},parser-id=parser", "--now")
        event = publish(fleet, tenant)
        with ThreadPoolExecutor() as pool:
            invocation = pool.submit(fleet.client.invoke, cold, {})
            with pytest.raises(Pending, match="waiting for capacity") as pending:
                deploy(fleet, tenant, "changed", timeout=50, on=[], env={"VERSION": "2"})
        with pytest.raises(Unavailable, match=r"waiting for capacity: .* quota is full"):
            invocation.result()
        assert "quota is full" in fleet.read_conditions(cold)[WAITING]
        assert "operators-own" in fleet.read_conditions()[WAITING]
        assert "operators-own" not in json.dumps(
            [fleet.read(f"/functions/{name}") for name in (cold, changed)]
        )
    finally:
        fleet.kubectl("delete", "quota", "operators-own")

    assert fleet.await_outcomes(event)[0]["succeeded"]
    assert fleet.client.wait(changed, pending.value.id).revision == 2


def test_waiting_functions_get_pods_once_a_quota_has_room(fleet, tenant):
    cold = deploy(fleet, tenant, timeoutSeconds=1)
    warm = deploy(fleet, tenant, "warm", on=[], scaling={"minReplicas": 2})

    def replace_quota(old, new):
        fleet.kubectl("create", "quota", new, "--hard=pods=0")
        eventually(lambda: '"used"' in fleet.kubectl("get", "quota", new, "-ojson"), 60)
        fleet.kubectl("delete", "quota", old, "--ignore-not-found")
        eventually(lambda: old not in fleet.read_conditions().get(WAITING, ""), 30)

    def count_rejections():
        revisions = fleet.list_objects("revisions", tenant)
        return sum("exceeded quota: quota-1," in json.dumps(each["status"]) for each in revisions)

    try:
        replace_quota("quota-0", "quota-1")
        pods = {pod["metadata"]["labels"]["parser-id"]: pod for pod in fleet.list_instances(tenant)}
        fleet.kubectl("delete", "pods", "--now", *(pod["metadata"]["name"] for pod in pods.values()))
        event = publish(fleet, tenant)
        eventually(lambda: count_rejections() == 2, 120)
        # The Revisions still name the first quota, so retries fail. The last one must wake an old ReplicaSet.
        replace_quota("quota-1", "quota-2")
        time.sleep(QUOTA_BACKOFF_SECONDS)
        assert len(fleet.list_objects("replicasets", tenant)) == 2 * 3

        fleet.kubectl("patch", "quota", "quota-2", '--patch={"spec": {"hard": {"pods": "1000"}}}')

        eventually(lambda: len(fleet.list_instances(tenant)) >= 3, 120)
        assert fleet.await_outcomes(event)[0]["succeeded"]
        eventually(lambda: not any(map(fleet.read_conditions, (cold, warm))), 120)
        assert WAITING not in fleet.read_conditions()
    finally:
        fleet.kubectl("delete", "quota", "quota-1", "quota-2", "--ignore-not-found")


def test_canary_keeps_its_share_just_after_another_deployment(fleet, tenant):
    name = deploy(fleet, tenant, env={"VERSION": "1"})
    (configuration,) = fleet.list_objects("configurations", tenant)
    path = f"/apis/serving.knative.dev/v1/namespaces/{NAMESPACE}/configurations/"
    path += configuration["metadata"]["name"]

    start_deployment(fleet, tenant, env={"VERSION": "2"})
    deadline, ready = time.monotonic() + SECONDS, configuration["status"]["latestReadyRevisionName"]
    while fleet.server.call(path)["status"]["latestReadyRevisionName"] == ready:
        assert time.monotonic() < deadline
        time.sleep(0.05)  # The control plane records the switch within half a second.
    start_deployment(fleet, tenant, env={"VERSION": "canary"}, rollout={"percent": 10})

    await_canary(fleet, tenant, stable="12")
    assert [fleet.client.invoke(name, {}) for _ in range(20)].count("canary") < 12


def test_canary_keeps_its_stable_revision_even_if_someone_deletes_it(fleet, tenant):
    deploy(fleet, tenant, env={"VERSION": "1"})
    name = deploy(fleet, tenant, env={"VERSION": "2"})
    stable = fleet.list_objects("configurations", tenant)[0]["status"]["latestReadyRevisionName"]
    start_deployment(fleet, tenant, env={"VERSION": "canary"}, rollout={"percent": 10})
    await_canary(fleet, tenant, stable="2")

    eventually(lambda: len(fleet.list_objects("revisions", tenant)) == 2, 240)
    assert read_traffic(fleet, tenant) == [("2", 90), ("canary", 10)]

    fleet.kubectl("delete", "revision", stable)

    await_canary(fleet, tenant, stable="2")
    assert [fleet.client.invoke(name, {}) for _ in range(20)].count("canary") < 12


def test_function_that_is_deployed_again_is_reached_at_its_new_address(fleet, tenant):
    for version in "12":
        name = deploy(fleet, tenant, env={"VERSION": version})

        assert fleet.client.invoke(name, {}) == version
        assert fleet.await_outcomes(publish(fleet, tenant), seconds=60)[0]["result"] == version

        fleet.client.delete(name)
        eventually(lambda: not fleet.list_objects("ksvc,services", tenant), 120)


@pytest.mark.parametrize("program", ["knative-lambda-builder", "knative-lambda-consumer"])
def test_names_of_services_are_resolved_without_search_domains(fleet, program):
    pods = json.loads(fleet.kubectl("get", "pods", "-ojson"))["items"]
    configurations = [pod["spec"]["dnsConfig"] for pod in pods if pod["metadata"]["name"].startswith(program)]

    assert configurations
    assert all({"name": "ndots", "value": "4"} in each["options"] for each in configurations)


def test_stack_keys_set_the_requests_of_queue_proxy(fleet, tenant):
    deploy(fleet, tenant, scaling={"minReplicas": 1})

    (pod,) = fleet.list_instances(tenant)
    (proxy,) = (each for each in pod["spec"]["containers"] if each["name"] == "queue-proxy")
    assert proxy["resources"] == {
        "requests": {"cpu": "20m", "memory": "48Mi"},
        "limits": {"cpu": "500m", "memory": "128Mi"},
    }


@pytest.mark.parametrize("minutes", [2])
def test_slow_events_do_not_fail_healthy_invocations(fleet, tenant, minutes):
    name, invocations = deploy(fleet, tenant, timeoutSeconds=3), []

    def invoke():
        try:
            return fleet.client.invoke(name, {})
        except ClientError as error:
            return str(error)

    with ThreadPoolExecutor(16) as pool:
        for step in range(30 * minutes):
            if step % 30 == 0:
                publish(fleet, tenant, seconds=20)
            invocations.append(pool.submit(invoke))
            time.sleep(2)

    failures = [result for each in invocations if (result := each.result()) != "ok"]
    statuses = [each for pod in fleet.list_instances(tenant) for each in pod["status"]["containerStatuses"]]
    assert len(failures) <= 0.05 * len(invocations), failures
    assert sum(status["restartCount"] for status in statuses) > 5  # With backoff, that takes five minutes.


def test_only_the_event_that_exhausts_the_memory_fails(fleet, tenant):
    name = deploy(fleet, tenant, scaling={"maxReplicas": 1})
    fatal = publish(fleet, tenant, do="allocate", seconds=1)
    healthy = [publish(fleet, tenant, seconds=3) for _ in range(4)]

    assert [fleet.await_outcomes(event)[0]["succeeded"] for event in healthy] == [True] * 4
    (outcome,) = fleet.await_outcomes(fatal, seconds=150)
    (run,) = (run for run in fleet.client.list_runs(name) if run["event"]["id"] == fatal)
    for message in (outcome["error"]["message"], run["error"]["message"]):
        assert "out of memory (limit 512Mi)" in message
    # The first container can exit before its pod's log is polled for the first time.
    eventually(
        lambda: sum("allocate" in line["text"] for line in fleet.client.get_logs(name, tail=500)) >= 5, 60
    )


def test_eviction_is_named_in_the_outcome_the_run_and_the_status(fleet, tenant):
    name = deploy(fleet, tenant, timeoutSeconds=300, retries={"attempts": 1})

    (outcome,) = fleet.await_outcomes(publish(fleet, tenant, do="fill-tmp", seconds=280))

    reason = "evicted, because /tmp exceeded its limit of 2Gi"
    assert reason in outcome["error"]["message"]
    assert [reason in run["error"]["message"] for run in fleet.client.list_runs(name)] == [True]
    eventually(lambda: reason in fleet.read_conditions(name).get("CallsFailed", ""), 60)


def test_old_revisions_are_collected_without_failing_a_request(fleet, tenant):
    name = deploy(fleet, tenant, timeoutSeconds=90, retries={"attempts": 1}, env={"VERSION": "1"})
    in_flight = publish(fleet, tenant, seconds=60)
    eventually(lambda: any("started" in line["text"] for line in fleet.client.get_logs(name)), 60)

    for version in "234":
        deploy(fleet, tenant, env={"VERSION": version})

    assert fleet.await_outcomes(in_flight)[0]["result"] == "1"
    kinds = set(fleet.kubectl("api-resources", "--namespaced", "--verbs=list", "-oname").split())
    kinds -= {"events", "events.events.k8s.io", "pods", "jobs.batch"}
    prefix = fleet.list_objects("ksvc", tenant)[0]["metadata"]["name"]
    eventually(
        lambda: [each for each in fleet.kubectl("get", ",".join(kinds), "-oname").split() if prefix in each],
        240,  # A revision stays for its timeout.
        until=lambda objects: len(objects) <= 25,
    )
    assert len(fleet.list_objects("revisions", tenant)) == 1
    fleet.client.rollback(name)
    assert fleet.client.invoke(name, {}) == "3"


def test_suspension_stops_the_code_and_a_durable_run_continues_on_its_revision(fleet, tenant):
    scaling = {"minReplicas": 1, "scaleDownDelaySeconds": 3600, "keepWarmSeconds": 3600}
    parser, flow = deploy(fleet, tenant, scaling=scaling), f"{tenant}/flow"
    files, spec = (
        {"handler.py": WORKFLOW, "requirements.txt": DURABLE_SDK},
        {"on": ["order.paid"], "durable": {}},
    )
    fleet.client.deploy(flow, files, spec=spec | {"env": {"VERSION": "1"}})
    run = fleet.client.publish("order.paid", {}, tenant=tenant).id
    eventually(lambda: fleet.client.list_runs(flow), 60)
    fleet.client.deploy(flow, files, spec=spec | {"env": {"VERSION": "2"}})

    fleet.client.set_tenant(tenant, suspended=True)
    try:
        eventually(lambda: not fleet.list_instances(tenant), 150)
    finally:
        fleet.client.set_tenant(tenant, suspended=False)

    assert fleet.await_outcomes(run)[0]["result"] == "1"
    assert fleet.await_outcomes(publish(fleet, tenant))[0]["succeeded"]
    assert fleet.client.invoke(parser, {}) == "ok"
