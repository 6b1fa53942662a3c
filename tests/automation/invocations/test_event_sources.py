"""Filters on the source of a function's events, in production and in stages."""

import contextlib
import json
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.invocations import event_routes
from automation.invocations.custom_events import CustomEventRouter
from automation.invocations.event_routes import parse_event_types
from automation.invocations.event_sources import EventSenders, default_source
from automation.invocations.subscribers import Subscribers, Subscription
from kn_common.system import REAL
from tests.automation.tables import cases, expect_error

NAME = "orders_of_the_online_shop"  # Its Kubernetes name is truncated and hashed.
PLAIN = f"io.knative.lambda/{NAME}"
ORDERS, MAIL = FunctionId("acme", "orders"), FunctionId("acme", "mail")


def sql(text):
    return {"filters": [{"cesql": text}]}


async def receives(entry, sender, tenant=None, find=None):
    """Return whether a function with this entry of `spec.on` receives an event of the sender."""
    subscribers, receiver = (
        Subscribers([default_source(sender)]),
        FunctionId(tenant or sender.third_party_id, "b"),
    )
    subscribers.put(receiver, Subscription(json.dumps([entry])))
    senders = EventSenders(find or {sender.name: sender}.get, REAL)
    event = {"type": "paid", "source": default_source(sender), "thirdpartyid": sender.third_party_id}
    with contextlib.closing(
        CustomEventRouter(
            subscribers,
            senders,
            Mock(),
            Mock(),
            Mock(),
            Mock(),
            on_loop=Mock(),
            must_wait=lambda function: False,
            defer=Mock(),
            fan_outs=None,
            keeps_order=False,
            sends_to_consumer=False,
        )
    ) as router:
        audience = await router.find_audience(event)
        assert (await router.decide(event)).audience == audience
    return audience.functions == (receiver,)


def selecting(source):
    return [
        {"source": source},
        {"source": ["shop", f"{source[:-2]}*"]},
        {"filters": [{"exact": {"type": "paid", "source": source}}]},
        {"filters": [{"any": [{"exact": {"source": "shop"}}, {"prefix": {"source": source[:-2]}}]}]},
        {"filters": [{"all": [{"suffix": {"source": source[3:]}}]}]},
        sql(f"SOURCE = '{source}'"),
        sql(f"'{source.upper()}' = UPPER(source) AND type = 'paid'"),
        sql(f"source IN ('shop', '{source}')"),
        sql(f"source LIKE '%{source[3:]}'"),
    ]


def excluding(source):
    return [
        {"filters": [{"not": {"exact": {"source": source}}}]},
        sql(f"source != '{source}'"),
        sql(f"source <> '{source}'"),
        sql(f"NOT (source = '{source}')"),
        sql(f"(source = '{source}') = false"),
        sql(f"source NOT IN ('{source}')"),
        sql(f"source NOT LIKE '{source}'"),
    ]


@cases("acme", "acme..staging", "a-b..pr-12")
async def test_every_dialect_matches_each_name_of_the_source(tenant_id):
    sender, other = FunctionId(tenant_id, NAME), FunctionId(tenant_id, "other")
    for source in (PLAIN, default_source(sender), default_source(FunctionId(sender.owner, NAME))):
        for entry in selecting(source):
            assert (await receives(entry, sender), await receives(entry, other)) == (True, False), entry
        for entry in excluding(source):
            assert (await receives(entry, sender), await receives(entry, other)) == (False, True), entry


async def test_plain_name_does_not_match_the_function_of_another_tenant():
    sender = FunctionId("globex", NAME)

    assert await receives({"source": default_source(sender)}, sender, "acme")
    assert not await receives({"source": PLAIN}, sender, "acme")


async def test_sender_is_looked_up_once_and_only_for_a_filter_on_the_source():
    find = Mock(return_value=ORDERS)
    assert await receives({"type": "paid"}, ORDERS, find=find)
    assert find.call_count == 0
    assert await receives({"source": "io.knative.lambda/orders"}, ORDERS, find=find)
    assert find.call_count == 1


async def test_event_is_not_dropped_while_its_sender_cannot_be_looked_up():
    with pytest.raises(DependencyUnavailable):
        await receives({"source": PLAIN}, ORDERS, find=Mock(side_effect=DependencyUnavailable("no storage")))


def links(entry, mail_answers=()):
    return {
        ORDERS: parse_event_types("", '{"types": ["paid"]}'),
        MAIL: parse_event_types(json.dumps([entry]), json.dumps({"types": mail_answers})),
    }


ALWAYS = ["the published event paid triggers acme/mail"]
SOMETIMES = ["the published event paid may trigger acme/mail, depending on its attributes"]
NEVER = [
    "the published event paid triggers no function that is already deployed",
    "the filter of acme/mail does not match paid from the source io.knative.lambda/orders",
]


@cases(
    ({"source": "io.knative.lambda/orders"}, ALWAYS),
    ({"source": "io.knative.lambda/lambda-acme-orders"}, ALWAYS),
    ({"filters": [{"any": [{"exact": {"vip": "yes"}}, {"suffix": {"source": "/orders"}}]}]}, ALWAYS),
    ({"subject": "17"}, SOMETIMES),
    ({"filters": [{"not": {"exact": {"vip": "yes"}}}]}, SOMETIMES),
    (sql("source LIKE '%/orders' AND EXISTS vip"), SOMETIMES),
    ({"source": "io.knative.lambda/ordres"}, NEVER),
    ({"subject": "17", "filters": [{"not": {"suffix": {"source": "/orders"}}}]}, NEVER),
    (sql("total > 100 AND source = 'shop'"), NEVER),
    (sql("type != 'paid'"), NEVER),
)
def test_plan_evaluates_the_whole_filter(entry, lines):
    functions = links({"type": "paid", **entry})

    assert event_routes.describe_routing(ORDERS, functions) == lines
    warning = "the filter for paid matches no function that publishes it: io.knative.lambda/orders"
    assert event_routes.describe_subscriptions(MAIL, functions) == ([warning] if lines is NEVER else [])
    assert event_routes.routes_of(MAIL, functions)[0][0].functions == (() if lines is NEVER else (ORDERS,))


def test_plan_includes_a_subscriber_that_names_no_type():
    assert event_routes.describe_routing(ORDERS, links({"source": "io.knative.lambda/orders"})) == ALWAYS


@cases(({"source": "io.knative.lambda/orders"}, ""), ({"subject": "17"}, "acme/mail → acme/mail"))
def test_filter_that_excludes_the_publisher_breaks_a_cycle(entry, cycle):
    with expect_error(cycle):
        event_routes.reject_cycle(MAIL, links({"type": "paid", **entry}, ["paid"]))
