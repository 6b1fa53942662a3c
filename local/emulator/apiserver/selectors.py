"""Label and field selectors: parsed once into a predicate over objects."""

import re
from collections.abc import Callable

from local.emulator.apiserver.errors import bad_request
from local.emulator.objects import Json, at

Match = Callable[[Json], bool]

_KEY = r"(?P<key>[^\s!=,()]+)"
_SET_BASED = re.compile(rf"{_KEY}\s+(?P<op>in|notin)\s*\((?P<values>[^)]*)\)")
_EQUALITY = re.compile(rf"{_KEY}\s*(?P<op>==|=|!=)\s*(?P<values>[^\s!=,()]*)")
_EXISTENCE = re.compile(rf"(?P<op>!?)\s*{_KEY}")
_COMMA = re.compile(r",(?![^(]*\))")
_FIELDS = re.compile(
    r"metadata\.(name|namespace)|spec\.(nodeName|restartPolicy|serviceAccountName)"
    r"|status\.(phase|podIP|successful)|involvedObject\.\w+|reason|type"
)
"""The fields that the real server can select by. Others are rejected, because they would match nothing."""


def compile_selectors(namespace: str | None, labels: str, fields: str) -> Match:
    """Return the predicate of a list or watch, as for `a=b,c in (d,e),!f`. Raises ApiError 400."""
    terms = [_label(term.strip()) for term in _COMMA.split(labels) if term.strip()]
    terms += [_field(term.strip()) for term in fields.split(",") if term.strip()]
    if namespace:
        terms.insert(0, lambda obj: obj["metadata"].get("namespace") == namespace)
    return lambda obj: all(term(obj) for term in terms)


def _label(term: str) -> Match:
    if match := _SET_BASED.fullmatch(term) or _EQUALITY.fullmatch(term):
        name, should_match = match["key"], match["op"] not in ("notin", "!=")
        values = {value.strip() for value in match["values"].split(",")}
        return lambda obj: (obj["metadata"].get("labels", {}).get(name) in values) is should_match
    if match := _EXISTENCE.fullmatch(term):
        name, should_match = match["key"], not match["op"]
        return lambda obj: (name in obj["metadata"].get("labels", {})) is should_match
    raise bad_request(f"unable to parse requirement: {term!r}")


def _field(term: str) -> Match:
    if not (match := _EQUALITY.fullmatch(term)) or not _FIELDS.fullmatch(match["key"]):
        raise bad_request(f"invalid field selector, or field label not supported: {term!r}")
    path, value, should_match = match["key"], match["values"], match["op"] != "!="
    path, default = ("status.succeeded", 0) if path == "status.successful" else (path, "")  # a field of Jobs
    return lambda obj: (str(at(obj, path, default)) == value) is should_match
