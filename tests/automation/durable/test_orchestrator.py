"""Complete runs on replicas that share a bucket: concurrency, and recovery after a replica ends."""

import contextlib
import json
import threading
import time
from unittest.mock import Mock

import pytest
from aws_durable_execution_sdk_python.config import CallbackConfig, Duration, InvokeConfig
from aws_durable_execution_sdk_python.serdes import PassThroughSerDes

from automation.durable import (
    capability_keys,
    handler_messages,
    invocation_slots,
    orchestrator,
    run_memory,
    timer_scanner,
)
from automation.durable.environment import InvocationOutcome
from automation.durable.journal import DUE, Journal, Timer
from automation.durable.journal_entries import ANSWERED, BEGUN, CALLED, Entry
from automation.durable.operations import RequestRejected
from automation.durable.orchestrator import Orchestrator
from automation.durable.wakeups import Wakeups
from automation.errors import DependencyUnavailable
from kn_common.system import REAL
from tests.automation.durable.buckets import Bucket
from tests.automation.durable.entries import step
from tests.automation.durable.handlers import Client, Platform, begin_data, waiting_callbacks
from tests.automation.tables import cases
from tests.support.waiting import eventually

pytestmark = pytest.mark.virtual_clock

SECOND, MAX_RESULT = Duration.from_seconds(1), "x" * (6 * 2**20 - 2)


class Replica(Orchestrator):
    """Polls the runs in its `bucket` periodically."""

    def __init__(self, bucket, platform, every):
        super().__init__(Journal(bucket), platform)
        platform.client = platform.client or Client(self)
        self.bucket, self.has_ended = bucket, threading.Event()
        self.rounds = threading.Thread(target=self.make_rounds, args=[every])
        self.rounds.start()

    def make_rounds(self, every):
        while not self.has_ended.wait(every):
            with contextlib.suppress(DependencyUnavailable):
                self.run_once()

    def close(self, grace_seconds=0.0):
        if not self.has_ended.is_set():
            self.has_ended.set()
            self.rounds.join()
            super().close(grace_seconds)


@pytest.fixture
def bucket():
    return Bucket()


@pytest.fixture
def replica(bucket):
    """Start a replica, with a `bucket` of its own that has the objects of all."""
    with contextlib.ExitStack() as started:

        def replica(platform, every=orchestrator.DURABLE_SECONDS, own_bucket=None):
            return started.enter_context(
                contextlib.closing(Replica(own_bucket or Bucket(bucket), platform, every))
            )

        yield replica


@pytest.fixture
def goes_on(replica):
    """An event that handlers wait for. It is set before the replicas end."""
    yield (event := threading.Event())
    event.set()


@pytest.fixture
def held(goes_on):
    """A function whose first call waits for `goes_on`."""
    platform = Platform(f=lambda event, context: len(platform.calls) > 1 or goes_on.wait())
    return platform


def run_on(executions, run="r1", **about):
    """Begin a run, and return it once it has ended."""
    executions.start(run, begin_data(**about))
    return executions.wait(run, 60)


def start_invocation(executions, platform):
    """Starts a run, and returns its invocation's token once that is in flight."""
    executions.start("r1", begin_data())
    eventually(lambda: platform.calls)
    return executions.find("r1").token


def add_orphaned_run(bucket, run, seconds_ago, by="gone", **about):
    """Stores a run that a replica started before it ended."""
    at = time.time() - seconds_ago
    Journal(bucket).put_timer(Timer(int(at * 1000), run, by))
    Journal(bucket).append(run, 0, Entry(BEGUN, min(at, time.time()), {"secret": "s", **begin_data(**about)}))


def waiting(event, context):
    """Wait for a second between two steps."""
    first = context.step(lambda _: 1)
    context.wait(SECOND)
    return first + context.step(lambda _: 1)


def long(event, context):
    items = context.map(range(30), lambda context, item, *_: context.step(lambda _: "x" * item))
    context.wait(SECOND)
    more = [context.step(lambda _: "y" * 300) for _ in range(20)]
    context.wait(SECOND)
    return len("".join(items.get_results() + more))


def raw_call(event, context):
    return context.invoke("g", event, config=InvokeConfig(serdes_payload=PassThroughSerDes()))


@cases(
    (lambda event, context: context.step(lambda _: event), "Grüße", "SUCCEEDED", "Grüße"),
    (lambda event, context: context.invoke("nobody", 4), None, "FAILED", "Function not found: nobody"),
    (lambda event, context: int(event), "no", "FAILED", "invalid literal"),
    (long, None, "SUCCEEDED", sum(range(30)) + 20 * 300),  # its operations come in pages
    (lambda event, context: [context.invoke(name, 4) for name in ("g", "plain")], 0, "SUCCEEDED", [4, 8]),
    (raw_call, '{"order": 1}', "SUCCEEDED", {"order": 1}),
    (raw_call, "<order/>", "FAILED", "The payload for g is not JSON"),
    too_long_for_an_answer=(
        lambda event, context: MAX_RESULT,
        None,
        "SUCCEEDED",
        MAX_RESULT,
    ),  # the SDK records it
)
def test_run_ends_with_result_or_error(handler, payload, status, reported, replica, monkeypatch):
    monkeypatch.setattr(handler_messages, "PAGE_BYTES", 1000)
    monkeypatch.setattr(handler_messages, "PAGE_ITEMS", 10)
    platform = Platform(["plain"], f=handler, g=lambda event, context: event)
    platform.functions["plain"] = lambda event: event * 2
    run = run_on(replica(platform), payload=payload)
    assert run.status == status
    assert reported in run.error["ErrorMessage"] if run.error else json.loads(run.result) == reported


def test_callback_times_out_after_last_heartbeat(replica):
    config = CallbackConfig(heartbeat_timeout=Duration(30))
    executions = replica(Platform(f=lambda event, context: context.create_callback(config=config).result()))
    executions.start("r1", begin_data())
    (callback,) = eventually(lambda: executions.read("r1", waiting_callbacks))
    with pytest.raises(RequestRejected, match="Invalid callback id"):
        executions.complete_callback(
            capability_keys.callback_id("r2", callback.id, "s"), "heartbeat", None, None
        )
    time.sleep(20)
    executions.complete_callback(callback.callback_id, "heartbeat", None, None)
    assert executions.wait("r1", 29).is_running
    assert "Callback timed out" in executions.wait("r1", 2).error["ErrorMessage"]
    with pytest.raises(RequestRejected) as late:
        executions.complete_callback(callback.callback_id, "succeed", "yes", None)
    assert (late.value.status, late.value.kind) == (400, "CallbackTimeoutException")


def test_duplicate_events_start_one_run(replica, bucket):
    platform = Platform(f=waiting)
    first, second = replica(platform), replica(platform)
    assert [instance.start("r1", begin_data(payload=1)).id for instance in (first, second, first)] == [
        "r1"
    ] * 3
    with pytest.raises(RequestRejected) as caught:
        second.start("r1", begin_data(payload=2))
    assert (second.wait("r1", 60).result, caught.value.status, platform.calls) == ("2", 409, ["r1"] * 2)
    eventually(lambda: [key.endswith("r1.") for key in bucket.keys(DUE)] == [True])
    first.close()
    second.close()
    assert not list(bucket.keys("durable/replicas/"))


def test_racing_replicas_invoke_once(replica, bucket):
    platform, runs = Platform(f=lambda event, context: event), {f"r{number}": number for number in range(10)}
    for run, number in runs.items():
        add_orphaned_run(bucket, run, -0.5, payload=number)

    def delay_claim(*request):
        """Let the other replica reach the same write, whatever its jitter."""
        if '"called"' in str(request):
            claims.append(request[1])
            time.sleep(timer_scanner.TAKEOVER_JITTER_SECONDS)

    claims = []
    for instance in [replica(platform, own_bucket=Bucket(bucket, delay_claim)) for _ in range(2)]:
        assert {run: int(instance.wait(run, 60).result) for run in runs} == runs
    assert len(claims) > len(set(claims)), "the replicas must race"
    assert sorted(platform.calls) == sorted(runs)


def test_invocation_finishes_during_shutdown(replica, held, goes_on):
    start_invocation(first := replica(held), held)
    threading.Timer(0.1, goes_on.set).start()
    first.close(20)
    assert (replica(held).wait("r1", 60).result, len(held.calls)) == ("true", 1)


@cases(
    its_function_tells_the_end=(60, "1", "1", 1),
    it_may_still_go_on=(60, None, None, 1),
    its_time_is_over=(10, None, "true", 2),
)
def test_detached_invocation_is_not_duplicated(longest, told, result, calls, replica, held):
    held.invocation_timeout = lambda execution: longest
    token = start_invocation(first := replica(held), held)
    first.close()
    other = replica(held)
    if told:
        other.report("r1", token, {"Status": "SUCCEEDED", "Result": told})
    run = other.wait("r1", 60 if result else 45)
    assert (run.result, run.failures, len(held.calls)) == (result, 0, calls)
    with pytest.raises(RequestRejected) if result else contextlib.nullcontext():
        other.report("r1", token)


def test_response_is_buffered_during_storage_outage(replica, held, goes_on, caplog):
    executions = replica(held)
    executions.report("r1", start_invocation(executions, held))
    executions.bucket.is_away = True
    goes_on.set()
    eventually(lambda: "failed to process a durable run; will retry" in caplog.text)
    executions.bucket.is_away = False
    assert (executions.wait("r1", 20).result, len(held.calls)) == ("true", 1)


def test_retried_checkpoint_is_recorded_once(replica):
    """The client sends the same request again, perhaps to another replica."""
    platform, responses = Platform(f=waiting), []
    first, second = replica(platform), replica(platform)

    def thrice(**request):
        responses.append(
            [Client(instance).checkpoint_durable_execution(**request) for instance in (first, first, second)]
        )
        return responses[-1][-1]

    platform.client.checkpoint_durable_execution = thrice
    assert run_on(first).result == "2"
    assert [again for _, again, _ in responses] == [elsewhere for _, _, elsewhere in responses]
    assert [event["EventType"] for event in first.history("r1")].count("StepSucceeded") == 2


def test_unavailable_function_is_retried(replica):
    tries = [
        InvocationOutcome(is_unreached=True),
        DependencyUnavailable("no state"),
        InvocationOutcome({"Status": "SUCCEEDED"}),
    ]
    (platform := Platform()).invoke = Mock(side_effect=tries)
    assert (run_on(replica(platform)).status, platform.invoke.call_count) == ("SUCCEEDED", 3)


@pytest.mark.parametrize("kind", [CALLED, ANSWERED])
@pytest.mark.parametrize("takes", [True, False])
def test_storage_timeouts_do_not_repeat_invocation(replica, bucket, kind, takes):
    """A run fails after five invocations without progress. Storage timeouts must not count as such."""
    platform, lost = Platform(f=lambda event, context: 1), []

    def silent(name, key, body=b"", *_):
        is_new = name == "create" and key not in bucket.objects
        if is_new and len(lost) < 5 and json.loads(body)["kind"] == kind:
            lost.append(takes and bucket.create(key, body))
            raise DependencyUnavailable("there was no answer")

    run = run_on(replica(platform, own_bucket=Bucket(bucket, silent)))
    assert (run.status, run.result, platform.calls) == ("SUCCEEDED", "1", ["r1"])


def test_one_tenant_cannot_use_all_slots(replica, bucket, goes_on, monkeypatch):
    monkeypatch.setattr(invocation_slots, "MAX_CONCURRENT_INVOCATIONS", 4)
    monkeypatch.setattr(timer_scanner, "MAX_SCHEDULED_TIMERS", 5)
    platform = Platform(slow=lambda event, context: goes_on.wait(), quick=lambda event, context: event)
    for number in range(12):
        add_orphaned_run(bucket, f"s{number}", 60, by="", function="slow")
    add_orphaned_run(bucket, "q", 0, by="", function="quick")
    # Recording an invocation takes a moment, during which others must be recorded too.
    replica(
        platform, own_bucket=Bucket(bucket, lambda *request: '"called"' in str(request) and time.sleep(0.1))
    )
    eventually(lambda: "q" in platform.ended_runs and len(platform.calls) >= 3)
    assert len(platform.calls) == 3
    goes_on.set()
    eventually(lambda: len(platform.ended_runs) == 13)
    assert len(platform.calls) == 13


def test_full_replica_leaves_runs_to_others(replica, held, monkeypatch):
    monkeypatch.setattr(invocation_slots, "MAX_CONCURRENT_INVOCATIONS", 2)
    full, _ = replica(held), replica(free := Platform(f=lambda event, context: 1))
    start_invocation(full, held)
    assert (run_on(full, "r2").result, held.calls, free.calls) == ("1", ["r1"], ["r2"])


def test_throttled_runs_resume_when_function_recovers(replica):
    platform, slots = Platform(), threading.Semaphore(5)

    def invoke(*call):
        if not slots.acquire(blocking=False):
            return InvocationOutcome(is_unreached=True)
        time.sleep(0.05)
        slots.release()
        return InvocationOutcome({"Status": "SUCCEEDED"})

    platform.invoke, executions = invoke, replica(platform)
    for number in range(60):
        executions.start(f"r{number}", begin_data())
    # With backoff alone (1, 2, 4 … seconds), this would take 15 seconds.
    eventually(lambda: len(platform.ended_runs) == 60, seconds=8)


def test_stale_replica_serves_new_operations(replica, held):
    first, second = replica(held, 60), replica(held, 60)
    token = start_invocation(first, held)
    arn = second.find("r1").arn
    token = first.checkpoint("r1", token, [step(id=str(each)) for each in range(5)])["CheckpointToken"]
    page = second.state(arn, token, 4, 1)
    assert ([each["Id"] for each in page["Operations"]], page["NextMarker"]) == (["3"], "5")


def test_finished_run_is_deleted_after_retention(replica, bucket):
    (executions := replica(Platform(f=lambda event, context: 1))).start("r1", begin_data(retention_days=0))
    eventually(lambda: not [key for key in list(bucket.objects) if "r1" in key])
    with pytest.raises(RequestRejected, match="does not exist"):
        executions.find("r1")


def test_overdue_run_resumes_when_storage_returns(replica, bucket):
    """The control plane may start before its storage."""
    add_orphaned_run(bucket, "r1", 3 * 3600, seconds=10**7)
    executions = replica(Platform(f=lambda event, context: 1), every=60)
    executions.bucket.is_away = True
    with pytest.raises(DependencyUnavailable):
        executions.run_once()
    executions.bucket.is_away = False
    assert (executions.run_once(), executions.wait("r1", 60).result) == (1, "1")


def test_wakeups_fire_in_time_order():
    done, now, wakeups = [], time.time(), Wakeups(REAL)
    for seconds in (3600, 10, 5, -5):
        wakeups.add(now + seconds, lambda seconds=seconds: done.append(seconds))
    time.sleep(11)
    assert (done, len(wakeups)) == ([-5, 5, 10], 1)
    wakeups.close()


def grow(steps, then=lambda: None):
    def handler(event, context):
        for number in range(steps):
            context.step(lambda _: "x" * 1000, name=f"block-{number}")
        context.step(lambda _: then(), name="last")
        return steps

    return handler


def test_runs_wait_while_their_tenant_exceeds_its_memory(replica, goes_on, monkeypatch):
    monkeypatch.setattr(run_memory, "TENANT_BYTES", 8000)
    holding = []
    platform = Platform(large=grow(20, lambda: holding.append(1) or goes_on.wait()), small=grow(2))
    executions = replica(platform)
    for number in range(6):
        executions.start(f"large{number}", begin_data("large"))
    time.sleep(120)
    executions.start("other", begin_data("small"))

    eventually(lambda: platform.ended_runs == ["other"])
    assert len(holding) == 1
    goes_on.set()
    eventually(lambda: len(platform.ended_runs) == 7, seconds=600)
    assert ({executions.find(f"large{number}").result for number in range(6)}, len(holding)) == ({"20"}, 6)


@cases(
    # The sizes in flight in MiB, by tenant; the size of acme's next run; whether it is admitted.
    ({"acme": [99]}, 1, True),
    ({"acme": [15, 15]}, 99, True),
    ({"acme": [99, 60]}, 5, False),
    ({"a": [99, 60], "b": [99, 60], "c": [60]}, 5, False),
    ({"a": [99, 60], "b": [99, 60], "c": [60]}, 3, True),
)
def test_admission_by_size(in_flight, size, is_admitted):
    memory = run_memory.RunMemory()
    for tenant, sizes in in_flight.items():
        for number, mib in enumerate(sizes):
            memory.grow(f"{tenant}{number}", Mock(tenant=tenant, size=mib << 20), is_own=False)

    assert memory.admit("new", Mock(id="run", tenant="acme", size=size << 20)) == is_admitted
    time.sleep(61)  # The invocations of another replica end without notice.
    assert memory.release() == ([] if is_admitted else ["run"])
