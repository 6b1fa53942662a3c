"""Custom events with very many arrays and objects are validated without being decoded at once."""

import json
import tracemalloc

import pytest

from automation.errors import InvalidEvent
from automation.events import dense_json
from automation.events.http_binding import STRUCTURED
from automation.invocations.function_events import check_event
from service.http.cloudevents import STRUCTURED_HEADERS, decode
from tests.automation.factories import FUNCTION
from tests.automation.tables import cases

ATTRIBUTES = {"specversion": "1.0", "id": "1", "source": "chain", "type": "block.mined"}
ITEM = '{"é]\\"{":[[[[[[[[[]]]]]]]]]},'.encode()


def to_structured(data):
    return json.dumps(ATTRIBUTES).encode()[:-1] + b',"data":%b}' % data


def send_binary(data):
    return decode([(f"ce-{name}", value) for name, value in ATTRIBUTES.items()], data).data


def send_structured(data):
    return decode(STRUCTURED_HEADERS, to_structured(data)).data


def emit(data):
    return check_event(FUNCTION, {"content-type": STRUCTURED}, to_structured(data), is_response=False).body


@pytest.fixture(params=[send_binary, send_structured, emit])
def send(request, monkeypatch):
    monkeypatch.setattr(dense_json, "MAX_CONTAINERS", 1000)  # The real number takes seconds to trace.
    return request.param


def test_data_passes_unchanged_in_little_memory(send):
    data = b"[%b0]" % (ITEM * 9000)
    tracemalloc.start()
    try:
        assert data in send(data)
        assert tracemalloc.get_traced_memory()[1] < 15 * len(data)
    finally:
        tracemalloc.stop()


@cases(b"[%b]", b"[%b0}", b"[%b0", b"[%b0]]", b'[%b"a]', b"[[1 2],%b0]", b'[%b"\xff"]')
def test_malformed_data_is_rejected(template, send):
    with pytest.raises(InvalidEvent):
        send(template % (ITEM * 1000))


def test_parts_can_end_at_any_depth():
    for shift in range(10):
        parts = dense_json.split_document(b"[%b0]" % (b"[]," * shift + ITEM * 1001))
        assert [type(json.loads(part)) for part in parts] == [list, list]


def test_command_is_still_decoded(monkeypatch):
    monkeypatch.setattr(dense_json, "MAX_CONTAINERS", 2)
    event = {**ATTRIBUTES, "type": "io.knative.lambda.command.function.deploy", "data": [[], []]}
    assert decode(STRUCTURED_HEADERS, json.dumps(event).encode()).data == [[], []]
