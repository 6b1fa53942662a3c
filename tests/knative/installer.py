"""Installs operators on the test cluster, from the programs and manifests of their Go modules."""

import json
import shutil
from collections.abc import Iterable
from functools import partial
from pathlib import Path

from components.manifests.image_mirror import mirrored
from tests.infrastructure import images, kubernetes_binaries
from tests.infrastructure.commands import SetupError, run
from tests.infrastructure.layout import Layout
from tests.knative import manifests, programs
from tests.knative.manifests import Manifest
from tests.support.waiting import eventually


class Installer:
    """The steps that every operator needs. Each can be repeated on the same cluster."""

    def __init__(self, layout: Layout, mirror: str = "") -> None:
        """With an image mirror, the node has each image only under its name in that mirror."""
        self.layout, self.mirror = layout, mirror
        if not (installed := shutil.which("kubectl")):
            kubernetes_binaries.provide(layout, ["kubectl"])
        self._kubectl = installed or layout.bin / "kubectl"

    def kubectl(self, *arguments: str | Path, stdin: str = "") -> str:
        options = (f"--kubeconfig={self.layout.kubeconfig}", f"--cache-dir={self.layout.run / 'kubectl'}")
        return run(self._kubectl, *options, *arguments, stdin=stdin)

    def provide_image(self, module: programs.Module, package: str, name: str) -> str:
        """Build a program, import it into the node, and return the image reference."""
        image = f"localhost/{name}:{module.version}"
        if (imported := mirrored(image, self.mirror)) not in images.list_images(self.layout):
            images.import_program(self.layout, imported, programs.build(module, package, name))
        return image

    def kustomize(self, folder: Path) -> list[Manifest]:
        return manifests.parse(self.kubectl("kustomize", folder))

    def apply(self, objects: Iterable[Manifest]) -> None:
        """Apply namespaces and CRDs first, and Deployments last, so that pods find their configuration."""
        stages: list[list[Manifest]] = [[], [], []]
        stage_by_kind = {"Namespace": 0, "CustomResourceDefinition": 0, "Deployment": 2}
        for manifest in objects:
            stages[stage_by_kind.get(manifest["kind"], 1)].append(manifest)
        for stage in filter(None, stages):
            self.kubectl("apply", "--server-side", "--force-conflicts", "--filename=-", stdin=_as_list(stage))
            if definitions := manifests.select(stage, "CustomResourceDefinition"):
                eventually(partial(self._are_established, definitions), seconds=120)

    def _are_established(self, definitions: list[Manifest]) -> bool:
        # `kubectl wait` fails on a new CRD, whose conditions are null.
        found = json.loads(self.kubectl("get", "--output=json", "--filename=-", stdin=_as_list(definitions)))
        return all(
            any(
                (condition["type"], condition["status"]) == ("Established", "True")
                for condition in definition["status"].get("conditions") or ()
            )
            for definition in found.get("items", [found])  # one object is not wrapped in a list
        )

    def wait_for_deployments(self, namespace: str, seconds: int = 600) -> None:
        """Wait until all Deployments of a namespace are rolled out. A failure lists the pods and warnings."""
        scope = f"--namespace={namespace}"
        try:
            self.kubectl("rollout", "status", "deployment", scope, f"--timeout={seconds}s")
        except SetupError as error:
            warnings = self.kubectl("get", "events", scope, "--field-selector=type=Warning")
            raise SetupError(f"{error}\n{self.kubectl('get', 'pods', '-A')}{warnings}") from None


def _as_list(objects: list[Manifest]) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
