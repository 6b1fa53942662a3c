"""Reads the makers' own manifests from their Go modules. Nothing is built, and nothing is changed.

A module that does not contain its release file has the sources of that file. eventing-rabbitmq has no module,
but the Knative Operator's contains one of its two release files.
"""

import os
from pathlib import Path

from components.constants.knative_versions import PINNED_VERSION, load_releases
from components.constants.operator_releases import INSTALLABLE
from tests.cluster.release_mirror import make_definition
from tests.knative import manifests
from tests.knative.installer import Installer
from tests.knative.manifests import Manifest
from tests.knative.programs import CLUSTER_OPERATOR, OPERATOR, TOPOLOGY_OPERATOR, Module
from tests.support import external_data

EVENTING_RABBITMQ_FOLDER = Path(os.environ.get("EVENTING_RABBITMQ") or "/nonexistent")
"""Has eventing-rabbitmq's programs, and `rabbitmq-broker.yaml`."""

_PLACEHOLDER_ACCOUNT = "knative-operator-fake"


def read_knative(part: str) -> dict[str, list[Manifest]]:
    """Return what the Knative Operator installs for `serving`, `eventing` or `kourier`, by path in kodata."""
    version = load_releases()[PINNED_VERSION][part].version
    folder = f"knative-{part}/{version}" if version else f"ingress/{PINNED_VERSION}/{part}"
    files = sorted((_find_kodata() / folder).glob("*.yaml"))
    return {f"{folder}/{file.name}": manifests.parse(file.read_text()) for file in files}


def read_release_files(installer: Installer) -> dict[str, list[Manifest]]:
    """Return the objects of the operators' release files, by file name.

    cert-manager has only its CRDs, because the rest of its file is a Helm chart. `rabbitmq-broker.yaml` is
    missing without EVENTING_RABBITMQ.
    """
    source = _find_kodata() / "eventing-source" / PINNED_VERSION / "rabbitmq" / "rabbitmq-source.yaml"
    published = [source, *EVENTING_RABBITMQ_FOLDER.glob("rabbitmq-broker.yaml")]
    return {
        "cert-manager.yaml": [_define_namespace("cert-manager"), *read_cert_manager_definitions()],
        "operator.yaml": _read_knative_operator(installer),
        "cluster-operator.yml": read_rabbitmq_operator(installer, CLUSTER_OPERATOR),
        "messaging-topology-operator-with-certmanager.yaml": read_rabbitmq_operator(
            installer, TOPOLOGY_OPERATOR
        ),
        **{file.name: manifests.parse(file.read_text()) for file in published},
    }


def read_cert_manager_definitions() -> list[Manifest]:
    """Return the CRDs of the test data, and stand-ins for the kinds that are only listed."""
    files = sorted(external_data.require(external_data.CRDS).glob("cert-manager-*.yaml"))
    return [
        *(manifest for file in files for manifest in manifests.parse(file.read_text())),
        make_definition("cert-manager.io/v1", "CertificateRequest"),
        *(make_definition("acme.cert-manager.io/v1", kind) for kind in ("Challenge", "Order")),
    ]


def read_rabbitmq_operator(installer: Installer, module: Module) -> list[Manifest]:
    return installer.kustomize(module.download() / "config" / "installation")


def write_mirror(folder: Path, files: dict[str, list[Manifest]]) -> Path:
    """Write release files in the layout of `operatorsMirror`, and return the folder."""
    for path in (folder / path for operator in INSTALLABLE.values() for path in operator.paths):
        if path.name in files:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(manifests.dump(files[path.name]))
    return folder


def _read_knative_operator(installer: Installer) -> list[Manifest]:
    # This kustomization binds the aggregated roles to a placeholder. The release file binds the operator.
    objects = installer.kustomize(OPERATOR.download() / "config" / "default")
    real = [item for item in objects if item["metadata"]["name"] != _PLACEHOLDER_ACCOUNT]
    bound = manifests.replace_strings(real, {_PLACEHOLDER_ACCOUNT: "knative-operator"})
    return [_define_namespace("knative-operator"), *bound]


def _define_namespace(name: str) -> Manifest:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def _find_kodata() -> Path:
    return OPERATOR.download() / "cmd" / "operator" / "kodata"
