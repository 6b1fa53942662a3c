"""Converts outputs to inputs, for refreshes and imports."""

from typing import Any

from engine.aws.diff import DEFAULTS, canonical, is_same
from engine.aws.schema import Json, Kind, Prop, ResourceType
from engine.values.model import Secret, unwrap


def refreshed_inputs(kind: ResourceType, inputs: Json, outputs: Json) -> Json:
    """Return recorded inputs with changed values. Equivalent values keep their text and secrecy."""
    return {
        name: _refresh_value(kind.props[name], value, outputs.get(name)) if name in kind.props else value
        for name, value in inputs.items()
        if name not in kind.props or _should_keep(kind.props[name], unwrap(value), outputs.get(name))
    }


def imported_inputs(kind: ResourceType, outputs: Json) -> Json:
    """Return the inputs for an imported resource, without defaults and empty values."""
    inputs = {
        name: _to_input(prop, outputs[name])
        for name, prop in kind.props.items()
        if not prop.output and name in outputs and name != "region"
        if canonical(prop, outputs[name]) not in (None, prop.default)
    }
    return {**inputs, DEFAULTS: []}


def _should_keep(prop: Prop, before: Any, live: Any) -> bool:
    """Return whether to keep a recorded input.

    It is kept if it still exists, is never returned by the service, or is empty.
    """
    return prop.local or live is not None or is_same(prop, live, before)


def _refresh_value(prop: Prop, before: Any, live: Any) -> Any:
    if live is None or is_same(prop, live, unwrap(before)):
        return before
    current = _to_input(prop, live)
    return Secret(current) if isinstance(before, Secret) else current


def _to_input(prop: Prop, value: Any) -> Any:
    """Return an output as input, without empty members and those that only the service sets."""
    if isinstance(value, Secret):
        return Secret(_to_input(prop, value.value))
    if prop.kind is Kind.OBJECT and isinstance(value, dict):
        inner = {
            name: _to_input(item, value.get(name)) for name, item in prop.fields.items() if not item.output
        }
        return {name: item for name, item in inner.items() if item not in (None, "", [], {})}
    if isinstance(value, list) and prop.fields:
        item = Prop(kind=Kind.OBJECT, fields=prop.fields)
        return [_to_input(item, entry) for entry in value]
    return value
