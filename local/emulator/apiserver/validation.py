"""Validates objects and rejects changes to immutable fields.

It is deliberately incomplete. It has the rules that the platform's own objects could break, and those that
the emulator's controllers rely on.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from kn_common import quantities
from local.emulator.apiserver import kinds, schemas
from local.emulator.apiserver.errors import ApiError, Cause, bad_request, invalid
from local.emulator.apiserver.kinds import Kind
from local.emulator.apiserver.schemas import Schema
from local.emulator.objects import Json, at, iter_matches

Causes = Iterator[Cause]
Form = tuple[str, int, str]
"""A string's pattern, its maximum length, and a description of the allowed characters."""

_PART, _WORD = "[a-z0-9]([-a-z0-9]*[a-z0-9])?", "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_LABEL: Form = (_PART, 63, "a-z, 0-9 or '-', starting and ending with an alphanumeric character")
_SUBDOMAIN: Form = (
    rf"{_PART}(\.{_PART})*",
    253,
    "a-z, 0-9, '-' or '.', starting and ending with an alphanumeric character",
)
_HOST: Form = (
    f"(?=[a-z]){_PART}",
    63,
    "a-z, 0-9 or '-', starting with a letter and ending with an alphanumeric character",
)
_SEGMENT: Form = (r"(?!\.\.?$)[^/%]+", 253, "any character except '/' and '%'")
_LABEL_VALUE: Form = (
    f"({_WORD})?",
    63,
    "letters, digits, '-', '_' or '.', starting and ending with an alphanumeric character",
)
_LABEL_KEY: Form = (
    f"({_SUBDOMAIN[0]}/)?{_WORD}",
    317,
    f"an optional 'domain/' prefix, then at most 63 {_LABEL_VALUE[2]}",
)
_DATA_KEY: Form = (r"(?!\.\.?$)[-._a-zA-Z0-9]+", 253, "letters, digits, '-', '_' and '.'")
_NAMES = {
    kinds.NAMESPACE: _LABEL,
    **dict.fromkeys([kinds.SERVICE, kinds.KSERVICE], _HOST),
    **dict.fromkeys([kinds.ROLE, kinds.ROLEBINDING, kinds.CLUSTERROLE, kinds.CLUSTERROLEBINDING], _SEGMENT),
}
_MAX_ANNOTATIONS_BYTES, _MAX_DATA_BYTES = 256 << 10, 1 << 20

_POD_SPECS = {kinds.POD: "spec", kinds.JOB: "spec.template.spec", kinds.DEPLOYMENT: "spec.template.spec"}
_REVISION_SPECS = {kinds.KSERVICE: "spec.template.spec", kinds.REVISION: "spec"}
_BURST_CAPACITY = "autoscaling.knative.dev/target-burst-capacity"
_ROLES = {kinds.ROLEBINDING: ("ClusterRole", "Role"), kinds.CLUSTERROLEBINDING: ("ClusterRole",)}
"""The kinds that a binding may refer to.

`rbac` relies on this: it treats anything but a Role as a ClusterRole.
"""
_IMMUTABLE = {
    kinds.POD: ("spec.containers", "spec.initContainers", "spec.volumes", "spec.restartPolicy"),
    kinds.JOB: ("spec.completions", "spec.selector", "spec.template", "spec.completionMode"),
    kinds.DEPLOYMENT: ("spec.selector",),
    kinds.SECRET: ("type",),
    kinds.ROLEBINDING: ("roleRef",),
    kinds.CLUSTERROLEBINDING: ("roleRef",),
}


def validate(kind: Kind, obj: Json, live: Json | None = None) -> None:
    """Raise ApiError 422 with all errors of a new or changed object, or 400 where a webhook would."""
    causes = [*_check_metadata(kind, obj["metadata"]), *(_check_immutable(kind, live, obj) if live else ())]
    written = {name: obj[name] for name in (["metadata"] if kind.custom else obj) if name != "status"}
    causes += _check_required(schemas.root(kind), written, "")
    _emulate_webhooks(kind, obj, live)
    if kind in _POD_SPECS:
        causes += _check_pod(kind, at(obj, _POD_SPECS[kind], {}), _POD_SPECS[kind])
    if kind in (kinds.CONFIGMAP, kinds.SECRET):
        causes += _check_data(obj)
    if kind in _ROLES and (role := at(obj, "roleRef.kind", "")) not in _ROLES[kind]:
        text = f'Unsupported value: "{role}": supported values: {", ".join(_ROLES[kind])}'
        causes.append(Cause("FieldValueNotSupported", text, "roleRef.kind"))
    if causes:
        raise invalid(kind, obj["metadata"].get("name", ""), causes)


def _check_metadata(kind: Kind, metadata: Json) -> Causes:
    if metadata.get("name"):
        yield from _check_format("metadata.name", metadata["name"], _NAMES.get(kind, _SUBDOMAIN))
    else:
        yield _required("metadata.name", ": name or generateName is required")
    for name, value in metadata.get("labels", {}).items():
        yield from _check_format("metadata.labels", name, _LABEL_KEY)
        yield from _check_format("metadata.labels", value, _LABEL_VALUE)
    annotations = metadata.get("annotations", {})
    for name in annotations:
        yield from _check_format("metadata.annotations", name.lower(), _LABEL_KEY)
    if sum(len(name) + len(value) for name, value in annotations.items()) > _MAX_ANNOTATIONS_BYTES:
        yield _too_long("metadata.annotations", _MAX_ANNOTATIONS_BYTES)


def _check_required(schema: Schema, value: Any, path: str) -> Causes:
    """Yield a cause for each missing required string or number."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _check_required(schemas.item(schema), item, f"{path}[{index}]")
    elif isinstance(value, dict) and "properties" in schema:
        for name in schema.get("required", ()):
            if (
                path
                and name not in value
                and schemas.field(schema, name).get("type") not in ("array", "object")
            ):
                yield _required(f"{path[1:]}.{name}")
        for name, inner in value.items():
            yield from _check_required(schemas.field(schema, name), inner, f"{path}.{name}")


def _check_pod(kind: Kind, spec: Json, path: str) -> Causes:
    if not spec.get("containers"):
        yield _required(f"{path}.containers")
    if kind is kinds.JOB and spec.get("restartPolicy") not in ("OnFailure", "Never"):
        yield _required(f"{path}.restartPolicy", ': valid values: "OnFailure", "Never"')
    for group in ("volumes", "initContainers|containers"):
        seen = set()
        for field, name in iter_matches(spec, f"{group}.*.name", path):
            yield from _check_format(field, name, _LABEL)
            if name in seen:
                yield Cause("FieldValueDuplicate", f'Duplicate value: "{name}"', field)
            seen.add(name)
    volumes = {name for _, name in iter_matches(spec, "volumes.*.name")}
    for field, container in iter_matches(spec, "initContainers|containers.*", path):
        yield from _check_container(container, field, volumes)


def _check_container(container: Json, path: str, volumes: set[str]) -> Causes:
    if not container.get("image"):
        yield _required(f"{path}.image")
    for field, name in iter_matches(container, "volumeMounts.*.name", path):
        if name not in volumes:
            yield Cause("FieldValueNotFound", f'Not found: "{name}"', field)
    for field, port in iter_matches(container, "ports.*.containerPort", path):
        if not 1 <= port <= 65535:
            yield _invalid_value(field, port, "must be between 1 and 65535, inclusive")
    for name, request in at(container, "resources.requests", {}).items():
        limit = at(container, "resources.limits", {}).get(name, request)
        if quantities.number(request) > quantities.number(limit):
            text = f"must be less than or equal to {name} limit of {limit}"
            yield _invalid_value(f"{path}.resources.requests", request, text)


def _check_data(obj: Json) -> Causes:
    size = 0
    for field, entries in iter_matches(obj, "data|binaryData"):
        is_base64 = field == "binaryData" or obj["kind"] == "Secret"
        for name, value in entries.items():
            yield from _check_format(f"{field}[{name}]", name, _DATA_KEY)
            size += len(value.rstrip("=")) * 3 // 4 if is_base64 else len(value.encode())
    if size > _MAX_DATA_BYTES:
        yield _too_long("data", _MAX_DATA_BYTES)


def _check_immutable(kind: Kind, live: Json, obj: Json) -> Causes:
    for path in _IMMUTABLE.get(kind, ()):
        old, new = at(live, path), at(obj, path)
        if path == "spec.containers":
            old, new = ([container | {"image": ""} for container in each or ()] for each in (old, new))
        if old != new:
            yield _invalid_value(path, at(obj, path), "field is immutable")
    for path in ("data", "binaryData", "immutable") if live.get("immutable") else ():
        if live.get(path) != obj.get(path):
            yield Cause("FieldValueForbidden", "Forbidden: field is immutable when `immutable` is set", path)


def _emulate_webhooks(kind: Kind, obj: Json, live: Json | None) -> None:
    if path := _REVISION_SPECS.get(kind):
        containers = at(obj, f"{path}.containers")
        if not containers or not all(container.get("image") for container in containers):
            raise _denied(kind, f"missing field(s): {path}.containers, each with an image")
        for problem in _check_revision(at(obj, path.removesuffix(".spec")) if "." in path else obj):
            raise _denied(kind, problem)
    if kind is kinds.TRIGGER and not (at(obj, "spec.subscriber.ref") or at(obj, "spec.subscriber.uri")):
        raise _denied(kind, "expected at least one, got none: spec.subscriber.ref, spec.subscriber.uri")
    if kind is kinds.TRIGGER and live and at(live, "spec.broker") != at(obj, "spec.broker"):
        raise _denied(kind, "Immutable fields changed: spec.broker")


def _check_revision(revision: Json) -> Iterator[str]:
    """Yield what Knative rejects in the readiness probes and the burst capacity of a revision or template."""
    for path, probe in iter_matches(revision, "spec.containers.*.readinessProbe"):
        for name in ("periodSeconds", "failureThreshold", "timeoutSeconds"):
            if probe.get(name, 0) < 0:
                yield f"{probe[name]} is out of bounds: {path}.{name}"
            if probe.get(name) and not probe.get("periodSeconds"):
                yield f"{name} is disallowed when periodSeconds is zero: {path}.{name}"
    capacity = at(revision, "metadata.annotations", {}).get(_BURST_CAPACITY, "0")
    if not re.fullmatch(r"-1|\d+(\.\d+)?", capacity):
        yield f"invalid value: {capacity}: metadata.annotations.{_BURST_CAPACITY}"


def _denied(kind: Kind, message: str) -> ApiError:
    webhook = f"validation.webhook.{kind.group}"
    return bad_request(f'admission webhook "{webhook}" denied the request: validation failed: {message}')


def _check_format(field: str, value: str, form: Form) -> Causes:
    pattern, max_length, description = form
    if len(value) > max_length or not re.fullmatch(pattern, value):
        yield _invalid_value(
            field, value, f"must be no more than {max_length} characters and consist of {description}"
        )


def _required(field: str, detail: str = "") -> Cause:
    return Cause("FieldValueRequired", f"Required value{detail}", field)


def _invalid_value(field: str, value: Any, detail: str) -> Cause:
    return Cause(
        "FieldValueInvalid", f"Invalid value: {json.dumps(value, ensure_ascii=False)}: {detail}", field
    )


def _too_long(field: str, limit: int) -> Cause:
    return Cause("FieldValueTooLong", f"Too long: may not be more than {limit} bytes", field)
