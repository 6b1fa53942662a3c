"""The form for an event's data: its fields from the JSON Schema, and what is typed as data and back. Pure.

Empty fields are left out. The field's types decide how input is read: `5` is a text in a text field, and
a number in others. The schema is the result of `automation.schemas.document`, which has no
references. Only the keywords used there are supported.
"""

import json
import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from automation.errors import InvalidEvent

_Schema = Mapping[str, Any]

_ANY: Final = frozenset({"string", "integer", "number", "boolean", "array", "object", "null"})
_NEEDED: Final = frozenset(
    {
        *(".spec", ".spec.source", ".spec.source.inline", ".spec.source.inline.dependencies"),
        *(".spec.runtime", ".spec.runtime.language", ".spec.runtime.version", ".spec.runtime.handler"),
        *(".revision", ".percent", ".payload", ".force", ".reason", ".third_party_id"),
    }
)
"""Optional fields that are shown as if they were required."""

SUBJECT: Final = "subject"
DATA: Final = "data"
"""Fields besides those of the data: the function's name, and the data as a whole."""
_NAMED_BY_SUBJECT: Final = frozenset({"namespace", "name", "functionname"})
_SIGNS: Final[Mapping[str, str]] = {"{": "object", "[": "array"}
"""First characters of input that is meant to be JSON."""


@dataclass(frozen=True, kw_only=True)
class Field:
    """A form field for a value, or for an object with known fields."""

    name: str
    """Path with a dot before each part, for example `.spec.source`. The data itself has an empty path."""
    help: str = ""
    required: bool = False
    types: frozenset[str] = _ANY
    """Allowed JSON types."""
    choices: Mapping[str, Any] = field(default_factory=dict)
    """All allowed values by their label. Empty: any value."""
    example: str = ""
    fields: tuple["Field", ...] = ()
    """Fields of an object. Empty for a single value."""

    @property
    def label(self) -> str:
        """Its name in the data."""
        return self.name.rpartition(".")[2]

    @property
    def needed(self) -> tuple["Field", ...]:
        """Fields that are shown first: the required ones, or all if none is required."""
        return tuple(one for one in self.fields if one.required or one.name in _NEEDED) or self.fields

    @property
    def others(self) -> tuple["Field", ...]:
        """Fields that are collapsed."""
        return tuple(one for one in self.fields if one not in self.needed)

    @property
    def is_long(self) -> bool:
        """Whether the value needs several lines."""
        return bool(self.types & {"array", "object"}) or "\n" in self.example

    @property
    def is_whole(self) -> bool:
        """Whether the value is an integer."""
        return self.types == {"integer"}

    @property
    def is_spare(self) -> bool:
        """Whether it is an alias or has no effect. It is shown only if it has a value."""
        return self.help.startswith(("An alias of", "Ignored"))

    def uses_others(self, names: Container[str]) -> bool:
        """Return whether one of the names belongs to a collapsed field, or to a field inside one."""
        return any(one.name in names for other in self.others for one in (other, *other.within()))

    def within(self) -> Iterator["Field"]:
        """Yield all nested fields."""
        for one in self.fields:
            yield one
            yield from one.within()


def fields_of(schema: _Schema) -> Field:
    """Return a field for the data that a schema describes."""
    return _field("", [schema], required=True)


def _field(name: str, schemas: list[_Schema], *, required: bool) -> Field:
    """Return the field for several schemas, each of which describes a part or a variant of it."""
    types = frozenset.union(*map(_types, schemas))
    inner = _properties(schemas) if types in (_ANY, {"object"}) else {}
    needed = frozenset[str]().union(*map(_required, schemas))
    examples = [example for one in schemas for example in one.get("examples", ())]
    return Field(
        name=name,
        help=next((str(one["description"]) for one in schemas if "description" in one), ""),
        required=required,
        types=types,
        choices={} if inner else _by_text([choice for one in schemas for choice in _choices(one)]),
        example=_text(examples[0]) if examples else "",
        fields=tuple(_field(f"{name}.{key}", each, required=key in needed) for key, each in inner.items()),
    )


def _properties(schemas: list[_Schema]) -> dict[str, list[_Schema]]:
    found: dict[str, list[_Schema]] = {}
    for schema in schemas:
        for name, each in schema.get("properties", {}).items():
            found.setdefault(name, []).append(each)
        for name, parts in _properties([*schema.get("allOf", ()), *_variants(schema)]).items():
            found.setdefault(name, []).extend(parts)
    return found


def _required(schema: _Schema) -> frozenset[str]:
    """Return the required fields of an object: those of all its parts, and those common to all variants."""
    demanded = [frozenset(schema.get("required", ())), *map(_required, schema.get("allOf", ()))]
    variants = [_required(one) for one in _variants(schema)]
    return frozenset.union(*demanded, frozenset.intersection(*variants) if variants else frozenset())


def _types(schema: _Schema) -> frozenset[str]:
    said = schema.get("type", _ANY)
    own = frozenset({said} if isinstance(said, str) else said)
    variants = [_types(one) for one in _variants(schema)]
    return frozenset.intersection(
        own, frozenset.union(*variants) if variants else _ANY, *map(_types, schema.get("allOf", ()))
    )


def _choices(schema: _Schema) -> list[Any]:
    if "const" in schema or "enum" in schema:
        return [schema["const"]] if "const" in schema else list(schema["enum"])
    if schema.get("type") == "boolean":
        return [True, False]
    variants = [_choices(one) for one in _variants(schema)]
    if variants and all(variants):
        return [choice for each in variants for choice in each]
    return [choice for one in schema.get("allOf", ()) for choice in _choices(one)]


def _variants(schema: _Schema) -> list[_Schema]:
    return [*schema.get("anyOf", ()), *schema.get("oneOf", ())]


def _by_text(choices: list[Any]) -> dict[str, Any]:
    """Return choices without duplicates. 18 and "18" look the same in a form, so the first one counts."""
    found: dict[str, Any] = {}
    for choice in choices:
        found.setdefault(_text(choice), choice)
    return found


def _text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


@dataclass(frozen=True)
class Form:
    """A form for data. `loads` parses JSON and raises ValueError with a message for users."""

    data: Field
    loads: Callable[[str], Any]

    def read(self, texts: Mapping[str, str]) -> tuple[dict[str, Any], list[str]]:
        """Return the data for the input, by field name, and the errors of invalid fields."""
        problems: list[str] = []
        return self._object(self.data, texts, problems), problems

    def written(self, data: Any) -> dict[str, str] | None:
        """Return the input for this data; None if it contains a value without a field."""
        texts = dict(self._texts(self.data, data)) if isinstance(data, dict) else {}
        said, problems = self.read(texts)
        # Browsers normalise line breaks, so a CR would be lost.
        lost = (
            problems or _canonical(said) != _canonical(data) or any("\r" in text for text in texts.values())
        )
        return None if lost else texts

    def places(self, problems: Iterable[str], *, whole: bool = False) -> dict[str, list[str]]:
        """Return errors by the nearest enclosing field; errors without a field have the key ''.

        `whole` means that one field contains all data.
        """
        names = {_flat(one.name): one.name for one in self.data.within()}
        found: dict[str, list[str]] = {}
        for problem in problems:
            path = _flat("." + re.split(r"[:\[]", problem, maxsplit=1)[0])
            if path[1:] in {*_NAMED_BY_SUBJECT, SUBJECT}:
                place = SUBJECT
            elif whole:
                place = DATA
            else:
                place = next((names[around] for around in _around(path) if around in names), "")
            found.setdefault(place, []).append(problem)
        return found

    def _object(self, field: Field, texts: Mapping[str, str], problems: list[str]) -> dict[str, Any]:
        found: dict[str, Any] = {}
        for one in field.fields:
            if one.fields:
                if inner := self._object(one, texts, problems):
                    found[one.label] = inner
            elif texts.get(one.name, "").strip():
                try:
                    found[one.label] = self._value(one, texts[one.name])
                except ValueError as error:
                    problems.append(f"{one.name[1:]}: {error}")
        return found

    def _value(self, field: Field, text: str) -> Any:
        """Return the value of a field's input. Raises ValueError for invalid JSON.

        A value of a wrong type is returned unchanged: the event's parser has the better error message.
        """
        if field.choices or field.types == {"string"}:
            return field.choices.get(text, text)
        try:
            value = self.loads(text)
        except ValueError:
            if _SIGNS.get(text.lstrip()[0]) in field.types or not field.types & {
                "string",
                "integer",
                "number",
            }:
                raise
            return text
        return value if "string" not in field.types or _type(value) in field.types else text

    def _texts(self, field: Field, data: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        for one in field.fields:
            value = data.get(one.label)
            if one.fields and isinstance(value, dict):
                yield from self._texts(one, value)
            elif one.choices:
                yield from ((one.name, text) for text, choice in one.choices.items() if choice == value)
            elif one.label in data:
                yield one.name, self._text(one, value)

    def _text(self, field: Field, value: Any) -> str:
        if isinstance(value, str) and value.strip():
            try:
                if self._value(field, value) == value:
                    return value
            except ValueError:
                pass
        return json.dumps(value, ensure_ascii=False, indent=2 if isinstance(value, dict | list) else None)


def call_data(typed: str, loads: Callable[[str], Any]) -> str:
    """Return the data of a call's event, as JSON, for what is typed as payload. Raises InvalidEvent.

    `loads` is that of a Form.
    """
    try:
        return json.dumps({"payload": loads(typed)})
    except ValueError as error:
        raise InvalidEvent(f'payload: {error}; strings must be quoted, as in "Ada"') from None


def _type(value: Any) -> str:
    names = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}
    return names.get(type(value), "null")


def _canonical(value: Any) -> str:
    """Return a unique text for a value. In Python, 1 and true are equal."""
    return json.dumps(value, sort_keys=True)


def _flat(path: str) -> str:
    """Return a path in a normal form, because a name has several spellings."""
    return path.replace("_", "").lower()


def _around(path: str) -> Iterator[str]:
    while path:
        yield path
        path = path.rpartition(".")[0]
