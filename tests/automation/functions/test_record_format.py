"""Pins the field names and enum values of a function's record. They are stored, so none may be renamed."""

import enum
from dataclasses import fields, is_dataclass
from pathlib import Path
from typing import get_args, get_type_hints

from automation.functions.state import FunctionState

PINNED = Path(__file__).with_name("record_format.txt")


def stored_names(annotation, path):
    """Yield the path of each field and enum value that a value of this type can store."""
    for argument in get_args(annotation):
        yield from stored_names(argument, path)
    if is_dataclass(annotation):
        hints = get_type_hints(annotation)
        for field in fields(annotation):
            yield f"{path}.{field.name}"
            yield from stored_names(hints[field.name], f"{path}.{field.name}")
    elif isinstance(annotation, enum.EnumMeta):
        yield from (f"{path} = {member.value}" for member in annotation)


def test_released_names_still_exist():
    missing = set(PINNED.read_text().splitlines()) - set(stored_names(FunctionState, "record"))

    assert missing == set()


def test_new_names_are_pinned():
    unpinned = set(stored_names(FunctionState, "record")) - set(PINNED.read_text().splitlines())

    assert unpinned == set(), f"add these lines to {PINNED.name}"
