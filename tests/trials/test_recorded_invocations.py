"""Tests what the three runtimes record about invocations, and what they never record."""

import json

import pytest

from components.manifests.invocation_history import HistorySettings
from tests.automation.tables import cases
from tests.trials.shop import orders
from tests.trials.workbench import KEY

ORDER = {"order": 17, "customer": {"name": "Ada Lovelace", "age": 36}, "items": [{"price": 2.5, "count": 2}]}


@pytest.fixture(params=["shop", "shop-js", "shop-go"])
def kept(request, workbench):
    if missing := workbench.missing(request.param):
        pytest.skip(missing)
    return lambda events, keeping=None, **variables: workbench.kept(
        request.param, events, keeping or HistorySettings(), **variables
    )


def test_records_event_response_and_outbound_requests(kept, bank):
    (call,) = kept([ORDER], HistorySettings(requests=True))
    assert (call.event.id, call.event.subject, call.code) == ("e0", "order 0", "")
    assert json.loads(call.sample["body"]) == ORDER
    assert call.sample["headers"]["ce-id"] == "e0"
    rate, charge = call.sample["requests"]
    assert (rate["url"], json.loads(rate["answer"])) == (f"{bank.url}/rate?to=EUR&key=masked", {"rate": 1})
    assert (charge["method"], json.loads(charge["body"])) == ("POST", {"order": 17, "amount": 5})
    assert json.loads(charge["answer"])["receipt"] == json.loads(call.sample["answer"])["receipt"]


def test_masked_values_appear_nowhere(kept):
    (call,) = kept(
        [ORDER], HistorySettings(mask=("amount", "customer", "receipt", "subject", "to"), requests=True)
    )
    assert json.loads(call.sample["body"])["customer"] == {"name": "masked", "age": 0}
    response = json.loads(call.sample["answer"])
    assert response == {"order": 17, "receipt": "masked", "thanks": "Thank you, masked"}
    assert json.loads(call.sample["requests"][1]["body"]) == {"order": 17, "amount": 0}
    assert [text for text in ("Ada", KEY, "EUR", "order 0") if text in repr(call)] == []


@cases((HistorySettings(off=True), {}), (HistorySettings(), {"K_REVISION": ""}))
def test_records_nothing_unless_enabled(keeping, variables, kept):
    assert kept([ORDER], keeping, **variables) == []


def test_default_recording_omits_requests_and_limits_size(kept):
    noise = "".join(order["paid"] + str(hash(str(order))) for order in orders(600))
    short, long, longer = kept([ORDER, {**ORDER, "note": noise}, {**ORDER, "note": noise * 2}])
    assert set(short.sample) == {"headers", "body", "answer", "odd", "mask"}
    assert (json.loads(long.sample["body"])["note"], "body" in longer.sample) == (noise, False)


def test_records_first_and_failed_invocations(kept, workbench):
    calls = kept([ORDER] * 140, BANK=f"http://127.0.0.1:{workbench.nobody}")
    assert [invocation.event.id for invocation in calls[:100]] == [f"e{number}" for number in range(100)]
    assert 115 < len(calls) < 130
    assert all(invocation.code and invocation.sample["odd"] for invocation in calls[105:115])
