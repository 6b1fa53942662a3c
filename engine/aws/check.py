"""Checks a program's inputs, and adds defaults and generated names.

As with Pulumi's Terraform bridge, the checked inputs include `__defaults`, which lists the properties that
the provider filled in. A generated name is kept as long as it is listed there.
"""

import difflib
import hashlib
import json
from collections.abc import Iterator, Mapping
from typing import Any

from engine.aws.diff import DEFAULTS
from engine.aws.schema import Autoname, Json, Kind, Prop, ResourceType
from engine.provider import CheckFailure, CheckResult
from engine.state.urns import parse
from engine.values.model import UNKNOWN, Asset, ResourceReference, Secret, contains_unknown, unwrap

_TYPES: dict[Kind, type | tuple[type, ...]] = {
    Kind.STRING: str,
    Kind.BOOL: bool,
    Kind.INT: int,
    Kind.LIST: list,
    Kind.SET: list,
    Kind.MAP: dict,
    Kind.OBJECT: dict,
    Kind.ASSET: Asset,
}


def check_inputs(
    kind: ResourceType, *, urn: str, olds: Json, news: Json, seed: bytes, default_tags: Mapping[str, str]
) -> CheckResult:
    """Return the inputs with defaults, and their errors. `olds` are the old inputs."""
    provided = {name: value for name, value in news.items() if value is not None and name != DEFAULTS}
    inputs = {name: _convert(kind.props.get(name), value) for name, value in provided.items()}
    inputs = with_tags(kind, inputs, default_tags)
    failures = tuple(_failures(kind, inputs))
    if failures:
        return CheckResult(inputs=inputs, failures=failures)
    defaults = _defaults(kind, inputs, olds, urn, seed)
    failures = tuple(_check_lengths(kind, {**inputs, **defaults}))
    complete = {**inputs, **defaults, DEFAULTS: sorted(defaults)}
    return CheckResult(inputs=dict(sorted(complete.items())), failures=failures)


def with_tags(kind: ResourceType, inputs: Json, default_tags: Mapping[str, str]) -> Json:
    """Return the inputs with the provider's default tags added (pulumi-aws: provider/tags.go)."""
    tags = inputs.get("tags", {})
    if "tags" not in kind.props or not default_tags or tags is UNKNOWN:
        return inputs
    if isinstance(tags, Secret):
        return {**inputs, "tags": Secret({**default_tags, **tags.value})}
    return {**inputs, "tags": {**default_tags, **tags}} if isinstance(tags, dict) else inputs


def _convert(prop: Prop | None, value: Any) -> Any:
    """Return a value in the property's format: documents as text, references as ids, without nulls."""
    if isinstance(value, Secret):
        return Secret(_convert(prop, value.value))
    if isinstance(value, ResourceReference):
        return value.id
    if prop is None or value is UNKNOWN:
        return value
    if prop.kind is Kind.DOCUMENT and isinstance(value, dict):
        return UNKNOWN if contains_unknown(value) else _to_json(value)
    if isinstance(value, dict):
        fields = prop.fields
        return {key: _convert(fields.get(key), item) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        item = Prop(kind=Kind.OBJECT, fields=prop.fields) if prop.fields else Prop()
        return [_convert(item, entry) for entry in value if entry is not None]
    return value


def _to_json(value: Json) -> str:
    return json.dumps(unwrap(value), separators=(",", ":"))


def _failures(kind: ResourceType, inputs: Json) -> Iterator[CheckFailure]:
    for name, reason in kind.unsupported.items():
        if name in inputs:
            yield CheckFailure(name, f"{name} is not supported by the standalone engine; {reason}")
    inputs = {name: value for name, value in inputs.items() if name not in kind.unsupported}
    yield from _check_object(kind.props, inputs, "")
    for group in kind.exclusive:
        present = [name for name in group if name in inputs]
        if len(present) > 1:
            yield CheckFailure(present[1], f"{' and '.join(present)} are mutually exclusive; set only one")


def _check_object(props: Mapping[str, Prop], value: Json, path: str) -> Iterator[CheckFailure]:
    """Yield the errors of an object: missing, unknown and malformed properties."""
    for name, prop in props.items():
        if prop.required and name not in value:
            yield CheckFailure(path + name, f"{path + name} is required but missing")
    for name, item in value.items():
        declared = props.get(name)
        if declared is None or declared.output:
            yield CheckFailure(path + name, _unknown_property_message(props, name, path))
        else:
            yield from _check_value(declared, item, path + name)


def _unknown_property_message(props: Mapping[str, Prop], name: str, path: str) -> str:
    if name in props:
        return f"{path + name} is set by AWS and cannot be an input"
    allowed = [candidate for candidate, prop in props.items() if not prop.output]
    matches = difflib.get_close_matches(name, allowed, 1)
    hint = f"did you mean {matches[0]}?" if matches else f"allowed properties: {', '.join(sorted(allowed))}"
    return f"{path + name} is not a known property; {hint}"


def _check_value(prop: Prop, value: Any, path: str) -> Iterator[CheckFailure]:
    value = value.value if isinstance(value, Secret) else value
    if value is UNKNOWN:
        return
    if not _has_valid_type(prop, value):
        yield CheckFailure(path, f"{path} must be {prop.kind.value}, not {_describe(value)}")
    elif prop.choices and value not in prop.choices:
        yield CheckFailure(path, f"{path} is {value!r}; allowed values: {', '.join(prop.choices)}")
    elif prop.kind in (Kind.LIST, Kind.SET):
        item = Prop(kind=Kind.OBJECT, fields=prop.fields) if prop.fields else Prop()
        for index, entry in enumerate(value):
            yield from _check_value(item, entry, f"{path}[{index}]")
    elif prop.kind is Kind.OBJECT:
        yield from _check_object(prop.fields, value, f"{path}.")
    elif prop.kind is Kind.MAP:
        for key, entry in value.items():
            yield from _check_value(Prop(), entry, f'{path}["{key}"]')


def _has_valid_type(prop: Prop, value: Any) -> bool:
    if prop.kind is Kind.DOCUMENT:
        return isinstance(value, str) and _is_document(value)
    return isinstance(value, _TYPES[prop.kind]) and not (prop.kind is Kind.INT and isinstance(value, bool))


def _is_document(value: str) -> bool:
    try:
        return isinstance(json.loads(value), dict)
    except ValueError:
        return False


def _describe(value: Any) -> str:
    """Describe a rejected value without showing it, because it may be a misplaced secret."""
    return f"a value of type {type(value).__name__}" if not isinstance(value, str) else "this string"


def _defaults(kind: ResourceType, inputs: Json, olds: Json, urn: str, seed: bytes) -> Json:
    """Return the defaults and generated name for missing inputs."""
    result = {
        name: prop.default
        for name, prop in kind.props.items()
        if prop.default is not None and not prop.output and name not in inputs
    }
    auto = kind.autoname
    if auto and auto.property not in inputs and not any(name in inputs for name in auto.unless):
        was_generated = auto.property in olds.get(DEFAULTS, ())
        result[auto.property] = (
            olds[auto.property] if was_generated else _generate_name(auto, inputs, urn, seed)
        )
    return result


def _generate_name(auto: Autoname, inputs: Json, urn: str, seed: bytes) -> str:
    name = parse(urn).name
    if auto.digits:
        name += "-" + hashlib.sha256(seed + urn.encode()).hexdigest()[: auto.digits]
    return auto.form(name, unwrap(inputs))


def _check_lengths(kind: ResourceType, inputs: Json) -> Iterator[CheckFailure]:
    limits = {name: prop.length for name, prop in kind.props.items() if prop.length}
    if kind.autoname:
        limits[kind.autoname.property] = kind.autoname.length
    for name, limit in limits.items():
        value = unwrap(inputs.get(name))
        if isinstance(value, str) and len(value) > limit:
            reason = f"{name} is {value!r}, {len(value)} characters; at most {limit} are allowed"
            yield CheckFailure(name, f"{reason}; use a shorter {name}")
