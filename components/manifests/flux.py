"""Flux objects of an environment: Receivers, Triggers, image scans, alerts, and permissions.

A Receiver has a secret path. A POST to it reconciles the Receiver's resources. The type decides which
requests it accepts (notification-controller at 2e46958, internal/server/receiver_handlers.go): `generic`
accepts any, so a Trigger can deliver the platform's own events. `cdevents` rejects bodies that are not
CDEvents of version 0.4. `generic-hmac` requires a signature, which a Trigger cannot create.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from components.manifests.inputs import derive
from components.manifests.metadata import Manifest, manifest_of, platform_labels, platform_meta
from components.manifests.trigger import trigger
from components.naming import MAX_LABEL, digest, sanitize

if TYPE_CHECKING:
    import pulumi

GENERIC: Final = "generic"
CDEVENTS: Final = "cdevents"
HMAC: Final = "generic-hmac"
RECEIVER_TYPES: Final = (GENERIC, CDEVENTS, HMAC)
"""Receiver types for platform events, CDEvents from the Broker, and signed external requests."""

KINDS: Final = {
    "Bucket": "source.toolkit.fluxcd.io/v1",
    "GitRepository": "source.toolkit.fluxcd.io/v1",
    "HelmChart": "source.toolkit.fluxcd.io/v1",
    "HelmRelease": "helm.toolkit.fluxcd.io/v2",
    "HelmRepository": "source.toolkit.fluxcd.io/v1",
    "ImagePolicy": "image.toolkit.fluxcd.io/v1",
    "ImageRepository": "image.toolkit.fluxcd.io/v1",
    "ImageUpdateAutomation": "image.toolkit.fluxcd.io/v1",
    "Kustomization": "kustomize.toolkit.fluxcd.io/v1",
    "OCIRepository": "source.toolkit.fluxcd.io/v1",
}
"""API version by kind. A Receiver can infer the API version of source kinds only."""

_NAME: Final = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


@dataclass(frozen=True, kw_only=True)
class FluxResource:
    """A Flux object that a Receiver reconciles."""

    kind: str
    """One of KINDS."""
    name: str
    namespace: str = ""
    """Namespace of the object. Defaults to Flux's namespace."""


def flux_resource(text: str) -> FluxResource:
    """Parse `Kind/name` or `Kind/namespace/name`. Raises ValueError with the allowed values."""
    kind, *rest = text.split("/")
    if kind not in KINDS or len(rest) not in (1, 2) or not all(map(_NAME.fullmatch, rest)):
        raise ValueError(
            f"{text!r} is not a Flux resource; use a comma-separated list of Kind/name or "
            f"Kind/namespace/name; allowed kinds: {', '.join(KINDS)}"
        )
    return FluxResource(kind=kind, name=rest[-1], namespace=rest[0] if len(rest) == 2 else "")


def webhook_path(token: str, name: str, namespace: str) -> str:
    """Return the webhook path of a Receiver."""
    return f"/hook/{hashlib.sha256(f'{token}{name}{namespace}'.encode()).hexdigest()}"


def webhook_url(path: str, flux_namespace: str) -> str:
    """Return a Receiver's URL in the cluster.

    The Service `notification-controller` does not serve webhooks.
    """
    return f"http://webhook-receiver.{flux_namespace}.svc.cluster.local{path}"


LIFECYCLE: Final = "lambda-lifecycle"
BUILD: Final = "build-complete"
SECURITY: Final = "security-alert"
RECEIVERS: Final = (LIFECYCLE, BUILD, SECURITY)

EVENTS: Final[Mapping[str, Mapping[str, tuple[str, ...]]]] = {
    GENERIC: {
        LIFECYCLE: (
            "network.notifi.lambda.build.complete.reply",
            "network.notifi.lambda.service.delete.reply",
            "io.knative.lambda.command.service.delete.reply",
            "io.knative.lambda.lifecycle.function.ready",
            "io.knative.lambda.lifecycle.function.deleted",
        ),
        BUILD: ("network.notifi.lambda.build.complete", "io.knative.lambda.lifecycle.build.completed"),
        SECURITY: ("io.knative.lambda.notification.alert.critical",),
    },
    CDEVENTS: {
        LIFECYCLE: (
            "dev.cdevents.service.deployed.0.2.0",
            "dev.cdevents.service.published.0.2.0",
            "dev.cdevents.service.removed.0.2.0",
        ),
        BUILD: ("dev.cdevents.artifact.published.0.2.0",),
        SECURITY: ("dev.cdevents.incident.detected.0.2.0",),
    },
    HMAC: {LIFECYCLE: (), BUILD: (), SECURITY: ()},
}
"""Event types that the Broker delivers to each Receiver, by Receiver type.

Replies reach the Broker only for commands that came from it, but do not depend on `emits` or `sinkUri`.
CDEvents follow version 0.4 of the specification (cdevents/sdk-go, pkg/api/v04).
"""

IMAGE_TAGS: Final = r"^.+-[0-9a-f]{8}$"
"""Pattern of functions' image tags: the function's name and the digest of its content."""

_ECR: Final = re.compile(r"\d{12}\.dkr\.ecr\.")
_NOTIFICATION: Final = "notification.toolkit.fluxcd.io"
_IMAGE: Final = "image.toolkit.fluxcd.io/v1"
_SCAN_INTERVAL: Final = "10m"
_APPLY_VERBS: Final = ["get", "list", "watch", "create", "patch", "delete"]
"""Verbs of Flux's kustomize-controller, which impersonates the account."""


@dataclass(frozen=True, kw_only=True)
class GitopsArgs:
    """Events for Flux, and the resources that they reconcile."""

    environment: str
    """Name of the environment, a suffix of the names in Flux's namespace."""
    namespace: "pulumi.Input[str]"
    flux_namespace: str
    """Existing namespace of Flux."""
    broker_name: str
    """Broker that delivers the events."""
    has_triggers: bool = True
    """Whether Triggers deliver the events. Otherwise the platform's consumer does."""
    receiver: str = GENERIC
    """Type of the Receivers, one of RECEIVER_TYPES."""
    token: "pulumi.Input[str] | None" = None
    """Secret token that determines the Receivers' paths. None if only `token_secret` contains it."""
    token_secret: str = ""
    """Existing Secret in Flux's namespace with the key `token`. If empty, one is created."""
    lifecycle_resources: tuple[FluxResource, ...]
    """Resources to reconcile when a function becomes ready or is deleted."""
    security_resources: tuple[FluxResource, ...]
    """Resources to reconcile on a critical security alert."""
    image: "pulumi.Input[str]"
    """Repository of functions' images, without a tag."""
    image_secret: str = ""
    """Image pull Secret in Flux's namespace. Optional."""
    alert_type: str = "alertmanager"
    """Type of the alert Provider, one of ALERT_TYPES in `components/settings/gitops.py`."""
    alert_address: "pulumi.Input[str] | None" = None
    """Secret URL for alerts. None disables alerts."""


def receiver_name(receiver: str, environment: str) -> str:
    """Return the name of a Receiver.

    It contains the environment, because a cluster has one Flux namespace.
    """
    return f"{receiver}-{environment}"


def token_secret(args: GitopsArgs) -> str:
    """Return the name of the Secret with the Receivers' token, under the key `token`."""
    return args.token_secret or f"knative-lambda-webhooks-{args.environment}"


def alert_secret(environment: str) -> str:
    """Return the name of the Secret with the alerts' URL, under the key `address`."""
    return f"knative-lambda-alerts-{environment}"


def images_name(environment: str) -> str:
    """Return the name of the ImageRepository and the ImagePolicy of functions' images."""
    return f"lambda-images-{environment}"


def account_name(environment: str) -> str:
    """Return the name of the account with which Flux applies functions' manifests."""
    return f"knative-lambda-gitops-{environment}"


def receivers(args: GitopsArgs) -> dict[str, Manifest]:
    """Return the Receivers by purpose."""
    return {receiver: _receiver(args, receiver) for receiver in RECEIVERS}


def _receiver(args: GitopsArgs, receiver: str) -> Manifest:
    is_cdevents = args.receiver == CDEVENTS
    spec = {
        "type": args.receiver,
        **({"events": list(EVENTS[CDEVENTS][receiver])} if is_cdevents else {}),
        "secretRef": {"name": token_secret(args)},
        "resources": [
            {"apiVersion": KINDS[resource["kind"]], **resource} for resource in _resources(args)[receiver]
        ],
    }
    if receiver == SECURITY:  # only critical alerts trigger a remediation
        data, guard = ("req.customData", "has(req.customData) && ") if is_cdevents else ("req", "")
        spec["resourceFilter"] = f"{guard}has({data}.severity) && {data}.severity == 'critical'"
    return _object(f"{_NOTIFICATION}/v1", "Receiver", receiver_name(receiver, args.environment), args, spec)


def _resources(args: GitopsArgs) -> dict[str, list[Manifest]]:
    """Return what each Receiver reconciles."""
    images = FluxResource(kind="ImageRepository", name=images_name(args.environment))
    resources_by_receiver = {
        LIFECYCLE: args.lifecycle_resources,
        BUILD: (images,),
        SECURITY: args.security_resources,
    }
    return {
        receiver: [
            {**vars(resource), "namespace": resource.namespace or args.flux_namespace}
            for resource in resources
        ]
        for receiver, resources in resources_by_receiver.items()
    }


def triggers(args: GitopsArgs, urls: dict[str, Any]) -> dict[tuple[str, str], Manifest]:
    """Return the Triggers by Receiver and event type. `urls` are the Receivers' URLs."""
    return {
        (receiver, event_type): trigger(
            name=trigger_name(receiver, event_type),
            namespace=args.namespace,
            labels=platform_labels("trigger"),
            broker=args.broker_name,
            attributes={"type": event_type},
            subscriber={"uri": urls[receiver]},
            parallelism=1,
        )
        for receiver, event_types in EVENTS[args.receiver].items()
        for event_type in event_types
    }


def trigger_count(receiver: str) -> int:
    """Return the number of Triggers for a type of Receiver."""
    return sum(len(event_types) for event_types in EVENTS[receiver].values())


def trigger_name(receiver: str, event_type: str) -> str:
    """Return the name of a Trigger for a Receiver and an event type."""
    suffix = re.sub(r"^(network\.notifi|io\.knative|dev\.cdevents)\.(lambda\.)?", "", event_type)
    name = sanitize(f"flux-{receiver}-{suffix}", len(suffix) + MAX_LABEL)
    return name if len(name) <= MAX_LABEL else f"{name[: MAX_LABEL - 9]}-{digest(receiver, event_type)}"


def images(args: GitopsArgs) -> dict[str, Manifest]:
    """Return the ImageRepository, scanned after each build, and its ImagePolicy.

    Digests have no order. The policy selects functions' tags, and its latest image is the last one by
    name.
    """
    name = images_name(args.environment)
    repository = {
        "image": args.image,
        "interval": _SCAN_INTERVAL,
        "provider": derive(lambda image: "aws" if _ECR.match(image) else "generic", args.image),
        **({"secretRef": {"name": args.image_secret}} if args.image_secret else {}),
    }
    policy = {
        "imageRepositoryRef": {"name": name},
        "filterTags": {"pattern": IMAGE_TAGS},
        "policy": {"alphabetical": {"order": "asc"}},
    }
    return {
        "images": _object(_IMAGE, "ImageRepository", name, args, repository),
        "tags": _object(_IMAGE, "ImagePolicy", name, args, policy),
    }


def alerts(args: GitopsArgs) -> dict[str, Manifest]:
    """Return the Provider and the Alert for errors of the reconciled resources."""
    name = f"knative-lambda-{args.environment}"
    version = f"{_NOTIFICATION}/v1beta3"
    sources = {
        tuple(source.values()): source for resources in _resources(args).values() for source in resources
    }
    provider = {"type": args.alert_type, "secretRef": {"name": alert_secret(args.environment)}}
    alert = {
        "providerRef": {"name": name},
        "eventSeverity": "error",
        "eventSources": [sources[key] for key in sorted(sources)],
        "eventMetadata": {"environment": args.environment},
    }
    return {
        "provider": _object(version, "Provider", name, args, provider),
        "alert": _object(version, "Alert", name, args, alert),
    }


def rules() -> list[Manifest]:
    """Return the RBAC rules that let Flux apply function objects in the environment's namespace."""
    return [
        {"apiGroups": [group], "resources": resources, "verbs": list(_APPLY_VERBS)}
        for group, resources in (
            ("", ["configmaps", "serviceaccounts"]),
            ("serving.knative.dev", ["services"]),
            ("eventing.knative.dev", ["triggers"]),
        )
    ]


def _object(version: str, kind: str, name: str, args: GitopsArgs, spec: Manifest) -> Manifest:
    return manifest_of(version, kind, platform_meta(name, args.flux_namespace, "gitops"), spec=spec)
