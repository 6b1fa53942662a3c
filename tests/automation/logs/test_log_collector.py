"""The collector stores each pod log line once, even after pods or replicas end."""

from unittest.mock import Mock, patch

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.pod_status import INVOCATION_RECORD_SUFFIX
from automation.logs import log_collector, log_gaps, sources
from automation.logs.log_collector import FunctionLogCollector
from automation.logs.stored_logs import BucketLogStore
from components.manifests import invocation_records
from kn_common.system import REAL, System
from tests.automation.conftest import Clock
from tests.automation.factories import FUNCTION
from tests.automation.fakes import START_EPOCH, Pods, stamp
from tests.automation.logs.test_function_logs import state
from tests.automation.logs.test_lines import failed
from tests.automation.memory_stores import MemoryObjects, MemoryScanCursor
from tests.automation.tables import cases


class PodTime(System):
    """A system whose time of day stands still, at a `second` in the timestamps of the fake pods."""

    def __init__(self, second):
        super().__init__()
        self.second = second

    def time(self):
        return START_EPOCH + self.second


class CollectorHarness(Pods):
    """Pods, a bucket and a collecting replica."""

    def __init__(self, system=REAL):
        super().__init__()
        self.system = system
        self.objects, self.cursor, self.clock = MemoryObjects(), MemoryScanCursor(), Clock()
        self.kept = BucketLogStore(self.objects)
        self.metadata, self.collector = {"creationTimestamp": stamp(0)}, self.replica()

    def pods(self, function):
        listed = super().pods(function)
        return [pod | {"metadata": pod["metadata"] | self.metadata} for pod in listed]

    def replica(self):
        return FunctionLogCollector(self, self.kept, state, self.cursor, self.clock, self.system)

    def lines(self):
        return [line.text for line in self.kept.lines(FUNCTION, 0, 0)]

    def stored(self, prefix):
        return len(list(self.objects.keys(prefix)))


@pytest.fixture
def world():
    return CollectorHarness()


@cases(
    its_pod_is_deleted=(lambda world: world.metadata.update(deletionTimestamp=stamp(3)), False),
    its_container_ends=(lambda world: world.restart("a"), False),
    the_replica_ends=(lambda world: None, True),
)
def test_buffered_lines_are_flushed_on_termination(end, closes, world):
    world.system = PodTime(2)
    world.collector = world.replica()
    world.write("a", 1, "one")
    world.collector.run_once()
    world.write("a", 2, "last words")
    assert world.lines() == []
    end(world)
    world.collector.run_once()
    if closes:
        world.collector.close()
    assert world.lines() == ["one", "last words"]


def test_buffered_lines_are_flushed_by_age(world):
    world.system = PodTime(1)
    world.collector = world.replica()
    world.write("a", 1, "first")
    for age, stored in ((log_collector.FLUSH_SECONDS - 1, 0), (log_collector.FLUSH_SECONDS, 1)):
        world.system.second = 1 + age
        world.write("a", 1 + age, f"after {age}")
        world.collector.run_once()
        assert world.stored("logs/") == stored
    assert world.lines() == ["first", "after 239", "after 240"]


def test_burst_is_stored_in_one_round(world, monkeypatch):
    monkeypatch.setattr(sources, "INITIAL_READ_BYTES", 200)
    monkeypatch.setattr(log_collector, "CHARACTERS_PER_POLL", 300)
    for number in range(200):
        world.write("a", 1 + number / 100, f"line {number}")
    world.collector.run_once()
    assert world.lines() == [f"line {number}" for number in range(200)]


@cases(False, True)
def test_logs_survive_pod_deletion_and_storage_outage(is_away, world):
    world.write("a", 4.5, "printed by it")
    if is_away:
        outage = DependencyUnavailable("the storage is away")
        with patch.object(world.objects, "put", side_effect=outage):
            world.collector.run_once()
    else:
        world.collector.run_once()
    world.written.clear()
    world.collector.run_once()
    assert world.lines() == ["printed by it"]


OTHER = FunctionId("other", "function")


@cases("read", "put", "find")
def test_unexpected_error_is_isolated_to_function(broken, world):
    parts = {"read": world.read, "put": world.kept.put, "find": state}
    intact, errors = parts[broken], []

    def fail_for_other(subject, *more, **options):
        if subject in (OTHER, "bad"):
            errors.append(subject)
            raise ValueError("nobody expected this")
        return intact(subject, *more, **options)

    parts[broken] = fail_for_other
    logs, store = (
        Mock(pods=world.pods, read=parts["read"]),
        Mock(last_line_times=world.kept.last_line_times, put=parts["put"]),
    )
    collector = FunctionLogCollector(logs, store, parts["find"], world.cursor, world.clock)
    world.write("bad", 1, "lost", function=OTHER)
    for second in (2, 3):
        world.write("a", second, str(second))
        collector.run_once()

    assert world.lines() == ["2", "3"]
    assert len(errors) == (2 if broken in ("read", "find") else 1), (
        "only content that cannot be stored is dropped"
    )


@cases(b"\r100%|##########| 1000/1000", b"\xff\xfe binary", b"2999-01-01T00:00:00Z looks like a time", b"")
def test_drops_partial_first_line(rest, world):
    read = world.read
    world.read = lambda pod, **options: rest + b"\n" + read(pod, **options)
    for second, text in enumerate(["one", "two"], 1):
        world.write("a", second, text)
        world.collector.run_once()
    assert world.lines() == ["one", "two"]


@cases(built_image=(True, 2), prebuilt_or_old_image=(False, 1))
def test_printed_records_become_no_runs(sends_records, visible, world):
    world.metadata["annotations"] = invocation_records.annotations(sends_records=sends_records)
    printed = [failed(1).text, '{"calls":"event data' + INVOCATION_RECORD_SUFFIX]
    for second, text in enumerate(printed, 1):
        world.write("a", second, text)
    world.collector.run_once()
    world.collector.close()
    assert (world.lines(), world.stored("runs/")) == (printed[:visible], 0)


@cases(False, True)
def test_rotated_log_gets_a_note(changes_replica, world):
    world.write("a", 1, "one")
    world.collector.run_once()
    if changes_replica:
        world.collector.close()
        world.collector = world.replica()
    world.written["a"] = [(9, "nine")]
    world.collector.run_once()
    assert world.lines() == ["one", log_gaps.DISCARDED, "nine"]


def test_restarted_container_is_read_before_the_next_poll(world):
    world.write("a", 1, "one")
    world.collector.run_once()
    world.write("a", 2, "last words")
    assert world.collector.read_restarted(world.pods(None)) == 0
    world.restart("a")
    assert [world.collector.read_restarted(world.pods(None)) for _ in range(2)] == [1, 0]
    assert world.lines() == ["one", "last words"]


def test_restarted_container_gets_no_note(world):
    world.write("a", 1, "one")
    world.collector.run_once()
    world.write("a", 2, "two")
    world.restart("a")
    for second, text in ((3, "three"), (4, "four")):
        world.collector.run_once()
        world.write("a", second, text)
    world.collector.run_once()
    assert world.lines() == ["one", "two", "three", "four"]


@cases(read_to_its_end=(set(), []), on_a_lost_node=({"a"}, [log_gaps.DELETED]))
def test_deleted_pod_gets_a_note_unless_it_was_read(lost, notes, world):
    world.write("a", 1, "one")
    world.collector.run_once()
    world.lost = lost
    world.collector.run_once()
    world.written.clear()
    world.collector.run_once()
    assert world.lines() == ["one", *notes]


def test_buffers_are_bounded_while_the_storage_is_full(world, monkeypatch):
    monkeypatch.setattr(log_collector, "MAX_OVERDUE_BYTES", 1000)
    world.write("a", 1, "quiet")
    world.write("b", 2, "x" * 1000)
    with monkeypatch.context() as outage:
        outage.setattr(world.objects, "put", Mock(side_effect=DependencyUnavailable("no space left")))
        world.collector.run_once()
    world.collector.close()
    assert world.lines() == ["quiet", log_gaps.UNAVAILABLE]
