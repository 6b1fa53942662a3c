"""Certificates: an environment's CA, and the certificates of RabbitMQ and the automation service."""

from dataclasses import dataclass

import pulumi

from components.kubernetes_objects import kubernetes_object
from components.manifests import certificates as manifests
from components.manifests import service
from components.manifests.metadata import Manifest
from components.manifests.rabbitmq_cluster import hosts


@dataclass(frozen=True, kw_only=True)
class CertificatesArgs:
    """Namespaces, RabbitMQ's Secrets and the issuer."""

    namespace: pulumi.Input[str]
    """Namespace of the platform, whose pods connect to RabbitMQ."""
    namespace_name: str
    """Name of the namespace as plain text, for host names and the CA."""
    rabbitmq_cluster: str
    """Name of the RabbitmqCluster."""
    rabbitmq_namespace: str
    """Its namespace."""
    rabbitmq_space: pulumi.Input[str] | None = None
    """Its namespace as a resource, if the platform creates RabbitMQ's certificate."""
    rabbitmq_secret: str
    """Name of two Secrets with `ca.crt`: RabbitMQ's certificate, and its clients' in the platform's
    namespace."""
    issuer: str = ""
    """Existing ClusterIssuer. Empty: the environment's own CA."""
    authority_namespace: str = "cert-manager"
    """Namespace in which cert-manager reads the Secrets of ClusterIssuers."""


class Certificates(pulumi.ComponentResource):
    """Certificates of RabbitMQ, its clients and the automation service, and a CA unless one exists.

    cert-manager creates and renews the Secrets. No private key is stored in the stack.
    """

    issuer: pulumi.Output[str]
    """Name of the ClusterIssuer."""
    rabbitmq_secret: pulumi.Output[str]
    """Secret with RabbitMQ's certificate in its namespace, and with a client's in the platform's."""
    service_secret: pulumi.Output[str]
    """Secret with the automation service's certificate."""

    def __init__(self, name: str, args: CertificatesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("knative-lambda:components:Certificates", name, None, opts)
        issuer = args.issuer or args.namespace_name
        after: list[pulumi.Resource] = [] if args.issuer else [self._authority(name, args, issuer)]
        for role, planned in _leaves(args, issuer).items():
            kubernetes_object(
                f"{name}-{role}", planned, pulumi.ResourceOptions(parent=self, depends_on=after)
            )
        self.issuer = pulumi.Output.from_input(issuer)
        self.rabbitmq_secret = pulumi.Output.from_input(args.rabbitmq_secret)
        self.service_secret = pulumi.Output.from_input(service.TLS_SECRET)
        self.register_outputs({key: getattr(self, key) for key in Certificates.__annotations__})

    def _authority(self, name: str, args: CertificatesArgs, issuer: str) -> pulumi.Resource:
        """Create the CA and return its ClusterIssuer."""
        root, certificate = f"{issuer}-root", f"{issuer}-authority"
        signs_itself = manifests.self_signed(root, args.authority_namespace)
        made: pulumi.Resource = kubernetes_object(
            f"{name}-root", signs_itself, pulumi.ResourceOptions(parent=self)
        )
        for role, planned in {
            "authority": manifests.authority(certificate, args.authority_namespace, issuer=root),
            "issuer": manifests.cluster_issuer(issuer, secret=certificate),
        }.items():
            made = kubernetes_object(
                f"{name}-{role}", planned, pulumi.ResourceOptions(parent=self, depends_on=[made])
            )
        return made


def _leaves(args: CertificatesArgs, issuer: str) -> dict[str, Manifest]:
    """Return the certificates by role."""
    host = f"{service.NAME}.{args.namespace_name}"
    leaves = {
        "clients": manifests.Leaf(
            name=args.rabbitmq_secret,
            namespace=args.namespace,
            hosts=(f"clients.{args.namespace_name}",),
            usages=("client auth",),
            issuer=issuer,
        ),
        "service": manifests.Leaf(
            name=service.TLS_SECRET,
            namespace=args.namespace,
            hosts=(f"{host}.svc", f"{host}.svc.cluster.local", service.NAME),
            usages=("server auth",),
            issuer=issuer,
        ),
    }
    if args.rabbitmq_space is not None:
        leaves["rabbitmq"] = manifests.Leaf(
            name=args.rabbitmq_secret,
            namespace=args.rabbitmq_space,
            hosts=tuple(hosts(args.rabbitmq_cluster, args.rabbitmq_namespace)),
            usages=("server auth", "client auth"),
            issuer=issuer,
        )
    return {role: manifests.leaf(found) for role, found in leaves.items()}
