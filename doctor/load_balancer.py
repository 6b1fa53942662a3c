"""The Service annotations that give Knative's gateway a public load balancer on EKS."""

import json
import shlex
from collections.abc import Iterator
from typing import Final

from components.checks.api_server import is_eks
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State

KEY: Final = "knativeGatewayAnnotations"
_AWS: Final = "service.beta.kubernetes.io/aws-load-balancer-"


def choose_annotations(cluster: Cluster) -> dict[str, str]:
    """Return the annotations for a public load balancer that preserves the client's address.

    Without any, the AWS Load Balancer Controller and EKS Auto Mode create an internal load balancer. Other
    EKS clusters create a Classic Load Balancer, which replaces the client's address.
    """
    if not is_eks(cluster.version):
        return {}
    has_controller = cluster.kind("eks.amazonaws.com/v1", "TargetGroupBinding") or any(
        "aws-load-balancer-controller" in deployment["metadata"]["name"] for deployment in cluster.deployments
    )
    controller = {"type": "external", "nlb-target-type": "instance"} if has_controller else {"type": "nlb"}
    return {_AWS + name: value for name, value in {**controller, "scheme": "internet-facing"}.items()}


def check_annotations(cluster: Cluster, serving: Manifest, subject: str) -> Iterator[Finding]:
    """Report a KnativeServing whose Kourier gets the default load balancer of EKS."""
    spec = serving["spec"]
    is_exposed = spec["ingress"]["kourier"].get("service-type") == "LoadBalancer"
    if is_exposed and "services" not in spec and (annotations := choose_annotations(cluster)):
        yield Finding(
            subject,
            State.NOTE,
            f"without {KEY}, EKS creates a load balancer that is internal or hides the client's address",
            f"python -m engine config set {KEY} {shlex.quote(json.dumps(annotations))}",
        )
