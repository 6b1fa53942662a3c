"""Replays on a schedule, with a real RabbitMQ behind them."""

import pytest

from tests.rabbitmq.conftest import eventually
from tests.rabbitmq.sinks import ids, letters


def test_the_schedule_replays_what_has_rested_and_leaves_what_will_not_succeed(start, taker):
    sink = start(REPLAY_INTERVAL_SECONDS="0.2", REPLAY_FIRST_WAIT_SECONDS="0")
    sink.keep(id="later")
    sink.keep(id="bad", knativeerrorcode="400")

    eventually(lambda: [event.headers["ce-id"] for event in taker] == ["later"])
    # While a pass has the letters, nobody else gets them.
    eventually(
        lambda: (found := sink.ask("GET", "/api/dlq/letters")).is_success and ids(found.json()) == ["bad"]
    )


@pytest.mark.parametrize("type", ["dev.knative.sources.ping", "of.nobody"])
def test_letters_that_cannot_be_replayed_hold_up_no_others(start, taker, type):
    sink = start(REPLAY_FIRST_WAIT_SECONDS="0")
    for number in range(10):
        sink.keep(b"{}", id=f"old-{number}", type=type)
    sink.keep(b"{}", id="build")

    for _ in range(2):
        sink.ask("POST", "/dlq/process")

    eventually(lambda: "build" in [event.headers["ce-id"] for event in taker])


def test_the_schedule_lets_letters_rest(start, taker):
    sink = start(REPLAY_FIRST_WAIT_SECONDS="600")
    sink.keep()

    report = sink.ask("POST", "/dlq/process").json()

    assert (report["replayed"], letters(sink)["total"]) == (0, 1)
