"""The keys that `env up` chooses for a new stack from what a cluster has."""

import json

from components.constants.operator_releases import NEW_RABBITMQ_IMAGE
from components.settings import PlatformSettings
from installer.choices import choose_configuration
from tests.automation.tables import cases
from tests.doctor.test_checks import DEFAULT, FAST, GP2, cluster, make_object, running

SERVING = running("knative-serving/controller", "controller:1")
KOURIER = make_object("kourier-system/kourier-internal")
ISTIO = make_object("istio-system/knative-local-gateway")
ISTIO_CLASS = make_object("/config-network") | {
    "data": {"ingress-class": "istio.ingress.networking.knative.dev"}
}
PROMETHEUS = ("monitoring.coreos.com/v1", "Prometheus")


def choose(live, **configured):
    return {choice.key: choice.value for choice in choose_configuration("dev", configured, live)}


def choose_further_keys(live, **configured):
    """Return the keys that an empty cluster does not get."""
    chosen = choose(live, **configured)
    PlatformSettings.parse({**chosen, **configured})
    return {key: chosen[key] for key in chosen.keys() - choose(cluster()).keys() - {"knativeManaged"}}


def test_eks_cluster_uses_aws_and_its_own_prometheus():
    keys = {"awsEksCluster": "main"}
    live = cluster(
        deployments=[running("monitoring/prometheus-operator", "prometheus-operator/prometheus-operator:1")]
    )

    settings = PlatformSettings.parse(choose(live, **keys) | keys)

    assert (settings.storage.provider, settings.registry.provider) == ("aws", "ecr")
    assert settings.observability.enabled


def cert_manager(*arguments):
    deployment = running("security/cert-manager", "cert-manager-controller:1")
    deployment["spec"]["template"]["spec"]["containers"][0]["args"] = arguments
    return cluster(deployments=[deployment])


@cases(
    (cluster(deployments=[SERVING], services=[make_object("knative-serving/kourier-internal")]), {}),
    (cluster(deployments=[SERVING], services=[KOURIER]), {"ingressNamespace": "kourier-system"}),
    (
        cluster(deployments=[SERVING], services=[KOURIER, ISTIO], configmaps=[ISTIO_CLASS]),
        {"ingressNamespace": "istio-system", "knativeIngress": "istio"},
    ),
    (cluster(services=[ISTIO]), {}),
    (
        cluster(
            deployments=[running("serving/controller", "knative.dev/serving/cmd/controller")],
            services=[make_object("serving/kourier-internal")],
        ),
        {"servingNamespace": "serving"},
    ),
    (cert_manager("--cluster-resource-namespace=$(POD_NAMESPACE)"), {"tlsAuthorityNamespace": "security"}),
    (cert_manager("--v=2", "--cluster-resource-namespace=issuers"), {"tlsAuthorityNamespace": "issuers"}),
    (
        cluster(
            deployments=[
                running(f"mq/{name}", "x")
                for name in ("rabbitmq-cluster-operator", "messaging-topology-operator")
            ]
        ),
        {"rabbitmqOperatorNamespace": "mq"},
    ),
    (cluster(PROMETHEUS, prometheuss=[make_object("metrics/main")]), {"monitoringNamespace": "metrics"}),
    (cluster(storageclasses=DEFAULT), {}),
    (cluster(storageclasses=FAST), {"rabbitmqStorageClass": "fast", "storesStorageClass": "fast"}),
    (cluster(storageclasses=[*FAST, make_object("/slow")]), {}),
    (cluster(storageclasses=GP2), {}),
    (
        cluster(storageclasses=GP2, csidrivers=[make_object("/ebs.csi.aws.com")]),
        {"rabbitmqStorageClass": "gp2", "storesStorageClass": "gp2"},
    ),
)
def test_chooses_what_the_cluster_has(live, expected):
    assert choose_further_keys(live) == expected


@cases(
    (cluster(build="-eks-1"), "nlb"),
    (
        cluster(build="-eks-1", deployments=[running("kube-system/aws-load-balancer-controller", "x")]),
        "external",
    ),
    (cluster(("eks.amazonaws.com/v1", "TargetGroupBinding"), build="-eks-1"), "external"),
)
def test_chooses_a_public_load_balancer_on_eks(live, load_balancer_type):
    annotations = json.loads(choose_further_keys(live)["knativeGatewayAnnotations"])

    prefix = "service.beta.kubernetes.io/aws-load-balancer-"
    assert annotations[f"{prefix}type"] == load_balancer_type
    assert annotations[f"{prefix}scheme"] == "internet-facing"


def test_lists_the_defaults_of_a_new_project_and_keeps_other_values():
    written = {"rabbitmqImage": NEW_RABBITMQ_IMAGE}

    assert written.items() <= choose(cluster(), **written).items()
    assert "tenantIsolation" not in choose(cluster(), tenantIsolation="false")
