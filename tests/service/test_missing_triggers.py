"""Tests that the control plane rejects events whose Trigger is not ready, and names the Trigger.

The Broker would drop these events.
"""

import time
from unittest.mock import Mock

import pytest

from automation.assembly.tasks import create_reconciler
from automation.errors import DependencyUnavailable
from automation.invocations.function_triggers import TRIGGER_CACHE_SECONDS, FunctionTriggers
from automation.invocations.subscribers import Subscription
from automation.repair.restoration import Action
from components import naming
from service.app import create_app
from tests.automation import factories, fakes
from tests.service.clients import settings_of_app
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.rest_harness import client_of

READY = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
STARTING = {"metadata": {"creationTimestamp": "2100-01-01T00:00:00Z"}}
BUILD_RESULTS = naming.event_trigger_name("network.notifi.lambda.build.complete")


def use_triggers(world, changed):
    """Make all Triggers ready, except those in `changed`."""
    world.parts.triggers._find_trigger = lambda name: changed.get(name, READY)


@pytest.mark.parametrize(("trigger", "why"), [(None, "does not exist"), (STARTING, "is not ready")])
async def test_rejects_custom_event_until_trigger_is_ready(make, trigger, why):
    world, changed = make(), {naming.CUSTOM_EVENTS_TRIGGER: trigger}
    use_triggers(world, changed)
    world.automation.subscribers.replace({world.function: Subscription('[{"type": "order.paid"}]')})
    event = structured("order.paid", {}, thirdpartyid="tp1")

    rejected = await client_of(world).post_event(event)
    assert (rejected.status_code, world.starts.sent) == (503, [])
    assert f"the Trigger {naming.CUSTOM_EVENTS_TRIGGER} {why}" in rejected.json()["error"]
    changed.clear()
    assert ((await client_of(world).post_event(event)).status_code, len(world.starts.sent)) == (202, 1)


@pytest.mark.parametrize(
    ("reason", "address", "status"),
    [
        ("ExchangeFailure", "http://subscriber", 202),
        ("QueueFailure", "http://subscriber", 202),
        ("ExchangeFailure", None, 503),
        ("BrokerDoesNotExist", "http://subscriber", 503),
        ("DeploymentFailure", "http://subscriber", 503),
    ],
)
async def test_failed_reconciliation_does_not_stop_a_bound_trigger(make, reason, address, status):
    """The replica has never seen the Triggers ready, as after a drain that also moves an operator."""
    world, conditions = make(), [{"type": "Ready", "status": "False", "reason": reason}]
    conditions.append({"type": "SubscriptionReady", "status": "True" if address else "Unknown"})
    trigger = {**STARTING, "status": {"conditions": conditions, "subscriberUri": address}}
    use_triggers(world, dict.fromkeys((naming.CUSTOM_EVENTS_TRIGGER, world.function.name), trigger))
    world.automation.subscribers.replace({world.function: Subscription('[{"type": "order.paid"}]')})

    response = await client_of(world).post_event(structured("order.paid", {}, thirdpartyid="tp1"))

    assert (response.status_code, len(world.starts.sent)) == (status, status == 202)


@pytest.mark.parametrize("name", [naming.CUSTOM_EVENTS_TRIGGER, BUILD_RESULTS])
async def test_ls_and_doctor_report_missing_trigger(make, terminal, name):
    world = make()
    use_triggers(world, {name: None})
    run = await terminal(world)
    for command in ("ls", "doctor"):
        status, *printed = await run(command)
        assert f"the Trigger {name} does not exist" in "".join(printed)
        assert "kn-lambda env restore" in "".join(printed)
    assert status != 0


async def test_shared_triggers_replace_those_of_each_type(make):
    world = make(settings={"environment": "dev"})
    use_triggers(world, {BUILD_RESULTS: None, naming.COMMANDS_TRIGGER: None})
    (problem,) = await world.automation.live_status.find_unready_triggers()
    assert naming.COMMANDS_TRIGGER in problem.why
    assert problem.is_missing


@pytest.fixture
def switched(make):
    """A function that was deployed with `eventingDelivery: amqp`, after the change to `triggers`."""
    world = make(settings={"triggers": False})
    world.specify(image="registry.test/other:1")
    world.ready()
    world.services.trigger = lambda name: READY if name != world.function.name or has_trigger(world) else None
    world.reconfigure(triggers=True)
    world.app = create_app(world.automation, settings_of_app(api_tokens_file=world.tokens))
    assert not has_trigger(world)
    return world


def has_trigger(world):
    return "Trigger" in world.cluster.kinds()


async def test_rejects_invocations_after_amqp_switch_until_reconciled(switched):
    event = structured(f"{TYPE_PREFIX}invoke.async", {"payload": 1}, subject=str(switched.function))
    assert (await client_of(switched).post_event(event)).status_code == 503

    reconciler = create_reconciler(switched.parts, switched.automation.updates.process_observation)
    assert [reconciler.run_once() for _ in range(3)] == [0, 1, 0]
    assert (await client_of(switched).post_event(event)).status_code == 202


@pytest.mark.parametrize(("mode", "status"), [("amqp", 202), ("triggers", 503)])
async def test_switch_needs_triggers_only_for_events_that_go_to_the_broker(make, mode, status):
    world = make(settings={"switching_to": mode})
    use_triggers(world, {naming.CUSTOM_EVENTS_TRIGGER: None, world.function.name: None})
    world.automation.subscribers.replace({world.function: Subscription('[{"type": "order.paid"}]')})

    response = await client_of(world).post_event(structured("order.paid", {}, thirdpartyid="tp1"))

    assert response.status_code == status


async def test_doctor_suggests_restore_that_creates_trigger(switched, terminal):
    switched.services.service = lambda function: switched.cluster.the("Service")
    _, *printed = await (await terminal(switched))("doctor")
    assert f"the Trigger {switched.function.name} does not exist\n      kn-lambda env restore" in printed[0]

    restored = await switched.automation.restore(switched.function, switched.meta("restore"))
    assert (restored.action, has_trigger(switched)) == (Action.HEAL, True)


async def test_ls_does_not_call_a_function_without_a_service_running(switched, terminal):
    printed = " ".join("".join((await (await terminal(switched))("ls"))[1:]).split())
    assert "the function is not running: its Knative Service does not exist" in printed
    assert "kn-lambda env restore" in printed


async def test_doctor_reports_registry_outage(make, terminal, monkeypatch):
    world = make()
    monkeypatch.setattr(world.parts.images, "check", fakes.raise_unavailable)
    assert "the image registry is unavailable" in (await (await terminal(world))("doctor"))[1]


@pytest.mark.virtual_clock
def test_detects_deleted_trigger_within_seconds():
    cluster_triggers = {factories.FUNCTION.name: READY}
    triggers = FunctionTriggers(cluster_triggers.get)
    triggers.require_ready(factories.FUNCTION)
    cluster_triggers.clear()
    time.sleep(TRIGGER_CACHE_SECONDS)
    with pytest.raises(DependencyUnavailable, match="does not exist"):
        triggers.require_ready(factories.FUNCTION)


@pytest.mark.virtual_clock
@pytest.mark.parametrize(("last_seen", "is_held"), [(READY, False), (None, True)])
def test_uses_last_trigger_state_without_api_server(last_seen, is_held):
    triggers = FunctionTriggers(find_trigger := Mock(return_value=last_seen))
    triggers.check_delivery_cached(factories.FUNCTION)
    find_trigger.side_effect = DependencyUnavailable("the API server is unavailable")
    time.sleep(3600)
    assert bool(triggers.check_delivery_cached(factories.FUNCTION)) == is_held
