"""Dependencies: an environment's services in the cluster, created by the platform or existing."""

from dataclasses import dataclass

import pulumi

from components import naming
from components.certificates import Certificates, CertificatesArgs
from components.external_secrets import ExternalSecrets, ExternalSecretsArgs
from components.knative import Knative, KnativeArgs
from components.manifests import external_secrets, rabbitmq_topology
from components.manifests.knative import REPLICAS
from components.manifests.network_policies import amqp_port
from components.manifests.rabbitmq_cluster import SIZES, amqp_host
from components.manifests.trigger import DISPATCHER, compute_annotations
from components.namespace import PlatformNamespace, PlatformNamespaceArgs
from components.rabbitmq import Rabbitmq, RabbitmqArgs
from components.settings import PlatformSettings
from components.topology import Topology, TopologyArgs


@dataclass(frozen=True, kw_only=True)
class DependenciesArgs:
    """Configuration and namespace. `local` has none of these services: it emulates them."""

    settings: PlatformSettings
    """The environment's configuration."""
    namespace: pulumi.Input[str]
    """Namespace of the platform, known after it is created."""


class Dependencies(pulumi.ComponentResource):
    """Knative, Secrets from a store, certificates, RabbitMQ and its topology.

    Each is created here unless the configuration says that it exists.
    """

    amqp_host: pulumi.Output[str]
    """Host name of RabbitMQ's Service."""
    amqp_port: pulumi.Output[int]
    """Port 5671 with TLS, 5672 without."""
    amqp_handler_secret: pulumi.Output[str]
    """Secret with the dead letter handler's credentials."""
    amqp_consumer_secret: pulumi.Output[str]
    """Secret with the consumer's credentials, if there is a consumer."""
    amqp_publisher_secret: pulumi.Output[str]
    """Secret with the credentials of publishers to the exchange `cloud-events`."""
    tls_secret: pulumi.Output[str]
    """Secret with the `ca.crt` that verifies RabbitMQ. Empty: no TLS."""

    def __init__(self, name: str, args: DependenciesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("knative-lambda:components:Backing", name, None, opts)
        settings = args.settings
        if settings.knative.managed:
            Knative(f"{name}-knative", _knative(settings), pulumi.ResourceOptions(parent=self))
        below = self._rabbitmq(name, args)
        if settings.secrets.store:
            child = pulumi.ResourceOptions(parent=self)
            below.append(ExternalSecrets(f"{name}-secrets", _secrets(args), child))
        rights = Topology(
            f"{name}-topology", _topology(args), pulumi.ResourceOptions(parent=self, depends_on=below)
        )
        self.amqp_host = pulumi.Output.from_input(_host(settings))
        self.amqp_port = pulumi.Output.from_input(amqp_port(settings.tls.enabled))
        self.amqp_handler_secret = rights.handler_secret
        self.amqp_consumer_secret = rights.consumer_secret
        self.amqp_publisher_secret = rights.publisher_secret
        self.tls_secret = pulumi.Output.from_input(tls_secret(settings))
        self.register_outputs({key: getattr(self, key) for key in Dependencies.__annotations__})

    def _rabbitmq(self, name: str, args: DependenciesArgs) -> list[pulumi.Resource]:
        """Create RabbitMQ and its certificates. Return the resources that its topology depends on."""
        child = pulumi.ResourceOptions(parent=self)
        settings, space, below = args.settings, None, list[pulumi.Resource]()
        if settings.rabbitmq.managed:
            wanted = PlatformNamespaceArgs(namespace=settings.rabbitmq.namespace)
            space = PlatformNamespace(f"{name}-rabbitmq-space", wanted, child).namespace
        if settings.tls.enabled:
            below.append(Certificates(f"{name}-certificates", _certificates(args, space), child))
        if space is not None:
            after = pulumi.ResourceOptions(parent=self, depends_on=list(below))
            below.append(Rabbitmq(f"{name}-rabbitmq", _cluster(settings, space), after))
        return below


def tls_secret(settings: PlatformSettings) -> str:
    """Return the name of the Secret with RabbitMQ's certificate and CA. Empty: no TLS.

    Both namespaces have a Secret with this name. eventing-rabbitmq mounts the CA's Secret of the
    RabbitmqCluster from the Broker's namespace (pkg/rabbit/service.go, GetRabbitMQCASecret).
    """
    return f"{settings.rabbitmq.cluster}-tls" if settings.tls.enabled else ""


def _host(settings: PlatformSettings) -> str:
    return amqp_host(settings.rabbitmq.cluster, settings.rabbitmq.namespace)


def _knative(settings: PlatformSettings) -> KnativeArgs:
    return KnativeArgs(
        serving_namespace=settings.neighbours.serving_namespace,
        eventing_namespace=settings.knative.eventing_namespace,
        replicas=REPLICAS[settings.environment],
        ingress=settings.knative.ingress,
        eventing=not settings.delivery.over_amqp,
        node_selectors=bool(settings.functions.architecture),
        untagged_registries=settings.knative.untagged_registries,
        issuer=settings.knative.issuer,
    )


def _secrets(args: DependenciesArgs) -> ExternalSecretsArgs:
    wanted, settings = args.settings.secrets, args.settings
    users = tuple(rabbitmq_topology.users(_topology(args)))
    connection = rabbitmq_topology.connection(
        _host(settings), amqp_port(settings.tls.enabled), tls_secret(settings)
    )
    return ExternalSecretsArgs(
        namespace=args.namespace,
        store=wanted.store,
        store_kind=wanted.store_kind,
        secrets=tuple(external_secrets.planned(wanted.stored, wanted.prefix, users, connection)),
    )


def _certificates(args: DependenciesArgs, rabbitmq_space: pulumi.Output[str] | None) -> CertificatesArgs:
    settings = args.settings
    return CertificatesArgs(
        namespace=args.namespace,
        namespace_name=settings.namespace,
        rabbitmq_cluster=settings.rabbitmq.cluster,
        rabbitmq_namespace=settings.rabbitmq.namespace,
        rabbitmq_space=rabbitmq_space,
        rabbitmq_secret=tls_secret(settings),
        issuer=settings.tls.issuer,
        authority_namespace=settings.tls.authority_namespace,
    )


def _cluster(settings: PlatformSettings, space: pulumi.Output[str]) -> RabbitmqArgs:
    return RabbitmqArgs(
        cluster=settings.rabbitmq.cluster,
        namespace=space,
        namespace_name=settings.rabbitmq.namespace,
        size=SIZES[settings.environment],
        client_namespace=settings.namespace,
        publisher_namespace=settings.neighbours.notifi_namespace,
        operator_namespace=settings.rabbitmq.operator_namespace,
        monitoring_namespace=settings.neighbours.monitoring_namespace,
        api_server_cidr=settings.neighbours.api_server_cidr,
        storage_class=settings.rabbitmq.storage_class,
        tls_secret=tls_secret(settings),
        tls_only=settings.tls.only,
        client_certificates=settings.tls.client_certificates,
    )


def _topology(args: DependenciesArgs) -> TopologyArgs:
    settings = args.settings
    return TopologyArgs(
        namespace=args.namespace,
        cluster=settings.rabbitmq.cluster,
        cluster_namespace=settings.rabbitmq.namespace,
        events_queue=naming.events_queue(settings.environment),
        dead_letter_queue=naming.dead_letter_queue(settings.environment),
        broker_name=naming.broker_name(settings.environment),
        source_annotations=compute_annotations(DISPATCHER),
        stored_credentials=settings.secrets.holds(external_secrets.RABBITMQ),
        consumer=settings.delivery.over_amqp,
    )
