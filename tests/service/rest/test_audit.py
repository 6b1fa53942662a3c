"""Tests listing what a token has changed."""

from dataclasses import replace

import pytest

from automation.outbox.audit_log import AuditLog
from automation.outbox.sinks import CircuitBreaker, GuardedSink
from tests.automation.outbox_harness import NEVER_OPEN, RecordingSink
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.rest.test_runs import fail
from tests.service.rest_harness import client_of

ADMIN = "name=ann rights=deploy,tokens"


@pytest.fixture
async def world(make, program):
    await (world := make(dead_letters_url=program.url, holder=ADMIN)).deploy()
    deps, sink = world.automation.deps, GuardedSink(RecordingSink(), CircuitBreaker(NEVER_OPEN))
    world.automation.audit_log.close()
    log = AuditLog(deps.objects, sink, lambda: None, deps.clock, deps.system)
    world.automation.audit_log = log
    world.automation.tenants = replace(world.automation.tenants, audit_log=log)
    world.create_app()
    return world


async def test_lists_what_a_token_did(world, program, terminal):
    client, kn = client_of(world), await terminal(world)
    program.store_dead_letter("e-1")
    for method, path, body in [
        ("POST", f"{fail(world, 'e-2')}/cancel", None),
        ("POST", "/api/dlq/purge", {"third_party_id": "acme"}),  # It is rejected, so it has no event.
        ("POST", "/api/dlq/purge", {"confirm": True, "third_party_id": "acme", "text": "an IBAN"}),
        ("PUT", "/tenants/acme", {"suspended": True}),
    ]:
        world.clock.forward(seconds=1)
        await client.request(method, path, json=body)

    events = (await client.json("/audit-events?user=ann"))["events"]

    assert [event["action"] for event in events] == ["tenant.update", "deadletters.purge", "run.cancel"]
    assert "IBAN" not in str(events)
    _, output, hint = await kn("audit", "--tenant", "acme", "--limit", "1")
    assert (output.split()[-5:-1], "raise --limit" in hint) == (
        ["ann", "tenant.update", "acme", "applied"],
        True,
    )
    assert "no audit events found" in (await kn("audit", "--user", "bob"))[2]


async def test_replay_that_fails_is_not_listed_as_applied(world, program):
    program.folder.rmdir()
    client = client_of(world)
    assert (await client.post("/api/dlq/replay", json={})).status_code == 503

    world.clock.forward(seconds=600)
    world.automation.audit_log.send_stored(lambda: False)

    events = (await client.json("/audit-events"))["events"]
    assert [event["details"]["status"] for event in events] == ["unknown"]


@cases("user=", "since=yesterday", "since=2026-01-02T00:00:00Z&until=2026-01-01T00:00:00Z", "tenant=acme")
async def test_rejects_invalid_query(query, world):
    assert error_text(await client_of(world).get(f"/audit-events?{query}"), 400)


@cases("name=bob rights=deploy", f"{ADMIN} tenant=tp1")
async def test_only_an_operator_who_manages_tokens_may_read(holder, world):
    world.write_tokens(holder)
    assert error_text(await client_of(world).get("/audit-events"), 403)


async def test_says_that_audit_events_are_off(make):
    assert "`emits`" in error_text(await client_of(make(holder=ADMIN)).get("/audit-events"), 409)
