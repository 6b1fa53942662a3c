"""Tests how a replay test gets the events that were too large to record, and what it says without them."""

import contextlib
import gzip
import json
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from automation.errors import DependencyUnavailable
from automation.events.stored_data import FOLDER
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import TriggeringEvent, milliseconds
from components.manifests import replay_test as manifests
from monitor.trial import loader
from tests.automation.tables import cases
from tests.support.stored_events import delivery_headers, key_of
from tests.trials.test_decisions import GATE, ReplayTestWorld, terminated_status, watcher

TOO_LARGE = "too large to record (above 32 KiB); a replay test can use such an event only if it is published"


class StoredEventsWorld(ReplayTestWorld):
    """A function with a history, whose replay test has a pod."""

    count, send_problem = 0, ""

    def record(self, count, *, is_stored=False, is_gone=False, **sample):
        for number in range(self.count, self.count + count):
            headers = {"ce-invocation": delivery_headers(number)["ce_invocation"]} if is_stored else {}
            if is_stored and not is_gone:
                self.parts.objects.put(FOLDER + key_of(number), b"block %d" % number, "application/json")
            invocation = InvocationRecord(
                at=milliseconds(self.clock()) + number,
                ms=1,
                event=TriggeringEvent(id=str(number), source="s", type="t"),
                sample={"headers": headers, "mask": [], **sample},
            )
            self.parts.invocation_history.append(self.recorded, [invocation])
        self.count += count

    def step(self, **containers):
        """Advance the replay test with these states of its containers. Return what its pod has received."""
        received = []
        self.jobs.send_to_loader = lambda pod, bodies: self.send_problem or received.extend(bodies) or ""
        statuses = [{"name": name, **status} for name, status in containers.items()]
        for name, job in self.jobs.all.items():
            job["status"].clear()
            self.jobs.pods[name] = {"metadata": {"name": name}, "status": {"containerStatuses": statuses}}
        watcher(self).run_once()
        return received

    def wait_for_data(self):
        return {"state": {"running": {"startedAt": self.clock().isoformat()}}}

    @property
    def verdict(self):
        return (self.describe()["trial"]["verdict"] or {}).get("text")


@pytest.fixture
async def world(tmp_path):
    world = StoredEventsWorld(tmp_path)
    yield await world.begin(GATE)
    await world.automation.close(5)


async def test_pod_gets_the_newest_stored_events_only_while_its_loader_runs(world):
    world.record(40, is_stored=True)
    world.record(1, is_stored=True, is_gone=True)
    world.record(1, body={"stored": "../another-object"})
    await world.change()

    assert world.step() == world.step(guard=world.wait_for_data()) == []
    assert world.step(loader=world.wait_for_data()) == [b"block %d" % number for number in range(9, 40)]
    assert world.step(loader=terminated_status(0), new=world.wait_for_data()) == []

    (config_map,) = world.jobs.config_maps.values()
    requests = json.loads(gzip.decompress(manifests.read_calls(config_map)))
    assert (len(requests), "1800000000" in str([request["headers"] for request in requests])) == (32, False)


@cases(
    too_large=({}, f"3 of the last 3 events were {TOO_LARGE}"),
    masked=({"is_stored": True, "mask": ["mail"]}, "only if the function has no mask"),
    restored=({"is_stored": True, "is_gone": True}, "no recorded invocation includes its event"),
    forged=({"headers": {"ce-invocation": '{"data": "../tokens"}'}}, TOO_LARGE),
    malformed=({"headers": {"ce-invocation": 5}}, TOO_LARGE),
)
async def test_verdict_says_why_nothing_is_replayed_and_the_gate_holds(sample, reason, world):
    world.record(3, **sample)
    await world.change()
    world.step()

    assert (world.verdict.startswith("inconclusive: "), world.stands) == (True, (1, "waiting"))
    assert reason in world.verdict


async def test_few_small_events_are_no_evidence(world):
    world.record(20)
    world.record(1, body="{}")
    await world.change()
    world.step()

    assert world.verdict.startswith(f"inconclusive: 20 of the last 21 events were {TOO_LARGE}")


async def test_verdict_names_the_events_that_were_left_out(world):
    world.record(1, is_stored=True)
    world.record(1)
    await world.change()
    world.step()
    (name,) = world.jobs.all
    same = {"kind": "same", "what": "", "stack": "", "is_doubted": False}
    world.jobs.answers[name] = {"calls": [same], "slower": ""}
    world.step(caller=terminated_status(0))

    assert f"returns the same response; 1 of the last 2 events was {TOO_LARGE}" in world.verdict
    assert world.stands == (2, "rolled_out")


async def test_unreachable_pod_fails_the_test_after_a_while(world):
    world.record(1, is_stored=True)
    await world.change()
    world.step()
    world.send_problem, waiting = "no route", world.wait_for_data()

    world.step(loader=waiting)
    assert world.verdict is None
    world.clock.forward(seconds=121)
    world.step(loader=waiting)
    assert world.verdict == "the replay test could not run: no route"


async def test_test_waits_for_the_bucket_but_fails_without_its_data(world, monkeypatch):
    def fail(key):
        raise DependencyUnavailable("the bucket is down")

    world.record(1, is_stored=True)
    await world.change()
    world.step()
    with monkeypatch.context() as patch:
        patch.setattr(world.parts.objects, "get", fail)
        world.step(loader=world.wait_for_data())
    assert world.stands == (1, "running")

    world.parts.objects.delete(FOLDER + key_of(0))
    world.step(loader=world.wait_for_data())
    assert (world.stands, "was deleted" in world.verdict) == ((1, "waiting"), True)


async def test_job_of_the_previous_release_is_replaced(world):
    world.record(1, is_stored=True)
    await world.change()
    (job,) = world.jobs.all.values()
    del job["spec"]["template"]["spec"]["initContainers"][1:]

    world.step()
    world.step()

    (job,) = world.jobs.all.values()
    pod = job["spec"]["template"]["spec"]
    assert [container["name"] for container in pod["initContainers"]] == ["guard", "loader"]
    assert world.step(loader=world.wait_for_data()) == [b"block 0"]


@pytest.mark.parametrize("interrupted", [b"", b"3\nab", b"3\nabc", b"GET / HTTP/1.1\r\n"])
def test_loader_waits_for_a_complete_transfer(interrupted, tmp_path):
    files, bodies = [tmp_path / "0", tmp_path / "2"], [b"\n\xff" * 1_000_000, b"{}"]
    with ThreadPoolExecutor(1) as thread, socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        receiving = thread.submit(loader.receive, server, files)
        with contextlib.closing(socket.create_connection(server.getsockname())) as connection:
            connection.sendall(interrupted)
        loader.send(*server.getsockname(), bodies)
        receiving.result()

    assert [file.read_bytes() for file in files] == bodies
