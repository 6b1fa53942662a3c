"""The functions that an event starts: by their filters and its third party; chains, and circles."""

import contextlib
import json
import queue
from unittest.mock import Mock

import pytest

from automation.calls import subscribers as chains
from automation.calls.subscribers import (
    EventRoute,
    EventTypes,
    Subscribers,
    Subscription,
    SubscriptionWatcher,
    parse_event_types,
)
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from tests.automation.tables import cases, refused
from tests.waiting import wait_for

A, B, C, OTHERS = (FunctionId(*name.split("/")) for name in ("acme/a", "acme/b", "acme/c", "other/a"))
PAID, LONG = {"type": "order.paid"}, "x" * 100
BUILT = {"type": "io.knative.lambda.lifecycle.build.failed", "source": "io.knative.lambda/builder/acme/a"}
ANSWER, PING = {"type": "io.knative.lambda.response.success"}, {"type": "dev.knative.sources.ping"}
START = {"type": "network.notifi.lambda.parser.start"}
EITHER = {"filters": [{"any": [{"exact": {"subject": "1"}}, {"exact": {"vip": "yes"}}]}]}


def subscribers(on, *shared):
    found = Subscribers(shared)
    found.replace({function: Subscription(json.dumps(entries)) for function, entries in on.items()})
    return found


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
    # The platform's own events are taken by their exact type only.
    ({"source": "io.*"}, BUILT, False),
    ({"type": BUILT["type"]}, BUILT, True),
    ({"filters": [{"exact": {"type": BUILT["type"]}}]}, BUILT, True),
    # Its own plain answer starts no function, nor do start events and schedules of others.
    (ANSWER, ANSWER | {"source": "io.knative.lambda/lambda-acme-a"}, False),
    (ANSWER, ANSWER | {"source": "io.knative.lambda/lambda-acme-b"}, True),
    (START, START | {"source": "network.notifi.acme", "subject": "a"}, False),
    (PING, PING | {"knativelambda": "schedule"}, False),
    (PING, PING, True),
)
def test_functions_are_started_by_events_that_match_their_filters(entry, attributes, wanted):
    found = subscribers({A: [{"type": "another"}, entry]})
    assert found.of(event(**attributes)) == [A] * wanted
    assert found.may_match(event(**attributes)["type"]) or not wanted


def test_events_without_a_subscriber_are_found_by_their_type_alone():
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
def test_functions_take_events_of_their_third_party_and_shared_sources(shared, third_party, source, takers):
    found = subscribers({A: [PAID], OTHERS: [PAID]}, *shared)
    sent = event(thirdpartyid=third_party, source=source)
    assert (found.of(sent), found.of_others(sent | {"type": "order.sent"})) == (takers, [])
    assert shared or found.of_others(sent) == [one for one in (A, OTHERS) if one not in takers]


def test_functions_take_an_event_once_each_and_changes_of_one_leave_the_others():
    found = subscribers({B: [PAID, {"source": "shop"}], A: [{"type": "order.p*"}]})
    assert found.of(event()) == [A, B]
    for _ in range(2):
        found.put(B, Subscription('[{"type": "order.sent"}]'))
    assert (found.of(event()), found.of(event(type="order.sent"))) == ([A], [B])
    found.put(B, Subscription())
    found.put(A, Subscription("spoilt by hand"))
    assert (found.of(event()), found.may_match("order.sent"), found.types_of("acme")) == ([], False, [])


def test_events_are_taken_once_the_cluster_has_told_of_its_functions_and_its_changes_count(monkeypatch):
    monkeypatch.setattr(chains, "_INITIAL_BACKOFF_SECONDS", 0.01)
    away, changes, found = DependencyUnavailable("the API server is away"), queue.Queue(), Subscribers()
    lists = [away, away, ({A: Subscription(json.dumps([PAID]))}, "1"), ({}, "2")]
    cluster = Mock(all=Mock(side_effect=lists), changes=lambda *_: iter(changes.get, None))
    cluster.close = lambda: changes.put(None)
    with contextlib.closing(SubscriptionWatcher(cluster, found)) as watcher:
        with pytest.raises(DependencyUnavailable):
            watcher.require_loaded()
        watcher.start()
        changes.put((B, Subscription(json.dumps([PAID]))))
        wait_for(lambda: found.matching(event()) == [A, B])
        watcher.require_loaded()
        changes.put(None)  # a new watch begins with a new list
        wait_for(lambda: found.matching(event()) == [])


def test_a_plan_lists_other_subscribers_and_those_of_the_answers():
    links = {
        A: parse_event_types('[{"type": "order.paid"}]', '{"types": ["invoice.made", "paper.out"]}'),
        B: parse_event_types('[{"filters": [{"prefix": {"type": "order."}}]}]', ""),
        C: parse_event_types('[{"type": "invoice.*"}, {"source": "shop"}]', ""),
        OTHERS: parse_event_types('[{"type": "order.paid"}]', ""),
    }
    answers = [
        "the returned event invoice.made triggers acme/c",
        "the returned event paper.out triggers no function",
    ]
    assert chains.describe_routing(A, links) == ["order.paid also triggers acme/b", *answers]
    assert (
        parse_event_types("spoilt", "")
        == parse_event_types("", "[]")
        == parse_event_types('[{"filters": [1]}]', "")
        == EventTypes()
    )


def test_functions_before_and_after_a_function_are_found_by_event_type():
    links = {
        A: EventTypes((), ("order.paid",)),
        B: EventTypes(("order.*", "refund"), ("invoice.made", "audit")),
    }
    links |= {C: EventTypes(("invoice.made",)), OTHERS: EventTypes(("invoice.made",), ("refund",))}
    before, after = chains.routes_of(B, links)
    assert before == [EventRoute("order.*", (A,)), EventRoute("refund", ())]
    assert after == [EventRoute("invoice.made", (C,)), EventRoute("audit", ())]
    assert chains.routes_of(FunctionId("acme", "quiet"), links) == ([], [])


CHAIN = {B: EventTypes(("b",), ("c",)), C: EventTypes(("c",), ("a.x",))}


@cases(
    (CHAIN | {A: EventTypes(("a",), ("b",))}, ""),
    (CHAIN | {A: EventTypes(("a*",), ("b",))}, "acme/a → acme/b → acme/c → acme/a"),
    (CHAIN | {A: EventTypes(("a*",), ("b",)), C: EventTypes(("c",), ("a.x",), may_circle=True)}, ""),
    ({A: EventTypes(("retry",), ("retry",))}, "acme/a → acme/a"),
    ({A: EventTypes(("retry",), ("retry",), may_circle=True)}, ""),
    ({A: EventTypes(("a",), ("b",)), B: EventTypes(("b",), ("b",))}, ""),  # it leads into a circle of others
)
def test_a_circle_is_refused_with_its_functions_unless_one_allows_it(links, circle):
    with refused(circle):
        chains.reject_cycle(A, links)


def test_functions_are_compared_once_each_for_a_circle(monkeypatch):
    monkeypatch.setattr(chains, "_any_overlap", compare := Mock(wraps=chains._any_overlap))
    many = {FunctionId("acme", f"f{number}"): EventTypes(("y",), ("z",)) for number in range(50)}
    chains.reject_cycle(A, {**many, A: EventTypes(("w",), ("x",))})
    assert compare.call_count == 51
