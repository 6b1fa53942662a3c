"""What leads from recorded objects to declared ones, what is tried again, and the list of all functions."""

from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable, DeployFailed, InvalidEvent, StackBusy
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList, Query
from automation.function_stacks.objects import differences, merge_patch, planned
from automation.function_stacks.records import retried
from automation.ports import StackMoved
from components.declarations import Component, kubernetes_resource
from tests.automation.tables import cases

KINDS = {"Job": "batch/v1", "Trigger": "eventing.knative.dev/v1", "ConfigMap": "v1"}


@cases(
    ({"a": {"b": 1}}, {"a": {"b": 2}}, None, {"a.b": (1, 2)}),
    ({"a": [{"b": 1}]}, {"a": [{"b": 1, "c": 2}]}, None, {"a[0].c": (None, 2)}),
    ({"a": [1]}, {"a": [1, 2]}, None, {"a": ([1], [1, 2])}),
    ({"a": {"x.y/z": 1}}, {"a": {}}, None, {'a["x.y/z"]': (1, None)}),
    ({"a": 1}, {"a": 1, "theirs": 2}, {"a": 1}, {}),
    ({"a": [{"b": 1}]}, {"a": [{"b": 1, "theirs": 2}]}, {"a": [{"b": 1}]}, {}),
    ({"a": {"b": 1}}, {"a": "theirs"}, {"a": {"b": 1}}, {"a": ({"b": 1}, "theirs")}),
)
def test_differences_have_paths_as_pulumi_writes_them(before, after, only, found):
    assert {one.path: (one.before, one.after) for one in differences(before, after, only)} == found


@cases(
    ({"a": 1, "b": 1}, {"a": 1}, {"a": 1, "b": None}, {"b": None}),
    ({"a": {"b": 1, "c": 1}}, {"a": {"c": 2}}, {"a": {"b": None, "c": 2}}, {"a": {"b": None, "c": 2}}),
    ({"a": {"b": 1}, "c": [1]}, {"a": {"b": 1}, "c": [2]}, {"a": {"b": 1}, "c": [2]}, {"c": [2]}),
)
def test_a_merge_patch_removes_what_is_declared_no_more(before, after, whole, changed):
    assert merge_patch(before, after, whole=True) == whole
    assert merge_patch(before, after, whole=False) == changed


def manifest(kind, name="a", **spec):
    metadata = {"name": name, "namespace": "n"}
    return {"apiVersion": KINDS[kind], "kind": kind, "metadata": metadata, "spec": {"x": 1, **spec}}


@cases(
    ("ConfigMap", {}, []),
    ("ConfigMap", {"x": 2}, [("update", "")]),
    ("ConfigMap", {"name": "b"}, [("replace", "metadata.name cannot be changed in place")]),
    ("Job", {"suspend": False}, [("update", "")]),
    ("Job", {"x": 2}, [("replace", "spec cannot be changed in place")]),
    ("Trigger", {"x": 2}, [("update", "")]),
    ("Trigger", {"filter": [1]}, [("replace", "spec.filter cannot be changed in place")]),
)
def test_a_change_is_made_in_place_where_the_cluster_allows_it(kind, change, steps):
    new = kubernetes_resource("it", manifest(kind, **change))
    old = {"urn": "urn:pulumi:s::p::t::it", "type": new.type, "id": "n/a", "inputs": manifest(kind)}
    found = planned({"it": old}, [Component(type="t", name="t", resources=(new,))])
    assert [(one.step.op, one.step.reason) for one in found] == steps


@cases(
    (StackMoved, [0.005, 0.01, 0.02, 0.04, 0.08, 0.16, 0.32]),
    (StackBusy, [0.1, 0.2, 0.4]),
    *((error, []) for error in (DependencyUnavailable, DeployFailed, InvalidEvent)),
)
def test_contention_alone_is_tried_again_after_pauses_with_up_to_half_added_by_chance(error, least, pauses):
    with pytest.raises(error):
        retried(Mock(side_effect=error("x"), __name__="work"))()
    assert all(one < pause <= 1.5 * one for one, pause in zip(least, pauses, strict=True))


async def test_functions_are_listed_by_page_and_filter_and_only_changed_stacks_are_read_again(world):
    def found(**query):
        page = functions.page(Query(**query))
        return " ".join(one["parser_id"] for one in page.functions), page.after

    for parser in ("greeter", "mailer", "orders"):
        world.put(parser=parser)
        await world.send(world.build_start(function=FunctionId("tp1", parser)))
    functions = FunctionList(world.engine, world.clock)
    first, after = found(limit=2)
    assert (first, found(limit=2, after=after)) == ("greeter mailer", ("orders", ""))
    queries = ({"text": "TP1/Mail"}, {"phase": "building"}, {"phase": "deployed"}, {"third_party_id": "tp2"})
    assert [found(**query)[0] for query in queries] == ["mailer", "greeter mailer orders", "", ""]
    assert functions.named("lambda-tp1-greeter") == FunctionId("tp1", "greeter")
    assert functions.named("lambda-tp1-nobody") is None
    await world.send(world.build_start(function=FunctionId("tp1", "mailer"), force=True))
    read, outputs = [], world.engine.outputs
    world.engine.outputs = lambda stack: read.append(stack) or outputs(stack)
    assert (found() == found(), read) == (True, ["fn-tp1-mailer"])
