"""Checks a program's inputs and adds names, namespaces and defaults in the API server's format.

The caller provides the scope of the kind and the default namespace.
"""

import hashlib
from typing import Any

from engine.kubernetes.objects.addressing import Identity
from engine.kubernetes.objects.diff import AUTONAMED, SERVER_METADATA
from engine.kubernetes.objects.kinds import name_of
from engine.kubernetes.objects.normalization import (
    encode_secret_data,
    floats_to_ints,
    with_dashed_schema_keys,
)
from engine.provider import CheckFailure, CheckResult
from engine.values.model import UNKNOWN, Secret, contains_secret, unwrap

Json = dict[str, Any]

MANAGED_BY = "app.kubernetes.io/managed-by"


def check_inputs(
    *,
    urn: str,
    identity: Identity,
    olds: Json,
    news: Json,
    seed: bytes,
    namespaced: bool,
    default_namespace: str,
) -> CheckResult:
    """Return the inputs with defaults, or their errors. `olds` are the old inputs."""
    inputs: Json = floats_to_ints(news)
    inputs.setdefault("apiVersion", identity.api_version)
    inputs.setdefault("kind", identity.kind)
    if (identity.api_version, identity.kind) == ("v1", "Secret"):
        inputs = with_secret_data(inputs)
    if identity.kind == "CustomResourceDefinition":
        inputs = with_dashed_schema_keys(inputs)
    raw_metadata = inputs.get("metadata") or {}
    metadata: Any = raw_metadata.value if isinstance(raw_metadata, Secret) else raw_metadata
    if metadata is UNKNOWN:
        return CheckResult(inputs=inputs)
    if failure := _name_failure(metadata, identity):
        return CheckResult(inputs=inputs, failures=(failure,))
    metadata = {key: value for key, value in metadata.items() if key not in SERVER_METADATA}
    metadata = _with_name(metadata, _mapping(olds.get("metadata")), urn, seed)
    metadata = _with_managed_by_label(metadata, _mapping(olds.get("metadata")))
    metadata = _with_namespace(metadata, namespaced, default_namespace)
    inputs["metadata"] = Secret(metadata) if isinstance(raw_metadata, Secret) else metadata
    return CheckResult(inputs=dict(sorted(inputs.items())))


def _name_failure(metadata: Json, identity: Identity) -> CheckFailure | None:
    if metadata.get("generateName"):
        reason = "it does not work with server-side apply; remove name and generateName to get a unique name"
        return CheckFailure("metadata.generateName", reason)
    if identity.patch and not metadata.get("name"):
        reason = f"a {identity.kind}Patch must have the name of the {identity.kind} to patch"
        return CheckFailure("metadata.name", reason)
    return None


def with_secret_data(inputs: Json) -> Json:
    """Return a Secret's inputs with stringData converted to data, and both marked as secret."""
    plain: Json = {key: unwrap(inputs[key]) for key in ("data", "stringData") if key in inputs}
    result = encode_secret_data({**inputs, **plain})
    return {key: Secret(value) if key in ("data", "stringData") else value for key, value in result.items()}


def mark_secrets_like(value: Any, template: Any) -> Any:
    """Return `value` with Secret wrappers in the same places as `template`.

    A list that contains a secret becomes secret as a whole.
    """
    if isinstance(template, Secret):
        return value if isinstance(value, Secret) else Secret(value)
    if isinstance(value, dict) and isinstance(template, dict):
        return {key: mark_secrets_like(item, template.get(key)) for key, item in value.items()}
    if isinstance(value, list) and isinstance(template, list) and contains_secret(template):
        return Secret(value)
    return value


def _with_name(metadata: Json, old: Json, urn: str, seed: bytes) -> Json:
    """Add a missing name: the old generated one, or the resource's name with 8 hex digits of the seed."""
    if metadata.get("name") is not None:
        return metadata
    name = old.get("name") if _annotations(old).get(AUTONAMED) == "true" else None
    digits = hashlib.sha256(seed + urn.encode()).hexdigest()[:8]
    result = {**metadata, "name": name or f"{name_of(urn)}-{digits}"}
    annotations = metadata.get("annotations") or {}
    if isinstance(annotations, dict):
        result["annotations"] = {**annotations, AUTONAMED: "true"}
    return result


def _with_managed_by_label(metadata: Json, old: Json) -> Json:
    """Keep the label that older versions of Pulumi's provider added."""
    managed_by, labels = _mapping(old.get("labels")).get(MANAGED_BY), metadata.get("labels") or {}
    if managed_by != "pulumi" or not isinstance(labels, dict) or MANAGED_BY in labels:
        return metadata
    return {**metadata, "labels": {**labels, MANAGED_BY: managed_by}}


def _with_namespace(metadata: Json, namespaced: bool, default_namespace: str) -> Json:
    if not namespaced or metadata.get("namespace"):
        return metadata
    return {**metadata, "namespace": default_namespace}


def _annotations(metadata: Json) -> Json:
    return _mapping(metadata.get("annotations"))


def _mapping(value: Any) -> Json:
    """Return a plain map for one that may be secret, unknown or missing."""
    plain = unwrap(value)
    return plain if isinstance(plain, dict) else {}
