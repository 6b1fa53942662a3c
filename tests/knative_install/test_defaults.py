"""`kn-lambda env up` with its defaults: Triggers, tenant isolation, TLS and in-cluster stores.

conftest.py lists what differs from a user's installation. It destroys the environment with its functions.
"""

import json
import re
import secrets
from pathlib import Path

import pytest

from components.constants.knative_versions import PINNED_VERSION, load_releases
from components.settings.delivery import EVENT_TYPES
from tests.knative.releases import EVENTING_RABBITMQ_FOLDER
from tests.knative_install.conftest import DURABLE_SDK
from tests.support.waiting import eventually

NEEDS_TRIGGERS = pytest.mark.skipif(
    not (EVENTING_RABBITMQ_FOLDER / "rabbitmq-broker.yaml").exists(),
    reason="EVENTING_RABBITMQ names no folder with `rabbitmq-broker.yaml` of eventing-rabbitmq",
)
pytestmark = [pytest.mark.knative, NEEDS_TRIGGERS]

NAMESPACE = "knative-lambda-dev"
SECONDS = 240
PROBE = """\
received = []


def handler(event, context):
    if event.get("do") == "list":
        return received
    received.append([context.event.type, event["marker"]])
    if event.get("do") == "emit":
        context.emit("probe.emitted", {"marker": event["marker"]})
    if event.get("do") == "reject-once" and received.count(received[-1]) == 1:
        raise ValueError(event["marker"])
    return "done"
"""
WORKFLOW = """\
import json

from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration


@durable_execution
def handler(event, context):
    context.wait(Duration.from_seconds(2), name="pause")
    return json.loads(context.wait_for_callback(lambda callback, _: None, name="approval"))
"""


@pytest.fixture(scope="session")
def chosen_keys():
    return {}


@pytest.fixture(scope="module")
def list_received(workstation, installation):
    """Deploys the function `probe`. Returns a function that lists the types of its events with a marker."""
    spec = {
        "on": ["probe.*"],
        "schedules": [{"name": "often", "schedule": "*/20 * * * * *", "payload": {"marker": "tick"}}],
        "scaling": {"minReplicas": 1, "maxReplicas": 1},  # It keeps the events in memory.
    }
    workstation.deploy("probe", spec, {"handler.py": PROBE})

    def list_types(marker):
        received = workstation.query("invoke", "probe", '{"do": "list"}')
        return [event_type for event_type, found in received if found == marker]

    return list_types


@pytest.fixture(scope="module")
def workflow(workstation, installation):
    """The name of a durable function. Its dependency needs a build by Kaniko."""
    spec = {"on": ["order.placed"], "durable": {}}
    workstation.deploy("order", spec, {"handler.py": WORKFLOW, "requirements.txt": DURABLE_SDK})
    return "order"


@pytest.fixture
def marker():
    return secrets.token_hex(4)


def list_items(server, path):
    return server.call(path)["items"]


def test_one_command_ends_with_a_response(installation, empty_cluster):
    assert re.findall(r"^ok +(\w+)", installation, re.M)[-6:] == [
        "deploy",
        "invoke",
        "event",
        "logs",
        "network",
        "delete",
    ]
    for part in ("serving", "eventing"):
        (installed,) = list_items(empty_cluster, f"/apis/operator.knative.dev/v1beta1/knative{part}s")
        assert installed["status"]["version"] == load_releases()[PINNED_VERSION][part].version
    control_plane = empty_cluster.call(
        f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/knative-lambda-builder"
    )
    image = control_plane["spec"]["template"]["spec"]["containers"][0]["image"]
    assert re.fullmatch(r"localhost:5001/\S+@sha256:[0-9a-f]{64}", image)


def test_only_what_is_used_runs(installation, empty_cluster):
    workloads = [
        *list_items(empty_cluster, "/apis/apps/v1/namespaces/knative-eventing/deployments"),
        *list_items(empty_cluster, "/apis/apps/v1/namespaces/knative-eventing/statefulsets"),
    ]
    running = {item["metadata"]["name"] for item in workloads if item["spec"]["replicas"]}
    assert running - {"pingsource-mt-adapter"} == {
        "eventing-controller",
        "eventing-webhook",
        "rabbitmq-broker-controller",
        "rabbitmq-broker-webhook",
    }
    own = "labelSelector=app.kubernetes.io/component=trigger"
    assert len(list_items(empty_cluster, f"/apis/eventing.knative.dev/v1/triggers?{own}")) == 4


def test_each_event_type_is_bound_to_the_queue_of_a_trigger(installation, empty_cluster):
    """The stack derives the names that eventing-rabbitmq gives to its exchange and queues."""
    bindings = list_items(empty_cluster, f"/apis/rabbitmq.com/v1beta1/namespaces/{NAMESPACE}/bindings")
    by_owner = {"Trigger": set(), "Broker": set()}
    types = set()
    for binding in bindings:
        spec = binding["spec"]
        if re.search(r"\.knative-lambda-(commands|invocations)\.", spec["destination"]):
            assert binding["status"]["conditions"][0]["status"] == "True"
            by_owner[binding["metadata"]["ownerReferences"][0]["kind"]].add(
                (spec["source"], spec["destination"])
            )
            types.add(spec["arguments"]["type"])
    assert by_owner["Broker"] == by_owner["Trigger"]
    assert types == set(EVENT_TYPES)


def test_base_images_arrive_through_the_registry_proxy(workstation, workflow):
    log = workstation.run("build", "logs", workflow)

    assert "Retrieving image" in log
    assert "WARN" not in log


def test_asynchronous_invocation(workstation, list_received, marker):
    workstation.run("invoke", "probe", json.dumps({"marker": marker}), "--async")

    assert len(eventually(lambda: list_received(marker), SECONDS)) == 1


def test_emitted_event(workstation, list_received, marker):
    workstation.run("send", "probe.sent", json.dumps({"do": "emit", "marker": marker}))

    eventually(lambda: list_received(marker) == ["probe.sent", "probe.emitted"], SECONDS)


def test_schedule(list_received):
    eventually(lambda: list_received("tick"), SECONDS)


def test_dead_letter_is_replayed(workstation, list_received, marker):
    workstation.run("send", "probe.sent", json.dumps({"do": "reject-once", "marker": marker}))

    (letter,) = eventually(lambda: workstation.query("dlq", "ls", "--output=json"), SECONDS)
    assert marker in workstation.run("dlq", "show", letter["id"])
    workstation.run("dlq", "replay", letter["id"])
    eventually(lambda: len(list_received(marker)) == 2, SECONDS)


def test_trigger_with_its_own_retries_has_dead_letters(workstation, installation):
    spec = {"on": ["twice.sent"], "retries": {"errors": "all", "attempts": 2}}
    workstation.deploy("twice", spec, {"handler.py": "def handler(event):\n    raise ConnectionError\n"})

    workstation.run("send", "twice.sent", "{}")

    eventually(lambda: "default/twice" in workstation.run("dlq", "ls"), SECONDS)
    workstation.run("dlq", "purge", "--yes")
    workstation.run("delete", "twice", "--yes")


def test_durable_run(workstation, workflow):
    def find_runs(state):
        return [
            run for run in workstation.query("runs", "ls", workflow, "--output=json") if run["state"] == state
        ]

    workstation.run("send", "order.placed", "{}")

    (run,) = eventually(lambda: find_runs("waiting"), SECONDS)
    eventually(lambda: "approval" in workstation.run("runs", "show", run["id"]), SECONDS)
    workstation.run("runs", "callback", run["id"], "approval", '{"by": "Ada"}')
    eventually(lambda: find_runs("succeeded"), SECONDS)


def test_refresh_finds_no_change(workstation, list_received):
    output = workstation.run("env", "up", "--yes", "--skip-test", "--refresh", "--expect-no-changes")

    assert "The environment is ready" in output
    workstation.run("env", "doctor")


def test_backup_restores_functions_after_the_loss_of_both_volumes(
    workstation, list_received, empty_cluster, marker, tmp_path
):
    backup = str(workstation.home / "backup")
    workstation.run("env", "backup", backup)
    lose_stores(empty_cluster, tmp_path)

    output = workstation.run("env", "restore", "--from", backup, "--yes")

    assert "The control plane's image is built again" in output
    workstation.run("invoke", "probe", json.dumps({"marker": marker}), "--async")
    eventually(lambda: list_received(marker), SECONDS)


def lose_stores(server, trash):
    """Empty both volumes, and restart the pods that used them or have cached their content."""
    for volume in list_items(server, "/api/v1/persistentvolumes"):
        if volume["spec"].get("claimRef", {}).get("namespace") == f"{NAMESPACE}-stores":
            for entry in Path(volume["spec"]["hostPath"]["path"]).iterdir():
                # A recursive deletion fails if the pod writes a file meanwhile.
                entry.rename(trash / f"{volume['metadata']['name']}-{entry.name}")
    for namespace, selector in (
        (f"{NAMESPACE}-stores", ""),
        (NAMESPACE, "app.kubernetes.io/component=service"),
    ):
        pods = f"/api/v1/namespaces/{namespace}/pods"
        for pod in list_items(server, f"{pods}?labelSelector={selector}"):
            server.delete(f"{pods}/{pod['metadata']['name']}")
