"""A filter that fails affects only its own function, whose status says so."""

import json
from dataclasses import replace

from automation.events.model import FunctionId
from automation.invocations.subscribers import Subscription
from kn_common.system import REAL
from tests.automation.tables import cases
from tests.service.messages import binary
from tests.service.rest_harness import client_of
from tests.support.waiting import eventually_async

TOO_DEEP = "TRUE" + " = TRUE" * 2000
TOO_EXPENSIVE = "CONCAT_WS(" * 12 + "id" + ", '', '', '', '', '', '', '', '', '', '')" * 12 + " = ''"


@cases(deep=(TOO_DEEP, "spec.on[0]: cesql: the expression is nested"), expensive=(TOO_EXPENSIVE, "4,000,000"))
async def test_stored_filter_fails_alone_and_is_reported(expression, cause, make):
    world = make()
    world.clock.now = REAL.now()
    await world.deploy()
    on = json.dumps([{"type": "block", "filters": [{"cesql": expression}]}, {"type": "other"}])
    stored = world.recorded.deployment
    spec = replace(stored.spec, configuration=replace(stored.spec.configuration, on=on))
    world.record(deployment=replace(stored, spec=spec))
    world.ready()
    world.automation.subscribers.put(world.function, Subscription(on))
    world.automation.subscribers.put(FunctionId("tp1", "healthy"), Subscription('[{"type": "block"}]'))

    for event_type in ("block", "other"):
        event = binary(event_type, id=event_type, thirdpartyid="tp1")
        assert (await client_of(world, {}).post_event(event, "/foreign-events")).status_code == 202

    async def read_conditions():
        status = (await client_of(world).json("/functions/tp1/p1"))["status"]
        return [each for each in status["conditions"] if each["reason"] == "FilterFailed"]

    # An invalid entry matches nothing. One that fails gives the local Broker a start event to store.
    missed = ["p1"] if expression is TOO_EXPENSIVE else []
    assert [start["subject"] for start in world.starts.sent] == [*missed, "healthy", "p1"]
    (condition,) = await eventually_async(read_conditions)
    assert cause in condition["cause"]
    (listed,) = (await client_of(world).json("/functions"))["functions"]
    assert (listed["status"]["state"], listed["status"]["conditions"][0]) == ("failing", condition)
