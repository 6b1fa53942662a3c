"""Annotations for what a schema says beyond a Python type. They do not affect mypy or a value."""

from typing import Annotated, TypeVar

_Value = TypeVar("_Value")


class Schema:
    """JSON Schema keywords, for use in `Annotated`. With `type`, they replace the derived schema."""

    def __init__(self, **keywords: object) -> None:
        self.keywords = keywords


def closed(document: type[_Value]) -> type[_Value]:
    """Declare that a document has no other keys: `additionalProperties: false`. It is not inherited."""
    document.__closed__ = True  # type: ignore[attr-defined]
    return document


Time = Annotated[str, Schema(format="date-time")]
"""A time in RFC 3339, in UTC."""

Count = Annotated[int, Schema(minimum=0)]

NEW = Schema()
New = Annotated[_Value, NEW]
"""A key that this release always sends, and the previous one does not. Its schema does not require it."""
