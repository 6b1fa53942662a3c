"""Small release files of the five operators, in the layout of `operatorsMirror`.

They have the upstream names and the kinds of objects that matter to an installation. Their CRDs accept any
content.
"""

from collections.abc import Callable
from pathlib import Path

import yaml

from components.constants.operator_releases import INSTALLABLE
from tests.cluster.server import Manifest, plural_of

RBAC = "rbac.authorization.k8s.io/v1"
TOPOLOGY_KINDS = ("Binding", "Exchange", "Permission", "Policy", "Queue", "User")


def make_object(api_version: str, kind: str, qualified_name: str, **fields: object) -> Manifest:
    """Return an object at `name` or `namespace/name`."""
    namespace, _, name = qualified_name.rpartition("/")
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def make_definition(api_version: str, kind: str, scope: str = "Namespaced") -> Manifest:
    group, _, version = api_version.partition("/")
    schema = {"type": "object", "description": f"A {kind}.", "x-kubernetes-preserve-unknown-fields": True}
    served = {"name": version, "served": True, "storage": True, "subresources": {"status": {}}}
    spec = {
        "group": group,
        "scope": scope,
        "names": {"kind": kind, "plural": plural_of(kind)},
        "versions": [{**served, "schema": {"openAPIV3Schema": schema}}],
    }
    name = f"{plural_of(kind)}.{group}"
    return make_object("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, spec=spec)


def make_deployment(qualified_name: str, image: str, **container: object) -> Manifest:
    labels = {"app": qualified_name.partition("/")[2]}
    requests = {"requests": {"cpu": "10m", "memory": "10Mi"}}
    pod = {"containers": [{"name": "main", "image": image, "resources": requests, **container}]}
    spec = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": {**labels}}, "spec": pod},
    }
    return make_object("apps/v1", "Deployment", qualified_name, spec=spec)


def make_namespace(name: str, application: str) -> Manifest:
    namespace = make_object("v1", "Namespace", name)
    namespace["metadata"]["labels"] = {"app.kubernetes.io/name": application}
    return namespace


def make_late_webhook(url: str) -> Manifest:
    """Return a webhook that blocks the creation of a RabbitmqCluster while nothing serves its URL."""
    rule = {"apiGroups": ["rabbitmq.com"], "apiVersions": ["*"], "resources": ["rabbitmqclusters"]}
    webhook = {
        "name": "late.rabbitmq.test",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"url": url.replace("http:", "https:")},
        "rules": [rule | {"operations": ["CREATE"]}],
    }
    return make_object(
        "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "late", webhooks=[webhook]
    )


def list_release_objects() -> dict[str, list[Manifest]]:
    """Return the objects of each release file, by file name."""
    aggregation = {"clusterRoleSelectors": [{"matchLabels": {"aggregate-to": "knative-operator"}}]}
    webhook = {
        "name": "webhook.cert-manager.io",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "cert-manager", "name": "cert-manager"}},
    }
    service = {"selector": {"app": "cert-manager"}, "ports": [{"port": 443}]}
    return {
        "cert-manager.yaml": [
            make_namespace("cert-manager", "cert-manager"),
            *(
                make_definition("cert-manager.io/v1", kind)
                for kind in ("Certificate", "CertificateRequest", "Issuer")
            ),
            make_definition("cert-manager.io/v1", "ClusterIssuer", "Cluster"),
            make_definition("acme.cert-manager.io/v1", "Challenge"),
            make_object("v1", "Service", "cert-manager/cert-manager", spec=service),
            make_deployment(
                "cert-manager/cert-manager",
                "quay.example/jetstack/cert-manager-controller:1",
                args=["--v=2", "--acme-http01-solver-image=quay.example/jetstack/cert-manager-acmesolver:1"],
            ),
            make_object(
                "admissionregistration.k8s.io/v1",
                "ValidatingWebhookConfiguration",
                "cert-manager-webhook",
                webhooks=[webhook],
            ),
        ],
        "operator.yaml": [
            make_namespace("knative-operator", "knative-operator"),
            make_definition("operator.knative.dev/v1beta1", "KnativeServing"),
            make_definition("operator.knative.dev/v1beta1", "KnativeEventing"),
            make_object(RBAC, "ClusterRole", "knative-aggregated", aggregationRule=aggregation, rules=[]),
            make_object("v1", "ServiceAccount", "knative-operator/knative-operator"),
            make_deployment("knative-operator/knative-operator", "gcr.example/knative/operator:1"),
        ],
        "cluster-operator.yml": [
            make_namespace("rabbitmq-system", "rabbitmq-cluster-operator"),
            make_definition("rabbitmq.com/v1beta1", "RabbitmqCluster"),
            make_object("cert-manager.io/v1", "Certificate", "rabbitmq-system/cluster-webhook", spec={}),
            make_deployment(
                "rabbitmq-system/rabbitmq-cluster-operator", "ghcr.example/rabbitmq/cluster-operator:1"
            ),
        ],
        "messaging-topology-operator-with-certmanager.yaml": [
            make_namespace("rabbitmq-system", "messaging-topology-operator"),
            *(make_definition("rabbitmq.com/v1beta1", kind) for kind in TOPOLOGY_KINDS),
            make_deployment(
                "rabbitmq-system/messaging-topology-operator",
                "ghcr.example/rabbitmq/messaging-topology-operator:1.20.1",
            ),
        ],
        "rabbitmq-broker.yaml": [
            make_definition("eventing.knative.dev/v1alpha1", "RabbitmqBrokerConfig"),
            make_deployment(
                "knative-eventing/rabbitmq-broker-controller",
                "gcr.example/knative/broker:1",
                env=[{"name": "BROKER_INGRESS_IMAGE", "value": "gcr.example/knative/ingress:1"}],
            ),
        ],
        "rabbitmq-source.yaml": [
            make_namespace("knative-sources", "knative-sources"),
            make_definition("sources.knative.dev/v1alpha1", "RabbitmqSource"),
            make_deployment("knative-sources/rabbitmq-controller-manager", "gcr.example/knative/source:1"),
        ],
    }


def write_mirror(folder: Path, edit: Callable[[Manifest], object] = lambda manifest: None) -> Path:
    """Write all release files below a folder, and return it. `edit` can change each object first."""
    objects = list_release_objects()
    for path in (path for operator in INSTALLABLE.values() for path in operator.paths):
        file = folder / path
        for manifest in objects[file.name]:
            edit(manifest)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(yaml.safe_dump_all(objects[file.name]))
    return folder
