"""Replicas divide the pods among them, and store each line once while they start and stop."""

import datetime
import gzip
import random
from collections import Counter

import pytest

from automation.events.model import FunctionId
from automation.logs import log_gaps
from automation.logs.log_collector import LEASE_DURATION, LOG_SECONDS
from automation.periodic.task_leases import Position
from tests.automation.logs.test_log_collector import CollectorHarness, PodTime
from tests.automation.tables import cases

FUNCTIONS = [FunctionId("acme", f"f{number}") for number in range(60)]
POLL = datetime.timedelta(seconds=LOG_SECONDS)


class Fleet(CollectorHarness):
    """One pod for each function. Every pod writes a line before each poll."""

    def __init__(self):
        super().__init__(PodTime(0))  # lines stay in the buffers
        self.second, self.printed = 0, Counter()

    def poll(self, *replicas):
        """Return the number of pods that each replica read."""
        self.second += 1
        self.clock.now += POLL
        for function in FUNCTIONS:
            self.write(function.parser_id, self.second, f"{function} {self.second}", function=function)
            self.printed[f"{function} {self.second}"] += 1
        return [replica.run_once() for replica in replicas]

    def stored_lines(self):
        """Count the lines in the objects themselves, because readers hide duplicates."""
        texts = (gzip.decompress(self.objects.get(key)).decode() for key in self.objects.keys("logs/"))
        return Counter(line.partition(" ")[2] for text in texts for line in text.splitlines())

    def start(self, count):
        replicas = [self.replica() for _ in range(count)]
        for _ in range(3):
            self.poll(*replicas)
        return replicas


@pytest.fixture
def fleet():
    return Fleet()


def test_each_pod_is_read_by_one_replica(fleet):
    replicas = fleet.start(3)
    fleet.reads.clear()
    counts = fleet.poll(*replicas)
    assert (sum(counts), set(fleet.reads.values())) == (len(FUNCTIONS), {1})
    assert all(counts)


@cases(*range(5))
def test_lines_are_stored_once_while_replicas_start_stop_and_crash(seed, fleet):
    choices, replicas = random.Random(seed), []
    for _ in range(25):
        action = choices.choice(("start", "start", "stop", "crash", "none"))
        if action == "start" or not replicas:
            replicas.append(fleet.replica())
        elif action != "none":
            replica = replicas.pop(choices.randrange(len(replicas)))
            if action == "stop":
                replica.close()
        fleet.poll(*choices.sample(replicas, len(replicas)))
    replicas.append(fleet.replica())
    for _ in range(LEASE_DURATION // POLL + 3):
        fleet.poll(*replicas)
    for replica in replicas:
        replica.close()
    assert fleet.stored_lines() == fleet.printed


def test_stopped_replica_is_replaced_at_once(fleet):
    first, second = fleet.start(2)
    first.close()
    assert fleet.poll(second) == [len(FUNCTIONS)]


def test_shares_survive_an_outage_of_the_api_server(fleet):
    replicas = fleet.start(3)
    before = fleet.poll(*replicas)
    fleet.clock.now += 3 * LEASE_DURATION
    assert fleet.poll(*replicas) == before


@cases(crashed=(False, 1), stopped=(True, 0))
def test_pods_deleted_without_a_reader_get_a_note(stops, notes_per_pod, fleet):
    leaving, *others = fleet.start(3)
    abandoned, *_ = fleet.poll(leaving, *others)
    for replica in others:
        replica.run_once()
    if stops:
        leaving.close()
    fleet.written.clear()
    for _ in range(LEASE_DURATION // POLL + 3):
        fleet.clock.now += POLL
        for replica in others:
            replica.run_once()
    assert fleet.stored_lines()[log_gaps.DELETED] == abandoned * notes_per_pod


@cases("[]", '{"a": 1}', '{"a": ["soon", []]}')
def test_invalid_registry_is_replaced_when_it_expires(text, fleet):
    fleet.cursor.advance(Position(last=text, at=fleet.clock.now))
    assert fleet.poll(fleet.replica()) == [len(FUNCTIONS)]
