"""Matching of events to subscribers by filter and tenant, and detection of chains and cycles."""

import contextlib
import hashlib
import json
import queue
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.invocations import event_routes
from automation.invocations.event_routes import EventRoute, EventTypes, parse_event_types
from automation.invocations.subscribers import Subscribers, Subscription
from automation.invocations.subscription_watcher import SubscriptionWatcher
from tests.automation.tables import cases, expect_error
from tests.support.waiting import eventually

A, B, C, OTHERS = (FunctionId(*name.split("/")) for name in ("acme/a", "acme/b", "acme/c", "other/a"))
PAID, LONG = {"type": "order.paid"}, "x" * 100
BUILT = {"type": "io.knative.lambda.lifecycle.build.failed", "source": "io.knative.lambda/builder/acme/a"}
ANSWER, PING = {"type": "io.knative.lambda.response.success"}, {"type": "dev.knative.sources.ping"}
START = {"type": "network.notifi.lambda.parser.start"}
EITHER = {"filters": [{"any": [{"exact": {"subject": "1"}}, {"exact": {"vip": "yes"}}]}]}


def subscribers(on, *shared):
    index = Subscribers(shared)
    index.replace({function: Subscription(json.dumps(entries)) for function, entries in on.items()})
    return index


def declared(takes, answers=(), may_circle=False):
    on = json.dumps([{"type": event_type} for event_type in takes])
    return parse_event_types(on, json.dumps({"types": answers, "mayCircle": may_circle}))


def event(**attributes):
    return {"id": "1", "source": "shop", "thirdpartyid": "acme", **PAID, **attributes}


@cases(
    (PAID, {}, True),
    (PAID, {"type": "order.paid.late"}, False),
    ({"type": ["order.sent", "order.paid"]}, {}, True),
    ({"type": "order.*"}, {}, True),
    ({"type": "order.*"}, {"type": "orders"}, False),
    ({"type": f"{LONG}.*"}, {"type": f"{LONG}.paid"}, True),
    ({"type": f"{LONG}.*"}, {"type": f"{LONG[1:]}.paid"}, False),
    ({"source": "shop"}, {}, True),
    (PAID | {"source": "stock"}, {}, False),
    (PAID | {"subject": "17"}, {}, False),
    (PAID | {"subject": "17"}, {"subject": "17"}, True),
    ({"filters": [{"prefix": {"type": "order."}}, {"suffix": {"type": ".paid"}}]}, {}, True),
    ({"filters": [{"not": {"exact": PAID}}]}, {}, False),
    (EITHER, {}, False),
    (EITHER, {"vip": "yes"}, True),
    ({"filters": [{"all": [{"exact": PAID}, {"cesql": "total > 9"}]}]}, {"total": "10"}, True),
    (PAID | {"filters": [{"sql": "total > 10"}]}, {"total": "10"}, False),
    # Platform events match only by their exact type.
    ({"source": "io.*"}, BUILT, False),
    ({"type": BUILT["type"]}, BUILT, True),
    ({"filters": [{"exact": {"type": BUILT["type"]}}]}, BUILT, True),
    # A function is not started by its own plain response, or by other functions' start and schedule events.
    (ANSWER, ANSWER | {"source": "io.knative.lambda/lambda-acme-a"}, False),
    (ANSWER, ANSWER | {"source": "io.knative.lambda/lambda-acme-b"}, True),
    (START, START | {"source": "network.notifi.acme", "subject": "a"}, False),
    (PING, PING | {"knativelambda": "schedule"}, False),
    (PING, PING, True),
)
def test_filters_select_subscribers(entry, attributes, wanted):
    index = subscribers({A: [{"type": "another"}, entry]})
    assert index.matching(event(**attributes)) == [A] * wanted
    assert index.may_match(event(**attributes)["type"]) or not wanted


def test_error_in_a_filter_is_reported_only_for_events_that_the_function_may_see():
    index = Subscribers(on_error=(report := Mock()))
    entries = {A: [PAID], B: [PAID | {"subject": "1*"}], OTHERS: [PAID | {"subject": "1*"}]}
    index.replace({function: Subscription(json.dumps(on)) for function, on in entries.items()})
    unexpected = event(subject=17)

    assert (index.matching(unexpected), index.matching_in_other_tenants(unexpected)) == ([A], [])
    assert [call.args[:2] for call in report.call_args_list] == [(B, unexpected)]
    functions, missed = index.find_audience(unexpected)
    assert (functions, [*missed]) == ((A, B), [B])


def test_hundred_wallets_can_be_searched_in_the_contracts_of_a_block():
    addresses = [f"0x{hashlib.sha1(b'%d' % number).hexdigest()}" for number in range(400)]
    expression = " OR ".join(f"accounts LIKE '%{wallet}%'" for wallet in addresses[300:])
    index = subscribers({A: [PAID | {"filters": [{"cesql": expression}]}]})

    for accounts, expected in ((addresses[:300], ()), ([*addresses[:300], addresses[-1]], (A,))):
        assert index.find_audience(event(accounts=",".join(accounts))) == (expected, {})


def test_substring_search_is_charged_for_its_worst_case():
    expression = " OR ".join(f"accounts LIKE '%{'a' * length}ba%'" for length in range(90, 99))
    index = subscribers({A: [PAID | {"filters": [{"cesql": expression}]}]})

    assert [*index.find_audience(event(accounts="a" * 29_000)).missed] == [A]


def test_unsubscribed_type_is_rejected_early():
    others = [{"type": "order.*"}, {"filters": [{"prefix": {"type": "order."}}]}, {"type": f"{LONG}*"}]
    assert not subscribers({A: others}).may_match("stock.low")


@cases(
    ((), "acme", "shop", [A]),
    ((), "other", "shop", [OTHERS]),
    ((), "", "network.notifi.acme", [A]),
    ((), "", "io.knative.lambda/builder/other/a", [OTHERS]),
    ((), "", "shop", []),
    (["shop"], "", "shop", [A, OTHERS]),
    (["shop"], "acme", "shop", [A, OTHERS]),
    (["https://github.com/*"], "acme", "https://github.com/acme/shop", [A, OTHERS]),
    (["https://github.com/*"], "", "https://gitlab.com/acme/shop", []),
    (["*"], "", "shop", [A, OTHERS]),
    (["*"], "acme", "shop", [A]),
)
def test_routes_by_tenant_and_shared_sources(shared, third_party, source, takers):
    index = subscribers({A: [PAID], OTHERS: [PAID]}, *shared)
    sent = event(thirdpartyid=third_party, source=source)
    assert (index.matching(sent), index.matching_in_other_tenants(sent | {"type": "order.sent"})) == (
        takers,
        [],
    )
    assert shared or index.matching_in_other_tenants(sent) == [
        function for function in (A, OTHERS) if function not in takers
    ]


def test_subscribers_are_unique_and_update_independently():
    index = subscribers({B: [PAID, {"source": "shop"}], A: [{"type": "order.p*"}]})
    assert index.matching(event()) == [A, B]
    for _ in range(2):
        index.put(B, Subscription('[{"type": "order.sent"}]'))
    assert (index.matching(event()), index.matching(event(type="order.sent"))) == ([A], [B])
    index.put(B, Subscription())
    index.put(A, Subscription("spoilt by hand"))
    assert (index.matching(event()), index.may_match("order.sent"), index.types_of("acme")) == ([], False, [])


@pytest.mark.virtual_clock
def test_watcher_syncs_before_routing():
    outage, changes, index = DependencyUnavailable("the API server is away"), queue.Queue(), Subscribers()
    lists = [outage, outage, ({A: Subscription(json.dumps([PAID]))}, "1"), ({}, "2")]
    cluster = Mock(list_all=Mock(side_effect=lists), watch=lambda *_: iter(changes.get, None))
    cluster.close = lambda: changes.put(None)
    with contextlib.closing(SubscriptionWatcher(cluster, index, Mock())) as watcher:
        with pytest.raises(DependencyUnavailable):
            watcher.require_loaded()
        watcher.start()
        changes.put((B, Subscription(json.dumps([PAID]))))
        eventually(lambda: index.matching(event()) == [A, B])
        watcher.require_loaded()
        changes.put(None)  # a new watch begins with a new list
        eventually(lambda: index.matching(event()) == [])


def test_plan_lists_related_subscribers():
    links = {
        A: parse_event_types('[{"type": "order.paid"}]', '{"types": ["invoice.made", "paper.out"]}'),
        B: parse_event_types('[{"filters": [{"prefix": {"type": "order."}}]}]', ""),
        C: parse_event_types('[{"type": "invoice.*"}, {"source": "shop"}]', ""),
        OTHERS: parse_event_types('[{"type": "order.paid"}]', ""),
    }
    returned_lines = [
        "the published event invoice.made triggers acme/c",
        "the published event paper.out triggers no function that is already deployed",
    ]
    assert event_routes.describe_routing(A, links) == ["order.paid also triggers acme/b", *returned_lines]
    assert "publish events with `emit`" in event_routes.describe_routing(A, links, serves_http=True)[-1]
    assert "emit" not in str(event_routes.describe_routing(B, links, serves_http=True))
    assert (
        parse_event_types("spoilt", "")
        == parse_event_types("", "[]")
        == parse_event_types('[{"filters": [1]}]', "")
        == EventTypes()
    )


def test_finds_upstream_and_downstream_functions():
    links = {
        A: declared((), ("order.paid",)),
        B: declared(("order.*", "refund"), ("invoice.made", "audit")),
    }
    links |= {C: declared(("invoice.made",)), OTHERS: declared(("invoice.made",), ("refund",))}
    before, after = event_routes.routes_of(B, links)
    assert before == [EventRoute("order.*", (A,)), EventRoute("refund", ())]
    assert after == [EventRoute("invoice.made", (C,)), EventRoute("audit", ())]
    assert event_routes.routes_of(FunctionId("acme", "quiet"), links) == ([], [])


CHAIN = {B: declared(("b",), ("c",)), C: declared(("c",), ("a.x",))}


@cases(
    (CHAIN | {A: declared(("a",), ("b",))}, ""),
    (CHAIN | {A: declared(("a*",), ("b",))}, "acme/a → acme/b → acme/c → acme/a"),
    (CHAIN | {A: declared(("a*",), ("b",)), C: declared(("c",), ("a.x",), may_circle=True)}, ""),
    ({A: declared(("retry",), ("retry",))}, "acme/a → acme/a"),
    ({A: declared(("retry",), ("retry",), may_circle=True)}, ""),
    (
        {A: declared(("a",), ("b",)), B: declared(("b",), ("b",))},
        "",
    ),  # leads into a cycle of other functions
)
def test_rejects_cycle_unless_allowed(links, circle):
    with expect_error(circle):
        event_routes.reject_cycle(A, links)


def test_cycle_check_compares_each_function_once(monkeypatch):
    monkeypatch.setattr(event_routes, "_any_overlap", compare := Mock(wraps=event_routes._any_overlap))
    many = {FunctionId("acme", f"f{number}"): declared(("y",), ("z",)) for number in range(50)}
    event_routes.reject_cycle(A, {**many, A: declared(("w",), ("x",))})
    assert compare.call_count == 51


def test_misspelled_subscription_gets_suggestion():
    links = {
        A: parse_event_types("", '{"types": ["payment.received"]}'),
        B: parse_event_types('[{"type": ["payment.recieved", "payment.refunded", "payment.*"]}]', ""),
    }
    assert event_routes.describe_subscriptions(B, links) == [
        "no function declares that it publishes payment.recieved; did you mean payment.received?"
    ]
