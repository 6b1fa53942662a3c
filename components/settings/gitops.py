"""Notifications to Flux about functions."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, Final

import pulumi

from components.manifests.flux import RECEIVER_TYPES, FluxResource, flux_resource, trigger_count
from components.settings import values
from components.settings.fields import SECRET, Group, setting

if TYPE_CHECKING:
    from components.settings.stack_configuration import PlatformSettings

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
    found = values.registries(value)
    if len(found) != 1 or "/" not in found[0]:
        raise ValueError("give one repository such as registry.example/team/functions, without a tag")
    return found[0]


@dataclass(frozen=True, kw_only=True)
class GitopsSettings(Group):
    """The objects that Flux needs in an environment. None are created unless `enabled` is true."""

    PREFIX: ClassVar[str] = "gitops"

    enabled: bool = setting(values.flag, False)
    """Whether Flux receives events."""
    namespace: str = setting(values.label, "flux-system")
    receiver: str = setting(values.choice(*RECEIVER_TYPES), RECEIVER_TYPES[0])
    """Type of Flux's Receivers, one of RECEIVER_TYPES."""
    token: pulumi.Output[str] | None = setting(SECRET, None)
    """Token for the Receivers' webhook paths, and for signatures with `generic-hmac`."""
    token_secret: str = setting(values.label, "")
    """Existing Secret with the token in Flux's namespace. The Broker then has no Triggers for Flux."""
    lifecycle_resources: tuple[FluxResource, ...] = setting(_resources, _LIFECYCLE)
    """Resources to reconcile when a function becomes ready or is deleted."""
    security_resources: tuple[FluxResource, ...] = setting(_resources, _REMEDIATION)
    """Resources to reconcile on a critical security alert."""
    image: str = setting(_repository, "")
    """Image repository that Flux scans after a build. Empty: the environment's."""
    image_secret: str = setting(values.label, "")
    """Pull Secret in Flux's namespace. Empty: ECR by Flux's own identity, other registries anonymously."""
    alert_type: str = setting(values.choice(*ALERT_TYPES), ALERT_TYPES[0])
    """Type of the alert Provider, one of ALERT_TYPES."""
    alert_address: pulumi.Output[str] | None = setting(SECRET, None)
    """URL for alerts about Flux's reconciliations. None: no alerts."""

    @property
    def triggers(self) -> int:
        """Number of Triggers that deliver events to Flux."""
        return trigger_count(self.receiver) if self.enabled and self.token is not None else 0

    def problems(self, environment: str) -> list[str]:
        """Reject a missing token, and a token that is set twice."""
        if not self.enabled or (self.token is not None) != bool(self.token_secret):
            return []
        if self.token_secret:
            return ["gitopsToken and gitopsTokenSecret are both set: keep only one"]
        return [
            "gitopsEnabled is true and gitopsToken is not set: Flux's Receivers need a long random token;"
            " set it with `pulumi config set --secret gitopsToken`, or remove gitopsEnabled"
        ]

    def conflicts(self, settings: "PlatformSettings") -> list[str]:
        """Reject Flux without the Triggers that bring it events."""
        if not (settings.delivery.over_amqp and self.enabled):
            return []
        return [
            "gitopsEnabled is 'true', and Flux's Receivers need Triggers:"
            " set eventingDelivery to triggers, or gitopsEnabled to false"
        ]
