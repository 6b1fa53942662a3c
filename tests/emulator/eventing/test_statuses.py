import pytest

from emulator.apiserver.kinds import BROKER, KSERVICE, TRIGGER
from tests.emulator.eventing.conftest import NS, until


def conditions(status) -> dict[str, str]:
    return {entry["type"]: entry["status"] for entry in status["conditions"]}


def reason(status, name: str) -> str:
    return next(
        f"{entry['reason']}: {entry['message']}" for entry in status["conditions"] if entry["type"] == name
    )


KSVC = {"ref": {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "name": "fn"}}


async def test_a_broker_is_ready_and_addressable(world):
    world.broker()

    status = await until(lambda: world.store.get(BROKER, NS, "default").get("status"))

    assert status["address"]["url"] == f"http://127.0.0.1:{world.eventing.port}/{NS}/default"
    assert conditions(status)["Ready"] == "True"
    assert status["observedGeneration"] == 1


async def test_a_trigger_is_ready_with_the_addresses_it_uses(world):
    world.broker()
    world.ksvc("fn", "http://fn.ns.localhost:1")
    world.trigger("t", KSVC, delivery={"deadLetterSink": {"uri": "http://sink/"}})

    status = await world.ready("t")

    assert status["subscriberUri"] == "http://fn.ns.localhost:1"
    assert status["deadLetterSinkUri"] == "http://sink/"
    assert set(conditions(status)) == {
        "BrokerReady",
        "DeadLetterSinkResolved",
        "DependencyReady",
        "Ready",
        "SubscriberResolved",
        "SubscriptionReady",
    }


async def test_a_trigger_waits_for_its_broker(world):
    world.trigger("t", "http://127.0.0.1:1")
    status = await world.ready("t", "False")
    assert reason(status, "Ready") == 'BrokerDoesNotExist: Broker "default" does not exist'

    world.broker()

    await world.ready("t")


async def test_a_trigger_waits_for_its_subscriber_and_keeps_the_events(world):
    subscriber = await world.subscriber()
    world.broker()
    world.trigger("t", KSVC)
    assert "failed to get object knative-lambda-local/fn" in reason(await world.ready("t", "False"), "Ready")
    assert await world.post(id="early") == 202

    world.ksvc("fn", None)
    await until(
        lambda: "address not set" in reason(world.store.get(TRIGGER, NS, "t")["status"], "SubscriberResolved")
    )
    world.store.update_status(KSERVICE, NS, "fn", {"address": {"url": subscriber.url}})

    await world.ready("t")
    await until(lambda: [got.id for got in subscriber.received] == ["early"])


@pytest.mark.parametrize(
    ("spec", "condition", "expected"),
    [
        ({"filters": [{"nosuch": {}}]}, "SubscriptionReady", "FilterNotSupported: nosuch is no filter"),
        (
            {"delivery": {"retry": 1, "backoffPolicy": "linear", "backoffDelay": "1s"}},
            "SubscriptionReady",
            "ISO 8601",
        ),
        ({"delivery": {"deadLetterSink": {"uri": "no url"}}}, "DeadLetterSinkResolved", "uri is 'no url'"),
    ],
)
async def test_triggers_name_in_their_status_what_cannot_be_used(world, spec, condition, expected):
    world.broker()
    world.trigger("t", "http://127.0.0.1:1", **spec)

    assert expected in reason(await world.ready("t", "False"), condition)
