"""With `tenantIsolation`, only an operator's `build.start` falls back to the code in `global/`."""

import json
import uuid
from dataclasses import replace

import pytest

from components import naming
from components.manifests.server_variables import SignatureSettings
from components.settings.approval_rules import GateSettings
from service.events import event_handler
from service.http.cloudevents import serialize_message
from tests.automation.conftest import CODE, SETTINGS
from tests.service.clients import Client, error_text
from tests.service.messages import KEY, START, TYPE_PREFIX, alone_in_a_batch, binary, sign, structured
from tests.service.tenant_harness import ACME, HELLO, TOKEN_FILE, client_for
from tests.service.test_invocation_records import ADDRESS, AddressedPods
from tests.service.test_tenant_events import ACME_KEY

OWN, SHARED = "third-party/acme/parser/hello/", "global/parser/hello/"
RETRY = f"{TYPE_PREFIX}command.build.retry"
GATE = GateSettings(rules='[{"name": "review", "when": {"functions": ["acme/hello"]}}]')
MODES = pytest.mark.parametrize("mode", [structured, binary, alone_in_a_batch])


@pytest.fixture
def isolated(make, tmp_path):
    def create(place=naming.OWN_FIRST, **options):
        (tmp_path / "keys").write_text(f"{KEY}\n{ACME_KEY} tenant=acme\n")
        world = make(
            settings={"build": replace(SETTINGS["build"], source_place=place)},
            signatures=SignatureSettings(keys_file=tmp_path / "keys", paths=("/events",)),
            **options,
        )
        world.write_tokens(*TOKEN_FILE)
        world.store.objects[locate(world, SHARED)] = CODE + b"# confidential\n"
        return world

    return create


def locate(world, folder):
    return world.settings.source_bucket, f"{folder}parser.py"


def create_event(kind=START, mode=structured, data=None, **attributes):
    data = vars(HELLO) | (data or {})
    return mode(kind, data, id=str(uuid.uuid4()), source="ci", subject=str(HELLO), **attributes)


async def send(world, sender, event=None):
    event = event or create_event()
    if key := {"operator's key": KEY, "tenant's key": ACME_KEY}.get(sender):
        return await Client(world.app).post_event(sign(event, key), "/events")
    client, path = {
        "operator": (client_for(world), "/events"),
        "Broker": (Client(world.app), "/"),
        "tenant": (client_for(world, ACME), "/events"),
        "tenant on the Broker's path": (client_for(world, ACME), "/"),
    }[sender]
    return await client.post_event(event, path)


def read_location(world):
    build = world.latest_build(HELLO)
    return build and build.location.removeprefix(f"s3://{world.settings.source_bucket}/")


async def test_own_place_has_no_fallback(isolated):
    world = isolated(naming.OWN)

    assert OWN in error_text(await send(world, "operator"), 422)
    named = await send(world, "operator", create_event(data={"s3_prefix": SHARED}))
    assert "is not allowed" in error_text(named, 400)


@pytest.mark.parametrize("prefix", [SHARED, SHARED.rstrip("/")])
async def test_operator_names_the_shared_folder_as_the_specification_does(isolated, prefix):
    await send(world := isolated(), "operator", create_event(data={"s3_prefix": prefix}))

    assert read_location(world) == SHARED


@pytest.mark.parametrize(
    "prefix", ["global/parser/", "global/parser/hello2/", "third-party/globex/parser/hello/"]
)
async def test_operator_names_no_other_folder(isolated, prefix):
    response = await send(isolated(), "operator", create_event(data={"s3_prefix": prefix}))

    assert "is not allowed" in error_text(response, 400)


@MODES
@pytest.mark.parametrize("sender", ["operator", "operator's key", "Broker"])
async def test_operator_builds_shared_code(isolated, sender, mode):
    await send(world := isolated(), sender, create_event(mode=mode))

    assert read_location(world) == SHARED


async def test_own_code_takes_precedence(isolated):
    world = isolated()
    world.store.objects[locate(world, OWN)] = CODE

    await send(world, "operator")

    assert read_location(world) == OWN


@MODES
@pytest.mark.parametrize("sender", ["tenant", "tenant's key", "tenant on the Broker's path"])
async def test_tenant_builds_only_its_own_code(isolated, program, sender, mode):
    world = isolated(refused_events_url=program.url)

    response = await send(world, sender, create_event(mode=mode))

    assert (response.status_code, read_location(world)) == (422, None)
    assert OWN in response.text
    assert program.asked == []  # The replay of a dead letter would come from the Broker.


async def test_tenant_cannot_read_shared_code_again(isolated):
    await send(world := isolated(), "operator")

    for event in (create_event(), create_event(dryrun=True), create_event(RETRY)):
        assert OWN in error_text(await send(world, "tenant", event), 422)
    named = await send(world, "tenant", create_event(data={"s3_prefix": SHARED}))
    assert "is not allowed" in error_text(named, 403)


async def test_operator_retries_a_build_of_shared_code(isolated):
    await send(world := isolated(), "operator")
    first = world.latest_build(HELLO)

    await send(world, "operator", create_event(RETRY, data={"force": True}))

    assert world.latest_build(HELLO).job_name != first.job_name
    assert read_location(world) == SHARED


async def test_retry_of_a_tenants_build_does_not_fall_back(isolated):
    world = isolated()
    world.store.objects[locate(world, OWN)] = CODE
    await send(world, "tenant")
    del world.store.objects[locate(world, OWN)]

    assert OWN in error_text(await send(world, "operator", create_event(RETRY)), 422)


def serialize_without_sender(headers, body, **_):
    stored = json.loads(serialize_message(headers, body))
    return json.dumps({name: stored[name] for name in ("headers", "body")}).encode()


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
async def test_plan_of_a_tenant_does_not_fall_back(isolated, is_from_earlier_release, monkeypatch):
    if is_from_earlier_release:
        monkeypatch.setattr(event_handler, "serialize_message", serialize_without_sender)
    world = isolated(gates=GATE, console=True)
    world.store.objects[locate(world, OWN)] = CODE
    plan_id = (await send(world, "tenant")).json()["plan_id"]
    del world.store.objects[locate(world, OWN)]

    review = await client_for(world, ACME).get(f"/console/plans/{plan_id}")
    approval = await client_for(world).post(f"/plans/{plan_id}/approve")

    assert OWN in review.text
    assert "confidential" not in review.text
    assert OWN in error_text(approval, 422)


async def test_tenant_can_approve_the_plan_of_an_operator(isolated):
    plan_id = (await send(world := isolated(gates=GATE), "operator")).json()["plan_id"]
    assert read_location(world) is None

    await client_for(world, ACME).post(f"/plans/{plan_id}/approve")

    assert read_location(world) == SHARED


@pytest.mark.parametrize("kind", [START, f"{TYPE_PREFIX}command.build.start", RETRY])
async def test_function_cannot_request_a_build_through_the_broker(isolated, kind):
    pods = AddressedPods()
    pods.add("pod", HELLO, ADDRESS)
    world = isolated(parts={"pod_logs": pods})

    response = await Client(world.app, address=ADDRESS).post_event(create_event(kind), f"/publish/{HELLO}")

    assert "a function can publish only custom events" in error_text(response, 403)
    assert world.starts.sent == []
