"""An idle replica lists rarely, and still sees every change at its next poll."""

import random
from unittest import mock

import pytest

from automation.errors import DependencyUnavailable
from automation.periodic.polled_objects import LISTING_SECONDS, QUIET_SECONDS, PolledObjects
from components.naming import AUDIT_EVENTS as PREFIX
from kn_common.system import System
from tests.automation.fakes import Killed, raise_unavailable
from tests.automation.memory_stores import MemoryObjects


class Replicas(System):
    def __init__(self):
        super().__init__()
        self.seconds, self.stored = 0, MemoryObjects()
        self.bucket = mock.Mock(wraps=self.stored)
        self.reader, self.writer = (PolledObjects(self.bucket, (PREFIX,), self) for _ in range(2))
        self.poll(QUIET_SECONDS + 5)

    def monotonic(self):
        return self.seconds

    def poll(self, seconds=5):
        for _ in range(0, int(seconds), 5):
            self.seconds += 5
            keys = list(self.reader.keys(PREFIX))
        return keys


def test_idle_replica_lists_four_times_an_hour():
    (replicas := Replicas()).bucket.reset_mock()
    replicas.writer.put("logs/1", b"", "")
    replicas.poll(3600)
    assert replicas.bucket.keys.call_count == 4


@pytest.mark.parametrize("seed", range(3))
def test_listings_are_never_stale(seed):
    replicas, choose = Replicas(), random.Random(seed).choice
    keys = [f"{PREFIX}{number:03}" for number in range(60 * (seed + 1))]
    for key in keys:
        replicas.writer.create(key, b"")
    for _ in range(400):
        replicas.seconds += choose((1, 30, 59, 61, 121))
        replica, after = choose((replicas.reader, replicas.writer)), choose(("", choose(keys)))
        match choose(range(10)):
            case 0:
                replica.put(choose(keys), b"", "")
            case 1:
                replica.delete(choose(keys))
            case _:
                assert list(replica.keys(PREFIX, after)) == list(replicas.stored.keys(PREFIX, after))


def test_key_of_a_killed_writer_is_seen():
    def create(key, body):
        replicas.poll(30)
        replicas.stored.create(key, body)
        raise Killed

    (replicas := Replicas()).bucket.create = create
    with pytest.raises(Killed):
        replicas.writer.create(f"{PREFIX}1", b"")
    assert replicas.poll() == [f"{PREFIX}1"]


def test_key_of_a_stalled_writer_is_seen():
    (replicas := Replicas()).writer.update(f"{PREFIX}1", lambda _: bytes(replicas.poll(2 * QUIET_SECONDS)))
    assert replicas.poll() == [f"{PREFIX}1"]


def test_nothing_is_written_without_its_marker():
    (replicas := Replicas()).bucket.put = raise_unavailable
    with pytest.raises(DependencyUnavailable):
        replicas.writer.create(f"{PREFIX}1", b"")
    assert replicas.stored.objects == {}


def test_key_without_a_marker_is_seen():
    (replicas := Replicas()).stored.create(f"{PREFIX}1", b"")
    assert replicas.poll(LISTING_SECONDS) == [f"{PREFIX}1"]
