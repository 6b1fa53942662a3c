"""Deleting a tenant leaves its data in no bucket, Kubernetes object or queue, and spares a similar tenant."""

import asyncio
import base64
import contextlib
import gzip
import json
import os
import re
from functools import partial
from pathlib import Path

import pytest

import kn_lambda
from automation.concurrency.documents import decode
from components import naming
from kn_lambda.errors import Exit
from local.api_tokens import tokens_file
from local.client import Client
from local.processes import Session
from tests.e2e.conftest import Terminal
from tests.kn_lambda.cli_helpers import isolate_home
from tests.support.discovery import make_discoverable
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.long

MARKERS = {"acme": "erase-me-7f3a", "acme-2": "keep-me-91bc"}
APP = "def handler(event):\n    print('%s', event)\n    return {'quotient': 1 / event['n'], **event}\n"
FLOW = "def handler(event):\n    return {'Status': 'SUCCEEDED', 'Result': '\"%s\"'}\n"


async def populate(kn, tenant, marker):
    schedules = [{"name": "yearly", "schedule": "@yearly", "payload": marker}]
    specs = {
        "app": (APP, {"on": ["note.sent"], "jobs": {}, "schedules": schedules}),
        "flow": (FLOW, {"durable": {}}),
    }
    for name, (code, spec) in specs.items():
        Path(tenant, name).mkdir(parents=True)
        Path(tenant, name, "handler.py").write_text(code % marker)
        Path(tenant, name, "function.yaml").write_text(json.dumps({"spec": spec}))
    good, bad = (f"'{json.dumps({'n': number, 'note': marker})}'" for number in (1, 0))
    for line in (
        "secret set app KEY",
        "secret set never-deployed KEY --stage staging",
        f"deploy {tenant}/app --secret KEY --env NOTE={marker}",
        f"deploy {tenant}/flow --stage pr-1 --ttl 1h",
        f"token create {marker}",
        f"invoke app {good}",
        f"invoke app {good} --job",
        f"invoke flow {good} --stage pr-1",
        f"send note.sent {bad}",
    ):
        # If the secret were the marker itself, the logs would have it redacted.
        await kn(f"{line} --tenant {tenant}", keys=f"{marker}-secret".encode())
    await kn(f"invoke {tenant}/app {bad}", Exit.FAILED)
    await kn.wait_for_output(f"{tenant}/app", f"dlq ls --tenant {tenant}")
    await kn(f"pause {tenant}/app")
    await kn.wait_for_output("is paused", f"describe {tenant}/app")
    await kn(f"send note.sent {good} --tenant {tenant}")


async def read_everything(session):
    """Return the name and the content of all stored objects, dead letters and Kubernetes objects."""
    contents = {}
    for folder in ("buckets", "state", "eventing/dead-letters"):
        for parent, _, names in os.walk(session.data / folder):
            for path in (Path(parent, name) for name in names if "/.tmp" not in parent):
                with contextlib.suppress(FileNotFoundError, EOFError):  # The platform is running.
                    body = path.read_bytes()
                    contents[str(path.relative_to(session.data))] = (
                        gzip.decompress(body) if body[:2] == b"\x1f\x8b" else body
                    )
    async with Client(session.addresses, session.token) as client:
        groups = (await client.api("GET", "/apis"))["groups"]
        for api in (
            "/api/v1",
            *(f"/apis/{each['groupVersion']}" for group in groups for each in group["versions"]),
        ):
            for kind in (await client.api("GET", api))["resources"]:
                if "list" in kind["verbs"]:
                    for item in (await client.api("GET", f"{api}/{kind['name']}"))["items"]:
                        contents[f"{kind['name']}/{item['metadata']['name']}"] = json.dumps(item).encode()
    return contents


async def find_marker(session, tenant):
    marker = MARKERS[tenant].encode()
    forms = marker, *(base64.b64encode(marker[offset:])[:12] for offset in range(3))
    return {
        name for name, body in (await read_everything(session)).items() if any(form in body for form in forms)
    }


@pytest.fixture
async def session(tmp_path, monkeypatch):
    isolate_home(monkeypatch, tmp_path, tmp_path)
    session = Session(data=tmp_path / "run", cache=tmp_path / "cache", dead_letter_api=True)
    try:
        await session.start()
        with make_discoverable(tmp_path):
            yield session
    finally:
        await session.stop()


async def kill_during_deletion(session):
    """Kill the control plane while it deletes the functions, and again while it erases the data."""
    client = kn_lambda.Client(session.addresses.service, tokens_file(session.addresses).read_text())
    with pytest.raises(kn_lambda.Pending):
        await asyncio.to_thread(client.delete_tenant, "acme", timeout=0)
    await session.restart_service(kill=True)
    records = next(session.data.glob(f"buckets/*/{naming.TENANTS}"))
    await eventually_async(lambda: decode(records.read_bytes())["acme"]["state"] != "deleting", 180)
    await session.restart_service(kill=True)


async def test_marker_of_a_deleted_tenant_is_found_nowhere(session, capsys):
    await check_deletion(session, Terminal(capsys), kills=False)


async def test_deletion_continues_after_its_replica_is_killed(session, capsys):
    await check_deletion(session, Terminal(capsys), kills=True)


async def check_deletion(session, kn, *, kills):
    places = (
        "/code/",
        "/runs/entries/",
        "/runs/held/",
        "/journals/",
        "dead-letters/",
        "secrets/",
        "tokens",
        "/logs/_lines/",
        "jobs/run-",
    )
    for tenant, marker in MARKERS.items():
        await populate(kn, tenant, marker)
        await eventually_async(
            partial(find_marker, session, tenant),
            until=lambda found: all(place in str(found) for place in places),
        )
    kept = {name for name in await find_marker(session, "acme-2") if any(place in name for place in places)}

    await kn("tenant delete acme --dry-run")
    found = await find_marker(session, "acme")
    assert [place for place in places if place not in str(found)] == []

    if kills:
        await kill_during_deletion(session)
    assert "not deleted: backups" in (await kn("tenant delete acme --yes")).err

    assert [name for name in await find_marker(session, "acme") if "/runs/audit/" not in name] == []
    own_keys = [name for name in await read_everything(session) if re.search(r"/acme(\.\.|/|$)", name)]
    assert [name for name in own_keys if "/runs/audit/" not in name] == []
    assert {"secret.set", "tenant.delete"} <= set((await kn("audit --tenant acme --limit 100")).out.split())
    assert await find_marker(session, "acme-2") >= kept
    await kn("tenant set acme")
    Path("acme/app/handler.py").write_text(APP % "new")
    await kn("deploy acme/app --tenant acme")
    for line in ("logs {}/app", "runs ls {}/app --all -o json"):
        outputs = [marker in (await kn(line.format(tenant))).out for tenant, marker in MARKERS.items()]
        assert outputs == [False, True]
    assert "empty" in (await kn("describe acme/app")).out
