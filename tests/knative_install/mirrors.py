"""Provides what an installation downloads: the operators' release files, and all images.

The images are built from Go modules and Debian packages. They are imported into the node under the references
that the stack derives from `imageMirror`. The node does not verify a digest that is part of such a name.
"""

import re
from collections.abc import Iterable
from pathlib import Path

from components.constants.knative_versions import PINNED_VERSION, load_releases
from components.constants.operator_releases import EVENTING_RABBITMQ, INSTALLABLE, NEW_RABBITMQ_IMAGE
from components.manifests import stores
from components.manifests.image_mirror import mirrored
from components.manifests.knative import AUTOSCALED_UNUSED_WORKLOADS
from components.manifests.operator_objects import list_images
from components.settings.builds import EXECUTOR_IMAGE
from tests.infrastructure import images
from tests.infrastructure.commands import report, run
from tests.infrastructure.layout import CACHE
from tests.knative import gateway, kaniko, manifests, programs, rabbitmq, releases
from tests.knative.installer import Installer
from tests.knative.manifests import Manifest
from tests.knative.programs import CLUSTER_OPERATOR, EVENTING, OPERATOR, SERVING, TOPOLOGY_OPERATOR, Module

VERSITYGW = Module("github.com/versity/versitygw", "v1.12.0")

_STARTED_EVENTING_WORKLOADS = (
    "eventing-controller",
    "eventing-webhook",
    "pingsource-mt-adapter",
    "storage-version-migration-eventing-",
    *AUTOSCALED_UNUSED_WORKLOADS,
)
"""The node has no image for the other workloads, so an installation that starts one does not finish."""
_REGISTRY_FILES = {
    "etc/distribution/config.yml": b"version: 0.1\nstorage: {filesystem: {rootdirectory: /data}}\n",
    "entrypoint": b"#!/bin/sh\nexec docker-registry serve /etc/distribution/config.yml\n",
    "usr/local/bin/registry": b'#!/bin/sh\nexec docker-registry "$@"\n',
}


def build_programs() -> None:
    """Build the programs of all images except the stores'. They include those of tests/knative."""
    _build_knative(SERVING)
    if (releases.EVENTING_RABBITMQ_FOLDER / "rabbitmq-broker.yaml").exists():
        _build_knative(EVENTING, _STARTED_EVENTING_WORKLOADS)
    for name in ("operator", "webhook"):
        programs.build(OPERATOR, f"cmd/{name}", f"operator-{name}")
    for module in (CLUSTER_OPERATOR, TOPOLOGY_OPERATOR):
        programs.build(module, "cmd", rabbitmq.name_operator(module))
    programs.build_command(kaniko.KANIKO, "executor")


def build_storage() -> Path:
    return programs.build_command(VERSITYGW, "versitygw")


def write_release_files(installer: Installer, folder: Path, python_image: str) -> None:
    """Write the operators' release files, and import their images."""
    files = releases.read_release_files(installer)
    references = {
        f"ko://{OPERATOR.path}/cmd/operator": _provide_knative_operator(installer, python_image),
        f"ko://{OPERATOR.path}/cmd/webhook": installer.provide_image(
            OPERATOR, "cmd/webhook", "operator-webhook"
        ),
        **rabbitmq.provide_operator_image(installer, CLUSTER_OPERATOR),
        **rabbitmq.provide_operator_image(installer, TOPOLOGY_OPERATOR),
    }
    if "rabbitmq-broker.yaml" in files:
        _import_eventing_rabbitmq(installer, files["rabbitmq-broker.yaml"], files["rabbitmq-source.yaml"])
        _import_knative(installer, EVENTING, _STARTED_EVENTING_WORKLOADS)
    releases.write_mirror(
        folder, {name: manifests.shrink(objects, references) for name, objects in files.items()}
    )


def import_images(
    installer: Installer, rabbitmq_image: str = NEW_RABBITMQ_IMAGE, executor_image: str = EXECUTOR_IMAGE
) -> None:
    """Import the images that the stack itself names: Serving, RabbitMQ and Kaniko."""
    layout = installer.layout
    _import_knative(installer, SERVING)
    rabbitmq.provide_server_image(layout, _name(installer, rabbitmq_image))
    kaniko.import_executor(layout, _name(installer, executor_image))


def import_store_images(installer: Installer, names: Iterable[str] = stores.IMAGES.values()) -> None:
    """Import the images of the in-cluster registry and storage."""
    storage = {"usr/local/bin/versitygw": build_storage().read_bytes()}
    layers = [read_debian_tools(), images.create_archive({**_REGISTRY_FILES, **storage})]
    for image in names:  # only the registry's pod uses the entry point
        images.import_layers(installer.layout, _name(installer, image), layers, "/entrypoint")


def _import_knative(installer: Installer, module: Module, workloads: tuple[str, ...] = ()) -> None:
    for image, program in _build_knative(module, workloads).items():
        images.import_program(installer.layout, _name(installer, image), program)


def _build_knative(module: Module, workloads: tuple[str, ...] = ()) -> dict[str, Path]:
    """Return the programs of Serving or Eventing by image: those of `workloads`, or else all."""
    built = {}
    part = module.path.rpartition("/")[2]
    released = load_releases()[PINNED_VERSION][part].images
    for image in {released[key] for key in released if not workloads or key.partition("/")[0] in workloads}:
        path, package = re.search(r"(knative\.dev/\w+)/(.+)@", image).groups()
        name = package.rpartition("/")[2]
        if path == module.path:
            built[image] = programs.build(module, package, f"{part}-{name}")
        else:  # The migration Jobs' program is in a library.
            built[image] = programs.build(SERVING.find_dependency(path), package, name)
    return built


def _import_eventing_rabbitmq(installer: Installer, broker: list[Manifest], source: list[Manifest]) -> None:
    operator, folder = INSTALLABLE[EVENTING_RABBITMQ], releases.EVENTING_RABBITMQ_FOLDER
    labels = (manifest["metadata"].get("labels", {}) for manifest in broker)
    found = {label.get("rabbitmq.eventing.knative.dev/release") for label in labels} - {None}
    assert found == {operator.release.removeprefix("knative-")}, f"{folder} does not have {operator.release}"
    for image in set(list_images(operator, [*broker, *source])):
        package = re.search(r"eventing-rabbitmq/cmd/([\w/]+)", image)[1]
        images.import_program(installer.layout, _name(installer, image), folder / package.replace("/", "-"))


def _provide_knative_operator(installer: Installer, python_image: str) -> str:
    """Import the operator's image. It has the released manifests of Serving and Eventing."""
    (kourier,) = releases.read_knative("kourier")
    released = releases.read_knative("serving") | releases.read_knative("eventing")
    data = {path: manifests.shrink(objects) for path, objects in released.items()}
    data[kourier] = gateway.define_objects(python_image)
    files = {f"kodata/{path}": manifests.dump(objects) for path, objects in data.items()}
    image = f"localhost/knative-operator:{OPERATOR.version}"
    program = programs.build(OPERATOR, "cmd/operator", "operator-operator")
    layer = images.create_archive({"program": program.read_bytes(), **files})
    images.import_layers(
        installer.layout, _name(installer, image), [layer], "/program", ["KO_DATA_PATH=/kodata"]
    )
    return image


def _name(installer: Installer, image: str) -> str:
    """Return the name that the node looks up. A digest replaces the tag."""
    return mirrored(re.sub(r":[^/@]+@", "@", image), installer.mirror)


def read_debian_tools() -> bytes:
    archive = CACHE / "stores-trixie-2.tar"
    if not archive.exists():
        report("building the image of the registry and socat (cached for later runs)")
        partial = archive.with_suffix(".partial")
        run(
            "mmdebstrap",
            "--variant=essential",
            "--include=docker-registry,e2fsprogs,socat",
            "--format=tar",
            "trixie",
            partial,
        )
        partial.replace(archive)
    return archive.read_bytes()
