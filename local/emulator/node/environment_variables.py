"""Builds a container's environment from the image, the pod spec and the referenced objects.

Nothing is inherited from the platform's environment. Pure, except for `Lookup`, which reads ConfigMaps and
Secrets.
"""

import re
from base64 import b64decode
from collections.abc import Callable, Iterable, Mapping

from local.emulator.apiserver.kinds import CONFIGMAP, SECRET, Kind
from local.emulator.objects import Json, at

Lookup = Callable[[Kind, str], Json | None]
"""Returns an object in the pod's namespace by kind and name, or None if it does not exist."""

_REFERENCE = re.compile(r"\$(\$|\(([^)]*)\))")
_SUBSCRIPT = re.compile(r"metadata\.(labels|annotations)\['([^']+)'\]")
_HOST_IP = "127.0.0.1"
NODE_NAME = "local"


class ConfigError(Exception):
    """A container cannot be created from its spec yet. The message matches the kubelet's."""


def expand(text: str, variables: Mapping[str, str]) -> str:
    """Expand `$(NAME)` references. Unknown names are unchanged, and `$$` is a dollar sign."""

    def replacement(match: re.Match[str]) -> str:
        return "$" if match[1] == "$" else variables.get(match[2], match[0])

    return _REFERENCE.sub(replacement, text)


def field(pod: Json, path: str) -> str:
    """Return the downward API's value of a field path. Raises ConfigError if it is unsupported."""
    metadata = pod["metadata"]
    if match := _SUBSCRIPT.fullmatch(path):
        return str(metadata.get(match[1], {}).get(match[2], ""))
    if path in ("metadata.labels", "metadata.annotations"):
        entries = metadata.get(path.partition(".")[2], {})
        return "\n".join(f'{name}="{value}"' for name, value in sorted(entries.items()))
    values = {
        "metadata.name": metadata["name"],
        "metadata.namespace": metadata["namespace"],
        "metadata.uid": metadata["uid"],
        "spec.nodeName": NODE_NAME,
        "spec.serviceAccountName": pod["spec"].get("serviceAccountName", "default"),
        "status.podIP": pod.get("status", {}).get("podIP", ""),
        "status.podIPs": pod.get("status", {}).get("podIP", ""),
        "status.hostIP": _HOST_IP,
        "status.hostIPs": _HOST_IP,
    }
    if path not in values:
        raise ConfigError(f"fieldPath {path!r} is not supported; allowed: {', '.join(sorted(values))}")
    return str(values[path])


def variables(pod: Json, container: Json, lookup: Lookup) -> dict[str, str]:
    """Return the spec's variables. Raises ConfigError.

    `envFrom` is applied first, and later variables override earlier ones.
    """
    result: dict[str, str] = {}
    for source in container.get("envFrom", ()):
        result.update(_read_env_from(source, lookup))
    for entry in container.get("env", ()):
        value = _resolve_value(entry, pod, lookup)
        if value is not None:
            result[entry["name"]] = expand(value, result) if "valueFrom" not in entry else value
    return result


def content(kind: Kind, name: str, lookup: Lookup, *, optional: bool | None) -> dict[str, bytes]:
    """Return the keys of a ConfigMap or Secret with their bytes. Raises ConfigError if it is missing."""
    if (obj := lookup(kind, name)) is None and not optional:
        raise ConfigError(f'{kind.singular} "{name}" not found')
    plain, encoded = (
        ({}, at(obj, "data", {})) if kind is SECRET else (at(obj, "data", {}), at(obj, "binaryData", {}))
    )
    return {key: text.encode() for key, text in plain.items()} | {
        key: b64decode(encoded[key]) for key in encoded
    }


def _read_env_from(source: Json, lookup: Lookup) -> Iterable[tuple[str, str]]:
    kind = CONFIGMAP if "configMapRef" in source else SECRET
    reference = source.get("configMapRef") or source.get("secretRef") or {}
    entries = content(kind, reference["name"], lookup, optional=reference.get("optional"))
    return [
        (source.get("prefix", "") + name, data.decode(errors="replace")) for name, data in entries.items()
    ]


def _resolve_value(entry: Json, pod: Json, lookup: Lookup) -> str | None:
    source = entry.get("valueFrom")
    if source is None:
        return str(entry.get("value") or "")
    if reference := source.get("fieldRef"):
        return field(pod, reference["fieldPath"])
    kind = CONFIGMAP if "configMapKeyRef" in source else SECRET
    reference = source.get("configMapKeyRef") or source.get("secretKeyRef")
    if not reference:
        raise ConfigError(f"env {entry['name']!r}: valueFrom {sorted(source)} is not supported")
    return _read_key(kind, reference, lookup, pod["metadata"]["namespace"])


def _read_key(kind: Kind, reference: Json, lookup: Lookup, namespace: str) -> str | None:
    entries = content(kind, reference["name"], lookup, optional=reference.get("optional"))
    if reference["key"] not in entries:
        if reference.get("optional"):
            return None
        source = f"{kind.kind} {namespace}/{reference['name']}"
        raise ConfigError(f"couldn't find key {reference['key']} in {source}")
    return entries[reference["key"]].decode(errors="replace")
