"""Encoded events contain exactly the given attributes and data."""

import json

from automation.events.encoding import to_binary_headers, to_structured_body
from automation.events.json_text import JsonText

ATTRIBUTES = {"id": "1", "source": "shop", "type": "order.paid"}


def test_structured_body_adds_no_time():
    body = to_structured_body({**ATTRIBUTES, "subject": None, "data": {"order": 17}})

    assert json.loads(body) == {"specversion": "1.0", **ATTRIBUTES, "data": {"order": 17}}


def test_structured_body_preserves_raw_data_and_nanoseconds():
    time = "2026-01-31T12:00:00.123456789Z"

    body = to_structured_body({**ATTRIBUTES, "time": time, "data": JsonText(b"[1.10,1e400]")})

    assert body.endswith(b'"data":[1.10,1e400]}')
    assert json.loads(body)["time"] == time


def test_binary_headers_are_percent_encoded():
    headers = to_binary_headers({**ATTRIBUTES, "subject": 'demo/café "1"', "time": None})

    assert headers == {
        "ce-specversion": "1.0",
        **{f"ce-{name}": value for name, value in ATTRIBUTES.items()},
        "ce-subject": "demo/caf%C3%A9%20%221%22",
    }
