"""Installs Knative Serving with the configuration that the platform passes to Knative's operator."""

from components.manifests import knative
from tests.infrastructure.layout import REGISTRY
from tests.knative import manifests
from tests.knative.installer import Installer
from tests.knative.programs import SERVING

NAMESPACE = knative.SERVING
_PROGRAMS = ("controller", "webhook", "autoscaler", "activator", "queue")


def provide_images(installer: Installer) -> dict[str, str]:
    """Import Serving's images, and return them by the references in its manifests."""
    return {
        f"ko://{SERVING.path}/cmd/{name}": installer.provide_image(SERVING, f"cmd/{name}", f"serving-{name}")
        for name in _PROGRAMS
    }


def install(installer: Installer, issuer: str) -> None:
    """Apply Serving. Its controller exits unless cert-manager's CRDs exist."""
    libraries = [SERVING.find_dependency(f"knative.dev/{name}") for name in ("networking", "caching")]
    folders = [
        SERVING.download() / "config" / "core",
        *(module.download() / "config" for module in libraries),
    ]
    objects = manifests.adapt(manifests.read(*folders), provide_images(installer))
    arguments = knative.KnativeArgs(replicas=1, issuer=issuer, untagged_registries=(REGISTRY,))
    config = knative.serving(arguments)["spec"]["config"]
    for config_map in manifests.select(objects, "ConfigMap"):
        name = config_map["metadata"]["name"].removeprefix("config-")
        config_map["data"] = (config_map.get("data") or {}) | config.get(name, {})
    installer.apply(objects)
