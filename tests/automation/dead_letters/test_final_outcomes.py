"""An outcome with `willReplay: true` is followed by a final one, however its dead letter ends."""

import contextlib
import datetime
import json
from collections import Counter
from unittest.mock import Mock

from automation.dead_letters import model, stores
from automation.dead_letters.filters import Query
from automation.dead_letters.manager import EXPIRY_SECONDS, DeadLetterManager, ReplayPolicy
from automation.dead_letters.outcomes import build_outcome
from components.manifests.function import START_EVENT
from components.manifests.queue_limits import DEAD_LETTERS
from kn_common.system import REAL
from tests.automation.dead_letters.test_dead_letters import binary
from tests.automation.dead_letters.test_overflow import BACKLOG_FULL
from tests.automation.factories import NOW
from tests.automation.tables import cases

TIME_TO_LIVE = datetime.timedelta(milliseconds=DEAD_LETTERS["message-ttl"])
EXPIRY = datetime.timedelta(seconds=EXPIRY_SECONDS)
HOUR = datetime.timedelta(hours=1)


class BrokenFunction:
    """A function that always fails, its dead letters, and the data of its outcomes."""

    def __init__(self, **policy):
        self.now, self.letters, self.outcomes, self.takers, self.is_full = NOW, {}, [], 1, False
        sessions = Mock(open=lambda place: contextlib.nullcontext(self))
        system = Mock(wraps=REAL, now=lambda: self.now)
        self.manager = DeadLetterManager(sessions, ReplayPolicy(gap_seconds=0, **policy), Mock(), system)

    def fail(self, event_id, body=b'{"contextId": "c"}', **attributes):
        attributes = {"type": START_EVENT, "subject": "pay", "knativeerrorcode": "500", **attributes}
        letter = binary(body, id=event_id, **attributes)
        message = model.to_stored_message(letter, retries=0, most_replays=3, now=self.now)
        if outcome := build_outcome(message, self.now, most_replays=3, has_automatic_replay=True):
            self.outcomes.append(json.loads(outcome.body))
        if message.routing_key.startswith(model.WAITING_KEY):
            self.letters[event_id] = message

    async def scan(self, visitor):
        selected = []
        for message in self.letters.values():
            visit = visitor(message) if self.now - message.timestamp < TIME_TO_LIVE else stores.Visit.PASS
            if visit is stores.Visit.STOP:
                return selected, False
            if visit in (stores.Visit.HOLD, stores.Visit.MARK):
                selected.append(stores.SelectedMessage(message=message, receipt=message.message_id))
        return selected, True

    async def target(self):
        return stores.ReplayTarget(waiting=0, takers=self.takers)

    async def replay(self, selected, message):
        if self.is_full:
            raise stores.ReplayTargetFull("the target queue is full")
        await self.delete(selected)
        if message.routing_key == START_EVENT:
            self.fail(message.message_id, replaycount=message.headers["ce-replaycount"])
        else:
            self.outcomes.append(json.loads(message.body))

    async def delete(self, selected):
        del self.letters[selected.receipt]

    async def run_schedule(self, *pauses):
        for pause in pauses:
            self.now += pause
            await self.manager.replay_due()

    async def purge(self):
        return (await self.manager.purge(stores.DeadLetterQueue.WAITING, Query()))["purged"]

    def count_final_outcomes(self):
        return Counter(outcome["invocationId"] for outcome in self.outcomes if not outcome["willReplay"])


async def test_each_invocation_ends_once_by_poison_or_by_expiry():
    function = BrokenFunction()
    for number in range(300):
        function.fail(str(number))

    await function.run_schedule(*[12 * HOUR] * 56)

    assert function.count_final_outcomes() == dict.fromkeys(map(str, range(300)), 1)
    assert len({each["error"]["message"] for each in function.outcomes if not each["willReplay"]}) == 2


@cases(replays_are_paused=(0, {}), not_replayable=(1, {"thirdpartyid": "acme"}))
async def test_dead_letter_that_is_never_replayed_ends_before_its_time_to_live(takers, attributes):
    function = BrokenFunction()
    function.takers = takers
    function.fail("e", headers={"content-type": "application/cloudevents-batch+json"}, **attributes)

    await function.run_schedule(EXPIRY - HOUR)
    assert [outcome["willReplay"] for outcome in function.outcomes] == [True]
    await function.run_schedule(HOUR, HOUR)

    _, final = function.outcomes
    assert (final["willReplay"], final["contextId"], function.letters) == (False, "c", {})
    assert final["error"]["message"] == "the dead letter expired before its automatic replay"


async def test_one_run_expires_more_than_fits_into_memory():
    function, body = BrokenFunction(), b"x" * 6 * 2**20
    function.takers = 0
    for number in range(5):
        function.fail(str(number), body)

    await function.run_schedule(EXPIRY)

    assert function.count_final_outcomes().total() == 5


async def test_expiry_waits_for_room_for_the_outcome():
    function = BrokenFunction()
    function.fail("e")
    function.takers, function.is_full = 0, True
    await function.run_schedule(EXPIRY)

    function.is_full = False
    await function.run_schedule(HOUR)

    assert function.count_final_outcomes() == {"e": 1}


@cases(has_room=(False, {"e": 1}), is_full=(True, {}))
async def test_purge_publishes_the_outcome_but_does_not_depend_on_it(is_full, final_outcomes):
    function = BrokenFunction()
    function.fail("e")
    function.is_full = is_full

    assert (await function.purge(), function.letters) == (1, {})
    assert function.count_final_outcomes() == final_outcomes


@cases(
    permanent=({"knativeerrorcode": "422"}, True),
    overflow=(BACKLOG_FULL, True),
    no_invocation=({"type": "order.created"}, True),
    copy_for_another_receiver=({"knativeerrordest": "http://audit"}, True),
    no_automatic_replay=({}, False),
)
async def test_dead_letter_without_a_promise_is_kept_and_gets_no_further_outcome(
    attributes, promises_replays
):
    function = BrokenFunction(promises_replays=promises_replays)
    function.takers = 0
    function.fail("e", **attributes)
    function.outcomes.clear()

    await function.run_schedule(EXPIRY)

    assert (await function.purge(), function.outcomes) == (1, [])
