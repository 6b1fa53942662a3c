"""Functions called by events: waited for, when their turn comes, and by a schedule."""

import asyncio
import json
import uuid

import pytest

from emulator.addresses import NAMESPACE
from local.deploy import TENANT
from tests.e2e.conftest import objects

pytestmark = pytest.mark.asyncio(loop_scope="session")

INVOKE = "io.knative.lambda.invoke."
PINGS = f"/apis/sources.knative.dev/v1/namespaces/{NAMESPACE}/pingsources"


def invocation(kind, parser_id, payload, **said):
    data = {"functionName": parser_id, "namespace": TENANT, "payload": payload, **said}
    envelope = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "tests", "type": INVOKE + kind}
    envelope["datacontenttype"] = "application/json"  # a broker that delivers in binary mode needs it
    return {**envelope, "data": data}


async def post(http, url, event, **headers):
    headers |= {"content-type": "application/cloudevents+json"}
    async with http.post(url, data=json.dumps(event), headers=headers) as response:
        text = await response.text()
        return response.status, response.headers.get("ce-type"), json.loads(text) if text else None


async def answer(recorder, matches):
    """Return the first response event that matches."""
    found = recorder.first(
        lambda seen: seen.type.startswith("io.knative.lambda.response.") and matches(seen.data)
    )
    return (await asyncio.wait_for(found, 60)).data


async def test_a_sender_who_waits_gets_the_functions_answer(function, http, session):
    good = await post(http, session.addresses.service, invocation("sync", function.id, {"do": "greet"}))
    bad = await post(http, session.addresses.service, invocation("sync", function.id, {"do": "fail"}))

    assert good[:2] == (200, "io.knative.lambda.response.success")
    assert good[2]["result"]["body"] == {"type": INVOKE + "sync", "said": "greet", "schedule": None}
    assert bad[:2] == (422, "io.knative.lambda.response.error")
    assert bad[2]["error"]["message"] == "ValueError: on purpose"


async def test_a_function_that_there_is_not_is_a_clear_error(http, session):
    status, _, body = await post(http, session.addresses.service, invocation("sync", "nobody", {}))
    assert (status, body["error_type"]) == (404, "not_found")


@pytest.mark.parametrize("kind", ["async", "scheduled", "retry"])
@pytest.mark.parametrize("door", ["service", "broker"])
async def test_a_function_runs_by_an_event_that_nobody_waits_for(
    function, http, session, recorder, kind, door
):
    event = invocation(kind, function.id, {"do": door}, invocationId=str(uuid.uuid4()))

    status, _, _ = await post(http, getattr(session.addresses, door), event)

    assert status == 202
    found = await answer(recorder, lambda data: data["invocationId"] == event["data"]["invocationId"])
    assert found["result"]["body"] == {"type": INVOKE + kind, "said": door, "schedule": None}


async def test_a_schedule_runs_a_function_until_it_is_taken_away(function, client, http, session, recorder):
    async def schedule(*schedules):
        change = invocation("x", function.id, {})
        change |= {
            "type": "io.knative.lambda.command.service.update",
            "subject": f"{TENANT}/{function.id}",
        }
        status, _, body = await post(
            http, session.addresses.service, {**change, "data": {"spec": {"schedules": schedules}}}
        )
        assert status == 200, body
        return [item["spec"] for item in await objects(client, PINGS, function.id)]

    (source,) = await schedule(
        {"name": "often", "schedule": "* * * * * *", "timeZone": "UTC", "payload": {"do": function.id}}
    )
    assert (source["schedule"], source["timezone"]) == ("* * * * * *", "UTC")
    # Other functions of this platform answer, too.
    found = await answer(recorder, lambda data: function.id in json.dumps(data.get("result")))
    assert found["result"]["body"] == {"type": INVOKE + "scheduled", "said": function.id, "schedule": "often"}

    assert await schedule() == []
