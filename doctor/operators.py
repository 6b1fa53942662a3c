"""Checks the operators that an environment requires, and provides their install commands."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from automation.functions.pod_status import last_termination
from components.constants.operator_releases import EVENTING_RABBITMQ, OPERATORS, Operator, find_operator
from components.manifests.operator_objects import OPERATOR, OWNER, installation_record, read_annotation
from doctor.cluster import Cluster, Manifest
from doctor.environment import LiveObjects
from doctor.finding import Finding, State
from doctor.network import list_public_hosts
from engine.kubernetes.objects.kinds import group_of, is_builtin

_APP: Final = "app.kubernetes.io/name"
_ENDPOINT_SLICES_RELEASE: Final = (1, 23)
"""Since this release, Knative Eventing and eventing-rabbitmq watch EndpointSlices instead of Endpoints."""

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

A manual installation of eventing-rabbitmq needs Knative Eventing first.
"""


def required_kinds(manifests: Sequence[Manifest]) -> RequiredKinds:
    """Return the kinds that an environment requires, without Kubernetes' built-in ones."""
    declared = {(manifest["apiVersion"], manifest["kind"]) for manifest in manifests}
    has_issuer = any(
        "certmanager" in manifest["spec"]["config"]
        for manifest in manifests
        if manifest["kind"] == "KnativeServing"
    )
    if has_issuer or list_public_hosts(manifests):
        declared |= CERT_MANAGER_KINDS
    return frozenset({kind for kind in declared if not is_builtin(kind[0])} | {FUNCTION_KIND})


def find_owned(manifests: Sequence[Manifest]) -> dict[str, str]:
    """Return the owner annotation of each operator that the stack installs, by the operator's key."""
    return {
        key: read_annotation(manifest, OWNER)
        for manifest in manifests
        if (key := read_annotation(manifest, OPERATOR))
    }


def list_absent(cluster: Cluster, manifests: Sequence[Manifest]) -> list[Operator]:
    """Return the required operators that have no Deployment, and that the stack does not install."""
    kinds, owned = required_kinds(manifests), find_owned(manifests)
    statuses = [_OperatorStatus.of(operator, cluster, kinds) for operator in OPERATORS]
    absent = [status for status in statuses if not status.deployment and status.operator.key not in owned]
    prerequisites = {name for status in absent if status.kinds for name in status.operator.after}
    return [status.operator for status in absent if status.kinds or status.operator.name in prerequisites]


def check_operators(
    cluster: Cluster, kinds: RequiredKinds, owned: Mapping[str, str] | None = None
) -> Iterator[Finding]:
    """Yield the state of each operator that is installed or required, in installation order.

    `owned` is the result of `find_owned`.
    """
    statuses, owned = [_OperatorStatus.of(operator, cluster, kinds) for operator in OPERATORS], owned or {}
    stack_kinds = {kind for _, kind in kinds}
    missing = [status.operator for status in statuses if status.is_missing(stack_kinds)]
    prerequisites = {name for operator in missing for name in operator.after}
    manual_prerequisites = {
        name for operator in missing if operator.key not in owned for name in operator.after
    }
    installed = [
        status.operator.name for status in statuses if status.works and status.operator.made_by in stack_kinds
    ]
    for status in statuses:
        is_prerequisite = status.operator.name in prerequisites
        if status.operator.key in owned:
            yield status.owned_finding(cluster, owned[status.operator.key])
        elif status.operator.made_by in stack_kinds and not status.works:
            yield status.stack_managed_finding(is_prerequisite=status.operator.name in manual_prerequisites)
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
        deployments = filter(operator.runs_as, cluster.deployments)
        return cls(operator, next(deployments, None), [version for version, _ in operator_kinds], unserved)

    def is_missing(self, stack_kinds: set[str]) -> bool:
        """Return whether the user must install the operator."""
        return bool(self.kinds) and self.operator.made_by not in stack_kinds and not self.works

    @property
    def works(self) -> bool:
        """Whether the operator is installed and serves all required kinds."""
        return self.deployment is not None and not self.unserved

    def owned_finding(self, cluster: Cluster, owner: str) -> Finding:
        """Return the finding for an operator in the stack key `operators`."""
        operator = self.operator
        if self.deployment and read_annotation(self.deployment, OWNER) != owner:
            problem = f"operators includes {operator.key}, but this stack did not install the one that runs"
            return Finding(operator.name, State.MISSING, problem, "set operators to a list without it")
        if cluster.minor < operator.kubernetes:
            problem = (
                f"this stack installs {operator.release}, which requires Kubernetes 1.{operator.kubernetes}"
            )
            remedy = (
                f"upgrade Kubernetes, or remove {operator.key} from operators and install an older release"
            )
            return Finding(operator.name, State.MISSING, problem, remedy)
        if self.works and _has_record(cluster, operator, owner):
            return self.finding(cluster)
        return Finding(operator.name, State.OK, f"{operator.release} will be installed by this stack")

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
        release = _parse_release(self.deployment)
        if self.kinds and self.operator.key == EVENTING_RABBITMQ and _lacks_permissions(cluster, release):
            problem = (
                f"{summary} cannot run with Knative Eventing 1.23 or newer, whose service account may not "
                "list Endpoints"
            )
            return Finding(name, State.MISSING, problem, self._remedy(minor))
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


def _lacks_permissions(cluster: Cluster, release: tuple[int, ...]) -> bool:
    """Return whether a release of eventing-rabbitmq needs a permission that Knative Eventing has dropped."""
    eventing = find_operator("eventing.knative.dev/v1", "Broker")
    assert eventing is not None
    versions = map(_parse_release, filter(eventing.runs_as, cluster.deployments))
    return bool(release) and release < _ENDPOINT_SLICES_RELEASE <= max(versions, default=())


def _has_record(cluster: Cluster, operator: Operator, owner: str) -> bool:
    """Return whether an update has finished installing the operator."""
    return LiveObjects(cluster).find(installation_record(operator, owner)) is not None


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


def _parse_release(deployment: Manifest) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", _version(deployment))))


def _image(deployment: Manifest) -> str:
    return str(deployment["spec"]["template"]["spec"]["containers"][0]["image"])


def _version(deployment: Manifest) -> str:
    """Return the version from the labels or the image tag. A digest has no version."""
    labels = deployment["metadata"].get("labels", {})
    versions = (text for key, text in labels.items() if key.endswith(("/version", "/release")))
    tag = _image(deployment).partition("@")[0].rpartition("/")[2].partition(":")[2]
    return next(versions, "") or tag or "unknown version"
