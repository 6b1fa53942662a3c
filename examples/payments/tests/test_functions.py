import hmac
import json
import logging
from datetime import date

import pytest
from ledger import handler as ledger
from reminders import handler as reminders
from webhook.app import app

from kn_lambda.testing import FakeContext

PAYMENT = {"id": "order-1", "email": "ada@example.com", "cents": 1250, "currency": "USD"}


@pytest.fixture(autouse=True)
def webhook_key(monkeypatch):
    monkeypatch.setenv("WEBHOOK_KEY", "test-key")


def post_payment(payment, key):
    """Return the webhook's status code and the events that it published."""
    body = json.dumps(payment).encode()
    headers = {"Content-Type": "application/json", "X-Signature": hmac.digest(key, body, "sha256").hex()}
    with FakeContext() as context:
        response = app.test_client().post("/payments", data=body, headers=headers)
    return response.status_code, context.emitted


def test_webhook_publishes_signed_payment():
    event = {"type": "payment.received", "id": "received-order-1", "data": PAYMENT | {"amount": "12.50 USD"}}
    assert post_payment(PAYMENT, b"test-key") == (202, [event])


def test_webhook_rejects_wrong_signature():
    assert post_payment(PAYMENT, b"other-key") == (401, [])


def test_webhook_rejects_invalid_payment():
    assert post_payment(PAYMENT | {"cents": "many"}, b"test-key") == (400, [])


def test_ledger_books_in_euros(caplog):
    with caplog.at_level(logging.INFO):
        ledger.handler(PAYMENT, FakeContext())
    assert caplog.messages == ["booked order-1: 11.50 EUR"]


def test_reminders_skip_invoices_that_are_not_due(monkeypatch):
    overdue = {"id": "old", "email": "ben@example.com", "cents": 100, "due": date.min}
    monkeypatch.setattr(reminders, "UNPAID_INVOICES", [overdue, overdue | {"id": "new", "due": date.max}])
    context = FakeContext()
    reminders.handler({}, context)
    assert [(event["type"], event["data"]["id"]) for event in context.emitted] == [("invoice.overdue", "old")]
