"""Validation of whole objects: metadata, required fields, rules of each kind, and immutable fields.

It is incomplete on purpose: it checks the fields that this project's manifests use, with the real server's
messages.
"""

from typing import Any

from emulator.apiserver import kinds
from emulator.apiserver.errors import Cause
from emulator.apiserver.kinds import Kind
from emulator.apiserver.objects import Object
from emulator.apiserver.schemas.types import ListType, MapType, Scalar, Struct, Type
from emulator.apiserver.validation.immutable import frozen_causes
from emulator.apiserver.validation.kind_rules import rule_causes
from emulator.apiserver.validation.values import (
    dns_label,
    dns_label_1035,
    dns_subdomain,
    label_value,
    path_segment,
    qualified_name,
    required,
    too_long,
)

MAX_ANNOTATIONS_BYTES = 256 * 1024
NAME_RULES = {
    kinds.NAMESPACE: dns_label,
    kinds.SERVICE: dns_label_1035,
    kinds.KSERVICE: dns_label_1035,
    kinds.ROLE: path_segment,
    kinds.ROLEBINDING: path_segment,
    kinds.CLUSTERROLE: path_segment,
    kinds.CLUSTERROLEBINDING: path_segment,
}
"""The check of names by kind. All other kinds use DNS subdomains."""

SKIPPED = frozenset({"status", "metadata", "apiVersion", "kind"})


def validate_create(kind: Kind, obj: Object, type_: Struct) -> list[Cause]:
    """Return all errors of a new object. Raises ApiError 400 for errors that a webhook reports."""
    return [*metadata_causes(kind, obj), *required_causes(kind, type_, obj), *rule_causes(kind, obj)]


def validate_update(kind: Kind, live: Object, obj: Object, type_: Struct, subresource: str) -> list[Cause]:
    """Return all errors of a changed object."""
    causes = metadata_causes(kind, obj)
    if subresource:
        return causes
    if obj.get("spec") is not live.get("spec") or not kind.status:
        causes += [*required_causes(kind, type_, obj), *rule_causes(kind, obj)]
    return causes + frozen_causes(kind, live, obj)


def metadata_causes(kind: Kind, obj: Object) -> list[Cause]:
    """Return the errors in an object's metadata."""
    metadata = obj["metadata"]
    name = metadata.get("name")
    if not name:
        return [required("metadata.name", "name or generateName is required")]
    causes = NAME_RULES.get(kind, dns_subdomain)("metadata.name", name)
    for key, value in (metadata.get("labels") or {}).items():
        causes += qualified_name("metadata.labels", key)
        causes += label_value("metadata.labels", value)
    annotations = metadata.get("annotations") or {}
    for key in annotations:
        causes += qualified_name("metadata.annotations", key.lower())
    if sum(len(key) + len(value) for key, value in annotations.items()) > MAX_ANNOTATIONS_BYTES:
        causes.append(too_long("metadata.annotations", MAX_ANNOTATIONS_BYTES))
    for index, reference in enumerate(metadata.get("ownerReferences") or ()):
        causes += _reference_causes(f"metadata.ownerReferences[{index}]", reference)
    return causes


def _reference_causes(path: str, reference: Object) -> list[Cause]:
    texts = {
        "apiVersion": "version must not be empty",
        "kind": "must not be empty",
        "name": "must not be empty",
        "uid": "must not be empty",
    }
    return [required(f"{path}.{field}", text) for field, text in texts.items() if not reference.get(field)]


def required_causes(kind: Kind, type_: Struct, obj: Object) -> list[Cause]:
    """Return an error for every missing required scalar outside status and metadata."""
    causes: list[Cause] = []
    if kind.custom:
        return causes
    for key, value in obj.items():
        if key not in SKIPPED and key in type_.types:
            _walk(type_.types[key], value, key, causes)
    return causes


def _walk(type_: Type, value: Any, path: str, causes: list[Cause]) -> None:
    if isinstance(type_, Struct) and isinstance(value, dict):
        types = type_.types
        causes += [
            required(f"{path}.{key}")
            for key in type_.needed
            if key not in value and isinstance(types[key], Scalar)
        ]
        for key, item in value.items():
            known = types.get(key)
            if known is not None and not isinstance(known, Scalar):
                _walk(known, item, f"{path}.{key}", causes)
    elif isinstance(type_, ListType) and isinstance(value, list) and isinstance(type_.item, Struct):
        for index, item in enumerate(value):
            _walk(type_.item, item, f"{path}[{index}]", causes)
    elif isinstance(type_, MapType) and isinstance(value, dict) and isinstance(type_.item, Struct):
        for key, item in value.items():
            _walk(type_.item, item, f"{path}[{key}]", causes)
