"""Tests request routing through the gateway, and autoscaling."""

import asyncio
import json
from collections import Counter

import aiohttp
import pytest
from hypothesis import given
from hypothesis import strategies as st

from components.manifests.function import knative_service
from local.emulator.serving import revision as revisions
from local.emulator.serving.autoscaling import Autoscaler, Scaling
from local.emulator.serving.load_balancing import Backend, Throttler, Unavailable
from local.emulator.serving.routing import Split, parse_host
from local.emulator.serving.statuses import Target
from tests.components.examples import FUNCTION
from tests.emulator.node.harness import alive
from tests.support.waiting import eventually_async


async def test_host_headers_match_knative(fn):
    public, inner, probe = "fn.example.com", "fn.lambda.svc.cluster.local", {"K-Kubelet-Probe": "x"}
    await fn.deploy()
    fn.serving.gateway.mapped[public] = "lambda", "fn"
    for host, headers, expected in [
        (public, {}, (public, None)),
        (public, {"K-Original-Host": inner}, (public, None)),
        (public, probe, (inner, public)),
        (public, probe | {"K-Original-Host": inner, "Connection": "K-Original-Host"}, (inner, public)),
        (inner, {"K-Original-Host": public}, (public, None)),
        (inner, probe, (inner, None)),
    ]:
        seen = await fn.send(host=host, headers=headers)
        assert (seen["host"], seen.get("k-original-host")) == expected, (host, headers)
        assert seen["x-forwarded-for"] == "127.0.0.1"


async def test_gateway_reports_client_as_kourier_does(fn):
    await fn.deploy()
    seen = await fn.send(headers=dict.fromkeys(("X-Forwarded-For", "X-Envoy-External-Address"), "192.0.2.1"))
    names = ("x-forwarded-for", "x-envoy-external-address", "x-forwarded-proto")
    assert [seen[name] for name in names] == ["192.0.2.1, 127.0.0.1", "127.0.0.1", "http"]


async def test_proxies_requests_and_responses_unchanged(fn):
    async def pieces():
        for _ in range(10):
            yield bytes(10_000)

    await fn.deploy()
    for request, seen in [
        ({"path": "/a?b=1", "headers": {"Ce-Type": "x"}}, {"target": "/a?b=1", "ce-type": "x"}),
        ({"method": "POST", "data": bytes(300_000)}, {"length": 300_000}),
        ({"method": "POST", "data": pieces()}, {"length": 100_000}),
        ({"data": b"no gzip", "headers": {"Content-Encoding": "gzip"}}, {"content-encoding": "gzip"}),
        ({"method": "HEAD"}, {"code": 200}),
        ({"host": "fn.lambda.svc.cluster.local"}, {"host": "fn.lambda.svc.cluster.local"}),
        ({"host": "fn-00001.lambda.localhost:8080"}, {"code": 200}),
        ({"host": "no.lambda"}, {"code": 404, "message": "no routable Service has the host 'no.lambda'"}),
    ]:
        assert (await fn.send(**request)).items() >= seen.items()
    with fn.closed("held"):
        response = await fn.request("/stream")
        assert await response.content.readexactly(5) == b"first"
    assert await response.read() == b"last"

    other = f"127.0.0.1:{fn.serving.gateway.port}"
    for line, seen in [
        (f"GET //{other}/x", {"target": f"//{other}/x"}),
        (f"GET http://fn.lambda.localhost:{fn.serving.gateway.port}/y", {"target": "/y"}),
        ("GET /a%2Fb?q=%20", {"target": "/a%2Fb?q=%20"}),
        ("OPTIONS *", {"status": "error"}),
    ]:
        reader, writer = await asyncio.open_connection("127.0.0.1", fn.serving.gateway.port)
        writer.write(f"{line} HTTP/1.1\r\nHost: fn.lambda\r\nConnection: close\r\n\r\n".encode())
        head, _, body = (await reader.read()).partition(b"\r\n\r\n")
        writer.close()
        assert int(head.split()[1]) == (400 if "*" in line else 200)
        assert json.loads(body).items() >= seen.items()


async def test_crash_returns_502_and_later_requests_wait(fn):
    await fn.deploy(scale={"window": "1h", "max-scale": "1"})
    responses = [await fn.send("/crash") for _ in range(3)] + await asyncio.gather(fn.send(), fn.send())
    assert [response["code"] for response in responses] == [502, 502, 502, 200, 200]
    assert "closed the connection" in responses[0]["message"]


async def test_truncated_response_fails_and_pod_is_avoided(fn, monkeypatch):
    # The quarantine must outlast the next request, even on a busy machine.
    monkeypatch.setattr(revisions, "_QUARANTINE_SECONDS", 600)  # real time: the pods are processes
    revision = await fn.deploy(scale={"min-scale": "2"})
    await revision.wait_for_field("actualReplicas", 2)
    first = await fn.send()
    with pytest.raises(aiohttp.ClientError):
        await fn.send("/cut")
    assert (await fn.send())["pid"] != first["pid"]


async def test_slow_request_gets_504(fn):
    await fn.deploy(timeoutSeconds=1)
    with fn.closed("held"):
        response = await fn.send("/held")
    assert (response["code"], response["message"]) == (504, "no response within 1 s")


async def test_scales_to_zero_and_queues_cold_starts(fn):
    revision = await fn.deploy(scale={})
    pid = (await fn.send())["pid"]
    await eventually_async(lambda: not revision.pods())
    assert (alive(pid), revision["conditions.Active.status"]) == (False, "False")
    assert revision["conditions.Ready.status"] == fn["conditions.Ready.status"] == "True"

    with fn.closed("start"):
        waiting, rejected = await fn.start_requests(20, "/"), await fn.send()
    responses = await asyncio.gather(*waiting)
    assert rejected["code"] == 503
    assert rejected["message"] == "20 requests are already queued for this revision; try again later"
    assert len({response["pid"] for response in responses}) == 1


async def test_scales_up_to_max_and_back_down(fn):
    revision = await fn.deploy(scale={"max-scale": "3"}, containerConcurrency=2)
    with fn.closed("held"):
        load = await fn.start_requests(12)
        await eventually_async(lambda: fn.held() == [2, 2, 2])
        assert (await eventually_async(lambda: revision["desiredReplicas"]), len(revision.pods())) == (3, 3)
    assert {response["code"] for response in await asyncio.gather(*load)} == {200}
    await eventually_async(lambda: not revision.pods())


async def test_client_disconnect_frees_slot(fn):
    await fn.deploy(scale={"window": "1h", "max-scale": "1"}, containerConcurrency=1)
    with fn.closed("held"):
        for task in reversed(await fn.start_requests(2)):
            task.cancel()
        assert (await fn.send())["code"] == 200


async def test_min_scale_keeps_and_replaces_pods(fn):
    revision = await fn.deploy(scale={"min-scale": "2"})
    gone, stays = revision.pods()
    await gone.delete()
    assert (await fn.send())["code"] == 200
    await eventually_async(lambda: [pod["main.ready"] for pod in revision.pods()] == [True, True])
    assert stays["main.ready"]
    revision.patch(metadata={"annotations": {"autoscaling.knative.dev/min-scale": "0"}})
    await eventually_async(lambda: not revision.pods())


async def start_waiters(throttler, count):
    tasks = [asyncio.create_task(throttler.acquire()) for _ in range(count)]
    await asyncio.sleep(0)
    return tasks


async def test_throttler_serves_waiters_in_order():
    demands, backend = [], Backend("one", 80)
    throttler = Throttler(1, 10, lambda: demands.append(1))
    throttler.add(backend)
    cancelled, first, second = await start_waiters(throttler, 3)
    throttler.set_ready(backend, True)
    cancelled.cancel()  # just as it acquires the backend
    assert await first is backend
    (late,) = await start_waiters(throttler, 1)
    throttler.release(backend)
    assert (await second, late.done(), throttler.concurrency, len(demands)) == (backend, False, 2, 4)
    throttler.fail_waiting(Unavailable("broken"))
    with pytest.raises(Unavailable, match="broken"):
        await late


async def test_throttler_balances_and_averages_load():
    throttler, idle = Throttler(0, 10, list), []
    for name in "ab":
        throttler.add(Backend(name, 80, ready=True, on_idle=lambda: idle.append(throttler.concurrency)))
    acquired = [await throttler.acquire() for _ in range(4)]
    assert (throttler.mean_concurrency() < 4, throttler.mean_concurrency()) == (True, pytest.approx(4))
    for backend in acquired:
        throttler.release(backend)
    assert ([chosen.host for chosen in acquired], idle) == (["a", "b", "a", "b"], [1, 0])


def scaling(limit=0, **annotations):
    prefixed = {
        f"autoscaling.knative.dev/{name.replace('_', '-')}": text for name, text in annotations.items()
    }
    revision = {"metadata": {"annotations": prefixed}, "spec": {"containerConcurrency": limit}}
    return Scaling.of(revision, idle_seconds=30)


@pytest.mark.parametrize(
    ("read", "differences"),
    [
        (scaling(), {}),
        (scaling(target="many", max_scale="", scale_down_delay="soon"), {}),
        *((scaling(window=text), {}) for text in ("5", "s", "1d", "1m x")),
        (scaling(10, max_scale="9", target="100"), {"max_scale": 9, "target": 7, "concurrency_limit": 10}),
        (scaling(window="250ms"), {"idle_seconds": 0.25}),
        (scaling(window="6s", scale_down_delay="1m30s"), {"idle_seconds": 90}),
        (scaling(scale_to_zero_pod_retention_period="0.5h"), {"retention_seconds": 1800}),
    ],
)
def test_invalid_annotations_use_defaults(read, differences):
    defaults = {"min_scale": 0, "max_scale": 0, "initial_scale": 1, "activation_scale": 1}
    defaults |= {"retention_seconds": 0}
    assert vars(read) == defaults | {"target": 70, "concurrency_limit": 0, "idle_seconds": 30} | differences


def test_function_scale_down_delay_overrides_default():
    template = knative_service(FUNCTION)["spec"]["template"]
    assert Scaling.of(template, idle_seconds=1234).idle_seconds == FUNCTION.scale_down_delay_seconds


def test_scales_up_immediately_and_down_after_idle():
    scaler = Autoscaler(scaling(10, target_utilization_percentage="100"))
    steps = [(0, 35, 4), (1, 0, 4), (29.9, 12, 4), (31.1, 0, 2), (59, 0, 2), (60, 0, 0), (61, 1, 1)]
    steps += [(81, 0, 1)]
    assert [(now, load, scaler.observe(now, load)) for now, load, _ in steps] == steps


def test_only_the_last_pod_is_retained_and_each_request_restarts_the_period():
    annotations = {"target_utilization_percentage": "100", "scale_to_zero_pod_retention_period": "300s"}
    scaler = Autoscaler(scaling(10, **annotations))
    steps = [
        (0, 0, 0),
        (1, 35, 4),
        (30, 0, 4),
        (32, 0, 1),
        (330, 0, 1),
        (330.5, 1, 1),
        (660, 0, 1),
        (661, 0, 0),
    ]
    assert [(now, load, scaler.observe(now, load)) for now, load, _ in steps] == steps


@given(st.lists(st.floats(0, 500), max_size=40), st.integers(0, 3), st.integers(3, 9))
def test_scale_is_bounded_and_covers_load(loads, least, most):
    scaler = Autoscaler(scaling(10, min_scale=str(least), max_scale=str(most)))
    for now, load in enumerate(loads):
        assert max(least, min(most, load / 7 - 0.01)) <= scaler.observe(now, load) <= most
    assert scaler.observe(100, 0) == least


def test_parses_service_and_namespace_from_host():
    hosts = "fn.space.svc.cluster.local:80 fn.space.svc fn.space FN.Space.LOCALHOST:8 fn.space.localhost."
    others = ["127.0.0.1:80", "localhost:80", "[::1]:80", "", ":", "a.", "..localhost"]
    assert (set(map(parse_host, hosts.split())), set(map(parse_host, others))) == ({("space", "fn")}, {None})


@given(st.lists(st.integers(0, 50), max_size=5))
def test_traffic_split_is_exact(shares):
    split = Split([Target(str(index), share, latest=False) for index, share in enumerate(shares)])
    assert Counter(int(split.pick()) for _ in range(sum(shares))) == Counter(dict(enumerate(shares)))
