"""Tests for Flux receivers, alerts and permissions."""

import functools
import hashlib

import pytest
import yaml

from components.gitops import Gitops, GitopsArgs
from components.manifests import flux
from components.settings import EVENT_TYPES
from components.settings.gitops import ALERT_TYPES
from tests.components.examples import ECR
from tests.components.manifest_assertions import at, that
from tests.components.pulumi_mocks import ROOT, declare, is_secret
from tests.support import external_data

ALERTS = {"alert_type": "slack", "alert_address": "https://hooks.test/secret"}
FLUX = "namespace: flux-system"


@functools.cache
def gitops(**given):
    args = {
        "environment": "dev",
        "namespace": "knative-lambda-dev",
        "flux_namespace": "flux-system",
        "broker_name": "broker",
        "token": "very-secret",
        "lifecycle_resources": tuple(map(flux.flux_resource, ("GitRepository/config", "Kustomization/b/a"))),
        "security_resources": (flux.flux_resource("Kustomization/policies"),),
        "image": f"{ECR}/functions",
    }
    return declare(lambda: Gitops("g", GitopsArgs(**args | given)))


def path_of(receiver):
    """As notification-controller computes it (api/v1/receiver_types.go, GetWebhookPath)."""
    return "/hook/" + hashlib.sha256(f"very-secret{receiver}-devflux-system".encode()).hexdigest()


def subscribers(made):
    specs = (each["spec"] for each in made.of_kind("Trigger").values())
    return {spec["filter"]["attributes"]["type"]: spec["subscriber"]["uri"] for spec in specs}


def test_resource_identities_are_stable():
    """Each line of the golden file is a resource. Change it only on purpose."""
    lines = [f"{name}  {kind}  in {parent}" for kind, name, parent in gitops(**ALERTS).identities()]
    assert lines == (ROOT / "tests/components/golden/gitops.txt").read_text().splitlines()


def test_token_and_derived_paths_are_secret():
    declared, trigger = gitops(), "g-build-complete-network.notifi.lambda.build.complete-trigger"
    paths = declared.outputs["g"]["webhook_paths"]
    assert (declared.is_secret("g-token"), declared["g-token"]["stringData"]) == (
        True,
        {"token": "very-secret"},
    )
    assert is_secret(declared.raw_inputs(trigger)["spec"]["subscriber"]["uri"])
    assert is_secret(paths)
    receivers = ("lambda-lifecycle", "build-complete", "security-alert")
    assert paths["value"] == {each: path_of(each) for each in receivers}


def test_external_token_secret_creates_no_triggers():
    declared = gitops(token=None, token_secret="from-the-store")
    that(declared).has("{g-token: null, g-build-complete-receiver spec secretRef name: from-the-store}")
    assert subscribers(declared) == declared.outputs["g"]["webhook_paths"] == {}


def test_environments_do_not_collide_in_flux_namespace():
    def names(made):
        objects = [made[name] for name, sent in made.requests.items() if sent.custom]
        of_flux = [one for one in objects if one["metadata"]["namespace"] == "flux-system"]
        return {(one["kind"], one["metadata"]["name"]) for one in of_flux}

    dev, prd = names(gitops(**ALERTS)), names(gitops(**ALERTS, environment="prd"))
    assert (len(dev), len(prd), dev & prd) == (10, 10, set())


def test_receivers_target_expected_resources():
    that(gitops()).has(f"""
        g-lambda-lifecycle-receiver metadata name: lambda-lifecycle-dev
        g-lambda-lifecycle-receiver spec:
            type: generic
            secretRef: {{name: knative-lambda-webhooks-dev}}
            resources:
                - {{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, name: config, {FLUX}}}
                - {{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, name: a, namespace: b}}
        g-build-complete-receiver spec resources * kind: [ImageRepository]
        g-build-complete-receiver spec resources * name: [lambda-images-dev]
        g-images metadata name: lambda-images-dev
        g-images spec: {{image: {ECR}/functions, interval: 10m, provider: aws}}
        g-tags spec imageRepositoryRef: {{name: lambda-images-dev}}
        g-security-alert-receiver spec resourceFilter: has(req.severity) && req.severity == 'critical'
        g-security-alert-receiver spec resources * name: [policies]
        g-provider: null
        g-alert: null
    """)
    other = gitops(image="ghcr.io/team/functions", image_secret="pull")
    that(other).has("{g-images spec provider: generic, g-images spec secretRef name: pull}")


GENERIC = {
    "network.notifi.lambda.build.complete.reply": "lambda-lifecycle",
    "network.notifi.lambda.service.delete.reply": "lambda-lifecycle",
    "io.knative.lambda.command.service.delete.reply": "lambda-lifecycle",
    "io.knative.lambda.lifecycle.function.ready": "lambda-lifecycle",
    "io.knative.lambda.lifecycle.function.deleted": "lambda-lifecycle",
    "network.notifi.lambda.build.complete": "build-complete",
    "io.knative.lambda.lifecycle.build.completed": "build-complete",
    "io.knative.lambda.notification.alert.critical": "security-alert",
}
CDEVENTS = {
    "dev.cdevents.service.deployed.0.2.0": "lambda-lifecycle",
    "dev.cdevents.service.published.0.2.0": "lambda-lifecycle",
    "dev.cdevents.service.removed.0.2.0": "lambda-lifecycle",
    "dev.cdevents.artifact.published.0.2.0": "build-complete",
    "dev.cdevents.incident.detected.0.2.0": "security-alert",
}


@pytest.mark.parametrize(
    ("kind", "events"), [("generic", GENERIC), ("cdevents", CDEVENTS), ("generic-hmac", {})]
)
def test_triggers_match_receiver_type(kind, events):
    declared, service = gitops(receiver=kind), "http://webhook-receiver.flux-system.svc.cluster.local"
    assert subscribers(declared) == {event: service + path_of(receiver) for event, receiver in events.items()}
    assert declared["g-build-complete-receiver"]["spec"]["type"] == kind


def test_cdevents_receivers_list_event_types():
    that(gitops(receiver="cdevents")).has("""
        g-build-complete-receiver spec events: [dev.cdevents.artifact.published.0.2.0]
        g-security-alert-receiver spec resourceFilter:
            has(req.customData) && has(req.customData.severity) && req.customData.severity == 'critical'
    """)


def test_alert_address_creates_provider_and_alert():
    assert gitops(**ALERTS).is_secret("g-address")
    that(gitops(**ALERTS)).has("""
        g-address stringData address: https://hooks.test/secret
        g-provider metadata name: knative-lambda-dev
        g-provider spec: {type: slack, secretRef: {name: knative-lambda-alerts-dev}}
        g-alert spec providerRef name: knative-lambda-dev
        g-alert spec eventSeverity: error
        g-alert spec eventSources * kind: [GitRepository, ImageRepository, Kustomization, Kustomization]
        g-alert spec eventSources * name: [config, lambda-images-dev, a, policies]
    """)


def test_flux_can_apply_only_function_resources():
    verbs = "verbs: [get, list, watch, create, patch, delete]"
    assert gitops().outputs["g"]["account"] == "knative-lambda-gitops-dev"
    that(gitops()).has(f"""
        g-identity metadata namespace: flux-system
        g-identity automountServiceAccountToken: false
        g-binding metadata namespace: knative-lambda-dev
        g-binding subjects: [{{kind: ServiceAccount, name: knative-lambda-gitops-dev, {FLUX}}}]
        g-role metadata namespace: knative-lambda-dev
        g-role rules:
            - {{apiGroups: [""], resources: [configmaps, serviceaccounts], {verbs}}}
            - {{apiGroups: [serving.knative.dev], resources: [services], {verbs}}}
            - {{apiGroups: [eventing.knative.dev], resources: [triggers], {verbs}}}
    """)


def test_trigger_names_are_unique_and_valid():
    events = {*GENERIC, *CDEVENTS, *EVENT_TYPES, "io.homelab." + "x" * 60, "io.homelab." + "x" * 61}
    names = [flux.trigger_name(receiver, event) for receiver in flux.RECEIVERS for event in events]
    assert len(set(names)) == len(names)
    assert all(len(name) <= 63 and name.startswith("flux-") for name in names)


@pytest.mark.parametrize(
    ("ours", "kinds", "field"),
    [
        (flux.KINDS, "receivers", "resources items properties kind"),
        (flux.RECEIVER_TYPES, "receivers", "type"),
        (ALERT_TYPES, "providers", "type"),
    ],
)
def test_kinds_and_types_match_flux_schemas(ours, kinds, field):
    text = (external_data.require(external_data.CRDS) / f"flux-notification-{kinds}.yaml").read_text()
    (definition,) = filter(None, yaml.load_all(text, yaml.CSafeLoader))
    path = f"spec versions 0 schema openAPIV3Schema properties spec properties {field} enum"
    assert set(ours) <= set(at(definition, *path.split()))
