"""Tests that loops of events end, in both delivery modes and with the images of earlier releases."""

import itertools
import json
from collections import Counter

import pytest

from automation.consumer.subscriptions import Subscriptions, parse_routable
from automation.dead_letters.display import describe_cause, function_of
from automation.dead_letters.model import failure_attributes
from automation.dead_letters.views import describe
from automation.events.model import FunctionId
from automation.invocations.chains import CHAIN, CHAIN_ATTRIBUTES, HOPS
from automation.invocations.subscribers import Subscription
from kn_common.system import REAL
from tests.automation.dead_letters import test_dead_letters
from tests.automation.tables import cases
from tests.service.durable_helpers import REFUNDS, deploy_refunds
from tests.service.messages import CALL, binary
from tests.service.rest_harness import client_of
from tests.support.waiting import eventually_async

OLD_IMAGE = (HOPS,)


class Application:
    """Functions that subscribe to the type with their name, and emit the types in `emits`."""

    def __init__(self, world, emits, *, may_circle="", copied=CHAIN_ATTRIBUTES, has_consumer=False):
        self.world, self.emits, self.copied, self.has_consumer = world, emits, copied, has_consumer
        self.invocations, self.errors, self.hops = Counter(), [], set()
        for name in emits:
            answers = json.dumps({"types": ["any"], "mayCircle": name in may_circle})
            self.subscribe(name, name, answers)

    def subscribe(self, name, event_type, answers=""):
        subscription = Subscription(json.dumps([{"type": event_type}]), answers)
        self.world.automation.subscribers.put(FunctionId("tp1", name), subscription)

    async def run(self, first):
        pending, ids = [(first, {})], map(str, itertools.count())
        for event_type, chain in pending:
            for start in await self.route(binary(event_type, id=next(ids), thirdpartyid="tp1", **chain)):
                self.invocations[start["subject"]] += 1
                self.hops.add(start[HOPS])
                copied = {name: start[name] for name in self.copied if name in start}
                pending += [(emitted, copied) for emitted in self.emits.get(start["subject"], "")]
        return self.invocations

    async def route(self, event):
        routable = parse_routable(event["headers"], event["content"]) if self.has_consumer else None
        if routable:
            audience = self.world.automation.subscribers.find_audience(routable.event.attributes)
            starts = Subscriptions(REAL).start_messages(routable, audience)
            return [json.loads(start.body) for start in starts]
        response = await client_of(self.world, {}).post_event(event, "/foreign-events")
        if response.status_code != 202:
            self.errors.append((response.status_code, response.json()["error"]))
        starts, self.world.starts.sent = self.world.starts.sent, []
        return starts


@pytest.mark.parametrize("has_consumer", [False, True])
@cases(
    branching=({"a": "aa"}, {}, {"a": 255}, "tp1/a was not invoked: it has run 8 times"),
    two_functions=({"a": "b", "b": "a"}, {}, {"a": 8, "b": 8}, "tp1/a was not invoked: it has run 8 times"),
    allowed=({"a": "b", "b": "a"}, {"may_circle": "b"}, {"a": 50, "b": 50}, "a chain of 100 invocations"),
    allowed_old=({"a": "a"}, {"may_circle": "a", "copied": OLD_IMAGE}, {"a": 100}, "a chain of 100"),
    behind_an_allowed_one=({"a": "b", "b": "b"}, {"may_circle": "a"}, {"a": 1, "b": 8}, "tp1/b was not"),
)
async def test_loop_ends(emits, options, invocations, reason, make, has_consumer):
    application = Application(make(), emits, has_consumer=has_consumer, **options)

    assert await application.run("a") == invocations
    assert {(status, reason in error) for status, error in application.errors} == {(400, True)}


@cases((CHAIN_ATTRIBUTES,), (OLD_IMAGE,))
async def test_long_pipeline_is_no_loop(copied, make):
    names = "abcdefghijklmnopqrst"
    application = Application(make(), dict(zip(names, [*names[1:], ""], strict=True)), copied=copied)

    assert (await application.run("a"), application.errors) == (Counter(names), [])


async def test_image_that_drops_the_chain_stops_at_the_depth_limit(make):
    application = Application(make(), {"a": "a"}, copied=OLD_IMAGE)

    assert await application.run("a") == {"a": 100}
    assert application.hops == {str(number) for number in range(1, 101)}


async def test_other_subscribers_get_the_stopped_event(make):
    application = Application(make(), {"a": "a"})
    application.subscribe("audit", "a")

    assert await application.run("a") == {"a": 8, "audit": 9}


@cases(("", "allowLoop"), ("p1", "a chain of 100"))
async def test_status_reports_the_loop_until_the_next_deployment(may_circle, reason, make):
    world = make(holder="rights=read,data")
    await world.deploy()
    world.ready()
    client = client_of(world)

    async def conditions():
        return (await client.json("/functions/tp1/p1"))["status"]["conditions"]

    await (application := Application(world, {"p1": ["p1"]}, may_circle=may_circle)).run("p1")

    (condition,) = await eventually_async(conditions)
    assert (condition["reason"], condition["title"]) == ("LoopStopped", "A loop of events was stopped")
    (listed,) = (await client.json("/functions"))["functions"]
    assert listed["status"]["conditions"] == [condition]
    run = await client.json(f"/{condition['remedies'][0]['page']}")
    assert reason in run["error"]["message"]
    failure = failure_attributes(400, "", json.dumps({"error": application.errors[0][1]}).encode())
    stored = test_dead_letters.stored(test_dead_letters.binary(type="p1", **failure))
    letter = describe(stored, most_replays=3).document(REAL.now())
    assert (function_of(letter), describe_cause(letter)) == ("tp1/p1", condition["title"])

    world.clock.now = REAL.now()
    world.put(b"def handler(event):\n    return 2\n")
    await world.deploy()
    assert "LoopStopped" not in [condition["reason"] for condition in await conditions()]


async def test_durable_run_continues_the_chain(make):
    world, requests = make(), []
    handler = await deploy_refunds(world)
    world.functions.call = lambda *args: requests.append(json.loads(args[1].body)) or handler.call(*args)
    start = binary(CALL, source="network.notifi.shop", subject=REFUNDS.parser_id, hops="2", lambdachain="a.b")

    await client_of(world, {}).post_event(start, "/start-events")

    request = (await eventually_async(lambda: requests))[0]
    assert {name: request[name] for name in CHAIN_ATTRIBUTES if name in request} == {HOPS: "2", CHAIN: "a.b"}
