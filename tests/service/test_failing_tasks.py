"""A background task that keeps failing is shown by `kn-lambda ls` and the console."""

from unittest.mock import Mock

from automation.errors import DependencyUnavailable
from automation.periodic.periodic_tasks import PeriodicTask
from tests.automation.factories import at
from tests.service.console_helpers import assert_shows
from tests.service.rest_harness import client_of

ERROR = "failed to read a pod log: pod-a: no route to host"


async def test_failing_task_becomes_environment_condition(make, terminal):
    world, task = (
        make(console=True),
        PeriodicTask("logs", Mock(side_effect=DependencyUnavailable(ERROR)), 3600),
    )
    await world.deploy()
    for second in (0, 30, 60):
        task.health.record(task.name, ERROR, at(second))
    world.automation.periodic_tasks.tasks = (task,)

    condition, _not_compared = (await client_of(world).json("/status"))["conditions"]
    _, *printed = await (await terminal(world))("ls")

    assert (condition["reason"], condition["since"]) == ("BackgroundTaskFailing", at(0).isoformat())
    assert f'the background task "logs" keeps failing: {ERROR}' in "".join(printed)
    assert_shows(await client_of(world).get("/console"), '"logs" keeps failing')
