"""Notifications to Flux about functions."""

from dataclasses import dataclass
from typing import ClassVar, Final

import pulumi

from components.manifests.flux import RECEIVER_TYPES, FluxResource, flux_resource, trigger_count
from components.settings import values
from components.settings.fields import SECRET, Group, setting

ALERT_TYPES: Final = ("alertmanager", "discord", "generic", "googlechat", "msteams", "rocket", "slack")
"""Receivers of Flux's alerts: the types of its Provider that need only an address."""

_LIFECYCLE = (
    FluxResource(kind="GitRepository", name="homelab-config"),
    FluxResource(kind="Kustomization", name="knative-lambda"),
    FluxResource(kind="Kustomization", name="knative-lambda-configs"),
)
_REMEDIATION = (FluxResource(kind="Kustomization", name="security-policies"),)


def _resources(value: str) -> tuple[FluxResource, ...]:
    """Parse Flux resources from a comma-separated list."""
    return tuple(flux_resource(part.strip()) for part in value.split(","))


def _repository(value: str) -> str:
    """Parse an image repository: registry and path."""
    repositories = values.registries(value)
    if len(repositories) != 1 or "/" not in repositories[0]:
        raise ValueError("expected one repository such as registry.example/team/functions, without a tag")
    return repositories[0]


@dataclass(frozen=True, kw_only=True)
class GitopsSettings(Group):
    """The objects that Flux needs in an environment. None are created unless `enabled` is true."""

    PREFIX: ClassVar[str] = "gitops"

    enabled: bool = setting(values.flag, False)
    """Whether the stack creates Receivers, an image scan, alerts and an account for Flux."""
    namespace: str = setting(values.label, "flux-system")
    """Namespace of Flux."""
    receiver: str = setting(values.choice(*RECEIVER_TYPES), RECEIVER_TYPES[0])
    """Type of the Receivers.

    `generic` accepts the platform's own events. `cdevents` accepts CDEvents 0.4. `generic-hmac` accepts
    signed requests, which the platform cannot send.
    """
    token: pulumi.Output[str] | None = setting(SECRET, None)
    """Long random string from which the Receivers' webhook paths are derived.

    With `generic-hmac`, it is also the signing key. Either this key or `gitopsTokenSecret` is required.
    """
    token_secret: str = setting(values.label, "")
    """Existing Secret in Flux's namespace with the key `token`, as an alternative to `gitopsToken`.

    If you use it, the platform does not deliver events to the Receivers.
    """
    lifecycle_resources: tuple[FluxResource, ...] = setting(_resources, _LIFECYCLE)
    """Flux resources to reconcile when a function is rolled out or deleted.

    Type: list of `Kind/name` or `Kind/namespace/name`.
    """
    security_resources: tuple[FluxResource, ...] = setting(_resources, _REMEDIATION)
    """Flux resources to reconcile on a critical security alert.

    Type: list of `Kind/name` or `Kind/namespace/name`.
    """
    image: str = setting(_repository, "")
    """Image repository that Flux scans when a build finishes.

    Type: repository without a tag.
    Default: the repository of function images.
    """
    image_secret: str = setting(values.label, "")
    """Pull Secret for `gitopsImage` in Flux's namespace.

    Default: none; Flux uses its own identity for ECR, and anonymous access for other registries.
    """
    alert_type: str = setting(values.choice(*ALERT_TYPES), ALERT_TYPES[0])
    """Type of the receiver at `gitopsAlertAddress`."""
    alert_address: pulumi.Output[str] | None = setting(SECRET, None)
    """URL that receives alerts about Flux errors.

    Default: none; no alerts are sent.
    """

    @property
    def triggers(self) -> int:
        """Number of Triggers that deliver events to Flux."""
        return trigger_count(self.receiver) if self.enabled and self.token is not None else 0

    def problems(self, environment: str) -> list[str]:
        """Reject a missing token, and a token that is set twice."""
        if not self.enabled or (self.token is not None) != bool(self.token_secret):
            return []
        if self.token_secret:
            return ["gitopsToken and gitopsTokenSecret are both set; keep only one"]
        return [
            "gitopsEnabled is true, but gitopsToken is not set: Flux's Receivers need a long random "
            "token; set it with `pulumi config set --secret gitopsToken`, or remove gitopsEnabled"
        ]
