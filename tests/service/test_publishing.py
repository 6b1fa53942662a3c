"""Tests how the events of functions reach the Broker: by the publishing endpoint, and in responses."""

import json

import pytest

from automation.assembly.tasks import create_stack_cleanup
from automation.dead_letters.causes import cause_of
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.events.size_limits import MAX_MESSAGE_BYTES
from automation.invocations.responses import FunctionResponse
from components.naming.event_paths import EVENT_PATHS
from components.settings.tenants import TenantSettings
from tests.automation.tables import cases
from tests.service.clients import Client, error_text
from tests.service.messages import STRUCTURED, TYPE_PREFIX, binary, sign, structured
from tests.service.rest_harness import TOKEN_LINES, bearer, client_of
from tests.service.test_invocation_records import ADDRESS, OTHER_ADDRESS, AddressedPods
from tests.support.tinyserver import Response, TinyServer

ISOLATED = TenantSettings(isolation=True)
FUNCTION = FunctionId("tp1", "p1")
PUBLISH, DELIVER = f"/publish/{FUNCTION}", f"/delivery/{FUNCTION}"
ORDER = {"type": "order.paid", "data": {"order": 17}, "source": "shop"}
DELETE = f"{TYPE_PREFIX}command.service.delete"
EVENT_HEADERS = {"ce-specversion": "1.0", "ce-id": "2", "ce-source": "f", "content-type": "application/json"}


@pytest.fixture
def world(make):
    pods = AddressedPods()
    pods.add("pod", FUNCTION, ADDRESS)
    pods.add("other", FunctionId("tp2", "p2"), OTHER_ADDRESS)
    return make(settings={"environment": "dev"}, parts={"pod_logs": pods})


@cases(binary, structured)
async def test_publishes_with_the_tenant_of_the_pod(encode, world):
    for path in (PUBLISH, f"{PUBLISH}/"):
        response = await Client(world.app, address=ADDRESS).post_event(encode(**ORDER), path)

        assert (response.status_code, response.content) == (202, b"")
        sent = world.starts.sent.pop()
        assert (sent["type"], sent["thirdpartyid"]) == ("order.paid", "tp1")


async def test_rejects_other_pods_and_commands(world):
    for address in (OTHER_ADDRESS, "10.9.9.9"):
        response = await Client(world.app, address=address).post_event(binary(**ORDER), PUBLISH)
        assert f"{address} is not a pod of tp1/p1" in error_text(response, 403)
    command = await Client(world.app, address=ADDRESS).post_event(binary(type=DELETE), PUBLISH)

    assert "a function can publish only custom events" in error_text(command, 403)
    assert world.starts.sent == []


async def test_trusts_only_the_mesh_proxy_for_the_service_account(world):
    identity = f"{FUNCTION.name}.{world.settings.namespace}.serviceaccount.identity.linkerd.cluster.local"
    statuses = [
        (
            await Client(world.app, {"l5d-client-id": identity}, address=address).post_event(
                binary(**ORDER), path
            )
        )
        for address, path in [
            ("127.0.0.1", PUBLISH),
            ("127.0.0.1", "/publish/tp2/p2"),
            (OTHER_ADDRESS, PUBLISH),
        ]
    ]

    assert [response.status_code for response in statuses] == [202, 403, 403]


async def test_asks_for_a_retry_while_the_broker_is_unavailable(world):
    world.starts.error = DependencyUnavailable("the event sink did not respond")

    response = await Client(world.app, address=ADDRESS).post_event(binary(**ORDER), PUBLISH)

    assert (response.status_code, response.headers["retry-after"]) == (503, "5")


@pytest.fixture
def sink():
    with TinyServer() as server:
        server.handler = lambda request: Response(202)
        yield server


@pytest.fixture
async def dispatcher(make, other_program, sink):
    """A Trigger's client of a control plane whose functions are `other_program`."""
    settings = {"tenants": ISOLATED, "function_url": other_program.url + "/{name}"}
    client = Client(make(settings=settings, refused_events_url=sink.url).app)
    async with client.lifespan():
        yield client


async def test_relays_event_and_checked_response(dispatcher, other_program, sink):
    reply = EVENT_HEADERS | {"ce-type": "invoice.made", "set-cookie": "a=b"}
    other_program.answers.append(Response(200, {"total": 12}, reply))

    response = await dispatcher.post_event(binary(**ORDER), DELIVER, prefer="reply", cookie="c=d")

    (request,) = other_program.requests
    assert (request.path, request.body, request.headers["prefer"]) == (
        "/lambda-tp1-p1",
        {"order": 17},
        "reply",
    )
    assert (response.status_code, response.json()) == (200, {"total": 12})
    assert (response.headers["ce-type"], response.headers["ce-thirdpartyid"]) == ("invoice.made", "tp1")
    assert ("set-cookie" in response.headers, "cookie" in request.headers, sink.requests) == (
        False,
        False,
        [],
    )


@cases(
    command=(Response(200, {}, EVENT_HEADERS | {"ce-type": DELETE}), 403, True),
    structured_command=(
        Response(200, json.loads(structured(type=DELETE)["content"]), {"content-type": STRUCTURED}),
        403,
        True,
    ),
    command_in_rejection=(Response(400, {}, EVENT_HEADERS | {"ce-type": DELETE}), 400, True),
    command_in_failure=(Response(500, {}, EVENT_HEADERS | {"ce-type": DELETE}), 500, False),
    redirect=(Response(307, {}, {"location": "http://broker.test"}), 307, True),
)
async def test_response_never_carries_a_command(answer, status, is_stored, dispatcher, other_program, sink):
    other_program.answers.append(answer)

    response = await dispatcher.post_event(binary(**ORDER), DELIVER)

    assert response.status_code == status
    assert not {"ce-type", "location"} & response.headers.keys()
    assert not response.headers["content-type"].startswith("application/cloudevents")
    stored = [
        (request.headers["ce-type"], request.headers["ce-knativeerrorcode"]) for request in sink.requests
    ]
    assert stored == [("order.paid", str(status))] * is_stored


@cases(plain=({},), event=(EVENT_HEADERS | {"ce-type": f"{TYPE_PREFIX}response.success"},))
async def test_response_above_the_message_limit_is_a_failure(headers, dispatcher, other_program, sink):
    other_program.answers.append(Response(200, bytes(MAX_MESSAGE_BYTES + 1), headers))

    response = await dispatcher.post_event(binary(**ORDER), DELIVER)

    assert (response.status_code, "ce-type" in response.headers) == (422, False)
    assert "the response is larger than" in response.json()["error"]["message"]
    assert [request.headers["ce-knativeerrorcode"] for request in sink.requests] == ["422"]


async def test_relayed_failure_says_that_its_event_was_discarded(dispatcher, other_program, sink):
    headers = EVENT_HEADERS | {"ce-type": f"{TYPE_PREFIX}response.error"}
    other_program.answers.append(Response(422, {"functionName": "f"}, headers))
    sink.handler = lambda request: Response(202, {}, {"ce-eventdiscarded": "true"})

    response = await dispatcher.post_event(binary(**ORDER), DELIVER)

    assert (response.status_code, response.headers["ce-eventdiscarded"]) == (422, "true")
    assert response.json() == {"functionName": "f", "eventDiscarded": True}


async def test_failures_of_functions_are_not_the_control_planes(dispatcher, other_program):
    other_program.answers.append(Response(503, {}, {"retry-after": "1"}))
    busy = await dispatcher.post_event(binary(**ORDER), DELIVER)

    assert (busy.status_code, busy.headers["retry-after"]) == (503, "1")
    assert not [line for line in await dispatcher.scrape() if "/delivery/" in line]


@cases(("TRANSIENT_ERROR", "dependency_error"), ("SYSTEM_ERROR", "system_error"))
async def test_status_alone_gives_the_cause_of_a_failure(code, cause, dispatcher, other_program):
    other_program.answers.append(Response(500, {"error": {"code": code}}))
    response = await dispatcher.post_event(binary(**ORDER), DELIVER)
    assert cause_of({"knativeerrorcode": str(response.status_code)}) == cause


async def test_dead_letter_of_a_relayed_delivery_names_the_function(make, program):
    world = make(dead_letters_url=program.url)
    program.store_dead_letter("a", knativeerrordest=f"http://knative-lambda-builder.ns:8082{DELIVER}")

    (listed,) = (await client_of(world).json("/api/dlq/letters"))["letters"]
    shown = await client_of(world).json(f"/api/dlq/letters/{listed['id']}")

    assert listed["error_destination"] == shown["error_destination"] == world.settings.url_of(FUNCTION.name)


async def test_unreachable_function_is_retried(make, nobody):
    client = Client(make(settings={"function_url": f"{nobody}/{{name}}"}).app)

    response = await client.post_event(binary(**ORDER), DELIVER)

    assert (response.status_code, "cannot connect" in response.text) == (502, True)


@cases((False, 200, "tp2"), (True, 500, None))
async def test_checks_response_to_synchronous_invocation(is_isolated, status, tenant, make):
    await make().deploy()  # both platforms use the same state
    world = make(settings={"tenants": TenantSettings(isolation=is_isolated)})
    headers = EVENT_HEADERS | {"ce-type": "invoice.made", "ce-thirdpartyid": "tp2"}
    world.functions.answer = FunctionResponse(status=200, headers=headers, body=b"{}")

    invocation = binary(type=f"{TYPE_PREFIX}invoke.sync", subject=str(FUNCTION), data={"payload": {}})
    response = await Client(world.app, bearer("bare")).post_event(invocation)

    assert (response.status_code, response.headers.get("ce-thirdpartyid")) == (status, tenant)


async def test_event_api_needs_credentials(make, signatures):
    world = make(signatures=signatures, allows_anonymous_events=False)
    world.write_tokens("", TOKEN_LINES["reader"])
    cancel = structured(type=f"{TYPE_PREFIX}command.build.cancel", subject=str(FUNCTION), data={})
    anonymous, over_tls = Client(world.app), Client(world.app, base_url="https://service")

    for path in EVENT_PATHS[1:]:
        assert (await anonymous.post_event(cancel, path)).status_code == 401
        assert (await anonymous.post_event(cancel, path, **bearer("reader"))).status_code == 403
        assert (await anonymous.post_event(cancel, path, **bearer("bare"))).status_code == 200
    assert "needs a token or a signature" in error_text(await anonymous.post_event(cancel, "/build"), 401)
    assert (await over_tls.post_event(cancel, "/")).status_code == 401
    assert (await anonymous.post_event(sign(cancel), "/events")).status_code == 200
    assert (await anonymous.post_event(cancel, "/")).status_code == 200  # the Broker's route


async def test_running_function_follows_the_key(make):
    world = make()
    await world.deploy()

    def switch(tenants):
        world.reconfigure(tenants=tenants)
        create_stack_cleanup(world.automation.deps, world.automation.updates.process_observation).run_once()
        return world.cluster.the("ConfigMap")["data"]["BROKER_URL"], world.cluster.the("Trigger")["spec"][
            "subscriber"
        ].get("uri")

    control_plane = f"http://knative-lambda-builder.{world.settings.namespace}.svc.cluster.local"
    assert switch(ISOLATED) == (f"{control_plane}:8081{PUBLISH}", f"{control_plane}:8082{DELIVER}")
    assert switch(TenantSettings(isolation=False)) == (world.settings.delivery.broker_uri, None)
