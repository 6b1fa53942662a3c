"""Tests that functions survive platform restarts and the loss of their objects."""

import asyncio
import contextlib
import os
import shutil
import signal
from urllib.parse import urlsplit

import pytest

from kn_lambda.api.client import Service
from kn_lambda.config.settings import Settings
from kn_lambda.deployments import restoration
from local.client import JOBS, SERVICES, TRIGGERS, Client
from local.deploy import TENANT, Deployment, Example
from local.emulator.addresses import OBJECTS
from local.emulator.images import ImageStore
from local.event_recorder import EventRecorder
from local.processes import Session
from tests.e2e.conftest import new_function, objects

pytestmark = pytest.mark.long

CORE = "/api/v1/namespaces/knative-lambda-local"
BY_HAND = f"{CORE}/secrets/by-hand"


@contextlib.asynccontextmanager
async def platform(work, taken=""):
    """Run the platform in a folder, optionally with one of its previous ports in use."""
    session = Session(data=work / "run", cache=work / "cache")
    async with contextlib.AsyncExitStack() as stack:
        if taken:
            port = urlsplit(taken).port
            await stack.enter_async_context(await asyncio.start_server(lambda *_: None, "127.0.0.1", port))
        stack.push_async_callback(session.stop)
        await session.start()
        yield session, await stack.enter_async_context(Client(session.addresses, session.token))


async def invoke_all(functions, client):
    """Invoke functions by event and return their responses."""
    async with EventRecorder(client) as recorder:
        calls = [
            Deployment(Example(function.folder, {}, {}), client, recorder, lambda _: None)
            for function in functions
        ]
        await asyncio.gather(*(call.call() for call in calls))
    return [call.result for call in calls]


async def specs(client):
    return [service["spec"] for service in (await client.api("GET", SERVICES))["items"]]


async def lose_and_restore(functions, session, client):
    """Delete all objects of the functions and one image, then restore them."""
    image = (await specs(client))[0]["template"]["spec"]["containers"][0]["image"]
    ImageStore(session.data / "images").remove("sha256:" + image.rpartition(":")[2])
    for path in (SERVICES, TRIGGERS, f"{CORE}/configmaps", f"{CORE}/serviceaccounts", JOBS):
        for resource in [item for one in functions for item in await objects(client, path, one.id)]:
            await client.api("DELETE", f"{path}/{resource['metadata']['name']}")

    token = (session.data / "api-token").read_text().strip()
    with Service(Settings(server=session.addresses.service, token=token)) as service:
        planned = await asyncio.to_thread(restoration.load_plans, service)
        done = await asyncio.to_thread(lambda: list(restoration.run_plans(service, planned)))
        again = await asyncio.to_thread(restoration.load_plans, service)
    # A rollout that the kill interrupted is still watched, so the missing image may already be known.
    assert {plan["action"] for plan in planned} & {"heal", "wait", "build"}, planned
    assert [plan["action"] for plan in (*done, *again)] == ["none"] * 4
    revisions = [(await client.function(TENANT, one.id))["revision"] for one in functions]
    assert sorted(revisions) == [1, 2], "one was built again"


async def test_functions_survive_kill_loss_copy_and_move(tmp_path):
    """This is a single scenario because each platform start takes seconds."""
    work, copied, moved = (tmp_path / name for name in ("first", "copied", "moved"))
    async with platform(work) as (first, client):
        async with EventRecorder(client) as recorder:
            codes = (f"def handler(event): return {number}" for number in (1, 2))
            functions = [new_function(tmp_path, client, recorder).write(code) for code in codes]
            await asyncio.gather(*(function.deployment().deploy() for function in functions))
        await client.api("POST", f"{CORE}/secrets", {"metadata": {"name": "by-hand"}})
        before = await specs(client)
        for pid in first.pids.values():
            os.kill(pid, signal.SIGKILL)
    (work / "run.lock").write_text("")  # Clear the lock: unlike a killed CLI, this process is still alive.

    async with platform(work) as (session, client):
        assert (session.addresses, await specs(client)) == (first.addresses, before)
        assert await invoke_all(functions, client) == [1, 2]
        await lose_and_restore(functions, session, client)
        assert await invoke_all(functions, client) == [1, 2]

    shutil.copytree(work, copied)
    async with platform(copied, taken=first.addresses.api) as (_, client):  # as if the first one still ran
        await client.api("GET", BY_HAND)
        assert await invoke_all(functions, client) == [1, 2]

    (work.rename(moved) / "run" / OBJECTS).unlink()  # as in an earlier version
    async with platform(moved, taken=first.addresses.eventing) as (session, client):
        assert session.addresses.eventing != first.addresses.eventing
        assert await invoke_all(functions, client) == [1, 2]
