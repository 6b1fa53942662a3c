"""The operators that environments use: their kinds, pinned releases and installation order.

`tried` means that functions were built and invoked on a real cluster with this release, or with a source
build a few commits later. For the other operators, only the API versions in use were checked against their
CRDs.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

GITHUB: Final = "https://github.com"

CERT_MANAGER: Final = "cert-manager"
KNATIVE_OPERATOR: Final = "knative-operator"
CLUSTER_OPERATOR: Final = "rabbitmq-cluster-operator"
TOPOLOGY_OPERATOR: Final = "rabbitmq-topology-operator"
EVENTING_RABBITMQ: Final = "eventing-rabbitmq"

RABBITMQ_NAMESPACE: Final = "rabbitmq-system"
"""Namespace that the release files of both RabbitMQ operators declare."""
NEW_RABBITMQ_IMAGE: Final = "docker.io/library/rabbitmq:4.3.9-management"
"""The image of new RabbitmqClusters. The operator records it in each, so existing ones keep theirs.

The operator's own default, 4.2.6, denies the passive declarations of users who may not configure a queue.
"""


@dataclass(frozen=True, kw_only=True)
class Operator:
    """An operator and its recommended release."""

    name: str
    kinds: str
    """Regular expression that matches its kinds, as `group/Kind`."""
    deployment: str
    """Regular expression that matches its Deployment, as `namespace/name image`."""
    release: str
    tried: bool = False
    key: str = ""
    """Its value in the stack key `operators`. Empty if a stack cannot install it."""
    repository: str = ""
    """GitHub repository of its release files."""
    files: tuple[str, ...] = ()
    namespace: str = ""
    """Namespace that its release files create."""
    pods: tuple[tuple[str, str], ...] = ()
    """CPU and memory request of each of its pods, for estimates without the release files."""
    command: str = "{apply}"
    """Command for a manual installation. `{apply}` stands for `kubectl apply` of each release file."""
    after: tuple[str, ...] = ()
    """Operators that must be installed first."""
    made_by: str = ""
    """Kind of the stack's object that installs this operator."""
    oldest: tuple[int, ...] = ()
    """Oldest release that has all required features. Empty if any release works."""
    otherwise: str = ""
    """Describes what older releases lack."""
    unless: str = ""
    """Setting that makes the stack use the cluster's existing installation instead."""
    kubernetes: int = 0
    """Minimum minor version of Kubernetes 1.x, or 0 if none is documented."""

    def serves(self, group: str, kind: str) -> bool:
        """Return whether the operator serves a kind."""
        return re.fullmatch(self.kinds, f"{group}/{kind}") is not None

    @property
    def paths(self) -> tuple[str, ...]:
        """Paths of the release files on GitHub or in a mirror."""
        return tuple(_release_path(self.repository, self.release, file) for file in self.files)

    @property
    def install(self) -> str:
        """Shell command for a manual installation."""
        apply = " && ".join(f"kubectl apply -f {GITHUB}/{path}" for path in self.paths)
        return self.command.replace("{apply}", apply)

    def runs_as(self, deployment: Mapping[str, Any]) -> bool:
        """Return whether a Deployment is this operator's controller."""
        metadata = deployment["metadata"]
        image = deployment["spec"]["template"]["spec"]["containers"][0]["image"]
        return re.search(self.deployment, f"{metadata['namespace']}/{metadata['name']} {image}") is not None


def _release_path(repository: str, release: str, file: str) -> str:
    return f"{repository}/releases/download/{release}/{file}"


_KNATIVE: Final = "knative-v1.23.0"
_RABBITMQ_BROKER: Final = "knative-v1.23.0"
"""Its controller uses Knative Eventing's service account, so both need the same minor version."""
_KAFKA: Final = "knative-v1.23.0"
_GITHUB_SOURCE: Final = "knative-v1.21.0"
_MONITORING: Final = (
    "kube-prometheus-stack oci://ghcr.io/prometheus-community/charts/kube-prometheus-stack --version 88.5.3"
)
"""The Helm chart that contains the prometheus-operator release listed below."""

OPERATORS: Final[Sequence[Operator]] = (
    Operator(
        name="cert-manager",
        kinds=r"(acme\.)?cert-manager\.io/.*",
        deployment=r"/cert-manager |cert-manager-controller",
        release="v1.21.1",
        # Other operators' Certificates are rejected until the webhook responds.
        command="{apply} && kubectl -n cert-manager rollout status deployment/cert-manager-webhook",
        repository="cert-manager/cert-manager",
        files=("cert-manager.yaml",),
        key=CERT_MANAGER,
        namespace="cert-manager",
        pods=(("0", "0"),) * 3,
    ),
    Operator(
        name="Knative's operator",
        unless="knativeManaged: false",
        kinds=r"operator\.knative\.dev/.*",
        deployment=r"/knative-operator |knative\.dev/operator/cmd/operator",
        release=_KNATIVE,
        repository="knative/operator",
        files=("operator.yaml",),
        tried=True,
        key=KNATIVE_OPERATOR,
        namespace="knative-operator",
        pods=(("100m", "100Mi"),) * 2,
        kubernetes=34,
    ),
    Operator(
        name="Knative Serving",
        kinds=r"serving\.knative\.dev/.*",
        deployment=r"knative-serving/controller |knative\.dev/serving/cmd/controller",
        release=_KNATIVE,
        tried=True,
        repository="knative/serving",
        files=("serving-crds.yaml", "serving-core.yaml"),
        command="{apply} && kubectl apply -f "
        f"{GITHUB}/{_release_path('knative-extensions/net-kourier', _KNATIVE, 'kourier.yaml')}"
        " && kubectl -n knative-serving patch configmap config-network --type merge"
        """ -p '{"data":{"ingress-class":"kourier.ingress.networking.knative.dev"}}'""",
        made_by="KnativeServing",
        kubernetes=34,
    ),
    Operator(
        name="Knative Eventing",
        kinds=r"eventing\.knative\.dev/(Broker|Trigger)",
        deployment=r"/eventing-controller |knative\.dev/eventing/cmd/controller",
        release=_KNATIVE,
        tried=True,
        repository="knative/eventing",
        files=("eventing-crds.yaml", "eventing-core.yaml"),
        made_by="KnativeEventing",
        kubernetes=34,
    ),
    Operator(
        name="RabbitMQ cluster operator",
        kinds=r"rabbitmq\.com/RabbitmqCluster",
        deployment=r"rabbitmq\S*cluster-operator",
        release="v2.22.3",
        tried=True,
        repository="rabbitmq/cluster-operator",
        files=("cluster-operator.yml",),
        key=CLUSTER_OPERATOR,
        namespace=RABBITMQ_NAMESPACE,
        pods=(("200m", "500Mi"),),
        after=("cert-manager",),
    ),
    Operator(
        name="RabbitMQ messaging topology operator",
        kinds=r"rabbitmq\.com/(?!RabbitmqCluster$).*",
        deployment=r"messaging-topology-operator",
        release="v1.20.1",
        oldest=(1, 20),  # rabbitmq/messaging-topology-operator, commit 06e23c0
        otherwise="this version does not restore exchanges, queues and users after RabbitMQ is recreated",
        tried=True,
        repository="rabbitmq/messaging-topology-operator",
        files=("messaging-topology-operator-with-certmanager.yaml",),
        key=TOPOLOGY_OPERATOR,
        namespace=RABBITMQ_NAMESPACE,
        pods=(("300m", "128Mi"),),
        after=("cert-manager", "RabbitMQ cluster operator"),
    ),
    Operator(
        name="eventing-rabbitmq",
        kinds=r"(eventing|sources)\.knative\.dev/Rabbitmq.*",
        deployment=r"/rabbitmq-broker-controller |eventing-rabbitmq/cmd/controller/broker",
        release=_RABBITMQ_BROKER,
        tried=True,
        repository="knative-extensions/eventing-rabbitmq",
        files=("rabbitmq-broker.yaml", "rabbitmq-source.yaml"),
        key=EVENTING_RABBITMQ,
        namespace="knative-sources",
        pods=(("100m", "100Mi"), ("20m", "20Mi")) * 2,
        after=("Knative Eventing",),
        kubernetes=34,
    ),
    Operator(
        name="Knative's source for Kafka",
        kinds=r"sources\.knative\.dev/KafkaSource",
        deployment=r"/kafka-controller |eventing-kafka-broker/control-plane/cmd/",
        release=_KAFKA,
        repository="knative-extensions/eventing-kafka-broker",
        files=("eventing-kafka-controller.yaml", "eventing-kafka-source.yaml"),
        after=("Knative Eventing",),
    ),
    Operator(
        name="Knative's source for GitHub",
        kinds=r"sources\.knative\.dev/GitHubSource",
        deployment=r"/github-controller-manager |eventing-github/cmd/controller",
        release=_GITHUB_SOURCE,
        repository="knative-extensions/eventing-github",
        files=("github.yaml",),
        after=("Knative Eventing",),
    ),
    Operator(
        name="prometheus-operator",
        kinds=r"monitoring\.coreos\.com/.*",
        deployment=r"prometheus-operator[:@ ]",
        release="v0.93.1",
        # The operator alone scrapes nothing. The upstream chart also installs Prometheus and Grafana.
        command=f"helm upgrade --install {_MONITORING} --namespace monitoring --create-namespace"
        " --values stacks/monitoring.yaml",
    ),
    Operator(
        name="External Secrets",
        kinds=r"external-secrets\.io/.*",
        deployment=r"/external-secrets[:@ ]",
        release="v2.9.0",
        # These CRDs are too long for the annotation of client-side apply.
        command=f"kubectl apply --server-side -f {GITHUB}/"
        + _release_path("external-secrets/external-secrets", "v2.9.0", "external-secrets.yaml"),
    ),
    Operator(
        name="Flux",
        kinds=r"(notification|image)\.toolkit\.fluxcd\.io/.*",
        deployment=r"/notification-controller[:@ ]",
        release="v2.9.4",
        repository="fluxcd/flux2",
        files=("install.yaml",),
    ),
)
"""In installation order."""

INSTALLABLE: Final[Mapping[str, Operator]] = {
    operator.key: operator for operator in OPERATORS if operator.key
}
"""The operators that a stack can install, by key, in installation order."""


def find_operator(api_version: str, kind: str) -> Operator | None:
    """Return the operator that serves a kind."""
    group = api_version.rpartition("/")[0]
    return next((operator for operator in OPERATORS if operator.serves(group, kind)), None)


def list_prerequisites(operator: Operator) -> list[str]:
    """Return the keys of the installable operators that must be installed before this one."""
    return [key for key, other in INSTALLABLE.items() if other.name in operator.after]
