"""Tests a local platform on which `tenantIsolation` is switched on while functions of two tenants run."""

import contextlib
import json
from pathlib import Path

import pytest
from rich.console import Console

from local import events_example, stack_configuration
from local.client import Client
from local.deploy import Deployment, Example
from local.event_recorder import EventRecorder
from local.processes import Session
from tests.e2e.conftest import Terminal
from tests.kn_lambda.cli_helpers import isolate_home
from tests.support.discovery import make_discoverable
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.long

SENDER = """
import json, os, urllib.error, urllib.request

def handler(event):
    headers = {"Content-Type": "application/cloudevents+json"}
    request = urllib.request.Request(os.environ["BROKER_URL"], json.dumps(event).encode(), headers)
    try:
        return {"status": urllib.request.urlopen(request).status, "url": os.environ["BROKER_URL"]}
    except urllib.error.HTTPError as error:
        return {"status": error.code}
"""
LISTENER = """
def handler(event, context):
    print("received", event["note"])
    if event["note"] == "first":
        return {"specversion": "1.0", "type": "note.sent", "data": {"note": "returned"}}
"""
ENVELOPE = {"specversion": "1.0", "source": "network.notifi.globex"}


@contextlib.asynccontextmanager
async def platform(work, **keys):
    configuration = stack_configuration.load(keys)
    session = Session(work / "run", work / "cache", configuration=configuration, dead_letter_api=True)
    try:
        await session.start()
        with make_discoverable(work):
            yield session
    finally:
        await session.stop()


def write_function(name, code, spec=""):
    Path(name).mkdir()
    Path(name, "parser.py").write_text(code)
    Path(name, "function.yaml").write_text(f"spec: {{{spec}}}\n")


async def test_events_example_passes(tmp_path, monkeypatch):
    isolate_home(monkeypatch, tmp_path, tmp_path)

    async with platform(tmp_path) as session:
        assert await events_example.run(session.data, Console())


async def test_functions_keep_running_and_reach_only_their_tenant(tmp_path, monkeypatch, capsys):
    isolate_home(monkeypatch, tmp_path, tmp_path)
    kn = Terminal(capsys)
    write_function("sender", SENDER)
    write_function("listener", LISTENER, "on: [note.sent]")
    async with platform(tmp_path, tenantIsolation="false"):
        for name in ("acme/sender", "acme/listener", "globex/listener"):
            await kn(f"deploy {name.partition('/')[2]} --name {name}")

    async def send(**event):
        return json.loads((await kn(f"invoke acme/sender '{json.dumps(ENVELOPE | event)}'")).out)

    async def uses_publishing_endpoint():
        return (await send(id="probe", type="nobody.subscribes"))["url"].endswith("/publish/acme/sender")

    async with platform(tmp_path) as session, Client(session.addresses, session.token) as client:
        await eventually_async(uses_publishing_endpoint)

        deletion = {"type": "io.knative.lambda.command.service.delete", "subject": "globex/listener"}
        assert await send(id="1", **deletion) == {"status": 403}
        assert (await send(id="2", type="note.sent", data={"note": "first"}))["status"] == 202
        await kn.wait_for_output("received first…received returned", "logs acme/listener")
        await kn("""invoke globex/listener '{"note": "own"}'""")
        logs = await kn.wait_for_output("received own", "logs globex/listener")
        assert logs.out.count("received") == 1

        # `make run` deploys its examples in this way.
        async with EventRecorder(client) as recorder:
            example = Example(Path("listener").absolute(), {"note": "example"}, {})
            deployment = Deployment(example, client, recorder, lambda _: None)
            await deployment.deploy()
            await deployment.call()
