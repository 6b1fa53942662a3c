import json

from aws_durable_execution_sdk_python import DurableContext, durable_execution


@durable_execution
def handler(event: dict, context: DurableContext) -> dict:
    """Pays amounts up to 100 immediately.

    A larger amount waits for approval, in the console or with `kn-lambda runs callback`.
    """
    amount = event["amount"]
    if amount > 100:
        approval = context.wait_for_callback(lambda callback, _: f"Pay {amount}?", name="approval")
        if not json.loads(approval):
            return {"paid": 0}
    # Put side effects in a step. Its result is stored, so a completed step does not run again.
    return {"paid": context.step(lambda _: amount, name="pay")}
