"""Builds a form from an event's JSON Schema, and converts between form input and event data.

Empty fields are omitted. A field's types determine how input is parsed: `5` is a string in a string field,
and a number in other fields. The schema comes from `automation.schemas.document` and has no references. Only
the keywords used there are supported.
"""

import json
import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

_Schema = Mapping[str, Any]

_ALL_TYPES: Final = frozenset({"string", "integer", "number", "boolean", "array", "object", "null"})
_PRIMARY_FIELDS: Final = frozenset(
    {
        *(".spec", ".spec.source", ".spec.source.inline", ".spec.source.inline.dependencies"),
        *(".spec.runtime", ".spec.runtime.language", ".spec.runtime.version", ".spec.runtime.handler"),
        *(".revision", ".percent", ".payload", ".force", ".reason", ".third_party_id"),
    }
)
"""Optional fields that are shown as if they were required."""

SUBJECT: Final = "subject"
DATA: Final = "data"
"""Additional form fields: the function's name, and the complete data as JSON."""
_NAMED_BY_SUBJECT: Final = frozenset({"namespace", "name", "functionname"})
_JSON_PREFIXES: Final[Mapping[str, str]] = {"{": "object", "[": "array"}
"""First characters of input that is meant to be JSON."""


@dataclass(frozen=True, kw_only=True)
class Field:
    """A form field for a value, or for an object with known fields."""

    name: str
    """The field's path, with a dot before each segment, such as `.spec.source`.

    The root has an empty path.
    """
    help: str = ""
    required: bool = False
    types: frozenset[str] = _ALL_TYPES
    """Allowed JSON types."""
    choices: Mapping[str, Any] = field(default_factory=dict)
    """All allowed values, by label. If empty, any value is allowed."""
    example: str = ""
    fields: tuple["Field", ...] = ()
    """Fields of an object. Empty for a single value."""

    @property
    def label(self) -> str:
        """The field's name in the data."""
        return self.name.rpartition(".")[2]

    @property
    def needed(self) -> tuple["Field", ...]:
        """Fields that are shown first: the required ones, or all if none is required."""
        return (
            tuple(child for child in self.fields if child.required or child.name in _PRIMARY_FIELDS)
            or self.fields
        )

    @property
    def others(self) -> tuple["Field", ...]:
        """Fields that are initially collapsed."""
        return tuple(child for child in self.fields if child not in self.needed)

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
        """Whether the field is an alias or has no effect. It is shown only if it has a value."""
        return self.help.startswith(("An alias of", "Ignored"))

    def uses_others(self, names: Container[str]) -> bool:
        """Return whether one of the names belongs to a collapsed field, or to a field inside one."""
        return any(nested.name in names for other in self.others for nested in (other, *other.within()))

    def within(self) -> Iterator["Field"]:
        """Yield all nested fields."""
        for child in self.fields:
            yield child
            yield from child.within()


def fields_of(schema: _Schema) -> Field:
    """Return a field for the data that a schema describes."""
    return _build_field("", [schema], required=True)


def _build_field(name: str, schemas: list[_Schema], *, required: bool) -> Field:
    """Return the field for several schemas, each of which describes a part or a variant of it."""
    types = frozenset.union(*map(_types, schemas))
    properties = _properties(schemas) if types in (_ALL_TYPES, {"object"}) else {}
    required_names = frozenset[str]().union(*map(_required, schemas))
    examples = [example for schema in schemas for example in schema.get("examples", ())]
    return Field(
        name=name,
        help=next((str(schema["description"]) for schema in schemas if "description" in schema), ""),
        required=required,
        types=types,
        choices={}
        if properties
        else _choices_by_label([choice for schema in schemas for choice in _choices(schema)]),
        example=_format_value(examples[0]) if examples else "",
        fields=tuple(
            _build_field(f"{name}.{key}", child_schemas, required=key in required_names)
            for key, child_schemas in properties.items()
        ),
    )


def _properties(schemas: list[_Schema]) -> dict[str, list[_Schema]]:
    properties: dict[str, list[_Schema]] = {}
    for schema in schemas:
        for name, property_schema in schema.get("properties", {}).items():
            properties.setdefault(name, []).append(property_schema)
        for name, subschemas in _properties([*schema.get("allOf", ()), *_variants(schema)]).items():
            properties.setdefault(name, []).extend(subschemas)
    return properties


def _required(schema: _Schema) -> frozenset[str]:
    """Return the required fields of an object: those of all its parts, and those common to all variants."""
    required_sets = [frozenset(schema.get("required", ())), *map(_required, schema.get("allOf", ()))]
    variants = [_required(variant) for variant in _variants(schema)]
    return frozenset.union(*required_sets, frozenset.intersection(*variants) if variants else frozenset())


def _types(schema: _Schema) -> frozenset[str]:
    declared = schema.get("type", _ALL_TYPES)
    declared_types = frozenset({declared} if isinstance(declared, str) else declared)
    variants = [_types(variant) for variant in _variants(schema)]
    return frozenset.intersection(
        declared_types,
        frozenset.union(*variants) if variants else _ALL_TYPES,
        *map(_types, schema.get("allOf", ())),
    )


def _choices(schema: _Schema) -> list[Any]:
    if "const" in schema or "enum" in schema:
        return [schema["const"]] if "const" in schema else list(schema["enum"])
    if schema.get("type") == "boolean":
        return [True, False]
    variants = [_choices(variant) for variant in _variants(schema)]
    if variants and all(variants):
        return [choice for variant_choices in variants for choice in variant_choices]
    return [choice for subschema in schema.get("allOf", ()) for choice in _choices(subschema)]


def _variants(schema: _Schema) -> list[_Schema]:
    return [*schema.get("anyOf", ()), *schema.get("oneOf", ())]


def _choices_by_label(choices: list[Any]) -> dict[str, Any]:
    """Return the choices by label. If labels collide, such as 18 and "18", the first wins."""
    by_label: dict[str, Any] = {}
    for choice in choices:
        by_label.setdefault(_format_value(choice), choice)
    return by_label


def _format_value(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


@dataclass(frozen=True)
class Form:
    """A form for data. `loads` parses JSON and raises ValueError with a message for users."""

    data: Field
    loads: Callable[[str], Any]

    def read(self, texts: Mapping[str, str]) -> tuple[dict[str, Any], list[str]]:
        """Return the data for the input, by field name, and the errors of invalid fields."""
        problems: list[str] = []
        return self._parse_object(self.data, texts, problems), problems

    def written(self, data: Any) -> dict[str, str] | None:
        """Convert data to form input. Return None if the form cannot represent the data exactly."""
        texts = dict(self._format_fields(self.data, data)) if isinstance(data, dict) else {}
        parsed, problems = self.read(texts)
        # Browsers normalise line breaks, so a CR would be lost.
        is_lossy = (
            problems or _canonical(parsed) != _canonical(data) or any("\r" in text for text in texts.values())
        )
        return None if is_lossy else texts

    def group_errors(self, problems: Iterable[str], *, whole: bool = False) -> dict[str, list[str]]:
        """Group errors by the nearest enclosing field.

        Errors without a field have an empty key. `whole` means that a single field contains all the data.
        """
        names = {_normalize_path(child.name): child.name for child in self.data.within()}
        by_field: dict[str, list[str]] = {}
        for problem in problems:
            path = _normalize_path("." + re.split(r"[:\[]", problem, maxsplit=1)[0])
            if path[1:] in {*_NAMED_BY_SUBJECT, SUBJECT}:
                field_name = SUBJECT
            elif whole:
                field_name = DATA
            else:
                field_name = next((names[ancestor] for ancestor in _ancestors(path) if ancestor in names), "")
            by_field.setdefault(field_name, []).append(problem)
        return by_field

    def _parse_object(self, field: Field, texts: Mapping[str, str], problems: list[str]) -> dict[str, Any]:
        values: dict[str, Any] = {}
        for child in field.fields:
            if child.fields:
                if nested := self._parse_object(child, texts, problems):
                    values[child.label] = nested
            elif texts.get(child.name, "").strip():
                try:
                    values[child.label] = self._parse_value(child, texts[child.name])
                except ValueError as error:
                    problems.append(f"{child.name[1:]}: {error}")
        return values

    def _parse_value(self, field: Field, text: str) -> Any:
        """Parse a field's input. Raises ValueError for invalid JSON.

        A value of the wrong type is returned unchanged, because the event parser gives a better error
        message.
        """
        if field.choices or field.types == {"string"}:
            return field.choices.get(text, text)
        try:
            value = self.loads(text)
        except ValueError:
            if _JSON_PREFIXES.get(text.lstrip()[0]) in field.types or not field.types & {
                "string",
                "integer",
                "number",
            }:
                raise
            return text
        return value if "string" not in field.types or _json_type(value) in field.types else text

    def _format_fields(self, field: Field, data: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        for child in field.fields:
            value = data.get(child.label)
            if child.fields and isinstance(value, dict):
                yield from self._format_fields(child, value)
            elif child.choices:
                yield from ((child.name, text) for text, choice in child.choices.items() if choice == value)
            elif child.label in data:
                yield child.name, self._format_field(child, value)

    def _format_field(self, field: Field, value: Any) -> str:
        if isinstance(value, str) and value.strip():
            try:
                if self._parse_value(field, value) == value:
                    return value
            except ValueError:
                pass
        return json.dumps(value, ensure_ascii=False, indent=2 if isinstance(value, dict | list) else None)


def _json_type(value: Any) -> str:
    names = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}
    return names.get(type(value), "null")


def _canonical(value: Any) -> str:
    """Return a canonical string for a value, because Python treats 1 and True as equal."""
    return json.dumps(value, sort_keys=True)


def _normalize_path(path: str) -> str:
    """Normalize a path, because a field name can have several spellings."""
    return path.replace("_", "").lower()


def _ancestors(path: str) -> Iterator[str]:
    while path:
        yield path
        path = path.rpartition(".")[0]
