"""Reads the operators' manifests, and adapts them to a small single-node cluster."""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

Manifest = dict[str, Any]

_OMITTED_KINDS = {"HorizontalPodAutoscaler", "PodDisruptionBudget", "Certificate", "Issuer"}


def parse(text: str) -> list[Manifest]:
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # the CRDs have thousands of lines
    return [document for document in yaml.load_all(text, loader) if document]


def read(*folders: Path) -> list[Manifest]:
    """Return the objects in all YAML files below the folders."""
    files = [file for folder in folders for file in sorted(folder.rglob("*.yaml"))]
    return [manifest for file in files for manifest in parse(file.read_text())]


def dump(manifests: Iterable[Manifest]) -> bytes:
    return yaml.dump_all(manifests, Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper)).encode()


def shrink(manifests: Iterable[Manifest], images: Mapping[str, str] | None = None) -> list[Manifest]:
    """Replace image references, and fit the containers on a busy node with two cores. Keep all objects."""
    copies = [replace_strings(manifest, images or {}) for manifest in manifests]
    for manifest in copies:
        if manifest["kind"] in ("Deployment", "StatefulSet", "Job"):
            for container in manifest["spec"]["template"]["spec"]["containers"]:
                _adapt_container(container)
    return copies


def adapt(manifests: Iterable[Manifest], images: Mapping[str, str]) -> list[Manifest]:
    """Shrink objects, and remove what needs more nodes, a metrics server or cert-manager."""
    return shrink((manifest for manifest in manifests if manifest["kind"] not in _OMITTED_KINDS), images)


def select(manifests: Iterable[Manifest], kind: str) -> list[Manifest]:
    return [manifest for manifest in manifests if manifest["kind"] == kind]


def _adapt_container(container: Manifest) -> None:
    container["resources"] = {"requests": {"cpu": "25m", "memory": "32Mi"}}
    container["imagePullPolicy"] = "Never"
    container.pop("command", None)  # the imported image's entry point has another path
    # On a busy machine, both would restart a process that is only slow.
    container.pop("livenessProbe", None)
    if "args" in container:
        container["args"] = [argument for argument in container["args"] if argument != "--leader-elect"]
    if "readinessProbe" in container:
        container["readinessProbe"]["timeoutSeconds"] = 10


def replace_strings(value: Any, replacements: Mapping[str, str]) -> Any:
    if isinstance(value, dict):
        return {key: replace_strings(item, replacements) for key, item in value.items()}
    if isinstance(value, list):
        return [replace_strings(item, replacements) for item in value]
    return replacements.get(value, value) if isinstance(value, str) else value
