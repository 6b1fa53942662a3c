"""Settings for cluster dependencies: Knative, certificates, Secrets and namespaces."""

from dataclasses import dataclass
from typing import ClassVar

from components.manifests.control_plane_variables import ControlPlaneVariables
from components.manifests.external_secrets import KINDS, RABBITMQ, STORES
from components.manifests.knative import INGRESSES, PROBE_MILLISECONDS, SERVING
from components.settings import values
from components.settings.fields import Group, setting
from components.settings.shared_settings import SharedSettings
from kn_common.variables import to_variables


@dataclass(frozen=True, kw_only=True)
class KnativeSettings(Group):
    """Knative Serving and Eventing. A cluster has one installation of each."""

    PREFIX: ClassVar[str] = "knative"

    managed: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether the stack creates KnativeServing and KnativeEventing.

    If environments share a cluster, set it to `true` in exactly one. Deploy that environment first and
    destroy it last.
    """
    ingress: str = setting(values.choice(*INGRESSES), "kourier")
    """Gateway in front of functions.

    With `istio`, set `ingressNamespace` to `istio-system`. With `contour`, set it to `contour-internal`.
    """
    eventing_namespace: str = setting(values.label, "knative-eventing")
    """Namespace of Knative Eventing. For Knative Serving, see `servingNamespace`."""
    eventing_minimal: bool = setting(values.flag, True)
    """Whether Knative Eventing runs only the pods that the platform uses.

    With `true`, InMemoryChannels, channel-based Brokers, JobSinks and RequestReplies do not work anywhere in
    the cluster.
    """
    probe_milliseconds: int = setting(values.within(10, 1000), PROBE_MILLISECONDS)
    """Interval in milliseconds at which Knative's activator probes a starting instance.

    On average, a cold start takes up to half of it longer. It has no effect with `knativeManaged: false`, or
    before Knative 1.21.
    """
    untagged_registries: tuple[str, ...] = setting(values.registries, ())
    """Registries that use plain HTTP. Knative does not resolve their tags to digests."""
    issuer: str = setting(values.label, "")
    """cert-manager ClusterIssuer for the certificates of public functions and of `serviceHost`.

    Setting it gives Kourier a load balancer and a default certificate.

    Default: none; the gateway is not exposed.
    """
    gateway_annotations: tuple[tuple[str, str], ...] = setting(values.annotations, ())
    """Annotations of Kourier's Service, which configure its load balancer. They apply with `knativeIssuer`.

    On EKS, `kn-lambda env up` sets them for a new stack.

    Type: JSON object.
    """

    def conflicts(self, settings: SharedSettings) -> list[str]:
        """Reject a domain that Knative would not serve, and an issuer that nothing would use."""
        if self.managed and settings.functions.domain and not self.issuer:
            return [
                f"functionDomain is '{settings.functions.domain}', but knativeIssuer is not set; set it "
                "to a cert-manager ClusterIssuer for that domain, or remove functionDomain"
            ]
        if self.issuer and not self.managed:
            return [
                f"knativeIssuer is '{self.issuer}', but knativeManaged is false; remove it, and configure "
                "the issuer where Knative is installed"
            ]
        return []


@dataclass(frozen=True, kw_only=True)
class TlsSettings(Group):
    """Certificates from cert-manager."""

    PREFIX: ClassVar[str] = "tls"

    enabled: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether certificates are issued for RabbitMQ and the control plane, and connections to RabbitMQ use
    TLS.
    """
    only: bool = setting(values.flag, False)
    """Whether RabbitMQ's non-TLS ports are disabled.

    If `true`, the topology operator must trust the CA's `ca.crt`. If `false`, network policies block port
    5672 and open port 15672 only to that operator.
    """
    client_certificates: bool = setting(values.flag, False)
    """Whether RabbitMQ requires a client certificate from AMQP clients, in addition to their password.

    Requires `eventingDelivery: amqp`.
    """
    issuer: str = setting(values.label, "")
    """Existing ClusterIssuer whose certificates include `ca.crt`.

    CA and Vault issuers work; ACME issuers do not.

    Default: a CA that the stack creates.
    """
    authority_namespace: str = setting(values.label, "cert-manager")
    """The value of cert-manager's `--cluster-resource-namespace`. Not used if `tlsIssuer` is set."""

    def problems(self, environment: str) -> list[str]:
        """Reject options that require TLS if it is disabled. They would close all of RabbitMQ's ports."""
        tls_options = {"tlsOnly": self.only, "tlsClientCertificates": self.client_certificates}
        return [
            f"{key} is true, but tlsEnabled is false; set tlsEnabled to true, or {key} to false"
            for key, is_set in tls_options.items()
            if is_set and not self.enabled
        ]

    def conflicts(self, settings: SharedSettings) -> list[str]:
        """Reject client certificates with Trigger delivery, because eventing-rabbitmq has none."""
        if not (settings.delivery.has_broker and self.client_certificates):
            return []
        return [
            "tlsClientCertificates is true, but eventing-rabbitmq, which delivers to Triggers, has no "
            "client certificate; set eventingDelivery to amqp, or tlsClientCertificates to false"
        ]


@dataclass(frozen=True, kw_only=True)
class SecretsSettings(Group):
    """A SecretStore of the External Secrets operator."""

    PREFIX: ClassVar[str] = "secrets"

    store: str = setting(values.label, "")
    """Name of an External Secrets Operator store. The store is read every hour."""
    store_kind: str = setting(values.choice(*STORES), STORES[0])
    """Kind of the store. A SecretStore must be in the environment's namespace."""
    prefix: str = setting(values.text, derived=lambda environment, _: f"knative-lambda/{environment}")
    """Prefix of the entry names in the store."""
    stored: tuple[str, ...] = setting(values.choices(*KINDS), (RABBITMQ,))
    """Secrets that are read from the store."""

    def holds(self, kind: str) -> bool:
        """Return whether Secrets of a kind come from the store, so that the platform creates none."""
        return bool(self.store) and kind in self.stored


@dataclass(frozen=True, kw_only=True)
class NeighbourSettings(Group):
    """Namespaces and addresses of other services. Network policies allow connections to these."""

    serving_namespace: str = setting(values.label, SERVING)
    """Namespace of Knative Serving, including its activator and autoscaler."""
    ingress_namespace: str = setting(
        values.label, derived=lambda _, explicit: explicit.get("serving_namespace", SERVING)
    )
    """Namespace of the gateway in front of Knative Services.

    Use `kourier-system` if Kourier was installed from its own manifests.

    Default: the value of `servingNamespace`.
    """
    monitoring_namespace: str = setting(values.label, "monitoring")
    """Namespace of Prometheus. Network policies allow it to scrape metrics."""
    notifi_namespace: str = setting(values.label, "notifi")
    """Namespace of Notifi's services. Network policies allow functions and the control plane to call them."""
    notifi_variables: bool = setting(values.flag, False)
    """Whether functions get the addresses of the services in `notifiNamespace` as `NOTIFI_*` variables.

    A change applies from each function's next deployment or restart.
    """
    api_server_cidr: str = setting(values.cidr, "")
    """Addresses of the Kubernetes API server.

    Network policies allow builds and the control plane to reach them on ports 443 and 6443.

    Set it if the API server's addresses change, unless the network plugin is Amazon's VPC CNI.

    Default: for builds, the addresses at the time of the update. Otherwise any address.
    """

    def variables(self) -> dict[str, str]:
        """Pass on Notifi's namespace only on request, because new variables create new revisions."""
        namespace = self.notifi_namespace if self.notifi_variables else ""
        return super().variables() | to_variables(ControlPlaneVariables, function_notifi_namespace=namespace)
