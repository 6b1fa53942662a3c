"""A block a second for a function that crashes, with the real intake and backlog, on a virtual clock."""

import asyncio
import json
from unittest.mock import AsyncMock

import pytest

from automation.consumer.http_client import HttpResponse
from automation.consumer.routes import FUNCTION
from automation.dead_letters.model import ROUTE_HEADER
from tests.automation.consumer.outcome_stream import Clock, Stream
from tests.automation.consumer.test_consumer import START, message
from tests.automation.consumer.test_waiting_deliveries import NO_INSTANCE, REFUSED, TIMED_OUT
from tests.automation.tables import cases

CRASH, SUCCESS = HttpResponse(502, {}, b"EOF\n"), HttpResponse(204, {}, b"")
RESTART_SECONDS = 5


class Parser:
    """One pod and its consumers. `handle(block)` returns the response, and CRASH ends the process."""

    def __init__(self, handle, monkeypatch, replicas=1):
        self.handle, self.clock, self.revision = handle, Clock(), 1
        self.crashes, self.refusals, self.calls, self.successes = [], 0, [], {}
        self.dead_letter = AsyncMock()
        monkeypatch.setattr("tests.automation.consumer.outcome_stream.Clock", lambda: self.clock)
        self._consumers = [Stream(None, tenants=1) for _ in range(replicas)]
        for consumer in self._consumers:
            deliveries = consumer._intake._deliveries
            del deliveries.attempts.post, deliveries.settings.get
            deliveries._http.request, deliveries.dead_letter = self._respond, self.dead_letter

    def run(self, seconds, blocks=None, at_second=lambda second: None):
        """Publish a block in each second, or in those of `blocks`. The second is its number."""

        async def publish():
            for second in range(seconds):
                at_second(second)
                if blocks is None or second in blocks:
                    headers = {f"ce-{name}": value for name, value in (START | {"id": str(second)}).items()}
                    consumer = self._consumers[second % len(self._consumers)]
                    consumer._receive(message(headers=headers | {ROUTE_HEADER: FUNCTION}))
                await asyncio.sleep(1)
                for consumer in self._consumers:
                    consumer._measure_backlogs()

        self.clock.run(publish())
        return self

    async def _respond(self, method, url, headers, *_):
        if method == "GET":
            settings = {"concurrency": 50, "durable": False, "revision": self.revision}
            return HttpResponse(200, {}, json.dumps(settings).encode())
        await asyncio.sleep(0.01)
        if self.crashes and self.clock.seconds < self.crashes[-1] + RESTART_SECONDS:
            self.refusals += 1
            return REFUSED
        self.calls.append(block := int(headers["ce-id"]))
        if (response := self.handle(block)) is CRASH:
            self.crashes.append(self.clock.seconds)
        elif response is SUCCESS:
            self.successes[block] = self.clock.seconds
        return response


@pytest.mark.parametrize("replicas", [1, 2, 3])
def test_function_that_always_crashes_is_probed_once_a_minute(replicas, monkeypatch):
    refusals = {}
    parser = Parser(lambda _: CRASH, monkeypatch, replicas)
    parser.run(900, at_second=lambda second: refusals.setdefault(second, parser.refusals))

    assert refusals[120] <= 2 * 120
    assert parser.refusals - refusals[300] <= 10 * (replicas - 1)
    assert sum(at >= 300 for at in parser.crashes) == 10
    assert not parser.dead_letter.called


def test_waiting_events_keep_their_attempts(monkeypatch):
    parser = Parser(lambda _: CRASH, monkeypatch).run(1800, blocks=range(4))

    assert sorted(parser.calls) == sorted([*range(4)] * 6)
    assert parser.dead_letter.call_count == 4


@pytest.mark.parametrize("replicas", [1, 3])
@cases(deployment=(2, 20), repaired_dependency=(1, 61))
def test_every_event_is_delivered_after_a_fix(revision, seconds, replicas, monkeypatch):
    fixed_at = int(Parser(lambda _: CRASH, monkeypatch, replicas).run(300).crashes[-1]) + 10

    def deploy(second):
        parser.revision = revision if second >= fixed_at else 1

    parser = Parser(lambda _: SUCCESS if parser.clock.seconds >= fixed_at else CRASH, monkeypatch, replicas)
    parser.run(400, at_second=deploy)

    assert sorted(parser.successes) == list(range(400))
    assert max(parser.successes[block] for block in range(fixed_at)) < fixed_at + seconds + 3


@cases(busy=(range(600), range(0, 600, 60)), idle=([0, 50, 51, 52], [0]))
def test_occasional_crashes_delay_other_events_only_for_the_restart(blocks, fatal, monkeypatch):
    parser = Parser(lambda block: CRASH if block in fatal else SUCCESS, monkeypatch).run(700, blocks)

    delays = [parser.successes[block] - block for block in blocks if block not in fatal]
    assert max(delays) < 3 * RESTART_SECONDS + 1  # A long wait is checked once a second.
    assert parser.dead_letter.call_count == len(fatal)


@cases(
    timeout=TIMED_OUT,
    no_instance=NO_INSTANCE,
    lost_activator=HttpResponse(503, {}, b"reset reason: connection termination"),
    deleted_pod=HttpResponse(502, {}, b"dial tcp 10.0.0.1:8012: connect: connection refused"),
    own_status=HttpResponse(502, {}, b"Bad Gateway"),
    error_of_the_handler=HttpResponse(502, TIMED_OUT.headers, b"EOFError"),
)
def test_other_failures_are_not_slowed_down(response, monkeypatch):
    parser = Parser(lambda _: response, monkeypatch).run(90, blocks=range(30))

    assert parser.dead_letter.call_count == 30
