"""Recorded states and their changed copies."""

import dataclasses

import pytest

from engine.state.snapshot import ResourceState, altered

STATE = ResourceState(urn="urn:pulumi:s::p::t:m:T::a", custom=True, type="t:m:T", inputs={"a": 1})
CHANGEABLE = [field.name for field in dataclasses.fields(ResourceState) if field.init]


@pytest.mark.parametrize("name", CHANGEABLE)
def test_altered_matches_dataclasses_replace(name):
    value = object()
    modified = altered(STATE, **{name: value})

    assert modified == dataclasses.replace(STATE, **{name: value})
    assert vars(modified) == vars(dataclasses.replace(STATE, **{name: value}))
    assert getattr(STATE, name) is not value


def test_altered_drops_cached_encoding():
    written = dataclasses.replace(STATE)
    object.__setattr__(written, "encoded", "{}")

    assert altered(written, id="b").encoded is None
    assert written.encoded == "{}"


def test_altered_rejects_unknown_field():
    with pytest.raises(TypeError, match="no field idd"):
        altered(STATE, idd="b")
