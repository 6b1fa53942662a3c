"""Finds the function that an event is about, in its data or in its source and subject.

The Notifi types have `third_party_id` and `parser_id` in their data. The newer types call them `namespace`
and `name`, and often have them only in subject or source. The data takes precedence, because senders of the
Notifi types put only the parser ID into `subject`. An invalid ID is rejected rather than sanitized, because
two functions could otherwise collide.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from automation.events.field_readers import Fields
from automation.events.model import EventMeta, FunctionId
from automation.events.string_formats import Syntax
from automation.events.types import NOTIFI_TYPE_PREFIX
from components import naming
from components.naming import stages

_NEWER_SOURCE: Final = re.compile(r"io\.knative\.lambda/[^/]+/([^/]+)/([^/]+)")
_PARSER_SOURCE: Final = re.compile(r"network\.notifi\.parsers\.([^.]+)\.(.+)")
_NOTIFI_SOURCE: Final = re.compile(r"network\.notifi\.(.+)")
_START_EVENT: Final = f"{NOTIFI_TYPE_PREFIX}parser.start"

TENANT_ATTRIBUTE: Final = "thirdpartyid"
"""Extension attribute that names an event's tenant if its source does not."""
LABEL: Final = r"[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?"
"""Pattern of Kubernetes label values."""
NAME: Final = Syntax(
    "1 to 63 letters, digits, '.', '-' and '_', starting and ending with a letter or digit, without '..'",
    lambda text: re.fullmatch(LABEL, text) is not None and ".." not in text,
)


def _is_tenant_id(text: str) -> bool:
    tenant, stage = stages.split_tenant(text)
    is_valid_stage = stages.is_stage(stage) and stage != stages.PRODUCTION and naming.is_label_value(text)
    return NAME.accepts(tenant) and (tenant == text or is_valid_stage)


def _is_scope(text: str) -> bool:
    has_wildcard = stages.SEPARATOR in text and text.endswith(stages.WILDCARD)
    return _is_tenant_id(f"{text[:-1]}0" if has_wildcard else text)


def is_function_id(tenant_id: str, name: str) -> bool:
    """Return whether two strings are the valid IDs of a function."""
    return TENANT_ID.accepts(tenant_id) and NAME.accepts(name)


TENANT_ID: Final = Syntax(f"{NAME.allowed}; or TENANT..STAGE for a stage", _is_tenant_id)
SCOPE: Final = Syntax(f"{TENANT_ID.allowed}, or TENANT..PREFIX* for several", _is_scope)
"""The tenant IDs that a token may access. See `stages.includes`."""
_PAIR: Final = Syntax(
    f"a function name or `tenant/function`, where each name has {NAME.allowed}",
    lambda text: is_function_id(*text.split("/", 1)) if "/" in text else NAME.accepts(text),
)
_NAMESPACE: Final = Syntax(
    f"the tenant ({NAME.allowed}); alternatively, set data.third_party_id or the subject `tenant/function`",
    TENANT_ID.accepts,
)
_PARSER: Final = Syntax(
    f"the function name ({NAME.allowed}); alternatively, set data.parser_id or the subject `tenant/function`",
    NAME.accepts,
)


def from_ids(meta: EventMeta, fields: Fields) -> FunctionId:
    """Read the two ids that the Notifi types require in their data."""
    return FunctionId(
        third_party_id=fields.required("third_party_id", "organization_id", syntax=TENANT_ID),
        parser_id=fields.required("parser_id", syntax=NAME),
    )


def from_name(meta: EventMeta, fields: Fields, field: str = "name") -> FunctionId:
    """Read `namespace` and `name` of the newer types as tenant and function.

    `third_party_id` and `parser_id` take precedence. `name` may also be `tenant/function`. Missing IDs are
    taken from subject or source. `field` is the key that holds the name.
    """
    name, namespace = fields.text(field, syntax=_PAIR), fields.text("namespace", syntax=TENANT_ID)
    if fields.has("third_party_id", "organization_id", "parser_id"):
        return from_ids(meta, fields)
    tenant, function_name = from_envelope(meta)
    if name and "/" in name:
        namespace, _, name = name.partition("/")
    return FunctionId(
        third_party_id=namespace or _fallback_value(fields, "namespace", tenant, _NAMESPACE),
        parser_id=name or _fallback_value(fields, field, function_name, _PARSER),
    )


def _fallback_value(fields: Fields, name: str, envelope: str | None, syntax: Syntax) -> str:
    """Return the envelope's value for a missing field, or "" if the field was present but invalid."""
    return "" if fields.has(name) else Fields({name: envelope}, fields.problems).required(name, syntax=syntax)


def if_named(meta: EventMeta, fields: Fields) -> FunctionId | None:
    """Return the function that a notice names in its data or its envelope, or None."""
    tenant, function_name = from_envelope(meta)
    names = (
        fields.text("third_party_id", "organization_id", syntax=TENANT_ID) or tenant or "",
        fields.text("parser_id", syntax=NAME) or function_name or "",
    )
    return FunctionId(*names) if is_function_id(*names) else None


def tenant_of(attributes: Mapping[str, Any]) -> str:
    """Return an event's tenant from `thirdpartyid` or its source. Empty if it has none."""
    explicit, source = attributes.get(TENANT_ATTRIBUTE), str(attributes.get("source", ""))
    if explicit:
        return str(explicit)
    match = _NEWER_SOURCE.fullmatch(source)
    # A start event's source ends with the whole ID, so that of `parsers.shop.x` does not belong to `shop`.
    if attributes.get("type") != _START_EVENT:
        match = match or _PARSER_SOURCE.fullmatch(source)
    match = match or _NOTIFI_SOURCE.fullmatch(source)
    return match[1] if match else ""


def from_envelope(meta: EventMeta) -> tuple[str | None, str | None]:
    """Return the unvalidated tenant and function from source and subject. A missing ID is None."""
    subject = meta.subject
    if subject and subject.count("/") == 1:
        tenant, _, function_name = subject.partition("/")
        return tenant, function_name
    pair = _NEWER_SOURCE.fullmatch(meta.source) or _PARSER_SOURCE.fullmatch(meta.source)
    if pair:
        return pair[1], pair[2]
    notifi = _NOTIFI_SOURCE.fullmatch(meta.source)
    return notifi and notifi[1], subject
