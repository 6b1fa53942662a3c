"""Installs Knative Serving with the configuration that the platform passes to Knative's operator."""

from pathlib import Path

from components.manifests import knative
from tests.infrastructure.layout import REGISTRY
from tests.knative import manifests, programs
from tests.knative.installer import Installer
from tests.knative.programs import SERVING

NAMESPACE = knative.SERVING
_PROGRAMS = ("controller", "webhook", "autoscaler", "activator", "queue")


def build_programs() -> None:
    """Build Serving's programs and download its manifests, so that `install` needs no network."""
    for name in _PROGRAMS:
        programs.build(SERVING, f"cmd/{name}", f"serving-{name}")
    _list_manifest_folders()


def _list_manifest_folders() -> list[Path]:
    libraries = [SERVING.find_dependency(f"knative.dev/{name}") for name in ("networking", "caching")]
    return [SERVING.download() / "config" / "core", *(module.download() / "config" for module in libraries)]


def provide_images(installer: Installer) -> dict[str, str]:
    """Import Serving's images, and return them by the references in its manifests."""
    return {
        f"ko://{SERVING.path}/cmd/{name}": installer.provide_image(SERVING, f"cmd/{name}", f"serving-{name}")
        for name in _PROGRAMS
    }


def install(installer: Installer, issuer: str) -> None:
    """Apply Serving. Its controller exits unless cert-manager's CRDs exist."""
    objects = manifests.adapt(manifests.read(*_list_manifest_folders()), provide_images(installer))
    arguments = knative.KnativeArgs(replicas=1, issuer=issuer, untagged_registries=(REGISTRY,))
    config = knative.serving(arguments)["spec"]["config"]
    for config_map in manifests.select(objects, "ConfigMap"):
        name = config_map["metadata"]["name"].removeprefix("config-")
        config_map["data"] = (config_map.get("data") or {}) | config.get(name, {})
    installer.apply(objects)
