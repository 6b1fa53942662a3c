"""Converts properties to API parameters and back, using the tables in `schema`.

API names are the capitalised property names, unless the schema overrides the name.
"""

import datetime
from collections.abc import Iterable, Mapping
from typing import Any

from engine.aws.schema import Json, Kind, Prop


def to_api(props: Mapping[str, Prop], value: Json) -> Json:
    """Return an object as API parameters, without missing values."""
    return {
        _api_name(name, prop): _to_api(prop, value[name])
        for name, prop in props.items()
        if not prop.output and value.get(name) is not None
    }


def from_api(props: Mapping[str, Prop], response: Mapping[str, Any]) -> Json:
    """Return an API response as an object, without missing values."""
    return {
        name: _from_api(prop, response[_api_name(name, prop)])
        for name, prop in props.items()
        if response.get(_api_name(name, prop)) is not None
    }


def tags_to_list(tags: Mapping[str, str], key: str = "Key", value: str = "Value") -> list[dict[str, str]]:
    """Return tags as a list of pairs, as most APIs expect them."""
    return [{key: name, value: text} for name, text in tags.items()]


def tags_from_list(
    tags: Iterable[Mapping[str, str]], key: str = "Key", value: str = "Value"
) -> dict[str, str]:
    """Return tags as a map, by name."""
    return dict(sorted((tag[key], tag[value]) for tag in tags))


def format_time(value: datetime.datetime) -> str:
    """Return a time in Terraform's format: RFC 3339 in UTC, without fractional seconds."""
    return value.astimezone(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def omit_empty(**parameters: Any) -> Json:
    """Return the parameters that are not missing or empty. False and 0 are kept."""
    return {
        name: value for name, value in parameters.items() if value is not None and value not in ("", [], {})
    }


def _to_api(prop: Prop, value: Any) -> Any:
    if isinstance(value, list) and prop.fields:
        return [to_api(prop.fields, item) for item in value]
    if isinstance(value, dict):
        return to_api(prop.fields, value) if prop.fields else tags_to_list(value)
    return value


def _from_api(prop: Prop, value: Any) -> Any:
    if isinstance(value, list) and prop.kind is Kind.MAP:
        return tags_from_list(value)
    if isinstance(value, list) and prop.fields:
        return [from_api(prop.fields, item) for item in value]
    if isinstance(value, dict) and prop.fields:
        return from_api(prop.fields, value)
    return format_time(value) if isinstance(value, datetime.datetime) else value


def _api_name(name: str, prop: Prop) -> str:
    return prop.api or name[:1].upper() + name[1:]
