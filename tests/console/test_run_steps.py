"""Tests the timeline and the step tree of a durable run."""

import datetime
from xml.etree import ElementTree

import pytest

from service.console.run_steps import Timeline, format_step_duration, tree
from service.console.times import format_long_duration

NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)


def at(**ago):
    return (NOW - datetime.timedelta(**ago)).isoformat()


def step(id="1", type="step", state="succeeded", began=None, ended=None, until=None, parent=None, attempts=1):
    times = {"began_at": began or at(), "ended_at": ended, "until": until}
    return {"id": id, "type": type, "state": state, "parent": parent, "attempts": attempts, **times}


def render_timeline(steps, state="waiting", began=None, ended=None):
    """Return a timeline's label, its bars as (class, x, width), and its texts."""
    waits = [item for item in steps if item["state"] == "waiting"]
    run = {
        "steps": steps,
        "waits_for": waits,
        "state": state,
        "began_at": began or at(hours=1),
        "ended_at": ended,
    }
    root = ElementTree.fromstring(Timeline(run, NOW).svg)
    assert all("style" not in item.attrib for item in root.iter())
    bars = [(item.get("class"), item.get("x"), item.get("width")) for item in root.iter("rect")]
    return root.get("aria-label"), bars, [item.text for item in root.iter("text")]


def test_wait_bar_is_filled_until_now():
    steps = [
        step("1", began=at(hours=1), ended=at(hours=1)),
        step("2", "wait", "waiting", began=at(hours=1), until=at(hours=-3)),
    ]
    words, bars, texts = render_timeline(steps)

    assert words == "2 steps in 60 min, then waiting until 31 January, 15:00"
    assert bars == [("done", "0.00%", "0.50%"), ("wait", "0.00%", "100.00%"), ("past", "0.00%", "25.00%")]
    assert texts == ["13:00", "14:00", "now"]


def test_finished_run_has_no_now_marker():
    steps = [step("1", state="failed", began=at(minutes=30), ended=at(minutes=15))]
    words, bars, texts = render_timeline(steps, "failed", ended=at())

    assert words == "1 step in 60 min"
    assert bars == [("fails", "50.00%", "25.00%")]
    assert "now" not in texts


def test_parent_steps_are_drawn_as_children():
    inside = [step("2", "callback", "waiting", began=at(hours=1), parent="1")]
    assert [look for look, _, _ in render_timeline([step("1", "parallel", "running"), *inside])[1]] == [
        "wait",
        "past",
    ]


@pytest.mark.parametrize("length", [1, 59, 3600, 86400, 40 * 86400, 366 * 86400])
def test_timeline_has_few_ticks(length):
    _, _, texts = render_timeline([], "succeeded", began=at(seconds=length), ended=at())
    assert len(texts) <= 5


def test_steps_nest_under_parent():
    (root,) = tree([step("1"), step("2", parent="1", state="failed"), step("3", parent="2")])

    assert [part.data["id"] for part in root.parts] == ["2"]
    assert (root.is_quiet, root.parts[0].is_quiet) == (False, True)


def test_steps_show_known_duration():
    assert format_step_duration(step(ended=at())) == "12:00:00"
    assert format_step_duration(step(began=at(seconds=9), ended=at(), attempts=3)) == "9.0 s, 3 attempts"
    assert [format_long_duration(value) for value in (0.2, 300, 7200, 200_000)] == [
        "200 ms",
        "5 min",
        "2 hours",
        "2 days",
    ]
