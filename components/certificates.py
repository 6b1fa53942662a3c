"""Certificates: an environment's CA, and the certificates of RabbitMQ and the control plane."""

from dataclasses import dataclass

import pulumi

from components.manifests import certificates as manifests
from components.manifests import service
from components.manifests.rabbitmq_cluster import hosts
from components.resources.kubernetes_objects import BaseComponent


@dataclass(frozen=True, kw_only=True)
class CertificatesArgs:
    """Namespaces, RabbitMQ's Secrets and the issuer."""

    namespace: pulumi.Input[str]
    """Namespace of the platform, whose pods connect to RabbitMQ."""
    namespace_name: str
    """Name of the namespace as plain text, for host names and the CA."""
    rabbitmq_cluster: str
    rabbitmq_namespace: str
    rabbitmq_space: pulumi.Input[str] | None = None
    """RabbitMQ's namespace as a resource output. Set if the platform creates RabbitMQ's certificate."""
    rabbitmq_secret: str
    """Name shared by two Secrets that contain `ca.crt`.

    One contains RabbitMQ's server certificate. The other, in the platform's namespace, contains the client
    certificate.
    """
    issuer: str = ""
    """Existing ClusterIssuer. If empty, the environment gets its own CA."""
    authority_namespace: str = "cert-manager"
    """Namespace in which cert-manager reads the Secrets of ClusterIssuers."""


class Certificates(BaseComponent):
    """Certificates of RabbitMQ, its clients and the control plane, and a CA unless one exists.

    cert-manager creates and renews the Secrets. No private key is stored in the stack.
    """

    issuer: pulumi.Output[str]
    """Name of the ClusterIssuer."""
    rabbitmq_secret: pulumi.Output[str]
    """Name of RabbitMQ's server certificate Secret and of the platform's client certificate Secret."""
    service_secret: pulumi.Output[str]
    """Secret with the control plane's certificate."""

    def __init__(self, name: str, args: CertificatesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Certificates", name, opts)
        issuer, after = args.issuer or args.namespace_name, []
        if not args.issuer:
            root, authority, authority_namespace = (
                f"{issuer}-root",
                f"{issuer}-authority",
                args.authority_namespace,
            )
            previous = self._add("root", manifests.self_signed(root, authority_namespace))
            previous = self._add(
                "authority", manifests.authority(authority, authority_namespace, issuer=root), [previous]
            )
            after = [self._add("issuer", manifests.cluster_issuer(issuer, secret=authority), [previous])]

        def add_leaf_certificate(
            part: str, secret: str, namespace: pulumi.Input[str], names: list[str], *usages: str
        ) -> None:
            certificate = manifests.Leaf(
                name=secret, namespace=namespace, hosts=names, usages=usages, issuer=issuer
            )
            self._add(part, manifests.leaf(certificate), after)

        host = f"{service.NAME}.{args.namespace_name}.svc"
        add_leaf_certificate(
            "clients", args.rabbitmq_secret, args.namespace, [f"clients.{args.namespace_name}"], "client auth"
        )
        names = [host, f"{host}.cluster.local", service.NAME]
        add_leaf_certificate("service", service.TLS_SECRET, args.namespace, names, "server auth")
        if args.rabbitmq_space is not None:
            names = hosts(args.rabbitmq_cluster, args.rabbitmq_namespace)
            add_leaf_certificate(
                "rabbitmq", args.rabbitmq_secret, args.rabbitmq_space, names, "server auth", "client auth"
            )
        self._finish(issuer=issuer, rabbitmq_secret=args.rabbitmq_secret, service_secret=service.TLS_SECRET)
