"""Settings for the operators that a stack installs, and for Knative's version."""

from dataclasses import dataclass
from typing import Final

from components.constants.knative_versions import PINNED_VERSION, load_releases
from components.constants.operator_releases import (
    CERT_MANAGER,
    CLUSTER_OPERATOR,
    EVENTING_RABBITMQ,
    INSTALLABLE,
    KNATIVE_OPERATOR,
    RABBITMQ_NAMESPACE,
    TOPOLOGY_OPERATOR,
)
from components.manifests.knative import EVENTING
from components.settings import values
from components.settings.fields import Group, setting
from components.settings.shared_settings import SharedSettings

ALL: Final = "all"
NONE: Final = "none"


@dataclass(frozen=True, kw_only=True)
class OperatorSettings(Group):
    """Operators that the stack installs, upgrades and removes."""

    operators: tuple[str, ...] = setting(values.choices(ALL, NONE, *INSTALLABLE), ())
    """Operators that this stack owns. `all` stands for those that the configuration needs.

    List only operators that the cluster does not have yet. `eventing-rabbitmq` is ignored if the stack
    manages Knative and `eventingDelivery` is `amqp`.

    Default: `all` with `awsEksCluster`; otherwise `none`, and the stack uses the cluster's operators.
    """
    operators_mirror: str = setting(values.text, "")
    """Folder or URL with the operators' release files.

    It has GitHub's layout: `{owner}/{repo}/releases/download/{release}/{file}`.

    Type: folder or URL.
    Default: `https://github.com`.
    """
    operators_requests_millicores: int | None = setting(
        values.within(10, 1000), None, derived=lambda environment, _: 50 if environment == "dev" else None
    )
    """Highest CPU request of each controller and webhook of Knative and of the stack's operators.

    Their releases request up to 300 millicores each, but they are idle in a small environment. The key does
    not affect Knative's activator and gateway, which carry requests.

    Default: `50` in `dev`; otherwise the requests of the releases.
    """
    knative_version: str = setting(
        values.matching(r"1\.(0|[1-9]\d*)", f"a quoted minor version such as '{PINNED_VERSION}'"), ""
    )
    """Minor version of Knative Serving and Eventing, in quotes. Change it by one minor version at a time.

    Type: minor version.
    Default: the pinned version if the stack owns `knative-operator` or sets `imageMirror`; otherwise the
    newest version that the cluster's operator contains.
    """

    def list_needed(self, settings: SharedSettings) -> tuple[str, ...]:
        """Return the keys of the operators that the environment needs, in installation order."""
        if settings.environment == "local":
            return ()
        listed = {ALL, CLUSTER_OPERATOR, TOPOLOGY_OPERATOR}.intersection(self.operators)
        has_public_hosts = settings.functions.domain or settings.service.host or settings.knative.issuer
        is_needed = {
            # The webhooks of RabbitMQ's operators get their certificates from cert-manager.
            CERT_MANAGER: bool(settings.tls.enabled or has_public_hosts or listed),
            KNATIVE_OPERATOR: settings.knative.managed,
            CLUSTER_OPERATOR: settings.rabbitmq.managed,
            TOPOLOGY_OPERATOR: True,
            EVENTING_RABBITMQ: settings.delivery.has_broker,
        }
        return tuple(key for key in INSTALLABLE if is_needed[key])

    def list_owned(self, settings: SharedSettings) -> tuple[str, ...]:
        """Return the keys of the operators that the stack installs, in installation order."""
        owned = {*self.operators, *(self.list_needed(settings) if ALL in self.operators else ())}
        if settings.knative.managed and not settings.delivery.has_broker:
            owned.discard(EVENTING_RABBITMQ)  # It runs in Knative Eventing, which this mode does not install.
        return tuple(key for key in INSTALLABLE if key in owned)

    def select_knative_version(self, settings: SharedSettings) -> str:
        """Return Knative's minor version, or "" if the operator chooses it."""
        return self.knative_version or (PINNED_VERSION if self._needs_known_version(settings) else "")

    def _needs_known_version(self, settings: SharedSettings) -> bool:
        """Return whether the version must be one of the pinned operator's, whose images are known."""
        return KNATIVE_OPERATOR in self.list_owned(settings) or bool(settings.installation.image_mirror)

    def problems(self, environment: str) -> list[str]:
        """Reject a mirror with a scheme other than HTTP(S), and a list that contradicts itself."""
        if NONE in self.operators and len(self.operators) > 1:
            return [f"operators is {','.join(self.operators)!r}: remove either {NONE} or the other entries"]
        mirror = self.operators_mirror
        if "://" in mirror and not mirror.startswith(("http://", "https://")):
            return [f"operatorsMirror is {mirror!r}: expected a folder, or an absolute http or https URL"]
        return []

    def conflicts(self, settings: SharedSettings) -> list[str]:
        """Reject settings that the pinned release files cannot satisfy."""
        if self.operators and settings.environment == "local":
            return ["operators is set, but the environment local emulates the operators; remove operators"]
        return [*self._check_version(settings), *self._check_namespaces(settings)]

    def _check_version(self, settings: SharedSettings) -> list[str]:
        version = self.knative_version
        if version and not settings.knative.managed:
            return [f"knativeVersion is '{version}', but knativeManaged is false; remove knativeVersion"]
        if version and self._needs_known_version(settings) and version not in load_releases():
            return [
                f"knativeVersion is '{version}', which the pinned Knative Operator does not contain; set it "
                f"to one of {', '.join(load_releases())}, in quotes"
            ]
        return []

    def _check_namespaces(self, settings: SharedSettings) -> list[str]:
        rabbitmq = ("rabbitmqOperatorNamespace", settings.rabbitmq.operator_namespace, RABBITMQ_NAMESPACE)
        namespaces = {
            CERT_MANAGER: (
                "tlsAuthorityNamespace",
                settings.tls.authority_namespace,
                INSTALLABLE[CERT_MANAGER].namespace,
            ),
            CLUSTER_OPERATOR: rabbitmq,
            TOPOLOGY_OPERATOR: rabbitmq,
            EVENTING_RABBITMQ: ("knativeEventingNamespace", settings.knative.eventing_namespace, EVENTING),
        }
        owned = self.list_owned(settings)
        return [
            f"{key} is '{value}', but this stack installs {operator}, whose release uses the namespace "
            f"{required}; remove {key}, or install {operator} yourself"
            for operator, (key, value, required) in namespaces.items()
            if operator in owned and value != required
        ]
