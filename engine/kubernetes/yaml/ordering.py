"""Dependencies between the objects of a manifest.

The rules match Kubernetes cli-utils. The annotation `config.kubernetes.io/depends-on` declares dependencies.
Objects also depend on their Namespace, and custom resources on their CustomResourceDefinition.
"""

import graphlib
from collections.abc import Sequence
from typing import Any, NamedTuple

from engine.kubernetes.objects.kinds import group_of
from engine.provider import ProviderError

Json = dict[str, Any]

DEPENDS_ON = "config.kubernetes.io/depends-on"


class Key(NamedTuple):
    """Identity of an object in a manifest. The namespace is empty for cluster-scoped objects."""

    group: str
    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, document: Json) -> "Key":
        """Return the key of an object."""
        metadata = document["metadata"]
        group = group_of(str(document["apiVersion"]))
        return cls(group, str(document["kind"]), str(metadata.get("namespace") or ""), str(metadata["name"]))

    @classmethod
    def parse(cls, reference: str) -> "Key":
        """Parse `<group>/namespaces/<namespace>/<kind>/<name>` or `<group>/<kind>/<name>`."""
        parts = reference.strip().split("/")
        if len(parts) == 5 and parts[1] == "namespaces":
            return cls(parts[0], parts[3], parts[2], parts[4])
        if len(parts) == 3:
            return cls(parts[0], parts[1], "", parts[2])
        raise ProviderError(
            f"{reference!r} in the annotation {DEPENDS_ON} is not a reference: expected "
            "<group>/<kind>/<name> or <group>/namespaces/<namespace>/<kind>/<name>"
        )

    def __str__(self) -> str:
        scope = f"namespaces/{self.namespace}/" if self.namespace else ""
        return f"{self.group}/{scope}{self.kind}/{self.name}"


def dependencies(documents: Sequence[Json]) -> dict[Key, frozenset[Key]]:
    """Return the dependencies of each object, with the objects in a valid order of creation.

    Raises ProviderError for duplicate objects, references to missing ones, and cycles.
    """
    keyed: dict[Key, Json] = {}
    for document in documents:
        if keyed.setdefault(key := Key.of(document), document) is not document:
            raise ProviderError(f"the manifest declares {key} twice")
    definitions = _definitions(keyed)
    graph = {key: _dependencies_of(key, document, keyed, definitions) for key, document in keyed.items()}
    try:
        order = list(graphlib.TopologicalSorter(graph).static_order())
    except graphlib.CycleError as error:
        cycle = " -> ".join(map(str, error.args[1]))
        raise ProviderError(f"the objects in the manifest have a dependency cycle: {cycle}") from error
    return {key: graph[key] for key in order}


def _definitions(keyed: dict[Key, Json]) -> dict[tuple[str, str], Key]:
    """Return the CustomResourceDefinitions by the group and kind that they define."""
    definitions = {}
    for key, document in keyed.items():
        spec = document.get("spec") or {}
        if key.kind == "CustomResourceDefinition" and spec.get("group"):
            definitions[str(spec["group"]), str((spec.get("names") or {}).get("kind"))] = key
    return definitions


def _dependencies_of(
    key: Key, document: Json, keyed: dict[Key, Json], definitions: dict[tuple[str, str], Key]
) -> frozenset[Key]:
    namespace = Key("", "Namespace", "", key.namespace)
    required = {namespace} & keyed.keys() if key.namespace else set()
    if definition := definitions.get((key.group, key.kind)):
        required.add(definition)
    text = (document["metadata"].get("annotations") or {}).get(DEPENDS_ON) or ""
    for reference in map(Key.parse, filter(str.strip, text.split(","))):
        if reference not in keyed:
            raise ProviderError(f"{key} depends on {reference}, which the manifest does not declare")
        required.add(reference)
    return frozenset(required)
