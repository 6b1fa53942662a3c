"""In every delivery mode, a suspended tenant's events are held, and a deleted tenant's are discarded."""

import pytest

from tests.rabbitmq import delivery_modes
from tests.rabbitmq.test_delivery_contract import deploy, find_invocations, send
from tests.rabbitmq.test_delivery_contract import witness as witness
from tests.support.waiting import eventually


@pytest.mark.parametrize("mode", ["emulator", "amqp", "triggers"])
def test_events_are_held_released_and_discarded(mode, witness, tmp_path, request, rabbit):
    def count_held():
        return len([*tmp_path.glob("data/buckets/*/runs/held/acme/worker/*")])

    def list_busy_queues():
        """The leader's queue always has the directory of the backlogs."""
        queues = rabbit.call("GET", "queues")
        return [queue["name"] for queue in queues if queue.get("messages") and "leader" not in queue["name"]]

    def set_suspended(suspended):
        api.put("/tenants/acme", json={"suspended": suspended}).raise_for_status()
        eventually(lambda: api.get("/functions/acme/worker").json()["suspended"] == suspended)
        platform.reconcile()

    with getattr(delivery_modes, mode)(tmp_path, request) as platform:
        api = platform.api
        deploy(platform, witness, worker=["order.paid"])

        set_suspended(True)
        held = [send(platform, witness, "worker") for _ in range(20)]
        held.append(send(platform, witness, "order-7", "order.paid"))
        eventually(lambda: count_held() == len(held))
        assert not any(find_invocations(witness, event_id) for event_id in held)

        set_suspended(False)
        eventually(lambda: all(find_invocations(witness, event_id) for event_id in held), 120)

        eventually(lambda: api.delete("/tenants/acme").status_code == 200, 120)
        platform.reconcile()
        late = [send(platform, witness, "worker"), send(platform, witness, "order-8", "order.paid")]
        late.append(send(platform, witness, "acme/worker", "io.knative.lambda.invoke.async"))
        eventually(lambda: late[-1] in (tmp_path / "data/service.log").read_text())
        eventually(list_busy_queues, 120, until=lambda names: not names)
        assert (platform.list_dead_letters(), count_held()) == ([], 0)
        assert not any(find_invocations(witness, event_id) for event_id in late)
