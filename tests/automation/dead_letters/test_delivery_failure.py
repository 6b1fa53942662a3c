"""What is kept of a failed delivery."""

import json

import pytest

from automation.dead_letters.filters import describe
from automation.dead_letters.letters import explanations, keep, receive, with_failure
from automation.events.http_binding import STRUCTURED
from tests.automation.dead_letters.test_causes import NOON


@pytest.mark.parametrize("structured", [True, False])
def test_a_cause_is_kept_for_binary_and_structured_events(structured):
    event = {"specversion": "1.0", "id": "1", "source": "s", "type": "t"}
    headers = {"content-type": STRUCTURED} if structured else {f"ce-{key}": event[key] for key in event}
    received = receive(headers.items(), json.dumps({**event, "data": 1}).encode())

    failed = with_failure(received, explanations(504, "http://f.test", b"late"))
    kept = describe(keep(failed, retries=5, most_replays=3, now=NOON), most_replays=3)

    assert (kept.cause, kept.attributes["knativeerrordest"]) == ("timeout", "http://f.test")
