"""What the control plane concludes from the pods of a failed node."""

from automation.adapters.kubernetes.pod_watch import trim
from automation.events.model import FunctionId
from automation.functions.node_failures import NodeFailures, assess_failures
from automation.functions.pod_status import REVISION_LABEL
from components.manifests.metadata import function_labels
from tests.automation.tables import cases

FUNCTION = FunctionId("tp1", "p1")


def define_pod(ready, containers_ready, *, reason="", minute=0, label=REVISION_LABEL, **metadata):
    metadata["labels"] = function_labels(FUNCTION.third_party_id, FUNCTION.parser_id, "function") | {
        label: "1"
    }
    metadata |= {"name": "pod", "creationTimestamp": f"2026-01-31T12:{minute:02}:00Z"}
    conditions = [
        {"type": "Ready", "status": str(ready), "reason": reason},
        {"type": "ContainersReady", "status": str(containers_ready)},
    ]
    status = {
        "conditions": conditions,
        "containerStatuses": [{"name": "function", "ready": containers_ready}],
    }
    return trim({"metadata": metadata, "spec": {"nodeName": "node2"}, "status": status})


READY, STARTING, LOST = define_pod(True, True), define_pod(False, False), define_pod(False, True)
EVICTED = define_pod(False, True, deletionTimestamp="2026-01-31T12:05:00Z")


@cases(
    only_instance=([LOST], True),
    replacement_starts=([EVICTED, STARTING], True),
    other_instance=([LOST, READY], False),
    replaced=([EVICTED, READY], False),
    scaled_to_zero=([EVICTED], False),
    later_cold_start=([EVICTED, define_pod(False, False, minute=6)], False),
    job=([define_pod(False, True, label="job-name")], False),
)
def test_function_is_down_until_it_has_another_instance(pods, is_down):
    assert assess_failures(pods) == NodeFailures(["node2"], {FUNCTION: "node2"} if is_down else {})


def test_other_unready_pods_do_not_blame_their_node():
    assert (
        assess_failures([STARTING, define_pod(False, True, reason="ReadinessGatesNotReady")])
        == NodeFailures()
    )


async def test_status_is_failing_and_commands_name_the_node(make, terminal):
    world, pods = make(), [LOST]
    world.specify(image="registry.test/other:1")
    world.ready()
    poller, run = world.automation.process_exits, await terminal(world)
    poller._pods = lambda function: pods

    async def read_output(command):
        poller.run_once(lambda: False)
        return " ".join("".join((await run(command))[1:]).split())

    listed = await read_output("ls")
    assert "failing" in listed
    assert "has no ready instance: its node node2 is not ready" in listed
    pods[:] = EVICTED, READY
    assert "failing" not in await read_output("ls")
    assert "the node node2 is not ready" in await read_output("doctor")
