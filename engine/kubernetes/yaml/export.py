"""Converts a recorded deployment to manifests for a Git repository.

Each object has one file with a stable name. The files are in an order that `kubectl apply -f` accepts: first
CRDs and namespaces, last admission rules. The engine's own annotations are omitted. Encrypted values are
never written; to export secrets, the caller passes a deployment with plain-text ones.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import quote

from engine.kubernetes.objects.addressing import Identity
from engine.kubernetes.objects.diff import SERVER_METADATA
from engine.kubernetes.objects.normalization import floats_to_ints, with_dashed_schema_keys
from engine.kubernetes.yaml.ordering import Key
from engine.kubernetes.yaml.secret_store import SecretStore, external_secret
from engine.kubernetes.yaml.writer import dump
from engine.state import urns
from engine.state.encryption import map_secrets
from engine.values.signatures import SECRET, SIGNATURE, UNKNOWN_TEXTS

Json = dict[str, Any]

KUSTOMIZATION: Final = "kustomization.yaml"
HEADER: Final = "# Exported from the stack {stack}. To change this folder, edit the stack's program.\n"
"""First line of exported kustomizations. `exported_entries` recognizes them by it."""

_ENGINE_ANNOTATION_PREFIX: Final = "pulumi.com/"
_PRESERVED_ANNOTATION: Final = "pulumi.com/deletionPropagationPolicy"
"""An annotation that is kept.

Without it, a stack that takes over the object later would have to update it.
"""
_MAX_FILE_NAME: Final = 200
"""Maximum file name length in characters. Most file systems allow 255 bytes."""

_CRD_KINDS: Final = ("CustomResourceDefinition",)
_NAMESPACE_KINDS: Final = ("Namespace",)
_PREREQUISITES: Final = frozenset(
    {
        *("ClusterRole", "ClusterRoleBinding", "ConfigMap", "ExternalSecret", "LimitRange", "NetworkPolicy"),
        *("PersistentVolume", "PersistentVolumeClaim", "PriorityClass", "ResourceQuota", "Role"),
        *("RoleBinding", "Secret", "ServiceAccount", "StorageClass"),
    }
)
"""Kinds that workloads refer to or are limited by."""
_LAST_STAGE_KINDS: Final = re.compile(r".*(AdmissionPolicyBinding|WebhookConfiguration)|APIService")


class ExportError(Exception):
    """The deployment cannot be exported. The message has the reason and a remedy."""


@dataclass(frozen=True, kw_only=True)
class Export:
    """An exported deployment."""

    files: Mapping[str, str]
    """File contents by name, in apply order, with the kustomization last. Empty if there are no objects."""
    left_out: tuple[str, ...]
    """Descriptions of the omitted resources, with reasons."""


def export(deployment: Json, *, stack: str, store: SecretStore | None = None, plain: bool = False) -> Export:
    """Return the manifests of a deployment (the member `deployment` of `pulumi stack export`).

    Without `plain`, a Secret with data becomes an ExternalSecret of `store` or is omitted, and other objects
    with secrets are omitted. With `plain`, the deployment's secrets must be in plain text and are written.
    Raises ExportError.
    """
    left_out: list[str] = []
    objects: dict[Key, Json] = {}
    for raw in _objects(deployment, left_out):
        document = _document(raw, plain)
        if (
            store
            and not plain
            and _is_secret_with_data(document)
            and not any(_special_markers(document["metadata"]))
        ):
            document = external_secret(document, store)
        if reason := _export_problem(document, plain):
            left_out.append(f"{_describe_object(document)}: {reason}")
        elif objects.setdefault(key := Key.of(document), document) is not document:
            raise ExportError(
                f"the stack {stack} contains {key} twice, possibly for two clusters. A folder can contain "
                "it only once; use one stack per cluster"
            )
    files = {file_name(document): dump(document) for document in objects.values()}
    ordered, left_out = dict(sorted(files.items())), sorted(left_out)
    if not ordered:
        return Export(files={}, left_out=tuple(left_out))
    return Export(
        files={**ordered, KUSTOMIZATION: kustomization(list(ordered), stack, left_out)},
        left_out=tuple(left_out),
    )


def file_name(document: Json) -> str:
    """Return `{stage}-{kind}[.{group}][_{namespace}]_{name}.yaml`.

    The name of an object's file never changes.
    """
    key = Key.of(document)
    namespace_part = [key.namespace] if key.namespace else []
    kind = f"{key.kind}.{key.group}" if key.group else key.kind
    parts = [quote(part, safe="") for part in (kind.lower(), *namespace_part, key.name)]
    name = f"{_stage(key.kind)}-{'_'.join(parts)}"
    if len(name) > _MAX_FILE_NAME:
        name = f"{name[: _MAX_FILE_NAME - 9]}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"
    return f"{name}.yaml"


def kustomization(entries: Sequence[str], stack: str, left_out: Sequence[str] = ()) -> str:
    """Return a kustomization of files or folders. Comments at its top list the omitted resources."""
    notes = "".join(f"# Omitted: {line}\n" for line in left_out)
    body = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": list(entries),
    }
    return HEADER.format(stack=stack) + notes + dump(body)


def exported_entries(text: str) -> list[str] | None:
    """Return the entries of an exported kustomization, or None if the file is not an export.

    Entries never point outside the folder, even if the file was edited.
    """
    if not text.startswith(HEADER.partition("{")[0]):
        return None
    return re.findall(r"^- (\w[^\s/]*)$", text, re.MULTILINE)


def _objects(deployment: Json, left_out: list[str]) -> Iterator[Json]:
    """Yield the inputs of resources that are whole objects. Adds the others to `left_out`."""
    if pending := deployment.get("pending_operations"):
        raise ExportError(
            f"{len(pending)} operations of the stack were interrupted and may have changed objects; "
            "run `refresh` or `up` first"
        )
    for raw in deployment.get("resources") or ():
        token, inputs = str(raw["type"]), raw.get("inputs") or {}
        if not raw.get("custom") or token.startswith("pulumi:") or raw.get("delete"):
            continue
        name = f"{urns.parse(raw['urn']).name} ({token})"
        if not token.startswith("kubernetes:"):
            left_out.append(f"{name}: not a Kubernetes object")
        elif raw.get("external"):
            left_out.append(f"{name}: only read by the stack, managed elsewhere")
        elif Identity.of(token, inputs).patch:
            left_out.append(f"{name}: a patch of an object that is managed elsewhere")
        elif token.endswith(":Job") and "ttlSecondsAfterFinished" in (inputs.get("spec") or {}):
            left_out.append(f"{name}: a Job that is removed after it finishes, and would run again")
        else:
            yield inputs


def _document(inputs: Json, plain: bool) -> Json:
    """Return recorded inputs as a manifest, without metadata of the engine and the server."""
    document: Json = floats_to_ints(map_secrets(inputs, _plaintext_value) if plain else inputs)
    if document.get("kind") == "CustomResourceDefinition":
        document = dict(with_dashed_schema_keys(document))
    metadata = document.get("metadata")
    if not isinstance(metadata, dict) or SIGNATURE in metadata or not isinstance(metadata.get("name"), str):
        return document
    exported_metadata = {key: value for key, value in metadata.items() if key not in SERVER_METADATA}
    if isinstance(annotations := exported_metadata.get("annotations"), dict) and SIGNATURE not in annotations:
        exported_metadata["annotations"] = {
            key: v
            for key, v in annotations.items()
            if key == _PRESERVED_ANNOTATION or not key.startswith(_ENGINE_ANNOTATION_PREFIX)
        }
    exported_metadata = {
        key: value
        for key, value in exported_metadata.items()
        if value != {} or key not in ("annotations", "labels")
    }
    return {
        **{key: value for key, value in document.items() if key != "status"},
        "metadata": exported_metadata,
    }


def _plaintext_value(secret: Json) -> Any:
    """Return the value of a plain-text secret. Encrypted ones are returned unchanged."""
    return json.loads(secret["plaintext"]) if "plaintext" in secret else secret


def _export_problem(document: Json, plain: bool) -> str:
    """Return the reason why an object cannot be exported, or an empty string."""
    if not plain and _is_secret_with_data(document):
        return "its data is secret"
    markers = list(_special_markers(document))
    if SECRET in markers:
        return "some of its values are secret"
    return "some of its values cannot be written in manifests" if markers else ""


def _special_markers(value: Any) -> Iterator[str]:
    """Yield the markers of special and unknown values, which manifests cannot contain."""
    if isinstance(value, dict):
        if SIGNATURE in value:
            yield str(value[SIGNATURE])
            return
        for item in value.values():
            yield from _special_markers(item)
    elif isinstance(value, list):
        for item in value:
            yield from _special_markers(item)
    elif isinstance(value, str) and value in UNKNOWN_TEXTS:
        yield value


def _is_secret_with_data(document: Json) -> bool:
    """Return whether an object is a Secret with data."""
    kind = (document.get("apiVersion"), document.get("kind"))
    return kind == ("v1", "Secret") and bool(document.get("data") or document.get("stringData"))


def _describe_object(document: Json) -> str:
    metadata = document["metadata"]
    if SIGNATURE in metadata or not isinstance(metadata.get("name"), str):
        return f"a {document['kind']}"
    namespace_prefix = f"{metadata['namespace']}/" if metadata.get("namespace") else ""
    return f"{document['kind']} {namespace_prefix}{metadata['name']}"


def _stage(kind: str) -> int:
    if kind in _CRD_KINDS:
        return 0
    if kind in _NAMESPACE_KINDS:
        return 1
    if kind in _PREREQUISITES:
        return 2
    return 4 if _LAST_STAGE_KINDS.fullmatch(kind) else 3
