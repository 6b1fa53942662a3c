"""Events that pass through RabbitMQ and the consumer."""

from tests.knative.functions import SECONDS
from tests.support.waiting import eventually

BILLING = """def handler(order):
    return {"specversion": "1.0", "type": "invoice.created", "data": {"order": order["order"], "total": 12}}
"""
MAILING = """def handler(invoice):
    return f"mailed {invoice['total']} for order {invoice['order']}"
"""


def test_an_event_invokes_its_subscriber_whose_response_invokes_the_next(create_function, environment):
    billing, mailing = create_function("billing"), create_function("mailing")
    billing.submit(BILLING, on=["order.paid"], answers=["invoice.created"])
    mailing.submit(MAILING, on=["invoice.created"])
    for function in (billing, mailing):
        function.wait_for_revision(1)

    environment.post(environment.relay.target, "paid", "17", {"order": 17}, prefix="order")

    # An invocation is listed shortly before its result is stored.
    eventually(lambda: any(run["result"] for run in mailing.list_runs()), SECONDS)
    runs = mailing.list_runs()
    assert [(run["state"], run["result"]) for run in runs] == [("succeeded", "mailed 12 for order 17")]
    assert environment.read("/api/dlq/letters")["letters"] == []
