"""Tests the derivation of the API's schemas from its types."""

from typing import Annotated, NotRequired, TypedDict

import pytest

from automation.api_types.annotations import Count, New, Schema, Time, closed
from tests.docs.generate.json_schemas import derive_schema

Color = Annotated[str, Schema(enum=["red"])]


@closed
class Base(TypedDict):
    at: Time | None
    """When it
    began."""


class Item(Base):
    """An item."""

    counts: NotRequired[dict[str, Count]]
    color: New[Color]
    parts: list[Base]


def test_schema_has_inherited_keys_and_requires_those_of_both_releases():
    assert derive_schema(Item, {Base: "Base", Color: "Color"}) == {
        "type": "object",
        "description": "An item.",
        "properties": {
            "at": {
                "anyOf": [{"type": "string", "format": "date-time"}, {"type": "null"}],
                "description": "When it began.",
            },
            "counts": {"type": "object", "additionalProperties": {"type": "integer", "minimum": 0}},
            "color": {"$ref": "#/components/schemas/Color"},
            "parts": {"type": "array", "items": {"$ref": "#/components/schemas/Base"}},
        },
        "required": ["at", "parts"],
    }


def test_closed_type_allows_no_other_keys():
    assert derive_schema(Base, {})["additionalProperties"] is False


def test_type_without_a_form_in_json_is_rejected():
    with pytest.raises(TypeError, match=r"set\[str\] has no JSON Schema"):
        derive_schema(list[set[str]], {})
