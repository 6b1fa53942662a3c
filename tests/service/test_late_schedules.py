"""A scheduled time runs once, also if its event is missing, late or repeated by a change of the clocks."""

import datetime
import json
from unittest.mock import patch

import pytest

from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration, Schedule
from automation.quotas.tenant_records import TenantRecord
from components.manifests.schedule import EVENT_ATTRIBUTES, EVENT_DATA
from kn_common.system import System
from tests.service.clients import Client
from tests.service.messages import structured

NIGHTLY = Schedule(name="nightly", cron="30 2 * * *", time_zone="Europe/Berlin", payload='{"n": 1}')


def at(text):
    return datetime.datetime.fromisoformat(f"2026-{text}Z")


class Scheduled:
    """A function with a schedule, and two replicas."""

    def __init__(self, world):
        self.world, self.replicas = world, [world, world.replica()]

    async def advance(self, time):
        """Run the periodic tasks at a time, and return the number of invocations so far."""
        self.world.clock.now = at(time)
        for replica in self.replicas:
            replica.parts.function_list.refresh_listing()
            list(replica.parts.function_list.recent_summaries())
            replica.automation.schedules.share()
            replica.automation.schedules.check()
        for replica in self.replicas:
            await replica.automation.late_schedules.run_once()
        return len(self.world.starts.sent)

    async def fire(self, time):
        """Send the event of the CronJob for a time."""
        job = self.world.cluster.the("CronJob")["spec"]["jobTemplate"]["spec"]
        variables = {
            each["name"]: each.get("value") for each in job["template"]["spec"]["containers"][0]["env"]
        }
        attributes = json.loads(variables[EVENT_ATTRIBUTES]) | {"id": time, "time": at(time).isoformat()}
        event = structured(data=json.loads(variables[EVENT_DATA]), **attributes)
        assert (await Client(self.world.app).post_event(event)).is_success
        return len(self.world.starts.sent)


@pytest.fixture
async def scheduled(make):
    world = make(parts={"system": (system := System())}, settings={"environment": "dev"})
    system.time = lambda: world.clock().timestamp()
    await world.deploy()
    world.specify(configuration=Configuration(schedules=(NIGHTLY,)))
    yield (scheduled := Scheduled(world))
    await scheduled.replicas[1].close()


async def test_missed_times_are_sent_once_and_their_original_is_dropped(scheduled):
    assert [await scheduled.advance(time) for time in ("02-01 12:00", "02-02 01:34")] == [0, 0]

    assert [await scheduled.advance(time) for time in ("02-04 12:00", "02-04 12:01", "02-04 13:00")] == [
        1
    ] * 3
    assert await scheduled.fire("02-02 01:30") == 1
    assert '"n": 1' in json.dumps(scheduled.world.starts.sent)

    await scheduled.advance("02-05 01:30")
    assert (await scheduled.fire("02-05 01:30"), await scheduled.advance("02-05 02:00")) == (2, 2)


async def test_late_event_is_sent_after_an_outage_of_the_broker(scheduled):
    await scheduled.advance("02-01 12:00")
    with patch.object(scheduled.world.starts, "error", DependencyUnavailable("it is down")):
        assert await scheduled.advance("02-02 01:40") == 0

    assert [await scheduled.advance(time) for time in ("02-02 01:50", "02-02 02:00")] == [1, 1]


async def test_suspended_cron_job_is_not_sent_late(scheduled):
    await scheduled.advance("02-01 12:00")
    scheduled.world.cluster.the("CronJob")["spec"]["suspend"] = True

    assert [await scheduled.advance(time) for time in ("02-02 01:40", "02-02 02:00")] == [0, 0]


async def test_pause_of_another_function_does_not_keep_a_time_from_being_sent(scheduled):
    await scheduled.advance("02-01 12:00")
    (function,) = scheduled.world.parts.function_list.recent_outlines()
    paused = TenantRecord(paused=[f"{function.owner}/other"], changed_at=at("02-02 01:39").timestamp())
    scheduled.world.parts.tenants.update(function.owner, lambda _: paused)

    assert await scheduled.advance("02-02 01:40") == 1


async def test_time_that_the_clocks_skip_runs_once_and_is_no_fault(scheduled):
    await scheduled.advance("03-28 12:00")

    assert [await scheduled.advance(time) for time in ("03-29 00:59", "03-29 01:06", "03-29 02:00")] == [
        0,
        1,
        1,
    ]
    assert scheduled.world.automation.schedules.missed == {}


async def test_time_that_the_clocks_repeat_runs_once(scheduled):
    await scheduled.advance("10-24 12:00")

    for time in ("10-25 00:30", "10-25 01:30"):
        await scheduled.advance(time)
        assert await scheduled.fire(time) == 1
    assert await scheduled.advance("10-25 03:00") == 1
