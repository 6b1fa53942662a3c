"""A durable function that refunds small amounts immediately, and large ones after an approval and a wait."""

import json

from aws_durable_execution_sdk_python import DurableContext, durable_execution
from aws_durable_execution_sdk_python.config import Duration, WaitForCallbackConfig

PRICES = {"17": 20, "18": 500}
SMALL = 100


@durable_execution
def handler(event: dict, context: DurableContext) -> dict:
    order = event["order"]
    price = context.step(lambda _: PRICES[order], name="price")
    if price > SMALL:
        a_week = WaitForCallbackConfig(timeout=Duration.from_days(7))
        approval = context.wait_for_callback(ask, name="approval", config=a_week)
        if not json.loads(approval):
            return {"order": order, "refunded": 0}
        context.wait(Duration.from_seconds(10), name="last objections")
    return {"order": order, "refunded": context.step(lambda _: pay(price), name="pay")}


def ask(callback_id, context):
    """Simulate notifying an approver, who responds to this callback ID."""
    context.logger.info("refund is pending approval, callback ID %s", callback_id)


def pay(price):
    """Simulate a payment."""
    return price
