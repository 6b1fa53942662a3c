"""Provides what an installation downloads: the operators' release files, and all images.

The images are built from Go modules and Debian packages. They are imported into the node under the references
that the stack derives from `imageMirror`. The node does not verify a digest that is part of such a name.
"""

import re
from pathlib import Path

import yaml

from components.knative_versions import PINNED_VERSION, load_releases
from components.manifests import stores
from components.manifests.image_mirror import mirrored
from components.manifests.operator_objects import RABBITMQ_IMAGE
from components.operator_releases import (
    CERT_MANAGER,
    CLUSTER_OPERATOR,
    INSTALLABLE,
    KNATIVE_OPERATOR,
    TOPOLOGY_OPERATOR,
)
from components.settings.builds import EXECUTOR_IMAGE
from tests.infrastructure import go, images
from tests.infrastructure.commands import report, run
from tests.infrastructure.layout import CACHE
from tests.knative import cert_manager, gateway, manifests, programs, rabbitmq
from tests.knative.installer import Installer
from tests.knative.manifests import Manifest
from tests.knative.programs import OPERATOR, SERVING, Module

KANIKO = Module("github.com/osscontainertools/kaniko", "v1.28.3")
VERSITYGW = Module("github.com/versity/versitygw", "v1.8.0")

_KANIKO_VARIABLES = ("HOME=/root", "DOCKER_CONFIG=/kaniko/.docker/")
_REGISTRY_FILES = {
    "etc/registry.yml": b"version: 0.1\nstorage: {filesystem: {rootdirectory: /var/lib/registry}}\n",
    "entrypoint": b"#!/bin/sh\nexec docker-registry serve /etc/registry.yml\n",
}


def write_release_files(installer: Installer, folder: Path, python_image: str) -> None:
    """Write the release files that `eventingDelivery: amqp` needs, and import their images."""
    cluster_operator, topology_operator = rabbitmq.read_operators(installer)
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "cert-manager"}}
    files = {
        CERT_MANAGER: [namespace, *cert_manager.define_kinds()],
        KNATIVE_OPERATOR: _read_knative_operator(installer, python_image),
        CLUSTER_OPERATOR: cluster_operator,
        TOPOLOGY_OPERATOR: topology_operator,
    }
    for key, objects in files.items():
        (path,) = INSTALLABLE[key].paths
        (folder / path).parent.mkdir(parents=True)
        (folder / path).write_bytes(_dump(objects))


def import_images(installer: Installer) -> None:
    """Import the images that the stack itself names: Serving, RabbitMQ, Kaniko and the stores."""
    layout = installer.layout
    for image in set(load_releases()[PINNED_VERSION]["serving"].images.values()):
        if match := re.search(r"/cmd/(controller|webhook|autoscaler|activator|queue)@", image):
            program = programs.build(SERVING, f"cmd/{match[1]}", f"serving-{match[1]}")
            images.import_program(layout, _name(installer, image), program)
    rabbitmq.provide_server_image(layout, _name(installer, RABBITMQ_IMAGE))
    executor = images.create_archive({"kaniko/executor": _build(KANIKO, "executor").read_bytes()})
    images.import_layers(
        layout, _name(installer, EXECUTOR_IMAGE), [executor], "/kaniko/executor", _KANIKO_VARIABLES
    )
    storage = {"usr/local/bin/versitygw": _build(VERSITYGW, "versitygw").read_bytes()}
    layers = [_read_debian_tools(), images.create_archive({**_REGISTRY_FILES, **storage})]
    for image in stores.IMAGES.values():  # only the registry's pod uses the entry point
        images.import_layers(layout, _name(installer, image), layers, "/entrypoint")


def _name(installer: Installer, image: str) -> str:
    """Return the name that the node looks up. A digest replaces the tag."""
    return mirrored(re.sub(r":[^/@]+@", "@", image), installer.mirror)


def _build(module: Module, command: str) -> Path:
    name = module.path.rpartition("/")[2]
    target, directives = (
        CACHE / "bin" / f"{name}-{module.version}",
        [f"require {module.path} {module.version}"],
    )
    return go.build(target, f"{module.path}/cmd/{command}", CACHE / "src" / name, directives)


def _read_debian_tools() -> bytes:
    archive = CACHE / "stores-trixie.tar"
    if not archive.exists():
        report("building the image of the registry and socat (cached for later runs)")
        partial = archive.with_suffix(".partial")
        run(
            "mmdebstrap",
            "--variant=essential",
            "--include=docker-registry,socat",
            "--format=tar",
            "trixie",
            partial,
        )
        partial.replace(archive)
    return archive.read_bytes()


def _read_knative_operator(installer: Installer, python_image: str) -> list[Manifest]:
    """Return the operator's objects. Its image has Serving's released manifests, with reduced requests."""
    source, version = OPERATOR.download(), load_releases()[PINNED_VERSION]["serving"].version
    released = source / "cmd" / "operator" / "kodata" / "knative-serving" / version
    data = {
        f"kodata/knative-serving/{version}/{name}": _dump([*manifests.adapt(manifests.parse(text), {})])
        for name in ("1-serving-crds.yaml", "2-serving-core.yaml")
        for text in [(released / name).read_text()]
    }
    data[f"kodata/ingress/{PINNED_VERSION}/kourier/kourier.yaml"] = _dump(
        gateway.define_objects(python_image)
    )
    image = f"localhost/knative-operator:{OPERATOR.version}"
    program = programs.build(OPERATOR, "cmd/operator", "operator-operator")
    layer = images.create_archive({"program": program.read_bytes(), **data})
    images.import_layers(
        installer.layout, _name(installer, image), [layer], "/program", ["KO_DATA_PATH=/kodata"]
    )
    references = {
        f"ko://{OPERATOR.path}/cmd/operator": image,
        f"ko://{OPERATOR.path}/cmd/webhook": installer.provide_image(
            OPERATOR, "cmd/webhook", "operator-webhook"
        ),
    }
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "knative-operator"}}
    return [namespace, *manifests.adapt(installer.kustomize(source / "config" / "default"), references)]


def _dump(objects: list[Manifest]) -> bytes:
    return yaml.dump_all(objects, Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper)).encode()
