"""Automatic replay speeds up for a receiver that has recovered, and spares the replays of the others."""

import contextlib
import datetime
from unittest.mock import Mock

import pytest

from automation.dead_letters import model, stores
from automation.dead_letters.manager import DeadLetterManager, ReplayPolicy
from components.manifests.function import START_EVENT
from kn_common.system import REAL
from tests.automation.dead_letters.test_dead_letters import binary
from tests.automation.factories import NOW


class Outage:
    """The dead letters of functions. Those of a function that is down return after their replay."""

    def __init__(self, status="500", **counts):
        self.now, self.status, self.letters, self.down = NOW, status, {}, set(counts)
        for function, count in counts.items():
            for number in range(count):
                self._store(function, f"{function}-{number}", "0")
        sessions = Mock(open=lambda place: contextlib.nullcontext(self))
        system = Mock(wraps=REAL, now=lambda: self.now)
        self._manager = DeadLetterManager(sessions, ReplayPolicy(gap_seconds=0), Mock(), system)

    def _store(self, function, event_id, replays):
        failure = {"knativeerrorcode": self.status, "knativeerrordest": function, "replaycount": replays}
        letter = binary(b"", id=event_id, type=START_EVENT, subject=function, **failure)
        self.letters[event_id] = model.to_stored_message(letter, retries=5, most_replays=3, now=self.now)

    async def scan(self, visitor):
        held = [message for message in self.letters.values() if visitor(message) is stores.Visit.HOLD]
        return [stores.SelectedMessage(message=message, receipt=None) for message in held], True

    async def target(self):
        return stores.ReplayTarget(waiting=0, takers=1)

    async def replay(self, selected, message):
        del self.letters[message.message_id]
        if (function := message.headers["ce-subject"]) in self.down:
            self._store(function, message.message_id, message.headers["ce-replaycount"])

    async def run(self, count):
        """Return how many dead letters each of the next scheduled replays has replayed."""
        counts = []
        for _ in range(count):
            self.now += datetime.timedelta(minutes=5)
            counts.append(len((await self._manager.replay_due()).replayed))
        return counts


@pytest.mark.parametrize(("status", "batch"), [("500", 10), ("502", 1)])
async def test_batches_grow_only_after_the_outage(status, batch):
    outage = Outage(status, pay=300)
    assert await outage.run(3) == [batch] * 3

    outage.down.clear()

    assert await outage.run(4) == [batch, 3 * batch, 7 * batch, 15 * batch]


async def test_function_that_is_still_down_does_not_hold_up_another_of_its_tenant():
    outage = Outage(broken=300, pay=100)
    outage.down.remove("pay")
    await outage.run(8)
    assert not any(name.startswith("pay") for name in outage.letters)
