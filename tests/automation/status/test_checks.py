"""Background checks of dependencies, network policies, RabbitMQ objects and function health."""

import socket
import threading
import time
from types import SimpleNamespace
from unittest.mock import DEFAULT, MagicMock

import pytest

from automation.adapters.kubernetes.api_server import KubernetesApiServer
from automation.invocations.process_exits import ProcessExits
from automation.repair.topology_retries import TopologyRetries
from automation.runs.record import FAILED, FAILURE_RESPONSE, SUCCEEDED, Entry, TriggeringEvent
from automation.runs.store import RunStore
from automation.status.health_monitor import HealthMonitor
from automation.status.network_policy_check import NetworkPolicyCheck
from automation.status.readiness_checks import ReadinessChecks
from tests.automation.conftest import Clock
from tests.automation.factories import FUNCTION, NOW, at
from tests.automation.memory_stores import MemoryObjects, MemoryScanCursor
from tests.automation.tables import cases


@pytest.mark.virtual_clock
async def test_hanging_dependency_does_not_block_others():
    dependencies = ReadinessChecks({"storage": (back := threading.Event()).wait, "state": lambda: None})
    try:
        for _ in range(41):  # more often than the event loop has threads
            unavailable = await dependencies.states()
    finally:
        back.set()
    assert unavailable == {"storage": "no response within 2.5 seconds", "state": "ok"}
    assert await dependencies.states() == {"storage": "ok", "state": "ok"}
    dependencies.close()


@pytest.mark.virtual_clock
@cases(
    open=({5672: DEFAULT, 15672: DEFAULT}, 10, "ignored"),
    dropped=({5672: DEFAULT, 15672: TimeoutError}, 10, "enforced"),
    rejected=({5672: DEFAULT, 15672: ConnectionRefusedError}, 10, "enforced"),
    nobody_listens=({5672: ConnectionRefusedError}, 10, ""),
    unreachable=({5672: TimeoutError}, 10, ""),
    no_such_name=({5672: socket.gaierror}, 10, ""),
    too_early=({}, 0, ""),
)
def test_detects_network_policy_enforcement(ports, seconds, seen, monkeypatch):
    cursor, connect = MemoryScanCursor(), MagicMock(side_effect=ports.values())
    check = NetworkPolicyCheck("http://rabbitmq.test:15672", cursor, Clock(), lambda: False)
    monkeypatch.setattr(socket, "create_connection", connect)
    time.sleep(seconds)
    assert (check.run_once(), cursor.position().last) == (bool(seen), seen)
    assert [call.args[0] for call in connect.call_args_list] == [("rabbitmq.test", port) for port in ports]
    assert check.next_interval() == {"": 10, "ignored": 60, "enforced": None}[seen]


def test_ipv6_cluster_on_eks_ignores_policies_without_a_probe(monkeypatch):
    cursor = MemoryScanCursor()
    monkeypatch.setattr(socket, "create_connection", connect := MagicMock())
    check = NetworkPolicyCheck("http://rabbitmq.test:15672", cursor, Clock(), lambda: True)
    assert (check.run_once(), cursor.position().last, connect.called) == (1, "ignored", False)


@cases(
    ("https://[fd12::1]:443", "v1.35.2-eks-f69f56f", True),
    ("https://10.100.0.1:443", "v1.35.2-eks-f69f56f", False),
    ("https://[fd12::1]:443", "v1.35.2", False),
)
def test_recognizes_an_ipv6_cluster_on_eks(url, version, expected, monkeypatch):
    client = MagicMock(
        **{"connection.url": url, "get.side_effect": {"/version": {"gitVersion": version}}.get}
    )
    monkeypatch.setattr("automation.adapters.kubernetes.client.Client", lambda _: client)
    assert KubernetesApiServer(MagicMock()).is_ipv6_eks() is expected


@cases(
    at_rest=(["", "late"], "all?"),
    at_the_start=(["theirs", ""], "all? theirs all?"),
    a_new_rabbitmq=(["", "ours theirs", "theirs", "", ""], "all? ours all? theirs all?"),
)
def test_redeclares_own_topology_first(rounds, done):
    def undeclared(*, ours):
        did.extend([] if ours else ["all?"])
        return [name for name in missing.split() if (name == "ours") == ours]

    retries = TopologyRetries(SimpleNamespace(undeclared=undeclared, retry_declaration=(did := []).append))
    for missing in rounds:  # noqa: B007 - `undeclared` reads it
        retries.run_once()
    assert " ".join(did) == done


READY = {"third_party_id": "tp1", "parser_id": "parser1", "phase": "ready", "revision": 2, "desired_at": None}


def run_survey(summary, entries=(), pods=(), deployed=(FUNCTION,), rounds=3):
    """Returns the survey result for one function with this summary. None means it has no stack."""
    summaries = [] if summary is None else [READY | status_with() | summary]
    runs, ends = RunStore(MemoryObjects(), lambda: NOW), ProcessExits(lambda function: pods)
    runs.add(entries)
    ends.wait(FUNCTION, NOW, 0)
    seen = SimpleNamespace(
        recent_summaries=lambda: summaries, list_stacks=list, list_functions=lambda: deployed
    )
    troubles = HealthMonitor(
        runs=runs, function_list=seen, stacks=seen, services=seen, clock=lambda: NOW, process_exits=ends
    )
    for _ in range(rounds):
        troubles.survey()
    troubles.count_failed_invocations()
    runs.close()
    return troubles


def status_with(*reasons):
    return {"status": {"conditions": [{"reason": reason} for reason in reasons]}}


def invocation(event="a", kind=FAILED, minutes=1, **fields):
    values = {"code": "TIMEOUT_ERROR", "revision": 2, "at": at(-60 * minutes), **fields}
    return Entry(
        kind=kind, function=FUNCTION, event=TriggeringEvent(id=event, source="s", type="t"), **values
    )


def terminated_pod(minutes):
    state = {"terminated": {"exitCode": 137, "finishedAt": at(-60 * minutes).isoformat()}}
    status = {"containerStatuses": [{"name": "function", "state": state}]}
    return {"metadata": {"labels": {"serving.knative.dev/service": FUNCTION.name}}, "status": status}


@cases(
    each_call=({}, [invocation(), invocation("b", more=5)], [], 7),
    an_event_with_its_tries=({}, [invocation(minutes=3), invocation(minutes=2), invocation()], [], 1),
    its_process_logged_nothing=({}, [invocation(kind=FAILURE_RESPONSE, revision=None)], [], 1),
    ends_that_no_log_tells_of=(
        {},
        [invocation()],
        [terminated_pod(1), terminated_pod(2), terminated_pod(11)],
        3,
    ),
    newer_than_the_survey=({}, [invocation(revision=3)], [], 1),
    about_to_be_tried_again=({}, [invocation(minutes=0)], [], 1),
    since_a_change=(
        {"desired_at": at(-300).isoformat()},
        [invocation(minutes=6, more=9), invocation("b")],
        [],
        1,
    ),
    long_ago=({}, [invocation(minutes=11)], [], None),
    mended_by_a_deployment=({}, [invocation(revision=1)], [], None),
    handled_after_all=({}, [invocation(minutes=2), invocation(kind=SUCCEEDED)], [], None),
    never_reached_the_handler=({}, [invocation(code="VALIDATION_ERROR")], [], None),
    deleted=({"phase": "deleted", "revision": None}, [invocation()], [], None),
)
def test_counts_failures_while_cause_persists(summary, entries, pods, count):
    assert run_survey(summary, entries, pods).failed_calls.get(FUNCTION) == count


@cases(
    it_runs=({}, {}, []),
    it_does_not_start=(status_with("RevisionFailed"), {}, ["broken"]),
    a_later_build_failed=(status_with("BuildFailed"), {}, []),
    its_first_one_is_under_way=({"revision": None}, {"deployed": ()}, []),
    its_stack_is_lost=(None, {}, ["unknown"]),
    its_record_may_be_on_its_way=(None, {"rounds": 2}, []),
)
def test_detects_broken_and_unknown_functions(summary, how, found):
    troubles = run_survey(summary, **how)
    assert [name for name in ("broken", "unknown") if FUNCTION in getattr(troubles, name)] == found


@cases(built_again_in_an_empty_state=False, its_first_update_failed_behind_the_service=True)
async def test_function_without_revision_is_known_by_stack(has_service, world):
    await (world.deploy() if has_service else world.send(world.build_start()))
    world.parts.function_list.summaries, world.services.list_functions = list, lambda: [world.function]
    troubles = world.automation.health_monitor
    for _ in range(3):
        troubles.survey()
    assert (world.function not in troubles.unknown) == has_service
