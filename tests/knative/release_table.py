"""Generates knative_releases.json in components/constants from the Knative Operator's Go module.

After you change the operator's release, update OPERATOR and run `python -m tests.knative.release_table`.
"""

import json
from pathlib import Path
from typing import Any

from components.constants.knative_versions import RELEASES_FILE
from components.manifests.knative import INGRESSES
from engine.kubernetes.yaml.manifests import decode
from tests.knative.programs import OPERATOR


def describe(folder: Path) -> dict[str, Any]:
    """Return the images of a folder's manifests by their key in `spec.registry.override`, and the pods."""
    images, pods = {}, {}
    for document in (item for file in sorted(folder.glob("*.yaml")) for item in decode(file.read_text())):
        kind, metadata = document["kind"], document["metadata"]
        name = metadata.get("generateName") or metadata["name"]
        if kind == "Image":
            images[name] = document["spec"]["image"]
        if kind not in ("Deployment", "StatefulSet", "DaemonSet", "Job"):
            continue
        (container,) = document["spec"]["template"]["spec"]["containers"]
        images[f"{name}/{container['name']}"] = container["image"]
        for variable in container.get("env", ()):
            if variable["name"].endswith("_IMAGE") and variable.get("value"):
                images[variable["name"]] = variable["value"]
        if kind != "Job" and document["spec"].get("replicas") != 0:
            pods[f"{kind}/{name}"] = container.get("resources", {}).get("requests", {})
    return {"images": images, "pods": pods}


def generate(kodata: Path) -> dict[str, Any]:
    """Return the newest patch release of each part, for each minor version that the operator contains."""
    releases = {}
    for minor in sorted(folder.name for folder in (kodata / "ingress").iterdir()):
        parts = {ingress: describe(kodata / "ingress" / minor / ingress) for ingress in INGRESSES}
        for part in ("serving", "eventing"):
            patches = (kodata / f"knative-{part}").glob(f"{minor}.*")
            newest = max(patches, key=lambda folder: int(folder.name.rpartition(".")[2]))
            parts[part] = {"version": newest.name, **describe(newest)}
        releases[minor] = parts
    return releases


if __name__ == "__main__":
    table = generate(OPERATOR.download() / "cmd" / "operator" / "kodata")
    RELEASES_FILE.write_text(json.dumps(table, indent=1) + "\n")
