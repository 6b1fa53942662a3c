"""Rules 1 and 2 of docs/events.md for single events, batches and repetitions, over replicas on one state."""

import asyncio
import contextlib
import itertools

from hypothesis import example, given, settings
from hypothesis import strategies as st

from service.app import create_app
from service.rate_limits import Rate
from tests.automation.conftest import World
from tests.automation.tables import cases
from tests.searching import examples
from tests.service.clients import Client, settings_of_app
from tests.service.messages import NEWER, batch, event, structured

FUNCTION = {"namespace": "tp1", "name": "p1"}
IMAGE = {"type": "image", "image": {"repository": "registry.test/knative-lambdas", "tag": "v1"}}


class Replica(World):
    """One of several services on one cluster and one state."""

    def __init__(self, folder, first=None):
        self._first = first
        super().__init__(folder, queue_limit=1000)

    def open_client(self):
        if self._first:
            self.cluster, self.clock = self._first.cluster, self._first.clock
        return super().open_client()


class Sender:
    """Sends events to any of the replicas until they are taken, as the documentation says."""

    def __init__(self, replicas, rate):
        given = settings_of_app(third_party_build_rate=rate, max_body_bytes=10**6, request_timeout_seconds=60)
        self.clients = [Client(create_app(replica.automation, given)) for replica in replicas]
        self.first, self.clock = replicas[0], replicas[0].clock

    async def send(self, replica, events):
        """Send one event, or several as a batch, until none has to be sent again; return their statuses."""
        message = batch(*events) if events[1:] else structured(**events[0])
        while (answer := await self.clients[replica].tell(message)).status_code != 200:
            assert answer.status_code in (409, 429, 503), answer.text[:1000]
            await asyncio.sleep(0.02)
        return [one["status"] for one in answer.json().get("results", [answer.json()])]

    async def function(self):
        """Return the revision's number and the value that the function runs with."""
        state = await asyncio.to_thread(self.first.automation.state, self.first.function)
        return state.deployment.number, dict(state.deployment.configuration.env).get("VALUE")


@contextlib.asynccontextmanager
async def sending(folder, rate):
    """Yield the sender to two replicas whose function has its first revision."""
    replicas = [first := Replica(folder), Replica(folder, first)]
    sender = Sender(replicas, rate)
    await sender.send(0, [command("first", "function.deploy", {"source": IMAGE})])
    yield sender
    for replica in replicas:
        await replica.automation.close(5)


def command(id, name, spec, time=None):
    return event(f"{NEWER}command.{name}", {"metadata": FUNCTION, "spec": spec}, id=id, time=time)


def update(number, time=None):
    return command(f"e{number}", "service.update", {"env": {"VALUE": str(number)}}, time)


@cases(more_than_a_record_keeps_replies_of=(40, Rate(0, 1)), limited=(12, Rate(100, 3)))
async def test_a_batch_is_carried_out_once_and_in_order_however_often_it_is_sent(count, rate, tmp_path):
    """What was let in costs nothing any more, or the first of a batch would use up the rate for ever."""
    events = [update(number) for number in range(count)]
    async with sending(tmp_path, rate) as sender:
        first, again = await sender.send(0, events), await sender.send(1, events)

        assert rate.per_second or first == ["updated"] * count
        assert again == ["skipped"] * count
        assert await sender.function() == (count + 1, str(count - 1))


AGES = st.lists(st.sampled_from([None, None, 0, 5, 90]), min_size=1, max_size=6)
"""A batch, by the seconds that its events say they are old."""
SENDINGS = st.tuples(AGES, st.integers(0, 1), st.sampled_from(["", "at once", "later"]))
"""A batch, its replica, and when it is sent again."""


@settings(max_examples=examples(3))
@given(sendings=st.lists(SENDINGS, min_size=2, max_size=4), rate=st.sampled_from([Rate(0, 1), Rate(500, 3)]))
@example(sendings=[([None, 90, 0, None, 5], 0, "at once"), ([90, 5, None], 1, "later")], rate=Rate(500, 3))
async def test_events_have_one_effect_each_and_the_latest_decides(tmp_path_factory, sendings, rate):
    async with sending(tmp_path_factory.mktemp("state"), rate) as sender:
        decided, wanted, revisions, sent, numbers = sender.clock(), None, 1, [], itertools.count()
        for ages, replica, again in sendings:
            sender.clock.forward(seconds=10)
            events = []
            for age, number in zip(ages, numbers, strict=False):
                at = None if age is None else sender.clock.ago(seconds=age)
                events.append(update(number, at and at.isoformat()))
                if at is None or at >= decided:
                    decided, wanted, revisions = at or sender.clock(), str(number), revisions + 1
            twice = [sender.send(1 - replica, events)] if again == "at once" else []
            await asyncio.gather(sender.send(replica, events), *twice)
            sent += [events] if again == "later" else []
            assert await sender.function() == (revisions, wanted)
        for events in sent:
            await sender.send(0, events)
        assert await sender.function() == (revisions, wanted)
