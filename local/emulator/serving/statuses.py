"""Builds the statuses of Knative's objects, with Knative's reasons and messages. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from local.emulator.objects import Json, condition, is_true, with_transitions

Status = Literal["True", "False", "Unknown"]


@dataclass(frozen=True)
class Condition:
    """A status condition. Conditions with `info` set do not affect Ready."""

    type: str
    status: Status
    reason: str = ""
    message: str = ""
    info: bool = False

    def document(self) -> Json:
        """Return the entry of `status.conditions`."""
        entry: Json = {"type": self.type, "status": self.status}
        if self.reason:
            entry["reason"] = self.reason
        if self.message:
            entry["message"] = self.message
        if self.info and self.status != "True":
            entry["severity"] = "Info"
        return entry


def conditions(before: Json, *dependents: Condition) -> list[Json]:
    """Return the conditions with Ready added.

    Ready copies the status and cause of the first False condition, or else of the first Unknown one.
    """
    required = [entry for entry in dependents if not entry.info]
    worst = next(
        (entry for status in ("False", "Unknown") for entry in required if entry.status == status), None
    )
    ready = (
        Condition("Ready", worst.status, worst.reason, worst.message) if worst else Condition("Ready", "True")
    )
    entries = sorted([*dependents, ready], key=lambda entry: entry.type)
    return with_transitions([entry.document() for entry in entries], before)


def configuration_status(
    configuration: Json, latest: Json | None, ready_name: str | None, *, error: str = ""
) -> Json:
    """Return a Configuration's status.

    `latest` is the revision of its current generation. `ready_name` is the newest ready revision.
    """
    status: Json = {"observedGeneration": configuration["metadata"]["generation"]}
    if latest is not None:
        status["latestCreatedRevisionName"] = latest["metadata"]["name"]
    if ready_name is not None:
        status["latestReadyRevisionName"] = ready_name
    ready = _latest_ready(latest, error)
    entries = [Condition("Ready", ready.status, ready.reason, ready.message).document()]
    return {**status, "conditions": with_transitions(entries, configuration)}


def _latest_ready(latest: Json | None, error: str) -> Condition:
    if latest is None:
        return Condition(
            "Ready", "False" if error else "Unknown", "RevisionNameTaken" if error else "", error
        )
    if is_true(latest, "Ready"):
        return Condition("Ready", "True")
    state = condition(latest, "Ready")
    if state.get("status") != "False":
        return Condition("Ready", "Unknown")
    text = f'Revision "{latest["metadata"]["name"]}" failed with message: {state.get("message", "")}.'
    return Condition("Ready", "False", "RevisionFailed", text)


@dataclass(frozen=True)
class Target:
    """One resolved target of a route."""

    revision: str
    percent: int
    latest: bool
    tag: str = ""


def resolve_targets(
    traffic: Sequence[Json], latest_ready: str | None, ready: Mapping[str, Status], *, failed: bool
) -> tuple[list[Target], Condition]:
    """Return the traffic targets, and the condition AllTrafficAssigned.

    `ready` maps every revision of the service to its readiness. `failed` means that the newest cannot become
    ready: without a ready revision the condition is then False instead of Unknown.
    """
    # A failed or missing revision is reported before one that may still become ready.
    for name in (entry.get("revisionName") or latest_ready for entry in traffic):
        if name and ready.get(name) in (None, "False"):
            return [], _not_ready(name, ready.get(name))
    targets: list[Target] = []
    for entry in traffic:
        name = entry.get("revisionName") or latest_ready
        if name is None:
            return [], _no_revision(entry.get("configurationName", ""), failed)
        if ready[name] != "True":
            return [], _not_ready(name, ready[name])
        latest = not entry.get("revisionName")
        targets.append(Target(name, int(entry.get("percent") or 0), latest, entry.get("tag", "")))
    return targets, Condition("AllTrafficAssigned", "True")


def _no_revision(configuration: str, failed: bool) -> Condition:
    if failed:
        text = f'Configuration "{configuration}" does not have any ready Revision.'
        return Condition("AllTrafficAssigned", "False", "RevisionMissing", text)
    text = f'Configuration "{configuration}" is waiting for a Revision to become ready.'
    return Condition("AllTrafficAssigned", "Unknown", "RevisionMissing", text)


def _not_ready(revision: str, status: Status | None) -> Condition:
    if status == "False":
        text = f'Revision "{revision}" failed to become ready.'
        return Condition("AllTrafficAssigned", "False", "RevisionMissing", text)
    if status is None:
        text = f'Revision "{revision}" referenced in traffic not found.'
        return Condition("AllTrafficAssigned", "False", "RevisionMissing", text)
    text = f'Revision "{revision}" is not yet ready.'
    return Condition("AllTrafficAssigned", "Unknown", "RevisionNotReady", text)


def route_status(route: Json, targets: Sequence[Json], assigned: Condition, url: str) -> Json:
    """Return a Route's status; `targets` are the entries of `status.traffic`."""
    waiting = assigned.status != "True"
    ingress = Condition(
        "IngressReady", "Unknown" if waiting else "True", "IngressNotConfigured" if waiting else ""
    )
    certificate = Condition("CertificateProvisioned", "True", "TLSNotEnabled", "autoTLS is not enabled")
    return {
        "observedGeneration": route["metadata"]["generation"],
        "url": url,
        "address": {"url": url},
        "traffic": list(targets),
        "conditions": conditions(route, assigned, certificate, ingress),
    }


def service_status(ksvc: Json, configuration: Json, route: Json) -> Json:
    """Return a Service's status, derived from its Configuration and Route."""
    parts = [("ConfigurationsReady", configuration), ("RoutesReady", route)]
    dependents = []
    for type, part in parts:
        entry = condition(part, "Ready")
        dependents.append(
            Condition(type, entry.get("status", "Unknown"), entry.get("reason", ""), entry.get("message", ""))
        )
    names = ("latestCreatedRevisionName", "latestReadyRevisionName")
    return {
        "observedGeneration": ksvc["metadata"]["generation"],
        **{name: configuration["status"][name] for name in names if name in configuration["status"]},
        **{name: route["status"][name] for name in ("url", "address", "traffic") if name in route["status"]},
        "conditions": conditions(ksvc, *dependents),
    }


@dataclass(frozen=True, kw_only=True)
class RevisionFacts:
    """The observed state of a revision."""

    digests: Mapping[str, str]
    """Resolved image references by container name; empty until all are resolved."""
    healthy: bool = False
    """Whether its pods have ever been ready."""
    failure: tuple[str, str] | None = None
    """Reason and message of the error that keeps its pods from becoming ready."""
    crash: tuple[str, str] | None = None
    """Reason and message of a failure after it was healthy. Only a ready pod clears it."""
    timed_out: bool = False
    wanted: int = 0
    ready: int = 0


def revision_status(revision: Json, facts: RevisionFacts) -> Json:
    """Return a Revision's status."""
    digests = [{"name": name, "imageDigest": image} for name, image in facts.digests.items()]
    return {
        "observedGeneration": revision["metadata"]["generation"],
        "containerStatuses": digests,
        "desiredReplicas": facts.wanted,
        "actualReplicas": facts.ready,
        "conditions": conditions(
            revision, _health_condition(facts), _resources_condition(facts), _active_condition(facts)
        ),
    }


def _health_condition(facts: RevisionFacts) -> Condition:
    if facts.crash is not None:
        return Condition("ContainerHealthy", "False", *facts.crash)
    if facts.healthy:
        return Condition("ContainerHealthy", "True")
    if facts.failure is not None:
        return Condition("ContainerHealthy", "False", *facts.failure)
    return Condition("ContainerHealthy", "Unknown", "Deploying")


def _resources_condition(facts: RevisionFacts) -> Condition:
    if facts.healthy:
        return Condition("ResourcesAvailable", "True")
    if facts.timed_out:
        text = "Initial scale was never achieved"
        return Condition("ResourcesAvailable", "False", "ProgressDeadlineExceeded", text)
    return Condition("ResourcesAvailable", "Unknown", "Deploying")


def _active_condition(facts: RevisionFacts) -> Condition:
    if facts.ready:
        return Condition("Active", "True", info=True)
    if facts.wanted:
        text = "Requests to the target are being buffered as resources are provisioned."
        return Condition("Active", "Unknown", "Queued", text, info=True)
    return Condition("Active", "False", "NoTraffic", "The target is not receiving traffic.", info=True)


def domain_mapping_status(mapping: Json) -> Json:
    """Return a DomainMapping's status, as Knative reports it when external-domain-tls is off."""
    url = f"http://{mapping['metadata']['name']}"
    parts = [Condition(name, "True") for name in ("DomainClaimed", "IngressReady", "ReferenceResolved")]
    no_tls = Condition(
        "CertificateProvisioned", "True", "TLSNotEnabled", "external-domain-tls is not enabled"
    )
    return {
        "observedGeneration": mapping["metadata"]["generation"],
        "url": url,
        "address": {"url": url},
        "conditions": conditions(mapping, no_tls, *parts),
    }
