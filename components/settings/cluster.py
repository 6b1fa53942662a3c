"""What an environment stands on in its cluster: Knative, RabbitMQ, certificates, Secrets, and neighbours."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from components.manifests.external_secrets import KINDS, RABBITMQ, STORES
from components.manifests.knative import INGRESSES, SERVING
from components.settings import values
from components.settings.fields import Group, setting

if TYPE_CHECKING:
    from components.settings.stack_configuration import PlatformSettings


@dataclass(frozen=True, kw_only=True)
class KnativeSettings(Group):
    """Knative Serving and Eventing. A cluster has one installation of each."""

    PREFIX: ClassVar[str] = "knative"

    managed: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether this environment installs Knative. Set it in one environment of a shared cluster."""
    ingress: str = setting(values.choice(*INGRESSES), "kourier")
    """Networking layer of Knative Serving."""
    eventing_namespace: str = setting(values.label, "knative-eventing")
    untagged_registries: tuple[str, ...] = setting(values.registries, ())
    """Registries whose tags Knative does not resolve to digests, because they have no HTTPS."""
    issuer: str = setting(values.label, "")
    """ClusterIssuer of public functions' certificates. Empty: the gateway is not reached from outside."""

    def conflicts(self, settings: "PlatformSettings") -> list[str]:
        """Reject a domain that Knative would not serve, and an issuer that nothing would use."""
        if self.managed and settings.functions.domain and not self.issuer:
            return [
                f"functionDomain is '{settings.functions.domain}', but knativeIssuer is not set: set it to a "
                "ClusterIssuer of cert-manager for that domain, or remove the domain"
            ]
        if self.issuer and not self.managed:
            return [
                f"knativeIssuer is '{self.issuer}', but knativeManaged is false: remove it, and name the "
                "issuer where Knative is installed"
            ]
        return []


@dataclass(frozen=True, kw_only=True)
class RabbitmqSettings(Group):
    """The RabbitmqCluster."""

    PREFIX: ClassVar[str] = "rabbitmq"

    cluster: str = setting(values.label, derived=lambda environment, _: f"rabbitmq-cluster-{environment}")
    namespace: str = setting(values.label, derived=lambda environment, _: f"rabbitmq-{environment}")
    managed: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether the platform creates the cluster and its namespace."""
    storage_class: str = setting(values.label, "")
    """StorageClass of the volumes. Empty: the cluster's default."""
    operator_namespace: str = setting(values.label, "rabbitmq-system")


@dataclass(frozen=True, kw_only=True)
class TlsSettings(Group):
    """Certificates from cert-manager."""

    PREFIX: ClassVar[str] = "tls"

    enabled: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether RabbitMQ connections use TLS and certificates are created."""
    only: bool = setting(values.flag, False)
    """Whether RabbitMQ's ports without TLS are closed, also for its operator."""
    client_certificates: bool = setting(values.flag, False)
    """Whether RabbitMQ refuses AMQP clients without a certificate."""
    issuer: str = setting(values.label, "")
    """Existing ClusterIssuer whose Secrets contain `ca.crt`. Empty: the environment's own CA."""
    authority_namespace: str = setting(values.label, "cert-manager")
    """Existing namespace in which cert-manager reads the Secrets of ClusterIssuers."""

    def problems(self, environment: str) -> list[str]:
        """Reject what needs TLS where there is none: it would close all of RabbitMQ's ports."""
        needing = {"tlsOnly": self.only, "tlsClientCertificates": self.client_certificates}
        return [
            f"{key} is true and tlsEnabled is false: set tlsEnabled to true, or {key} to false"
            for key, wanted in needing.items()
            if wanted and not self.enabled
        ]

    def conflicts(self, settings: "PlatformSettings") -> list[str]:
        """Reject client certificates where a client has none."""
        if settings.delivery.over_amqp or not self.client_certificates:
            return []
        return [
            "tlsClientCertificates is true, and eventing-rabbitmq, which delivers to Triggers, has no"
            " certificate: set eventingDelivery to amqp, or tlsClientCertificates to false"
        ]


@dataclass(frozen=True, kw_only=True)
class SecretsSettings(Group):
    """A SecretStore of the External Secrets operator."""

    PREFIX: ClassVar[str] = "secrets"

    store: str = setting(values.label, "")
    """Name of the store. Empty: none."""
    store_kind: str = setting(values.choice(*STORES), STORES[0])
    """ClusterSecretStore, or SecretStore in the platform's namespace."""
    prefix: str = setting(values.text, derived=lambda environment, _: f"knative-lambda/{environment}")
    """Prefix of the entries' names."""
    stored: tuple[str, ...] = setting(values.choices(*KINDS), (RABBITMQ,))
    """Kinds of Secrets in the store."""

    def holds(self, kind: str) -> bool:
        """Return whether Secrets of a kind come from the store, so that the platform creates none."""
        return bool(self.store) and kind in self.stored


@dataclass(frozen=True, kw_only=True)
class NeighbourSettings(Group):
    """Namespaces and addresses of other services. Network policies allow connections to these."""

    serving_namespace: str = setting(values.label, SERVING)
    """Namespace of Knative's activator and autoscaler."""
    ingress_namespace: str = setting(
        values.label, derived=lambda _, given: given.get("serving_namespace", SERVING)
    )
    """Namespace of the gateway in front of Knative Services."""
    monitoring_namespace: str = setting(values.label, "monitoring")
    """Namespace of Prometheus."""
    notifi_namespace: str = setting(values.label, "notifi")
    api_server_cidr: str = setting(values.cidr, "")
    """Addresses of the API server; empty: any."""
