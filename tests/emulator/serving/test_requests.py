"""The way of a request through the gateway to a pod, and the pods that requests bring."""

import asyncio
import json

import aiohttp
import pytest

from components.manifests.function import knative_service
from emulator.serving.autoscaling import Scaling
from emulator.serving.load_balancing import Backend, Throttler, Unavailable
from tests.components.examples import FUNCTION
from tests.emulator.node.world import alive, until


async def test_requests_and_answers_are_passed_on_as_they_are_and_to_the_pod_whatever_the_target_says(fn):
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
        ({"host": "127.0.0.1:80"}, {"code": 404}),
        ({"host": "no.lambda"}, {"code": 404, "message": "no Service with traffic has the host 'no.lambda'"}),
    ]:
        assert (await fn.send(**request)).items() >= seen.items()
    with fn.closed("held"):
        answer = await fn.request("/stream")
        assert await answer.content.readexactly(5) == b"first"
    assert await answer.read() == b"last"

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


async def test_a_function_that_crashes_gives_502_and_further_requests_wait_for_it(fn):
    await fn.deploy(scale={"window": "1h", "max-scale": "1"})
    answers = [await fn.send("/crash") for _ in range(3)] + await asyncio.gather(fn.send(), fn.send())
    assert [one["code"] for one in answers] == [502, 502, 502, 200, 200]
    assert "broke off" in answers[0]["message"]


async def test_an_answer_that_is_cut_off_is_not_passed_off_as_whole_and_its_pod_is_avoided(fn):
    revision = await fn.deploy(scale={"min-scale": "2"})
    await revision.has("actualReplicas", 2)
    first = await fn.send()
    with pytest.raises(aiohttp.ClientError):
        await fn.send("/cut")
    assert (await fn.send())["pid"] != first["pid"]


async def test_a_request_that_takes_too_long_gets_504(fn):
    await fn.deploy(timeoutSeconds=1)
    with fn.closed("held"):
        answer = await fn.send("/held")
    assert (answer["code"], answer["message"]) == (504, "no response within 1 s")


async def test_an_idle_function_scales_to_zero_and_requests_wait_for_its_start_up_to_a_limit(fn):
    revision = await fn.deploy(scale={})
    pid = (await fn.send())["pid"]
    await until(lambda: not revision.pods())
    assert (alive(pid), revision["conditions.Active.status"]) == (False, "False")
    assert revision["conditions.Ready.status"] == fn["conditions.Ready.status"] == "True"

    with fn.closed("start"):
        waiting, refused = await fn.begin(20, "/"), await fn.send()
    answers = await asyncio.gather(*waiting)
    assert refused["code"] == 503
    assert refused["message"] == "20 requests wait for this revision; try again later"
    assert len({one["pid"] for one in answers}) == 1


async def test_load_brings_pods_up_to_max_scale_each_within_its_limit_and_idleness_takes_them_away(fn):
    revision = await fn.deploy(scale={"max-scale": "3"}, containerConcurrency=2)
    with fn.closed("held"):
        load = await fn.begin(12)
        await until(lambda: fn.held() == [2, 2, 2])
        assert (await until(lambda: revision["desiredReplicas"]), len(revision.pods())) == (3, 3)
    assert {one["code"] for one in await asyncio.gather(*load)} == {200}
    await until(lambda: not revision.pods())


async def test_a_sender_that_goes_away_gives_its_place_back(fn):
    await fn.deploy(scale={"window": "1h", "max-scale": "1"}, containerConcurrency=1)
    with fn.closed("held"):
        for task in reversed(await fn.begin(2)):
            task.cancel()
        assert (await fn.send())["code"] == 200


async def test_min_scale_keeps_pods_and_replaces_a_deleted_one_until_it_is_lowered(fn):
    revision = await fn.deploy(scale={"min-scale": "2"})
    gone, stays = revision.pods()
    await gone.delete()
    assert (await fn.send())["code"] == 200
    await until(lambda: [pod["main.ready"] for pod in revision.pods()] == [True, True])
    assert stays["main.ready"]
    revision.patch(metadata={"annotations": {"autoscaling.knative.dev/min-scale": "0"}})
    await until(lambda: not revision.pods())


async def waiting(throttler, count):
    tasks = [asyncio.create_task(throttler.acquire()) for _ in range(count)]
    await asyncio.sleep(0)
    return tasks


async def test_waiting_requests_are_served_in_order_unless_they_are_cancelled_or_failed():
    demands, backend = [], Backend("one", 80)
    throttler = Throttler(1, 10, lambda: demands.append(1))
    throttler.add(backend)
    cancelled, first, second = await waiting(throttler, 3)
    throttler.set_ready(backend, True)
    cancelled.cancel()  # in the moment of its success
    assert await first is backend
    (late,) = await waiting(throttler, 1)
    throttler.release(backend)
    assert (await second, late.done(), throttler.concurrency, len(demands)) == (backend, False, 2, 4)
    throttler.fail_waiting(Unavailable("broken"))
    with pytest.raises(Unavailable, match="broken"):
        await late


def test_the_scale_down_delay_is_that_of_the_function_whatever_the_platforms_is():
    template = knative_service(FUNCTION)["spec"]["template"]
    assert Scaling.of(template, idle_seconds=1234).idle_seconds == FUNCTION.scale_down_delay_seconds
