"""The policies of whole environments work, and isolate, with Amazon's VPC CNI."""

import json
from dataclasses import replace

import pytest

from components.manifests.metadata import platform_labels
from components.manifests.network_policies import to_addresses
from tests.components.manifests.test_network_policies import FURTHER, PODS, connections
from tests.components.netpol import OURS, Pod
from tests.components.pulumi_mocks import environment
from tests.components.vpc_cni import Service, allows_egress

ENDS = PODS | FURTHER | {"image build": Pod(OURS, platform_labels("image-build"))}
FOREIGN_SERVICES = {
    "dns": Service("kube-system", {"k8s-app": "kube-dns"}, {53: 53}),
    "kubernetes": Service("default", {}, {443: 443}),
    "rabbitmq": Service(
        "rabbitmq-dev", {"app.kubernetes.io/name": "rabbitmq-cluster-dev"}, {5671: 5671, 15671: 15671}
    ),
    "broker ingress": Service(OURS, PODS["broker ingress"].labels, {80: 8080}),
    "gateway": Service("knative-serving", PODS["gateway"].labels, {80: 8081}),
    "flux": Service("flux-system", FURTHER["flux"].labels, {80: 9292}),
    "database": Service("data", {"app": "data/postgres"}, {5432: 15432}),
    "collector": Service("monitoring", {"app": "alloy"}, {4318: 4318}),
}
"""The Services that the stack does not declare, with the selectors that their operators give them."""

ALWAYS_OPEN = """
    service -> dns 53, kubernetes 443, aws 443, gateway 80, dead-letters 80, rabbitmq 5671
    build -> dns 53, dns cache 53, kubernetes 443, aws 80 443, aws ipv6 80 443, service 8081
    image build -> dns 53, kubernetes 443, aws 443
    function -> dns 53, dns cache 53, aws 443, aws ipv6 443, service 8081
    dead letters -> dns 53, rabbitmq 5671
    node -> dns 53, kubernetes 443
"""
ALWAYS_CLOSED = """
    function -> metadata 80 443, metadata ipv6 80 443, pod identity 80, rabbitmq 5671, database 5432
    function -> service 80 8082, gateway 80, dead-letters 80, broker ingress 80
    build -> metadata 80 443, metadata ipv6 80 443, rabbitmq 5671, service 80 8082, gateway 80
    build -> dead-letters 80, broker ingress 80, intranet 80 443 6443
    function -> intranet 443, api server 443
    service -> metadata 80 443, rabbitmq 15671
    trial of db -> dns 53, aws 443, pod identity 80, database 5432
    cron job -> aws 443, pod identity 80
"""
CASES = {
    "triggers": (
        {"gitopsEnabled": "true", "gitopsToken": "token"},
        """
        service -> broker ingress 80, pod identity 80, pod identity ipv6 80
        build -> pod identity 80, pod identity ipv6 80
        image build -> pod identity 80
        broker ingress -> dns 53, rabbitmq 5671
        source -> rabbitmq 5671, broker ingress 80
        dead letters -> broker ingress 80
        dispatcher -> rabbitmq 5671, broker ingress 80, service 80 8082, dead-letters 80, gateway 80, flux 80
        """,
        "dispatcher -> kubernetes 443",
    ),
    "amqp": (
        {
            "eventingDelivery": "amqp",
            "stores": "cluster",
            "functionHttps": "internet",
            "functionConnections": json.dumps(
                {"orders-db": "postgres.data.svc:5432", "mail": "0.0.0.0/0:587"}
            ),
            "observabilityOtlpEndpoint": "http://alloy.monitoring.svc:4318",
        },
        """
        service -> consumer 80, registry 5000, storage 7070, collector 4318
        build -> registry 5000, storage 7070
        image build -> registry 5000
        consumer -> dns 53, rabbitmq 5671, service 8082, gateway 80
        cron job -> dns 53, consumer 80
        of mail and db -> database 5432, api server 587, collector 4318
        """,
        """
        function -> kubernetes 443, api server 443, consumer 80, registry 5000, storage 7070
        build -> consumer 80, pod identity 80
        """,
    ),
}


def list_declared_services(declared):
    """Return the stack's Services by component. A named target port is resolved as in its pods."""
    services = {}
    for deployment in declared.of_kind("Deployment").values():
        pod = deployment["spec"]["template"]
        numbers = {port.get("name"): port["containerPort"] for port in pod["spec"]["containers"][0]["ports"]}
        for service in filter(None, declared.of_kind("Service").values()):
            selector, ports = service["spec"]["selector"], service["spec"]["ports"]
            if selector.items() <= pod["metadata"]["labels"].items():
                targets = {port["port"]: port.get("targetPort", port["port"]) for port in ports}
                targets = {port: numbers.get(target, target) for port, target in targets.items()}
                component = selector["app.kubernetes.io/component"]
                services[component] = Service(service["metadata"]["namespace"], selector, targets)
    return services


@pytest.mark.parametrize(("keys", "opens", "closes"), CASES.values(), ids=CASES)
def test_allows_only_required_connections(keys, opens, closes):
    declared = environment(tenantIsolation="true", serviceImageBuild="true", **keys)
    builds = declared["network-builds"]  # Mocks have no API server, whose address an update adds to it.
    services = FOREIGN_SERVICES | list_declared_services(declared)
    required = {*connections(ALWAYS_OPEN), *connections(opens)}
    tried = {*required, *connections(ALWAYS_CLOSED), *connections(closes)}
    for service_ip in ("10.100.0.10", "172.20.0.10", "fd30:1c53:5f8a::a"):  # the ranges that EKS assigns
        targets = ENDS | {name: replace(service, ip=service_ip) for name, service in services.items()}
        api_server = {"spec": {**builds["spec"], "egress": to_addresses([(service_ip, 443)])}}
        policies = [*declared.of_kind("NetworkPolicy").values(), builds | api_server]
        allowed = {row for row in tried if allows_egress(policies, ENDS[row[0]], targets[row[1]], row[2])}
        assert allowed == required
