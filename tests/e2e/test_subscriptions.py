"""Functions started by events that they ask for, and by what another one answers."""

import asyncio
import json
import uuid

import pytest

from local.deploy import TENANT
from tests.e2e.conftest import new_parser
from tests.e2e.test_functions_called_by_events import invocation, post

pytestmark = pytest.mark.asyncio(loop_scope="session")

TELL = """
def handler(event, context):
    print("told of", context.event.type)
    return {"got": context.event.type, "from": context.event.source, "order": event["order"]}
"""
SEND_ON = """
def handler(event, context):
    return {"specversion": "1.0", "type": "invoice.made", "data": event}
"""


async def test_an_event_starts_two_functions_and_the_answer_of_one_starts_the_other_even_if_a_caller_waits(
    tmp_path, client, recorder, http, session, kn
):
    async def deployed(code, on):
        parser = new_parser(tmp_path, client, recorder).write(code)
        await parser.deployment().deploy()
        event = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "tests"}
        event |= {"type": "io.knative.lambda.command.service.update", "subject": f"{TENANT}/{parser.id}"}
        status, _, reply = await post(
            http, session.addresses.service, {**event, "data": {"spec": {"on": on}}}
        )
        assert (status, reply["status"]) == (200, "updated"), reply
        return parser.id

    async def answer_to(kind, order):
        found = recorder.first(
            lambda seen: (
                seen.type == "io.knative.lambda.response.success"
                and seen.data["functionName"] == f"lambda-{TENANT}-{tells}"
                and seen.data["result"]["body"]["got"] == kind
                and seen.attributes.get("correlationid") == order
            )
        )
        return await asyncio.wait_for(found, 60)

    order, trace = str(uuid.uuid4()), uuid.uuid4().hex
    tells, sends_on = await asyncio.gather(
        deployed(TELL, ["order.paid", {"type": "invoice.made", "source": "io.knative.lambda/*"}]),
        deployed(SEND_ON, [{"type": "order.*", "source": "shop", "filters": [{"cesql": "EXISTS subject"}]}]),
    )
    paid = {"specversion": "1.0", "id": order, "source": "shop", "type": "order.paid", "subject": "17"}
    paid |= {"thirdpartyid": TENANT, "correlationid": order, "traceparent": f"00-{trace}-{'b' * 16}-01"}

    token = (session.data / "api-token").read_text().strip()
    paid["data"] = {"order": order}
    status, _, reply = await post(http, session.addresses.service, paid, authorization=f"Bearer {token}")

    assert (status, reply["takers"]) == (202, sorted(f"{TENANT}/{each}" for each in (tells, sends_on)))
    told, last = await answer_to("order.paid", order), await answer_to("invoice.made", order)
    assert told.data["result"]["body"] == {"got": "order.paid", "from": "shop", "order": order}
    source = f"io.knative.lambda/lambda-{TENANT}-{sends_on}"
    assert last.data["result"]["body"] == {"got": "invoice.made", "from": source, "order": order}
    assert json.dumps([told.attributes, last.attributes]).count(trace) >= 2, "all of it is one trace"

    call = invocation("sync", sends_on, {"order": "18"}, correlationId=str(uuid.uuid4()))
    status, _, reply = await post(http, session.addresses.service, call)
    assert (status, reply["result"]["body"]["type"]) == (200, "invoice.made")
    last = await answer_to("invoice.made", call["data"]["correlationId"])
    assert last.data["result"]["body"] == {"got": "invoice.made", "from": source, "order": "18"}

    sent = await kn("""send order.paid '{"order": 19}' --source shop --subject 19""")
    await kn.sees(
        f"{tells}…told of order.paid…told of invoice.made", sent.err.partition("next: kn-lambda ")[2]
    )


async def test_events_that_start_no_function_are_refused(http, session):
    event = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "shop", "type": "com.example.nobody"}

    status, _, reply = await post(http, session.addresses.service, {**event, "data": {}})

    assert (status, reply["error_type"]) == (400, "validation_error")
    assert "no function subscribes to" in reply["error"]
