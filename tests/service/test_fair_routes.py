"""For every route, a tenant that saturates it or holds it open stops neither another tenant nor the operator.

The table is the route list, so a new route is covered without a change here.
"""

import asyncio
import contextlib
import contextvars
import re
import threading
from unittest.mock import AsyncMock

import pytest
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from automation.builds.logs import MAX_FOLLOWERS
from automation.concurrency import requesters
from automation.concurrency.threads import FairExecutor, FairSemaphore
from automation.errors import DependencyUnavailable
from components.manifests.server_variables import RateVariables
from service.http.rate_limits import Rate
from service.http.request_context import create_request_context
from service.http.throttle import MAX_TENANT_REQUESTS, Throttle
from service.rest.environment import EnvironmentStatus
from service.route_policy import (
    CONSUMER_ROUTES,
    CONTROL_PLANE_ROUTES,
    EVENT_SENDER,
    RIGHTS,
    Port,
    TenantScope,
)
from service.routes.routing import Endpoint, build_routes
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.rest_harness import TOKEN
from tests.service.tenant_harness import ACME, HELLO, SHOP, client_for, two_tenants
from tests.service.test_tenant_routes import REQUESTS, name_of

pytestmark = pytest.mark.virtual_clock

ROUTES = sorted(
    (
        policy
        for policy in CONTROL_PLANE_ROUTES
        if policy.requirement in (*RIGHTS, EVENT_SENDER)
        and policy.scope is not TenantScope.DENIED
        and Port.HTTPS in policy.ports
    ),
    key=lambda policy: ("GET", "HEAD", "PUT", "POST", "DELETE").index(policy.method),
)
"""The routes that a tenant's token can use. Those that destroy objects come last."""
READ_RATE = Rate(RateVariables.read_rate, RateVariables.read_burst)
FLOOD = READ_RATE.burst + 10
IS_BUSY_TENANT = contextvars.ContextVar("is_busy_tenant", default=False)


@pytest.fixture
async def world(tmp_path):
    async with two_tenants(tmp_path, read_rate=READ_RATE) as world:
        yield world


class Stall:
    """Blocks each thread that works for the busy tenant, under whichever name it was requested."""

    def __init__(self, monkeypatch):
        self.released, submit = threading.Event(), FairExecutor.submit

        def block():
            self.released.wait()
            raise DependencyUnavailable("the storage did not respond")

        def submit_or_block(executor, call, tenant):
            return submit(executor, block if IS_BUSY_TENANT.get() else call, tenant)

        monkeypatch.setattr(FairExecutor, "submit", submit_or_block)


async def endless_body():
    yield b"\x1f\x8b"
    await asyncio.Event().wait()


async def send(world, policy, token, ids, **changes):
    path = re.sub("{(.+?)}", lambda parameter: ids[parameter[1]], policy.path)
    options = {
        kind: {
            name: value.format(**ids) if isinstance(value, str) else value for name, value in values.items()
        }
        for kind, values in REQUESTS.get(name_of(policy), {}).items()
    }
    if policy.requirement == EVENT_SENDER:
        options = structured(
            f"{TYPE_PREFIX}invoke.async", {}, subject="{third_party_id}/{parser_id}".format(**ids)
        )
    elif policy.path.endswith("/invocations"):  # The test's durable runs never finish.
        options = {"headers": {"x-amz-invocation-type": "Event"}}
    return await client_for(world, token).request(policy.method, path, **changes or options)


async def flood(world, policy, count):
    """Start the busy tenant's requests. Every second one is held open."""
    ids = world.ids | vars(HELLO) | {"function:path": HELLO.name}
    is_get = policy.method in ("GET", "HEAD")
    context = contextvars.copy_context()
    context.run(IS_BUSY_TENANT.set, True)
    tasks = []
    for number in range(count):
        held = {"params": {"follow": "true"}} if is_get else {"content": endless_body()}
        is_held = number % 2 and (policy.path.endswith("/logs") or not is_get)
        request = send(world, policy, ACME, ids, **held if is_held else {})
        tasks.append(asyncio.create_task(request, context=context.copy()))
    await asyncio.sleep(0.1)
    return tasks


async def end(tasks, stall):
    stall.released.set()
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    await asyncio.sleep(3)  # The request rate recovers.
    stall.released = threading.Event()


async def test_slow_uploads_leave_room_for_small_ones(world, monkeypatch):
    [policy] = [policy for policy in ROUTES if policy.method == "PUT" and "/code/" in policy.path]
    ids = world.ids | vars(HELLO)
    slow = [asyncio.create_task(send(world, policy, ACME, ids, content=endless_body())) for _ in range(4)]
    await asyncio.sleep(0.1)

    large, small = [await send(world, policy, ACME, ids, content=b"x" * size) for size in (2**20 + 1, 2**20)]

    await end(slow, Stall(monkeypatch))
    assert (large.status_code, "the body is not a tar" in small.text) == (429, True)


@pytest.mark.long
async def test_saturated_route_still_serves_another_tenant_and_the_operator(world, monkeypatch):
    stall, stopped = Stall(monkeypatch), []
    for policy in ROUTES:
        tasks = await flood(world, policy, FLOOD)
        for caller, token in (("tenant", SHOP), ("operator", TOKEN)):
            request = asyncio.create_task(send(world, policy, token, world.ids))
            tasks.append(request)
            await asyncio.wait([request], timeout=20)
            status = request.result().status_code if request.done() else "no response"
            if status in (429, 500, 503, "no response"):
                stopped.append((name_of(policy), caller, status))
        await end(tasks, stall)

    assert stopped == []


@pytest.mark.parametrize(("token", "is_expected"), [(SHOP, "shop".__eq__), (TOKEN, requesters.is_operator)])
async def test_every_slot_counts_for_the_credential_of_its_request(world, token, is_expected, monkeypatch):
    """Covers the pools that a saturated request never reaches."""
    add, current, wrong = FairSemaphore._add, contextvars.ContextVar("route", default=None), set()

    def record(semaphore, tenant, count):
        if count > 0 and current.get() and not is_expected(tenant):
            wrong.add((current.get(), tenant))
        add(semaphore, tenant, count)

    async def check_for_everyone(status, check=EnvironmentStatus._check):
        current.set(None)  # This task's result is cached for all tenants, so it counts for the platform.
        assert requesters.requester() == requesters.PLATFORM
        checks.append(await check(status))

    checks = []
    monkeypatch.setattr(FairSemaphore, "_add", record)
    monkeypatch.setattr(EnvironmentStatus, "_check", check_for_everyone)
    world.automation.periodic_tasks.start()
    for policy in ROUTES:
        context = contextvars.copy_context()
        context.run(current.set, name_of(policy))
        await asyncio.create_task(send(world, policy, token, world.ids), context=context)
        await asyncio.sleep(0.05)

    assert checks
    assert wrong == {("GET /console", requesters.PLATFORM)}, "only the daily statistics, which are shared too"


async def test_tenant_cannot_hold_more_requests_than_its_share(world, monkeypatch):
    # The quota would reject a part of the flood, and so free its slots.
    await client_for(world).put("/tenants/acme", json={"quotas": {"eventsPerSecond": None}})
    stall, events = Stall(monkeypatch), next(policy for policy in ROUTES if policy.path == "/events")
    tasks = await flood(world, events, 4 * MAX_TENANT_REQUESTS)

    responses = [await client_for(world, token).get("/whoami") for token in (ACME, SHOP, TOKEN)]
    invoke = next(policy for policy in ROUTES if policy.path.endswith("/invocations"))
    responses.append(await send(world, invoke, ACME, {"function:path": HELLO.name}))
    await end(tasks, stall)

    assert [response.status_code for response in responses] == [429, 200, 200, 429]
    assert f"{MAX_TENANT_REQUESTS} requests are in progress" in responses[0].text


async def test_tenant_can_read_a_log_while_it_has_no_stream_left(world, monkeypatch):
    client, path = client_for(world, ACME), f"/functions/{HELLO}/logs"
    streams = [asyncio.create_task(client.get(f"{path}?follow=true")) for _ in range(MAX_FOLLOWERS)]
    await asyncio.sleep(1)

    responses = [await client.get(f"{path}?follow={follow}") for follow in ("true", "false")]
    await end(streams, Stall(monkeypatch))

    assert [response.status_code for response in responses] == [429, 200]


@pytest.mark.parametrize(("message", "is_processed"), [("http.request", True), ("http.disconnect", False)])
async def test_throttled_read_is_dropped_if_its_client_has_left(message, is_processed):
    handle, throttle = AsyncMock(return_value=Response()), Throttle()
    throttle.wait = AsyncMock(return_value=True)
    (route,) = build_routes(CONSUMER_ROUTES, [Endpoint("GET", "/health", handle)], throttle=throttle)
    scope = {"type": "http", "state": {"context": create_request_context({}, {})}}

    with contextlib.suppress(ClientDisconnect):
        await route.endpoint(Request(scope, AsyncMock(return_value={"type": message})))

    assert handle.called == is_processed
