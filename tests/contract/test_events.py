"""Tests that an operation emits engine events in Pulumi's format."""

import pytest

from engine import UpdateFailed
from tests.contract.programs import thing
from tests.contract.resources import Group, Thing


def kind_of(event: dict) -> str:
    return next(key for key in event if key not in ("sequence", "timestamp"))


def ops_of(events: list[dict], kind: str, name: str) -> list[str]:
    """Return the ops in the events of one kind for a resource."""
    bodies = [event[kind] for event in events if kind in event]
    return [body["metadata"]["op"] for body in bodies if body["metadata"]["urn"].endswith(f"::{name}")]


def test_stream_starts_and_ends_like_pulumi(engine, stack):
    events: list[dict] = []

    def program():
        Group("g", size=1)
        Thing("a", value=1)

    engine.up(stack, program, config={"proj:size": "1"}, on_event=events.append)

    kinds = [kind_of(event) for event in events if kind_of(event) != "diagnosticEvent"]
    assert kinds[0] == "preludeEvent"
    assert kinds[-2:] == ["summaryEvent", "cancelEvent"]
    assert events[0]["preludeEvent"]["config"]["proj:size"] == "1"
    assert [event["sequence"] for event in events] == sorted(event["sequence"] for event in events)
    for name in ("a", "g"):
        assert (
            ops_of(events, "resourcePreEvent", name) == ops_of(events, "resOutputsEvent", name) == ["create"]
        )
    [summary] = [event["summaryEvent"] for event in events if "summaryEvent" in event]
    assert summary["resourceChanges"] == {"create": 3}


def test_failure_event_names_its_resource(engine, world, stack):
    events: list[dict] = []
    world.fail("create", "a", "quota exceeded")

    with pytest.raises(UpdateFailed):
        engine.up(stack, thing(), on_event=events.append)

    [diagnostic] = [
        event["diagnosticEvent"]
        for event in events
        if "quota exceeded" in event.get("diagnosticEvent", {}).get("message", "")
    ]
    assert diagnostic["urn"].endswith("::a")
    assert diagnostic["severity"] == "error"
    assert ops_of(events, "resOpFailedEvent", "a") == ["create"]
    assert kind_of(events[-1]) == "cancelEvent"


def test_replacement_steps_are_reported_in_order(engine, stack):
    engine.up(stack, thing(forced=1))
    events: list[dict] = []
    engine.up(stack, thing(forced=2), on_event=events.append)

    assert ops_of(events, "resOutputsEvent", "a") == ["create-replacement", "replace", "delete-replaced"]
    [replace] = [
        event["resourcePreEvent"]["metadata"]
        for event in events
        if event.get("resourcePreEvent", {}).get("metadata", {}).get("op") == "replace"
    ]
    assert replace["keys"] == ["forced"]
    assert replace["detailedDiff"] == {"forced": {"diffKind": "update-replace", "inputDiff": True}}
