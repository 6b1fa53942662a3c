"""Dead letters in people's words."""

import pytest

from automation.dead_letters import texts
from automation.dead_letters.letters import CAUSES

EVENT = "application/cloudevents+json"
CALL = {"function": "shop/prices", "type": "order.paid", "subject": None, "run_id": "1"}


def test_causes_all_have_a_text():
    assert set(texts.WORDS) == set(CAUSES)


@pytest.mark.parametrize(
    ("letter", "function", "title"),
    [
        ({"call": CALL}, "shop/prices", "order.paid"),
        ({"call": {**CALL, "subject": "order 17"}}, "shop/prices", "order 17"),
        ({"type": "io.knative.lambda.invoke.async", "subject": "shop/prices"}, "shop/prices", "call"),
        ({"type": "network.notifi.lambda.build.start", "subject": "a/b"}, "a/b", "build.start"),
        ({"type": "file.stored", "subject": "photos/1.png"}, "", "photos/1.png"),
        ({"type": None, "subject": None}, "", "an event without a type"),
    ],
)
def test_a_letter_is_named_as_its_sender_knows_it(letter, function, title):
    letter = {"type": "network.notifi.lambda.parser.start", "subject": "prices", **letter}

    assert (texts.function_of(letter), texts.title_of(letter)) == (function, title)


@pytest.mark.parametrize(
    ("letter", "data"),
    [
        ({"data": "plain"}, "plain"),
        ({"data": '{"a": "é"}'}, {"a": "é"}),
        ({"data": '{"id": "1", "data": "text"}', "content_type": EVENT}, "text"),
        ({"data": '{"id": "1", "data_base64": "WzFd"}', "content_type": EVENT}, [1]),
        ({"data": '{"id": "1"}', "content_type": EVENT}, None),
        ({"data": "[1]", "content_type": EVENT}, [1]),
        ({"data": '{"cut off', "content_type": EVENT}, '{"cut off'),
        ({"data_base64": "/w=="}, "1 byte of binary data"),
    ],
)
def test_data_is_what_the_handler_got(letter, data):
    assert texts.data_of(letter) == data
