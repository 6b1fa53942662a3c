"""Overflow is replayed at the pace of its receiver, and never counts as a failure."""

import contextlib
import datetime
import json
from collections import Counter
from dataclasses import replace
from unittest.mock import Mock

import pytest

from automation.dead_letters import model, stores, views
from automation.dead_letters.manager import DeadLetterManager, ReplayPolicy
from automation.dead_letters.overflow import FIRST_WINDOW, MIN_WINDOW, RENEWAL_AGE
from automation.dead_letters.stores import Visit
from components.manifests.function import START_EVENT
from tests.automation.dead_letters.test_dead_letters import binary, structured
from tests.automation.tables import cases

REJECTED = {"x-death": [{"reason": "rejected"}]}
# The text is not imported, because it must match what earlier releases have stored.
BACKLOG_FULL = model.failure_attributes(429, "http://f", b"too many events are waiting for this subscriber")


def overflow(function, id="e", *, retries=0, age=datetime.timedelta(), body=b"", **attributes):
    letter = binary(body, id=id, type=START_EVENT, subject=function, **BACKLOG_FULL, **attributes)
    now = datetime.datetime.now(datetime.UTC) - age
    return model.to_stored_message(letter, retries=retries, most_replays=3, now=now)


def describe(message):
    return views.describe(message, most_replays=3, has_consumer=True)


class Queues:
    """A dead-letter queue, and backlogs whose overflow returns to its end."""

    def __init__(self, letters, **room):
        self.letters, self.room = list(letters), Counter(room)
        self.taken, self.returned = Counter(), Counter()
        self.scan_limit, self.waiting, self.error, self.metrics = None, 0, None, Mock()
        sessions = Mock(open=lambda place: contextlib.nullcontext(self))
        self.manager = DeadLetterManager(sessions, ReplayPolicy(has_consumer=True), self.metrics)

    async def scan(self, visitor):
        visits = [(message, visitor(message)) for message in self.letters[: self.scan_limit]]
        for message in (message for message, visit in visits if visit is Visit.DELETE):
            self.letters.remove(message)
        held = (message for message, visit in visits if visit is Visit.HOLD)
        return [stores.SelectedMessage(message=message, receipt=message) for message in held], True

    async def target(self):
        return stores.ReplayTarget(waiting=self.waiting, takers=1)

    async def replay(self, selected, message):
        if self.error:
            raise self.error
        self.letters.remove(selected.receipt)
        function = message.headers["ce-subject"]
        if self.taken[function] < self.room[function]:
            self.taken[function] += 1
        else:
            self.returned[function] += 1
            self.letters.append(overflow(function, message.message_id, body=message.body))

    async def purge_backlog(self, queue):
        return 7

    async def run_passes(self, count):
        for _ in range(count):
            await self.manager.replay_overflow()


def many(function, count, **options):
    return [overflow(function, f"{function}-{number}", **options) for number in range(count)]


async def test_batches_grow_while_a_function_takes_them():
    queues = Queues(many("fast", 3 * FIRST_WINDOW), fast=10_000)
    await queues.run_passes(2)
    assert queues.letters == []


async def test_stuck_function_gets_small_batches_and_delays_no_other():
    queues = Queues([*many("stuck", 1200), *many("fast", 20)], fast=20)
    await queues.run_passes(1)
    assert queues.taken == {"fast": 20}

    await queues.run_passes(2)
    assert (queues.returned["stuck"], len(queues.letters)) == (FIRST_WINDOW + 2 * MIN_WINDOW, 1200)

    queues.room["stuck"] = 1200
    await queues.run_passes(8)
    assert queues.letters == []


async def test_large_events_of_one_function_leave_memory_for_another():
    queues = Queues([*many("stuck", 30, body=b"x" * 2**20), *many("fast", 5)], fast=5)
    await queues.run_passes(1)
    assert (queues.taken, queues.returned) == ({"fast": 5}, {"stuck": 8})


async def test_reaches_overflow_behind_more_than_a_scan_can_read():
    queues = Queues([*many("stuck", 1500), *many("fast", 5)], fast=5)
    queues.scan_limit = 600
    await queues.run_passes(3)
    assert queues.taken == {"fast": 5}


async def test_overflow_is_renewed_before_it_expires():
    queues = Queues(many("stuck", FIRST_WINDOW + 50, age=RENEWAL_AGE))
    await queues.run_passes(1)
    now = datetime.datetime.now(datetime.UTC)
    assert [letter for letter in queues.letters if now - letter.timestamp >= RENEWAL_AGE] == []


@cases(("waiting", 101), ("error", stores.ReplayTargetFull("the target queue is full")))
async def test_busy_target_is_not_a_failure(name, value):
    queues = Queues(many("f", 3), f=3)
    setattr(queues, name, value)
    report = await queues.manager.replay_overflow()
    assert (bool(report.stopped), report.failed, queues.metrics.count_replay.called) == (True, [], False)


async def test_overflow_that_cannot_be_published_is_set_aside():
    queues = Queues(many("f", 1))
    queues.error = stores.ReplayRejected("it is too large")
    first, second = [await queues.manager.replay_overflow() for _ in range(2)]
    assert (len(first.failed), first.stopped, second.is_empty) == (1, None, True)


async def test_scheduled_replay_does_not_wait_for_the_first_delay():
    queues = Queues([*many("f", 40), overflow("g", retries=5)], f=40, g=1)
    assert (len((await queues.manager.replay_due()).replayed), len(queues.letters)) == (40, 1)


def test_overflow_never_becomes_poison():
    message = overflow("f", replaycount="3")
    assert (message.routing_key, describe(message).category) == ("dlq.parser.start", "transient")
    assert views.to_replay_message(message, describe(message)).headers["ce-replaycount"] == "3"


def test_structured_overflow_is_replayed_as_it_was_sent():
    letter = structured(time="2026-01-31T12:00:00Z", data={"order": 17})
    failed = model.with_failure(letter, BACKLOG_FULL)
    message = model.to_stored_message(
        failed, retries=0, most_replays=3, now=datetime.datetime.now(datetime.UTC)
    )
    assert json.loads(views.to_replay_message(message, describe(message)).body) == json.loads(letter.body)


def test_429_of_the_receiver_itself_is_a_failure():
    message = overflow("f", retries=5, replaycount="2")
    assert views.to_replay_message(message, describe(message)).headers["ce-replaycount"] == "3"
    assert describe(overflow("f", retries=5, replaycount="3")).category == "poison"


@pytest.mark.parametrize("prefix", ["ce-", "cloudEvents:", "cloudEvents_"])
def test_rejected_message_is_overflow_a_limited_number_of_times(prefix):
    attributes = {"id": "e", "source": "network.notifi.acme", "type": START_EVENT, "subject": "f"}
    headers = {prefix + name: value for name, value in attributes.items()}
    message = replace(overflow("f"), headers=headers | {"CC": ["other"], model.ROUTE_HEADER: "function"})
    for _ in range(views.MAX_REJECTIONS):
        rejected = replace(message, headers=message.headers | REJECTED)
        assert (describe(rejected).is_overflow, str(describe(rejected).function)) == (True, "acme/f")
        assert not views.describe(rejected, most_replays=3).is_overflow, "only the consumer rejects overflow"
        message = views.to_replay_message(rejected, describe(rejected))
        assert {"CC", "ce-replaycount"}.isdisjoint(message.headers)
        assert (message.headers["ce-id"], message.headers[model.ROUTE_HEADER]) == ("e", "function")
    assert not describe(replace(message, headers=message.headers | REJECTED)).is_overflow


async def test_purge_deletes_only_the_overflow_of_one_function():
    others = [overflow("g"), overflow("f", source="network.notifi.shop"), overflow("f", retries=5)]
    queues = Queues([*many("f", 3), *others])
    report = await queues.manager.purge_backlog("acme/f", ["one", "two"])
    assert (report, queues.letters) == ({"queued": 14, "overflow": 3, "complete": True}, others)
