"""Tests synchronous, asynchronous and scheduled invocations by event."""

import asyncio
import json
import uuid

import pytest

from local.deploy import TENANT
from local.emulator.addresses import NAMESPACE
from tests.e2e.conftest import objects

pytestmark = pytest.mark.asyncio(loop_scope="session")

INVOKE = "io.knative.lambda.invoke."
PINGS = f"/apis/sources.knative.dev/v1/namespaces/{NAMESPACE}/pingsources"


def invocation(kind, parser_id, payload, **fields):
    data = {"functionName": parser_id, "namespace": TENANT, "payload": payload, **fields}
    envelope = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "tests", "type": INVOKE + kind}
    envelope["datacontenttype"] = "application/json"  # a broker that delivers in binary mode needs it
    return {**envelope, "data": data}


async def post(operator, url, event, **headers):
    headers |= {"content-type": "application/cloudevents+json"}
    async with operator.post(url, data=json.dumps(event), headers=headers) as response:
        text = await response.text()
        return response.status, response.headers.get("ce-type"), json.loads(text) if text else None


async def wait_for_response(recorder, matches):
    """Return the first response event that matches."""
    pending = recorder.wait_for(
        lambda seen: seen.type.startswith("io.knative.lambda.response.") and matches(seen.data)
    )
    return (await asyncio.wait_for(pending, 60)).data


async def test_sync_invocation_returns_response(function, operator, session):
    good = await post(operator, session.addresses.service, invocation("sync", function.id, {"do": "greet"}))
    bad = await post(operator, session.addresses.service, invocation("sync", function.id, {"do": "fail"}))

    assert good[:2] == (200, "io.knative.lambda.response.success")
    assert good[2]["result"]["body"] == {"type": INVOKE + "sync", "said": "greet", "schedule": None}
    assert bad[:2] == (422, "io.knative.lambda.response.error")
    assert bad[2]["error"]["message"] == "ValueError: on purpose"


async def test_unknown_function_returns_404(operator, session):
    status, _, body = await post(operator, session.addresses.service, invocation("sync", "nobody", {}))
    assert (status, body["error_type"]) == (404, "not_found")


@pytest.mark.parametrize("kind", ["async", "scheduled", "retry"])
@pytest.mark.parametrize("door", ["service", "broker"])
async def test_async_invocation_emits_response(function, operator, session, recorder, kind, door):
    event = invocation(kind, function.id, {"do": door}, invocationId=str(uuid.uuid4()))

    status, _, _ = await post(operator, getattr(session.addresses, door), event)

    assert status == 202
    response = await wait_for_response(
        recorder, lambda data: data["invocationId"] == event["data"]["invocationId"]
    )
    assert response["result"]["body"] == {"type": INVOKE + kind, "said": door, "schedule": None}


async def test_schedule_invokes_until_removed(function, client, operator, session, recorder):
    async def schedule(*schedules):
        change = invocation("x", function.id, {})
        change |= {
            "type": "io.knative.lambda.command.service.update",
            "subject": f"{TENANT}/{function.id}",
        }
        status, _, body = await post(
            operator, session.addresses.service, {**change, "data": {"spec": {"schedules": schedules}}}
        )
        assert status == 200, body
        return [item["spec"] for item in await objects(client, PINGS, function.id)]

    (source,) = await schedule(
        {"name": "often", "schedule": "* * * * * *", "timeZone": "UTC", "payload": {"do": function.id}}
    )
    assert (source["schedule"], source["timezone"]) == ("* * * * * *", "UTC")
    # Other functions on this platform emit responses too.
    response = await wait_for_response(recorder, lambda data: function.id in json.dumps(data.get("result")))
    assert response["result"]["body"] == {
        "type": INVOKE + "scheduled",
        "said": function.id,
        "schedule": "often",
    }

    assert await schedule() == []
