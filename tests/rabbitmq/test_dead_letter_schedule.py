"""Tests scheduled replays with a real RabbitMQ."""

import pytest

from tests.rabbitmq.sinks import ids, list_dead_letters
from tests.support.waiting import eventually


def test_schedule_replays_only_transient_failures(start, taker):
    sink = start(REPLAY_INTERVAL_SECONDS="0.2", REPLAY_FIRST_WAIT_SECONDS="0")
    sink.store(id="later")
    sink.store(id="bad", knativeerrorcode="400")

    eventually(lambda: [event.headers["ce-id"] for event in taker] == ["later"])
    # Listing fails while a replay pass has the dead letters.
    eventually(
        lambda: (
            (response := sink.api_request("GET", "/api/dlq/letters")).is_success
            and ids(response.json()) == ["bad"]
        )
    )


@pytest.mark.parametrize("type", ["dev.knative.sources.ping", "of.nobody"])
def test_unreplayable_dead_letters_block_no_others(start, taker, type):
    sink = start(REPLAY_FIRST_WAIT_SECONDS="0")
    for number in range(10):
        sink.store(b"{}", id=f"old-{number}", type=type)
    sink.store(b"{}", id="build")

    for _ in range(2):
        sink.api_request("POST", "/dlq/process")

    eventually(lambda: "build" in [event.headers["ce-id"] for event in taker])


def test_schedule_waits_for_first_delay(start, taker):
    sink = start(REPLAY_FIRST_WAIT_SECONDS="600")
    sink.store()

    report = sink.api_request("POST", "/dlq/process").json()

    assert (report["replayed"], list_dead_letters(sink)["total"]) == (0, 1)
