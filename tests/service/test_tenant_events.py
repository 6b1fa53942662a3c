"""The events that a tenant's token or signature key may send."""

import base64
import json
import re
import uuid
from dataclasses import replace

import pytest

from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES
from automation.invocations.subscribers import Subscribers, Subscription
from components.manifests.server_variables import SignatureSettings
from components.settings.event_signature_keys import parse_key_line, signature_key
from components.settings.fields import BadLine
from components.settings.identity import tenant_problem
from components.settings.token_rules import token
from service.auth.sessions import Sessions
from service.auth.tokens import RIGHTS, Holder, Tokens
from tests.service.clients import Client, error_text
from tests.service.messages import DELETE, KEY, START, TYPE_PREFIX, alone_in_a_batch, binary, sign, structured
from tests.service.rest_harness import bearer
from tests.service.tenant_harness import ACME, TOKEN_FILE, client_for

ACME_KEY = "whsec_" + base64.b64encode(b"a" * 32).decode()
DEPLOY = f"{TYPE_PREFIX}command.function.deploy"
INLINE = {
    "source": {"type": "inline", "inline": {"code": "def handler(event): pass"}},
    "runtime": {"language": "python"},
}


@pytest.fixture
def world(make, tmp_path, program):
    (tmp_path / "keys").write_text(f"{KEY}\n{ACME_KEY} tenant=acme\n")
    signatures = SignatureSettings(keys_file=tmp_path / "keys", paths=("/", "/events"))
    world = make(signatures=signatures, refused_events_url=program.url)
    world.write_tokens(*TOKEN_FILE)
    return world


@pytest.fixture(params=["token", "key"])
def send(request, world):
    """Sends an event with one of acme's credentials."""

    async def send(kind, data, mode=structured, **attributes):
        event_id = str(uuid.uuid4())
        data = {"third_party_id": "acme", "parser_id": "hello"} | data if kind == START else data
        message = mode(kind, data, **{"id": event_id, "source": "ci", "subject": "acme/hello"} | attributes)
        if request.param == "token":
            return await client_for(world, ACME).post_event(message, "/events")
        return await Client(world.app).post_event(sign(message, ACME_KEY, message_id=event_id), "/events")

    return send


@pytest.mark.parametrize("mode", [structured, binary, alone_in_a_batch])
async def test_no_event_type_reaches_another_tenant(world, send, mode):
    data = {
        "third_party_id": "shop",
        "parser_id": "payroll",
        "image_uri": "r.test/a:b",
        "payload": {},
        "spec": INLINE,
    }
    before, statuses = world.snapshot_all(), {}
    for kind in ACCEPTED_TYPES:
        status = {"status": "success"} if kind.endswith("build.complete") else {}
        statuses[kind] = (await send(kind, data | status, mode, subject="shop/payroll")).status_code

    assert {kind: status for kind, status in statuses.items() if status != 404} == {}
    assert (world.snapshot_all(), world.starts.sent) == (before, [])


def source(kind, **fields):
    return {"spec": {"source": {"type": kind, kind: fields}}}


def secret_variable(name):
    return {"env": [{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": name, "key": "KEY"}}}]}


async def test_event_cannot_name_the_code_image_or_secret_of_another_tenant(world, send):
    registry, uploads = world.settings.registry, world.settings.context_bucket
    before = world.snapshot_all()
    for kind, data, problem in [
        (START, {"s3_prefix": "third-party/shop/parser/hello/"}, "source location"),
        (START, {"s3_prefix": "global/parser/hello/"}, "source location"),
        (
            f"{TYPE_PREFIX}command.build.retry",
            {"s3_prefix": "third-party/shop/parser/hello/"},
            "source location",
        ),
        (DEPLOY, source("s3", bucket=uploads, key="build-context/hello/acme2/code/0"), "source location"),
        (DEPLOY, source("s3", bucket=uploads, key="code/fn-shop-payroll/0.tar.gz"), "source location"),
        (
            DEPLOY,
            source("image", repository=world.settings.image_repository, tag="shop-payroll-0123abcd"),
            "image",
        ),
        (DEPLOY, source("image", repository=f"{registry}/kaniko-cache", tag="layer"), "image"),
        (DEPLOY, source("image", repository=world.own_repository("acme2"), tag="1"), "image"),
        (
            DEPLOY,
            source("image", repository=f"{registry.partition(':')[0]}:443/knative-lambdas", tag="1"),
            "image",
        ),
        (DEPLOY, {"spec": INLINE | secret_variable("function-shop-payroll")}, "Secrets of tenant acme"),
        (
            f"{TYPE_PREFIX}lifecycle.build.completed",
            {"image_uri": f"{world.settings.image_repository}:x"},
            "cannot send",
        ),
        (f"{TYPE_PREFIX}response.success", {"contextId": "of-shop"}, "cannot send"),
    ]:
        response = await send(kind, data)
        assert (response.status_code, problem in response.json()["error"]) == (403, True), (
            data,
            response.text,
        )

    assert world.snapshot_all() == before


async def test_overridden_variable_cannot_name_the_secret_of_another_tenant(send):
    layers = {"file": secret_variable("function-shop-payroll"), "flags": {"env": {"KEY": "plain"}}}

    response = await send(DEPLOY, {"spec": INLINE, "layers": layers})

    assert (response.status_code, "Secrets of tenant acme" in response.text) == (403, True), response.text


async def test_credential_cannot_read_the_folder_that_trusting_tenants_share(world, send):
    world.reconfigure(tenants=replace(world.settings.tenants, isolation=False))
    world.create_app()

    for kind, data in [
        (START, {}),
        (f"{TYPE_PREFIX}command.build.retry", {"s3_bucket": world.settings.context_bucket}),
    ]:
        assert "names no source location" in error_text(await send(kind, data), 403)


async def test_tenant_deploys_its_own_code_images_and_secrets(world, send):
    world.store.objects[world.settings.source_bucket, "third-party/acme/parser/hello/parser.py"] = (
        b"def handler(e): pass"
    )
    for kind, data in [
        (DEPLOY, {"spec": INLINE | secret_variable("function-acme-hello")}),
        (START, {"s3_prefix": "third-party/acme/parser/hello/"}),
        (f"{TYPE_PREFIX}command.build.retry", {}),
        (DEPLOY, source("image", repository=world.own_repository("acme"), tag="1")),
        (DELETE, {}),
    ]:
        response = await send(kind, data)
        assert response.status_code == 200, response.text


async def test_custom_event_reaches_only_the_senders_tenant(world, send):
    subscription = Subscription('[{"type": "order.paid"}]')
    world.automation.subscribers.replace(
        {FunctionId(name, "orders"): subscription for name in ("acme", "shop")}
    )

    assert (await send("order.paid", {})).status_code == 202
    assert world.starts.sent.pop()["thirdpartyid"] == "acme"

    world.automation.subscribers = Subscribers(["billing"])
    for attributes in [
        {"thirdpartyid": "shop"},
        {"source": "network.notifi.shop"},
        {"source": "network.notifi.shop", "thirdpartyid": "acme"},
        {"source": "billing"},
        {"holdsevents": "true"},
        {"deadletter": "true"},
        {"datacontenttype": "application/cloudevents+json"},
    ]:
        assert (await send("order.paid", {}, **attributes)).status_code == 403, attributes
    assert world.starts.sent == []


@pytest.mark.parametrize("kind", [DEPLOY.replace(".", "%2E", 1), f" {DEPLOY}", f'"{DEPLOY}"'])
async def test_credential_cannot_send_a_type_that_reads_as_a_command(world, send, kind):
    subscription = Subscription(json.dumps([{"type": kind}]))
    world.automation.subscribers.put(FunctionId("acme", "any"), subscription)

    response = await send(kind, {})

    assert (response.status_code, world.starts.sent) == (400, [])
    assert "remove percent signs, quotes" in response.text


async def test_rejected_event_of_a_tenant_key_is_not_dead_lettered(world, program):
    """A replay would deliver it through the Broker, without the key's restrictions."""
    message = structured(DEPLOY, {"spec": INLINE | secret_variable("function-shop-x")}, subject="acme/hello")

    response = await Client(world.app).post_event(sign(message, ACME_KEY), "/")

    assert (response.status_code, program.asked) == (403, [])


async def test_unnamed_reader_of_a_tenant_is_not_treated_as_anonymous(make):
    world = make(holder="rights=read tenant=acme")

    response = await client_for(world).post_event(structured(DELETE, {}, subject="shop/payroll"), "/events")

    assert response.status_code == 403


async def test_earlier_releases_reject_tenant_credentials(world):
    """They parse a key line with `signature_key`, and a forwarded session with this pattern."""
    with pytest.raises(BadLine):
        signature_key(f"{ACME_KEY} tenant=acme")
    sessions = Sessions(Tokens(world.tokens), lambda: 0)
    session = sessions.for_forwarding("read", Holder(rights=RIGHTS["deploy"], tenant="acme"))

    assert not re.fullmatch(r"([0-9]{1,12})\.([0-9a-f]{64})", session)
    assert sessions.check(f"Session {session}", "read").tenant == "acme"


async def test_forwarded_session_cannot_change_its_tokens_tenant(world, program):
    session = Sessions(Tokens(world.tokens), lambda: 2**34).create(ACME)

    response = await Client(program.app, {"authorization": f"Session {session}@shop"}).get("/api/dlq")

    assert response.status_code == 403
    assert (await Client(program.app, bearer(ACME)).get("/api/dlq")).status_code == 200


@pytest.mark.parametrize("attribute", ["tenant=", "tenant=a/b", "tenant=a..b", "tenant=a tenant=b"])
def test_line_with_an_invalid_tenant_is_rejected(attribute):
    for parse, secret in ((token, ACME), (parse_key_line, KEY)):
        with pytest.raises(BadLine, match="tenant"):
            parse(f"{secret} {attribute}")


def test_tenant_claim_requires_its_own_permissions_and_no_wildcard():
    team, everybody = '{"team": "deploy"}', '{"*": "read"}'

    assert tenant_problem(team, "org", everybody) == tenant_problem(everybody, "", "") == ""
    assert "must be set together" in tenant_problem(team, "org", "")
    assert "move `*` to identityTenantRights" in tenant_problem(everybody, "org", everybody)
