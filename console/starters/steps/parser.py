import json

from aws_durable_execution_sdk_python import DurableContext, durable_execution


@durable_execution
def handler(event: dict, context: DurableContext) -> dict:
    """Pays up to 100 at once. More waits for somebody's yes, in the console or by `runs callback`."""
    amount = event["amount"]
    if amount > 100:
        answer = context.wait_for_callback(lambda callback, _: f"Pay {amount}?", name="approval")
        if not json.loads(answer):
            return {"paid": 0}
    # What has an effect belongs into a step: its result is kept, and it is not done again.
    return {"paid": context.step(lambda _: amount, name="pay")}
