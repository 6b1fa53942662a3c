"""A fake durable function that asks finance for approval before it pays a refund."""

import contextlib
import json

from automation.durable.operations import RequestRejected
from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionId
from automation.invocations.responses import FunctionResponse
from tests.service.messages import TYPE_PREFIX, structured
from tests.support.waiting import eventually_async

REFUNDS = FunctionId("shop", "refunds")
CODE = """def handler(event, context):
    order = context.step(read, name="read")
    answer = context.wait_for_callback(ask, name="finance")
    return context.step(pay, name="pay")
"""
QUESTION = "Pay 240.00 back?"


def step(id, action, name="", kind="STEP", parent="", **more):
    """Return an update as AWS's SDK sends it."""
    return {"Id": id, "Type": kind, "Action": action, "Name": name, "ParentId": parent, **more}


class Refunds:
    """Simulates the handler's checkpoints and responses."""

    def __init__(self, world):
        self._world = world
        self.bank = "paid"
        """The bank's response. If it is empty, the payment fails."""

    def call(self, name, message, seconds, most_bytes=0):
        data = json.loads(message.body)["data"]
        if "DurableExecutionArn" not in data:  # of another function, which is not durable
            return FunctionResponse(status=200, headers={}, body=b"null")
        run, token = data["DurableExecutionArn"].rpartition("/")[2], data["CheckpointToken"]
        operations = {operation["Id"]: operation for operation in data["InitialExecutionState"]["Operations"]}
        updates, returned = self._resume(operations)
        with contextlib.suppress(RequestRejected):  # it was cancelled meanwhile
            self._world.automation.durable_functions.executions.checkpoint(run, token, updates)
        return FunctionResponse(status=200, headers={}, body=json.dumps({"result": returned}).encode())

    def _resume(self, operations):
        if "2wait" not in operations:
            order = '{"t":"m","v":{"order":{"t":"i","v":7}}}'
            return [
                step("1read", "START", "read"),
                step("1read", "SUCCEED", "read", Payload=order),
                step("2wait", "START", "finance", "CONTEXT", SubType="WaitForCallback"),
                step("callback", "START", "", "CALLBACK", "2wait", CallbackOptions={"TimeoutSeconds": 86400}),
                step("ask", "START", "", "STEP", "2wait"),
                step("ask", "SUCCEED", "", "STEP", "2wait", Payload=json.dumps(QUESTION)),
            ], {"Status": "PENDING"}
        if operations["2wait"]["Status"] == "SUCCEEDED":  # in a run that is retried from a later step
            return self._pay([], operations["2wait"]["ContextDetails"]["Result"])
        callback = operations["callback"]["CallbackDetails"]
        if error := callback.get("Error"):
            wait = step("2wait", "FAIL", "finance", "CONTEXT", Error=error)
            return [wait], {"Status": "FAILED", "Error": error}
        wait = step("2wait", "SUCCEED", "finance", "CONTEXT", Payload=callback["Result"])
        return self._pay([wait], callback["Result"])

    def _pay(self, before, result):
        begun = [*before, step("3pay", "START", "pay")]
        if self.bank:
            paid = step("3pay", "SUCCEED", "pay", Payload=json.dumps(self.bank))
            return [*begun, paid], {"Status": "SUCCEEDED", "Result": result}
        error = {"ErrorType": "my.bank.Closed", "ErrorMessage": "the bank says no"}
        return [*begun, step("3pay", "FAIL", "pay", Error=error)], {"Status": "FAILED", "Error": error}


async def deploy_refunds(world):
    """Deploy the function, with a handler in this process; return that."""
    world.function = REFUNDS
    code, durable = {"parser.py": CODE.encode()}, Configuration(durable=Durable())
    event = world.function_deploy(code=code, language="python", configuration=durable)
    await world.send(world.build_complete(await world.send(event)))
    world.functions.call = (handler := Refunds(world)).call
    return handler


async def begin(client, id="order-7", order=7):
    data = {"payload": {"order": order}}
    call = structured(f"{TYPE_PREFIX}invoke.async", data, id=id, source="shop", subject=str(REFUNDS))
    return (await client.post_event(call, "/events")).json()["run_id"]


async def start_waiting_run(client, id="order-7"):
    """Return the id of a new run, once it waits for finance."""
    return (await wait_for_state(client, await begin(client, id), "waiting"))["id"]


async def wait_for_state(client, run, state):
    """Return a run as soon as it is in a state."""
    return await eventually_async(lambda: client.json(f"/runs/{run}"), until=lambda it: it["state"] == state)


async def fail_and_retry(client, handler):
    """Return the ids of a run that has failed in its last step, and of its successful retry."""
    handler.bank, first = "", await start_waiting_run(client)
    await client.post(f"/runs/{first}/answer", json={"result": True})
    await wait_for_state(client, first, "failed")
    handler.bank = "paid"
    second = (await client.post(f"/runs/{first}/retry?from=3pay")).json()["run_id"]
    await wait_for_state(client, second, "succeeded")
    return first, second
