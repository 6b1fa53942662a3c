"""Reads the operators' manifests, and adapts them to a small single-node cluster."""

from collections.abc import Iterable, Iterator, Mapping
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


def adapt(manifests: Iterable[Manifest], images: Mapping[str, str]) -> Iterator[Manifest]:
    """Replace image references, and remove what needs more nodes, a metrics server or cert-manager."""
    for original in manifests:
        if original["kind"] in _OMITTED_KINDS:
            continue
        manifest = _replace_strings(original, images)
        if manifest["kind"] == "Deployment":
            for container in manifest["spec"]["template"]["spec"]["containers"]:
                _adapt_container(container)
        yield manifest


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


def _replace_strings(value: Any, replacements: Mapping[str, str]) -> Any:
    if isinstance(value, dict):
        return {key: _replace_strings(item, replacements) for key, item in value.items()}
    if isinstance(value, list):
        return [_replace_strings(item, replacements) for item in value]
    return replacements.get(value, value) if isinstance(value, str) else value
