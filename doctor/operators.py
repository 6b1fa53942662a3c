"""Detects the operators that an environment requires, and provides their install commands.

`tried` means that functions were built and invoked on a real cluster with this release, or with a source
build a few commits later. For the other operators, only the API versions in use were checked against their
CRDs.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from automation.functions.pod_status import last_termination
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import find_function_domain
from engine.kubernetes.objects.kinds import group_of, is_builtin

_GITHUB: Final = "https://github.com/{}/releases/download/{}/{}"
_APP: Final = "app.kubernetes.io/name"

RequiredKinds = frozenset[tuple[str, str]]
"""Required objects by apiVersion and kind."""

FUNCTION_KIND: Final = ("serving.knative.dev/v1", "Service")
"""The kind that functions use. Every environment requires it, although none declares it."""

CERT_MANAGER_KINDS: Final = frozenset(
    {
        *(
            ("cert-manager.io/v1", kind)
            for kind in ("Certificate", "CertificateRequest", "ClusterIssuer", "Issuer")
        ),
        ("acme.cert-manager.io/v1", "Challenge"),
    }
)
"""With external-domain-tls, Knative's controller exits without these (serving, cmd/controller/main.go)."""

KNATIVE_FIRST: Final = "python -m engine up " + " ".join(
    f"-t '**::platform{part}'" for part in ("", "-backing", "-backing-knative**")
)
"""Command that creates only the stack's Knative resources.

eventing-rabbitmq is installed into the Knative Eventing namespace, which must exist first.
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
    install: str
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


def _apply_command(repository: str, release: str, *files: str, command: str = "kubectl apply") -> str:
    urls = (_GITHUB.format(repository, release, file) for file in files)
    return " && ".join(f"{command} -f {url}" for url in urls)


_SERVER_SIDE_APPLY: Final = "kubectl apply --server-side"
"""Server-side apply: these definitions are too long for the annotation of client-side apply."""

_KNATIVE: Final = "knative-v1.23.0"
_EVENTING: Final = "knative-v1.22.2"
_RABBITMQ_BROKER: Final = "knative-v1.22.1"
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
        install=_apply_command("cert-manager/cert-manager", "v1.21.1", "cert-manager.yaml")
        + " && kubectl -n cert-manager rollout status deployment/cert-manager-webhook",
    ),
    Operator(
        name="Knative's operator",
        unless="knativeManaged: false",
        kinds=r"operator\.knative\.dev/.*",
        deployment=r"/knative-operator |knative\.dev/operator/cmd/operator",
        release=_KNATIVE,
        install=_apply_command("knative/operator", _KNATIVE, "operator.yaml"),
        kubernetes=34,
    ),
    Operator(
        name="Knative Serving",
        kinds=r"serving\.knative\.dev/.*",
        deployment=r"knative-serving/controller |knative\.dev/serving/cmd/controller",
        release=_KNATIVE,
        tried=True,
        install=_apply_command("knative/serving", _KNATIVE, "serving-crds.yaml", "serving-core.yaml")
        + " && "
        + _apply_command("knative-extensions/net-kourier", _KNATIVE, "kourier.yaml")
        + " && kubectl -n knative-serving patch configmap config-network --type merge"
        """ -p '{"data":{"ingress-class":"kourier.ingress.networking.knative.dev"}}'""",
        made_by="KnativeServing",
        kubernetes=34,
    ),
    Operator(
        name="Knative Eventing",
        kinds=r"eventing\.knative\.dev/(Broker|Trigger)",
        deployment=r"/eventing-controller |knative\.dev/eventing/cmd/controller",
        release=_EVENTING,
        install=_apply_command("knative/eventing", _EVENTING, "eventing-crds.yaml", "eventing-core.yaml"),
        made_by="KnativeEventing",
        kubernetes=34,
    ),
    Operator(
        name="RabbitMQ cluster operator",
        kinds=r"rabbitmq\.com/RabbitmqCluster",
        deployment=r"rabbitmq\S*cluster-operator",
        release="v2.22.3",
        tried=True,
        install=_apply_command("rabbitmq/cluster-operator", "v2.22.3", "cluster-operator.yml"),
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
        install=_apply_command(
            "rabbitmq/messaging-topology-operator",
            "v1.20.1",
            "messaging-topology-operator-with-certmanager.yaml",
        ),
        after=("cert-manager", "RabbitMQ cluster operator"),
    ),
    Operator(
        name="eventing-rabbitmq",
        kinds=r"(eventing|sources)\.knative\.dev/Rabbitmq.*",
        deployment=r"/rabbitmq-broker-controller |eventing-rabbitmq/cmd/controller/broker",
        release=_RABBITMQ_BROKER,
        tried=True,
        install=_apply_command(
            "knative-extensions/eventing-rabbitmq",
            _RABBITMQ_BROKER,
            "rabbitmq-broker.yaml",
            "rabbitmq-source.yaml",
        ),
        after=("Knative Eventing",),
        kubernetes=34,
    ),
    Operator(
        name="Knative's source for Kafka",
        kinds=r"sources\.knative\.dev/KafkaSource",
        deployment=r"/kafka-controller |eventing-kafka-broker/control-plane/cmd/",
        release=_KAFKA,
        install=_apply_command(
            "knative-extensions/eventing-kafka-broker",
            _KAFKA,
            "eventing-kafka-controller.yaml",
            "eventing-kafka-source.yaml",
        ),
        after=("Knative Eventing",),
    ),
    Operator(
        name="Knative's source for GitHub",
        kinds=r"sources\.knative\.dev/GitHubSource",
        deployment=r"/github-controller-manager |eventing-github/cmd/controller",
        release=_GITHUB_SOURCE,
        install=_apply_command("knative-extensions/eventing-github", _GITHUB_SOURCE, "github.yaml"),
        after=("Knative Eventing",),
    ),
    Operator(
        name="prometheus-operator",
        kinds=r"monitoring\.coreos\.com/.*",
        deployment=r"prometheus-operator[:@ ]",
        release="v0.93.1",
        # The operator alone scrapes nothing. The upstream chart also installs Prometheus and Grafana.
        install=f"helm upgrade --install {_MONITORING} --namespace monitoring --create-namespace"
        " --values stacks/monitoring.yaml",
    ),
    Operator(
        name="External Secrets",
        kinds=r"external-secrets\.io/.*",
        deployment=r"/external-secrets[:@ ]",
        release="v2.9.0",
        install=_apply_command(
            "external-secrets/external-secrets", "v2.9.0", "external-secrets.yaml", command=_SERVER_SIDE_APPLY
        ),
    ),
    Operator(
        name="Flux",
        kinds=r"(notification|image)\.toolkit\.fluxcd\.io/.*",
        deployment=r"/notification-controller[:@ ]",
        release="v2.9.4",
        install=_apply_command("fluxcd/flux2", "v2.9.4", "install.yaml"),
    ),
)
"""In installation order."""


def required_kinds(manifests: Sequence[Manifest]) -> RequiredKinds:
    """Return the kinds that an environment requires, without Kubernetes' built-in ones."""
    declared = {(manifest["apiVersion"], manifest["kind"]) for manifest in manifests}
    has_issuer = any(
        "certmanager" in manifest["spec"]["config"]
        for manifest in manifests
        if manifest["kind"] == "KnativeServing"
    )
    if has_issuer or find_function_domain(manifests):
        declared |= CERT_MANAGER_KINDS
    return frozenset({kind for kind in declared if not is_builtin(kind[0])} | {FUNCTION_KIND})


def check_operators(cluster: Cluster, kinds: RequiredKinds) -> Iterator[Finding]:
    """Yield the state of each operator that is installed or required, in installation order."""
    statuses = [_OperatorStatus.of(operator, cluster, kinds) for operator in OPERATORS]
    stack_kinds = {kind for _, kind in kinds}
    prerequisites = {
        name for status in statuses if status.is_missing(stack_kinds) for name in status.operator.after
    }
    installed = [
        status.operator.name for status in statuses if status.works and status.operator.made_by in stack_kinds
    ]
    for status in statuses:
        is_prerequisite = status.operator.name in prerequisites
        if status.operator.made_by in stack_kinds and not status.works:
            yield status.stack_managed_finding(is_prerequisite=is_prerequisite)
        elif status.kinds or status.deployment or is_prerequisite:
            finding = status.finding(cluster)
            if installed and status.operator.unless and finding.state == State.MISSING:
                hint = f"set {status.operator.unless} to use your existing {installed[0]}"
                finding = replace(finding, found=f"{finding.found}; {hint}")
            yield finding


@dataclass(frozen=True)
class _OperatorStatus:
    operator: Operator
    deployment: Manifest | None
    kinds: Sequence[str]
    """Required kinds of this operator."""
    unserved: Sequence[str]
    """Required kinds that the cluster does not serve."""

    @classmethod
    def of(cls, operator: Operator, cluster: Cluster, kinds: RequiredKinds) -> "_OperatorStatus":
        operator_kinds = sorted(kind for kind in kinds if operator.serves(group_of(kind[0]), kind[1]))
        unserved = [
            f"{version} {kind}" for version, kind in operator_kinds if cluster.kind(version, kind) is None
        ]
        deployments = (
            deployment
            for deployment in cluster.deployments
            if re.search(operator.deployment, _deployment_identity(deployment))
        )
        return cls(operator, next(deployments, None), [version for version, _ in operator_kinds], unserved)

    def is_missing(self, stack_kinds: set[str]) -> bool:
        """Return whether the user must install the operator."""
        return bool(self.kinds) and self.operator.made_by not in stack_kinds and not self.works

    @property
    def works(self) -> bool:
        """Whether the operator is installed and serves all required kinds."""
        return self.deployment is not None and not self.unserved

    def stack_managed_finding(self, *, is_prerequisite: bool) -> Finding:
        """Return the finding for an operator that the stack itself installs.

        It is an error if other operators need it first.
        """
        message = f"not installed yet; this stack's {self.operator.made_by} installs it"
        if is_prerequisite:
            return Finding(
                self.operator.name,
                State.NOTE,
                f"{message}, but the operators below require it",
                KNATIVE_FIRST,
            )
        return Finding(self.operator.name, State.OK, message)

    def finding(self, cluster: Cluster) -> Finding:
        """Return the finding, with the installation command."""
        name, minor = self.operator.name, cluster.minor
        if self.deployment is None or self.unserved:
            return Finding(name, State.MISSING, self._describe_problem(), self._remedy(minor))
        versions = ", ".join(dict.fromkeys(self.kinds)) or "not required by this stack"
        summary = f"{_version(self.deployment)} ({versions})"
        # During a rollout an old pod keeps the Deployment available while the new one crashes.
        if self.kinds and (crash := next(_find_crashes(cluster, self.deployment), None)):
            problem, logs = crash
            return Finding(name, State.MISSING, f"{summary}, but {problem}", logs)
        if self.kinds and not self.deployment.get("status", {}).get("availableReplicas"):
            command = f"kubectl -n {self.deployment['metadata']['namespace']} get pods"
            return Finding(name, State.MISSING, f"{summary}, but none of its pods is ready", command)
        release = tuple(map(int, re.findall(r"\d+", _version(self.deployment))))
        if self.kinds and release and release < self.operator.oldest:
            return Finding(name, State.NOTE, f"{summary}: {self.operator.otherwise}", self._remedy(minor))
        return Finding(name, State.OK, summary)

    def _describe_problem(self) -> str:
        if self.deployment is not None:
            return f"{_version(self.deployment)} does not serve {', '.join(self.unserved)}"
        if self.kinds and not self.unserved:
            return "its CRDs are installed, but its Deployment is missing"
        return "not installed" if self.kinds else "not installed; the operators below require it"

    def _remedy(self, minor: int) -> str:
        oldest = self.operator.kubernetes
        if minor < oldest:
            return (
                f"install a release older than {self.operator.release}, which requires Kubernetes 1.{oldest}"
            )
        return self.operator.install


def _find_crashes(cluster: Cluster, deployment: Manifest) -> Iterator[tuple[str, str]]:
    """Yield a description and a log command for each crashing container of an operator.

    This covers the Deployment's pods and all pods with the same application name, such as webhook pods.
    """
    namespace = deployment["metadata"]["namespace"]
    application = {key: text for key, text in deployment["metadata"].get("labels", {}).items() if key == _APP}
    selectors = [*filter(None, (deployment["spec"].get("selector", {}).get("matchLabels"), application))]
    for pod in cluster.pods:
        metadata, status = pod["metadata"], pod.get("status", {})
        is_operator_pod = any(
            selector.items() <= metadata.get("labels", {}).items() for selector in selectors
        )
        is_terminated = "deletionTimestamp" in metadata or status.get("phase") in ("Succeeded", "Failed")
        if metadata["namespace"] != namespace or not is_operator_pod or is_terminated:
            continue
        for container in status.get("containerStatuses", ()):
            exit_code = last_termination(container).get("exitCode")
            if exit_code and container["restartCount"] and not container["ready"]:
                logs = f"kubectl -n {namespace} logs {metadata['name']} -c {container['name']} --previous"
                yield f"its pod {metadata['name']} is crashing with exit code {exit_code}", logs


def _deployment_identity(deployment: Manifest) -> str:
    """Return `namespace/name image`, which identifies a Deployment."""
    meta = deployment["metadata"]
    return f"{meta['namespace']}/{meta['name']} {_image(deployment)}"


def _image(deployment: Manifest) -> str:
    return str(deployment["spec"]["template"]["spec"]["containers"][0]["image"])


def _version(deployment: Manifest) -> str:
    """Return the version from the labels or the image tag. A digest has no version."""
    labels = deployment["metadata"].get("labels", {})
    versions = (text for key, text in labels.items() if key.endswith(("/version", "/release")))
    tag = _image(deployment).partition("@")[0].rpartition("/")[2].partition(":")[2]
    return next(versions, "") or tag or "unknown version"
