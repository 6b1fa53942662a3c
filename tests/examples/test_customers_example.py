"""The receiver and the results of examples/customers. tests/e2e/platforms runs them on a platform."""

import datetime
import inspect
import itertools
import json
import runpy
from types import SimpleNamespace
from unittest import mock

import httpx
import pytest
from standardwebhooks import Webhook

from kn_lambda import AccessDenied, PublishedEvent, Unavailable
from tests.docs.pages import ROOT, read_page

BLOCK = {"number": 17, "transfers": [12, 30]}
KEY = ("acme", "production", "parser", "block-17")
SUCCESS = {
    "tenant": "acme",
    "stage": "production",
    "function": "parser",
    "event": {"id": "block-17"},
    "succeeded": True,
    "willReplay": False,
}
FAILURE = SUCCESS | {"succeeded": False}
NOT_FINAL = FAILURE | {"willReplay": True}
DISCARDED = FAILURE | {"eventDiscarded": True}


def load_example(name):
    """Return a new copy of one of the example's modules."""
    return SimpleNamespace(**runpy.run_path(str(ROOT / "examples" / "customers" / f"{name}.py")))


@pytest.fixture
def example():
    return load_example("results")


@pytest.mark.parametrize("name", ["store_outcome", "publish_block", "publish_missing"])
def test_guide_shows_the_code_of_the_example(example, name):
    assert inspect.getsource(getattr(example, name)) in read_page("guides/customer-code.md")


@pytest.mark.parametrize(
    ("callbacks", "stored"),
    [
        ([SUCCESS, SUCCESS], {KEY: SUCCESS}),
        ([NOT_FINAL], {}),
        ([NOT_FINAL, FAILURE], {KEY: FAILURE}),
        ([NOT_FINAL, DISCARDED], {KEY: DISCARDED}),
        ([NOT_FINAL, FAILURE, DISCARDED, SUCCESS], {KEY: SUCCESS}),
    ],
)
def test_stored_result_does_not_depend_on_the_order(example, callbacks, stored):
    for order in itertools.permutations(callbacks):
        example.results.clear()
        for outcome in order:
            example.store_outcome(outcome)

        assert example.results == stored


@pytest.mark.virtual_clock
def test_publication_is_repeated_with_the_same_id(example):
    accepted = PublishedEvent(id="block-17", subscribers=("acme/parser",))
    publish = mock.Mock(side_effect=[Unavailable("", status=429), Unavailable(""), accepted])

    assert example.publish_block(SimpleNamespace(publish=publish), BLOCK) == {KEY}
    assert [call.kwargs["id"] for call in publish.call_args_list] == ["block-17"] * 3


def test_expired_token_is_not_taken_for_a_deleted_tenant(example):
    client = SimpleNamespace(publish=mock.Mock(side_effect=AccessDenied("", status=401)))

    with pytest.raises(AccessDenied):
        example.publish_missing(client, BLOCK, {KEY})


@pytest.mark.parametrize(("key", "status", "expected"), [(b"k" * 32, 204, [SUCCESS]), (b"x" * 32, 401, [])])
def test_receiver_verifies_the_signature(key, status, expected):
    received, body, now = [], json.dumps(SUCCESS), datetime.datetime.now(datetime.UTC)
    headers = {
        "webhook-id": "1",
        "webhook-timestamp": str(int(now.timestamp())),
        "webhook-signature": Webhook(key).sign("1", now, body),
    }

    with load_example("outcomes").receive_outcomes(
        "http://127.0.0.1:0", b"k" * 32, received.append
    ) as server:
        try:
            url = f"http://127.0.0.1:{server.server_port}"
            response = httpx.post(url, content=body, headers=headers, trust_env=False, timeout=60)
        finally:
            server.shutdown()

    assert (response.status_code, received) == (status, expected)
