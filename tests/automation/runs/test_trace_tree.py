"""Tests how the runs of a trace are linked. A tree is written as `name(children)`."""

import datetime
from dataclasses import replace

from automation.events.model import FunctionId
from automation.events.types import TYPE_PREFIX
from automation.runs.record import DURABLE, SUCCEEDED, Entry, Run, TriggeringEvent
from automation.runs.trace_tree import build_tree
from tests.automation.factories import NOW
from tests.automation.tables import cases

SYNC = {"type": f"{TYPE_PREFIX}invoke.sync"}


def run(name, start, event, cause="", sender="", *, ms=10, source="shop", type="paid"):
    """Return a run of the function that `name` names without its digits. `start` is in milliseconds."""
    function = FunctionId("shop", name.rstrip("0123456789"))
    began_at, ended_at = (NOW + datetime.timedelta(milliseconds=time) for time in (start, start + ms))
    source = f"io.knative.lambda/lambda-shop-{sender}" if sender else source
    trigger = TriggeringEvent(id=event, source=source, type=type)
    entry = Entry(kind=SUCCEEDED, function=function, event=trigger, at=ended_at, causation_id=cause)
    times = {"began_at": began_at, "ended_at": ended_at}
    return Run(
        id=name,
        function=function,
        state=SUCCEEDED,
        entry=entry,
        attempts=1,
        more=0,
        history=(entry,),
        **times,
    )


def write(nodes, parent=None, depth=0):
    children = [node for node in nodes if (node.parent, node.depth) == (parent, depth)]
    texts = [f"{node.run.id}({write(nodes, node.run.id, depth + 1)})" for node in children]
    return " ".join(texts).replace("()", "")


@cases(
    subscribers_of_one_event=(
        [run("a", 0, "1"), run("b", 1, "1"), run("c", 20, "2", "1", "a"), run("d", 15, "3", "1", "b")],
        "a(c) b(d)",
    ),
    several_runs_of_the_sender=(
        [run("a1", 0, "1"), run("a2", 1, "2"), run("b1", 20, "3", "2", "a"), run("b2", 21, "4", "1", "a")],
        "a1(b2) a2(b1)",
    ),
    own_source=([run("a", 0, "1"), run("x", 5, "9"), run("b", 20, "2", "1")], "a(b) x"),
    image_without_causation=([run("a1", 0, "1"), run("b", 20, "2", "", "a"), run("a2", 30, "3")], "a1(b) a2"),
    sender_is_not_recorded=([run("a", 0, "1"), run("c", 20, "2", "1", "b")], "a c"),
    child_clock_is_behind=([run("a", 50, "1"), run("b", 0, "2", "1", "a")], "a(b)"),
    synchronous_calls=(
        [
            run("a", 0, "1", ms=100),
            run("b1", 10, "2", ms=50, **SYNC),
            run("b2", 11, "3", ms=5, **SYNC),
            run("c", 30, "4", **SYNC),
            run("d", 200, "5", **SYNC),
        ],
        "a(b1(c) b2) d",
    ),
    step_of_a_durable_run=([run("a", 0, "1"), run("b", 900, "2", source="arn:aws:x/a", **SYNC)], "a(b)"),
    cycle=([run("a", 0, "1", "2"), run("b", 1, "2", "1"), run("c", 2, "3", "3")], "c a(b)"),
)
def test_runs_are_linked_to_their_cause(runs, tree):
    nodes = build_tree(reversed(runs))
    assert write(nodes) == tree
    assert [node.run.id for node in nodes] == tree.replace("(", " ").replace(")", "").split()


def test_parent_is_ambiguous_only_among_equally_likely_runs():
    callers = [run("a", 0, "1", ms=100), run("b1", 10, "2", ms=80, **SYNC), run("b2", 20, "2", ms=20, **SYNC)]
    called = [run("c1", 25, "3", **SYNC), run("c2", 50, "4", **SYNC), run("d", 200, "5", "2")]
    assert {node.run.id for node in build_tree([*callers, *called]) if node.is_ambiguous} == {"c1", "d"}


def test_durable_run_is_the_certain_parent_only_of_its_steps():
    calls = [run("b", 10, "2", source="arn:aws:x/a", **SYNC), run("c", 500, "3", **SYNC)]
    nodes = build_tree([replace(run("a", 0, "1", ms=1000), kind=DURABLE), *calls])
    assert [node.run.id for node in nodes if node.is_ambiguous] == ["c"]
