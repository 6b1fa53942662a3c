"""Pins the field names and enum values of a function's record. They are stored, so none may be renamed."""

import enum
from dataclasses import fields, is_dataclass
from pathlib import Path
from typing import get_args, get_type_hints

from automation.functions.state import STORED_AS, FunctionState
from tests.automation.functions.test_record import FREE_FORM_FIELDS, FULL, written

PINNED = Path(__file__).with_name("record_format.txt")


def stored_names(annotation, path):
    """Yield the path of each field and enum value that a value of this type can store."""
    for argument in get_args(annotation):
        yield from stored_names(argument, path)
    if is_dataclass(annotation):
        hints = get_type_hints(annotation)
        for field in fields(annotation):
            field_path = f"{path}.{field.metadata.get(STORED_AS, field.name)}"
            yield field_path
            yield from stored_names(hints[field.name], field_path)
    elif isinstance(annotation, enum.EnumMeta):
        yield from (f"{path} = {member.value}" for member in annotation)


def written_names(data, path):
    """Yield the path of each field in a record."""
    if isinstance(data, list):
        for item in data:
            yield from written_names(item, path)
    elif isinstance(data, dict) and path.rpartition(".")[2] not in FREE_FORM_FIELDS:
        for name, value in data.items():
            yield f"{path}.{name}"
            yield from written_names(value, f"{path}.{name}")


ENUM_VALUES = {name for name in stored_names(FunctionState, "record") if " = " in name}
NAMES = {*written_names(written(FULL), "record"), *ENUM_VALUES}


def test_released_names_still_exist():
    assert set(PINNED.read_text().splitlines()) - NAMES == set()


def test_new_names_are_pinned():
    assert NAMES - set(PINNED.read_text().splitlines()) == set(), f"add these lines to {PINNED.name}"
