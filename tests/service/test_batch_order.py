"""A batch event that must be retried blocks only the later events of its function."""

import pytest

from service.app import create_app
from service.http.rate_limits import Rate
from tests.service import messages
from tests.service.clients import Client, settings_of_app


@pytest.mark.parametrize(
    ("environment", "service"), [({}, {"third_party_build_rate": Rate(0.001, 3)}), ({"queue_limit": 3}, {})]
)
async def test_events_before_rejected_one_are_processed(make, environment, service):
    world = make(settings=environment)
    world.specify(image="registry.test/other:1")
    client = Client(create_app(world.automation, settings_of_app(**service)))
    update, subject = f"{messages.TYPE_PREFIX}command.service.update", str(world.function)
    events = [messages.event(update, {"spec": {"env": {"N": n}}}, id=n, subject=subject) for n in "1234"]
    results = (await client.post_event(messages.batch(*events))).json()["results"]
    assert [result["http_status"] for result in results] == [200, 200, 200, 429]
