"""Serialization of values to and from the SDK."""

from typing import Any

from hypothesis import given, settings

from engine.tests.values.strategies import properties
from engine.values import wire
from engine.values.model import UNKNOWN, Secret, same
from engine.values.signatures import OUTPUT, SIGNATURE


@given(props=properties)
@settings(deadline=None)
def test_values_survive_the_wire(props: dict[str, Any]) -> None:
    assert same(wire.from_struct(wire.to_struct(props)), props)


def test_output_values_are_unwrapped() -> None:
    struct = wire.to_struct({})
    for key, fields in {
        "known": {"value": 1},
        "unknown": {},
        "secret": {"value": "s", "secret": True, "dependencies": ["urn"]},
    }.items():
        struct.fields[key].struct_value.update({SIGNATURE: OUTPUT, **fields})

    assert wire.from_struct(struct) == {"known": 1, "unknown": UNKNOWN, "secret": Secret("s")}
