"""Tests functions that subscribe to custom events and to other functions' responses."""

import asyncio
import json
import uuid

import pytest

from local.deploy import TENANT
from tests.e2e.conftest import new_function
from tests.e2e.test_invocation_events import invocation, post

pytestmark = pytest.mark.asyncio(loop_scope="session")

REPORTER = """
def handler(event, context):
    print("told of", context.event.type)
    return {"got": context.event.type, "from": context.event.source, "order": event["order"]}
"""
FORWARDER = """
def handler(event, context):
    return {"specversion": "1.0", "type": "invoice.made", "data": event}
"""


async def test_event_fans_out_and_response_chains(tmp_path, client, recorder, operator, session, kn):
    async def deploy_subscriber(code, on):
        parser = new_function(tmp_path, client, recorder).write(code)
        await parser.deployment().deploy()
        event = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "tests"}
        event |= {"type": "io.knative.lambda.command.service.update", "subject": f"{TENANT}/{parser.id}"}
        status, _, reply = await post(
            operator, session.addresses.service, {**event, "data": {"spec": {"on": on}}}
        )
        assert (status, reply["status"]) == (200, "updated"), reply
        return parser.id

    async def response_to(kind, order):
        pending = recorder.wait_for(
            lambda seen: (
                seen.type == "io.knative.lambda.response.success"
                and seen.data["functionName"] == f"lambda-{TENANT}-{reporter}"
                and seen.data["result"]["body"]["got"] == kind
                and seen.attributes.get("correlationid") == order
            )
        )
        return await asyncio.wait_for(pending, 60)

    order, trace = str(uuid.uuid4()), uuid.uuid4().hex
    reporter, forwarder = await asyncio.gather(
        deploy_subscriber(
            REPORTER, ["order.paid", {"type": "invoice.made", "source": "io.knative.lambda/*"}]
        ),
        deploy_subscriber(
            FORWARDER, [{"type": "order.*", "source": "shop", "filters": [{"cesql": "EXISTS subject"}]}]
        ),
    )
    paid = {"specversion": "1.0", "id": order, "source": "shop", "type": "order.paid", "subject": "17"}
    paid |= {"thirdpartyid": TENANT, "correlationid": order, "traceparent": f"00-{trace}-{'b' * 16}-01"}

    paid["data"] = {"order": order}
    status, _, reply = await post(operator, session.addresses.service, paid)

    assert (status, reply["takers"]) == (202, sorted(f"{TENANT}/{name}" for name in (reporter, forwarder)))
    first, last = await response_to("order.paid", order), await response_to("invoice.made", order)
    assert first.data["result"]["body"] == {"got": "order.paid", "from": "shop", "order": order}
    source = f"io.knative.lambda/lambda-{TENANT}-{forwarder}"
    assert last.data["result"]["body"] == {"got": "invoice.made", "from": source, "order": order}
    assert json.dumps([first.attributes, last.attributes]).count(trace) >= 2, "all of it is one trace"

    call = invocation("sync", forwarder, {"order": "18"}, correlationId=str(uuid.uuid4()))
    status, _, reply = await post(operator, session.addresses.service, call)
    assert (status, reply["result"]["body"]["type"]) == (200, "invoice.made")
    last = await response_to("invoice.made", call["data"]["correlationId"])
    assert last.data["result"]["body"] == {"got": "invoice.made", "from": source, "order": "18"}

    sent = await kn("""send order.paid '{"order": 19}' --source shop --subject 19""")
    await kn.wait_for_output(
        f"{reporter}…told of order.paid…told of invoice.made", sent.err.partition("next: kn-lambda ")[2]
    )


async def test_rejects_event_without_subscriber(operator, session):
    event = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "shop", "type": "com.example.nobody"}

    status, _, reply = await post(operator, session.addresses.service, {**event, "data": {}})

    assert (status, reply["error_type"]) == (400, "validation_error")
    assert "no function subscribes to" in reply["error"]

    status, _, reply = await post(operator, session.addresses.service, {**event, "allownosubscribers": True})
    assert (status, reply["status"]) == (202, "accepted")
