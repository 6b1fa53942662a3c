"""Tests that a stack with Triggers runs few pods."""

import pytest

from components import naming
from components.manifests.broker import name_dead_letter_exchange, name_exchange
from components.manifests.schedule import PING, SCHEDULE_EXTENSION
from components.settings import EVENT_TYPES, RESPONSES, SettingsError
from tests.components.pulumi_mocks import environment, parse

UID = "0b0f7a4e-6a3c-4f0e-9d55-3f1f6f3c2a10"


def list_filters(declared):
    """Return the filters that lead to each of the Broker's Triggers, by its name."""
    filters = {
        trigger["metadata"]["name"]: [trigger["spec"].get("filter", {}).get("attributes")]
        for trigger in declared.of_kind("Trigger").values()
    }
    for name, binding in declared.of_kind("Binding").items():
        if name.startswith("platform-eventing") and "dead-letters" not in name:
            attributes = dict(binding["spec"]["arguments"])
            assert attributes.pop("x-match") == "all"
            filters[binding["spec"]["destination"].split(".")[1]].append(attributes)
    return filters


def test_local_environment_has_a_trigger_for_each_type():
    filters = list_filters(environment("local"))

    assert {name: [one["type"] for one in found] for name, found in filters.items() if "builder" in name} == {
        naming.event_trigger_name(event_type): [event_type] for event_type in EVENT_TYPES
    }


def test_commands_and_build_results_share_no_queue_with_invocations():
    declared = environment(schedulerUri="http://scheduler.test")

    filters = list_filters(declared)

    commands, invocations = (
        [attributes["type"] for attributes in filters.pop(name)]
        for name in (naming.COMMANDS_TRIGGER, naming.INVOCATIONS_TRIGGER)
    )
    assert sorted(commands + invocations) == sorted((*EVENT_TYPES, *RESPONSES))
    is_command = (".command.", ".build.", ".service.delete")
    assert {*commands} == {name for name in EVENT_TYPES if any(part in name for part in is_command)}
    assert [*filters] == [naming.CUSTOM_EVENTS_TRIGGER, "knative-lambda-refused-events"]


def test_shared_triggers_keep_their_filters_when_other_keys_change():
    """A Trigger with another filter is replaced, and loses the events in its queue."""
    first, second = (
        list_filters(environment(**keys)) for keys in ({}, {"schedulerUri": "http://scheduler.test"})
    )

    assert {name: found[0] for name, found in first.items()} == {
        name: found[0] for name, found in second.items()
    }
    assert {"type": PING, **SCHEDULE_EXTENSION} in first[naming.INVOCATIONS_TRIGGER]


def test_outcome_callbacks_get_their_own_trigger_and_a_way_to_the_receiver():
    keys = {"outcomeCallbackUri": "http://backend.shop.svc:9000", "outcomeCallbackKey": "whsec_" + "B" * 32}
    declared = environment(**keys)

    responses = {"knative-lambda-responses": [{"type": name} for name in RESPONSES]}
    assert list_filters(declared) == list_filters(environment()) | responses
    triggers = {each["metadata"]["name"]: each["spec"] for each in declared.of_kind("Trigger").values()}
    assert sum(range(triggers["knative-lambda-responses"]["delivery"]["retry"])) > 600
    assert all("deadLetterSink" in spec["delivery"] for spec in triggers.values() if "delivery" in spec)
    assert "delivery" not in triggers[naming.INVOCATIONS_TRIGGER]
    policies = {each["metadata"]["name"]: each["spec"] for each in declared.of_kind("NetworkPolicy").values()}
    shop = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}}
    assert {"to": [shop], "ports": [{"protocol": "TCP", "port": 9000}]} in policies["knative-lambda-service"][
        "egress"
    ]
    with pytest.raises(SettingsError, match="set the secret outcomeCallbackKey"):
        parse(outcomeCallbackUri=keys["outcomeCallbackUri"])


def test_dead_letters_of_the_broker_are_queued_unless_the_stack_has_its_own_sink():
    name = "platform-eventing-dead-letters-binding"

    spec = environment().of_kind("Binding")[name]["spec"]

    assert (spec["destination"], spec["arguments"]) == ("lambda-dlq-queue-dev-incoming", {"x-match": "all"})
    assert name not in environment(deadLetterUri="http://letters.test").of_kind("Binding")
    assert name_dead_letter_exchange("own", "short", UID) == f"b.own.short.dlx.{UID}"


def test_update_waits_for_every_trigger_and_binding():
    declared = environment()
    objects = declared.of_kind("Trigger") | declared.of_kind("Binding")

    waits = {
        manifest["metadata"]["annotations"]["pulumi.com/waitFor"]
        for name, manifest in objects.items()
        if name.startswith("platform-eventing")
    }

    assert waits == {"condition=Ready"}


@pytest.mark.parametrize(
    ("namespace", "broker", "exchange"),
    [
        ("own", "short", f"b.own.short.{UID}"),
        ("own", "a-broker-of-21-letters", "b.own.a-broker-of-21-letters.2a7982e6dd3b18a7300847ef98eb29140b"),
        (
            "knative-lambda-dev",
            "knative-lambda-broker-dev",
            "b.knative-lambda-dev.knative-la636d3c85b596b4b2b279f0b645b1a41c",
        ),
    ],
)
def test_exchange_name_is_that_of_eventing_rabbitmq(namespace, broker, exchange):
    """The expected names are results of `kmeta.ChildName` in knative.dev/pkg."""
    assert name_exchange(namespace, broker, UID) == exchange


def test_unused_parts_of_eventing_are_stopped_by_default():
    complete, new = environment(knativeEventingMinimal="false"), environment()
    (unchanged,), (minimal,) = (one.of_kind("KnativeEventing").values() for one in (complete, new))

    assert not any("replicas" in item for item in unchanged["spec"]["workloads"])
    assert complete.of_kind("DeploymentPatch") == {}
    assert [item["replicas"] for item in minimal["spec"]["workloads"] if "replicas" in item] == [0] * 7
    patches = new.of_kind("DeploymentPatch")
    assert {patch["metadata"]["name"]: patch["spec"] for patch in patches.values()} == {
        "mt-broker-filter": {"replicas": 0},
        "mt-broker-ingress": {"replicas": 0},
    }
    assert minimal["metadata"]["annotations"]["pulumi.com/waitFor"] == "condition=Ready"
    assert all("platform-backing-knative-eventing" in new.depends_on(name) for name in patches)


def test_namespace_is_deleted_before_the_controllers_of_its_finalizers():
    dependencies = environment().depends_on("platform-space-namespace")

    assert {"platform-backing-knative-serving", "platform-backing-knative-eventing"} <= {*dependencies}
