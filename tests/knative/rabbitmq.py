"""Installs RabbitMQ's cluster operator and topology operator, and a RabbitMQ image made from Debian.

In these tests, RabbitMQ has no TLS, and the topology operator no webhooks.
"""

from pathlib import Path

from tests.infrastructure import images
from tests.infrastructure.commands import report, run
from tests.infrastructure.layout import CACHE, Layout
from tests.knative import manifests, releases
from tests.knative.installer import Installer
from tests.knative.manifests import Manifest
from tests.knative.programs import CLUSTER_OPERATOR, TOPOLOGY_OPERATOR, Module

NAMESPACE = "rabbitmq-system"
_SUITE = "trixie"  # the first Debian release with RabbitMQ 4
_IMAGE = f"localhost/rabbitmq:{_SUITE}"
_COMMANDS = ("ctl", "-diagnostics", "-plugins", "-queues", "-server", "-upgrade")
# Debian's wrappers accept only root and its own user, but the operator runs RabbitMQ as user 999.
# The operator's startup probe starts an Erlang VM, which exceeds the probe's 5 seconds on a busy machine.
# The probe's result is always true for one node, and the readiness probe still checks the AMQP port.
_WRAPPER = b"""#!/bin/sh
case "$*" in *reached_target_cluster_size*) echo true; exit;; esac
export HOME=/var/lib/rabbitmq RABBITMQ_LOGS=- RABBITMQ_LOG_BASE=/tmp RABBITMQ_PID_FILE=/tmp/rabbitmq.pid
exec "/usr/lib/rabbitmq/bin/${0##*/}" "$@"
"""


def install(installer: Installer) -> None:
    provide_server_image(installer.layout, _IMAGE)
    installer.apply(_read(installer, CLUSTER_OPERATOR, DEFAULT_RABBITMQ_IMAGE=_IMAGE))
    installer.apply(_without_certificates(_read(installer, TOPOLOGY_OPERATOR, ENABLE_WEBHOOKS="false")))


def name_operator(module: Module) -> str:
    return module.path.split("/")[2]


def provide_operator_image(installer: Installer, module: Module) -> dict[str, str]:
    """Import an operator's image, and return it by the reference in its manifests."""
    name = name_operator(module)
    return {f"ghcr.io/rabbitmq/{name}:latest": installer.provide_image(module, "cmd", name)}


def _read(installer: Installer, module: Module, **variables: str) -> list[Manifest]:
    """Return an operator's objects, with its image and additional environment variables."""
    originals = releases.read_rabbitmq_operator(installer, module)
    objects = manifests.adapt(originals, provide_operator_image(installer, module))
    (deployment,) = manifests.select(objects, "Deployment")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    container.setdefault("env", []).extend({"name": key, "value": value} for key, value in variables.items())
    return objects


def _without_certificates(objects: list[Manifest]) -> list[Manifest]:
    """Remove the webhooks and certificate volumes, which need cert-manager's CA injector."""
    (deployment,) = manifests.select(objects, "Deployment")
    pod = deployment["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    del pod["volumes"], container["volumeMounts"]
    container["args"] = [argument for argument in container["args"] if "-cert-" not in argument]
    return [manifest for manifest in objects if not manifest["kind"].endswith("WebhookConfiguration")]


def provide_server_image(layout: Layout, image: str) -> None:
    if image in images.list_images(layout):
        return
    archive = provide_server_archive()
    wrappers = images.create_archive({f"usr/local/bin/rabbitmq{suffix}": _WRAPPER for suffix in _COMMANDS})
    images.import_layers(layout, image, [archive.read_bytes(), wrappers], "/usr/local/bin/rabbitmq-server")


def provide_server_archive() -> Path:
    """Return the root file system of Debian with RabbitMQ, and build it unless it is cached."""
    archive = CACHE / f"rabbitmq-{_SUITE}.tar"
    if not archive.exists():
        report("building the RabbitMQ image (cached for later runs)")
        CACHE.mkdir(parents=True, exist_ok=True)
        partial = archive.with_suffix(".partial")
        run("mmdebstrap", "--variant=essential", "--include=rabbitmq-server", "--format=tar", _SUITE, partial)
        partial.replace(archive)
    return archive
