"""Tests that evaluate an environment's NetworkPolicies against expected connections."""

import ipaddress
import json

import pytest

from components.composition import component_args
from components.manifests import function_connections
from components.manifests.function_connections import Connection, NoPods, service_backends
from components.manifests.mesh import MESHES
from components.manifests.metadata import function_labels, platform_labels
from components.manifests.network_policies import network_policies, to_addresses
from components.settings import SettingsError
from tests.components.manifest_assertions import that
from tests.components.netpol import OURS, Address, Pod, allows, network_args
from tests.components.pulumi_mocks import environment, environment_with, parse


def broker_pod(role, broker="knative-lambda-broker-dev"):
    return Pod(OURS, {"eventing.knative.dev/broker": broker, "eventing.knative.dev/brokerRole": role})


RABBITMQ = {"app.kubernetes.io/component": "rabbitmq", "app.kubernetes.io/name": "rabbitmq-cluster-dev"}
PODS = {
    "function": Pod(OURS, {**function_labels("tp", "p", "function"), "serving.knative.dev/service": "f"}),
    "other function": Pod(OURS, function_labels("tp2", "p2", "function")),
    "build": Pod(OURS, {**function_labels("tp", "p", "build"), "job-name": "j"}),
    "service": Pod(OURS, platform_labels("service")),
    "dead letters": Pod(OURS, platform_labels("dead-letters")),
    "broker ingress": broker_pod("ingress"),
    "dispatcher": broker_pod("dispatcher"),
    "dead-letter dispatcher": broker_pod("dispatcher-dlq"),
    "foreign broker": broker_pod("ingress", broker="other"),
    "stranger": Pod(OURS, {"app": "stranger"}),
    "source": Pod(OURS, {"eventing.knative.dev/SourceName": "knative-lambda-source"}),
    "foreign source": Pod(OURS, {"eventing.knative.dev/SourceName": "another"}),
    "schedules": Pod("knative-eventing", {"eventing.knative.dev/source": "ping-source-controller"}),
    "cron job": Pod(OURS, function_labels("tp", "p", "schedule")),
    "replay test": Pod(OURS, function_labels("tp", "p", "trial")),
    "eventing": Pod("knative-eventing", {"app": "eventing-controller"}),
    "dns": Pod("kube-system", {"k8s-app": "kube-dns"}),
    "rabbitmq": Pod("rabbitmq-dev", RABBITMQ),
    "rabbitmq of prd": Pod("rabbitmq-prd", RABBITMQ),
    "activator": Pod("knative-serving", {"app": "activator"}),
    "autoscaler": Pod("knative-serving", {"app": "autoscaler"}),
    "gateway": Pod("kourier-system", {"app": "3scale-kourier-gateway"}),
    "prometheus": Pod("monitoring", {"app.kubernetes.io/name": "prometheus"}),
    "grafana": Pod("monitoring", {"app.kubernetes.io/name": "grafana"}),
    "notifi": Pod("notifi", {"app": "notifi-storage-manager"}),
    "tenant": Pod("default", {"app": "tenant"}),
    "aws": Address("52.94.133.131"),
    "aws ipv6": Address("2600:1f14::1"),
    "api server": Address("10.0.0.1"),
    "metadata": Address("169.254.169.254"),
    "metadata ipv6": Address("fd00:ec2::254"),
}


def connections(table):
    """Return (source, target, port) of lines such as `source -> target 80 443, other target 53`."""
    rows = []
    for source, _, targets in (line.strip().partition(" -> ") for line in table.strip().splitlines()):
        for words in map(str.split, targets.split(", ")):
            target = " ".join(word for word in words if not word.isdigit())
            rows += [(source, target, int(word)) for word in words if word.isdigit()]
    return rows


ALLOWED = connections("""
    function -> dns 53, aws 443, aws ipv6 443, notifi 4000, service 8081
    build -> aws 443 80, api server 6443, service 8081, dns 53
    service -> aws 443, api server 6443, rabbitmq 5672, broker ingress 8080, notifi 4000 5000
    service -> dead letters 8080, gateway 8081, activator 8012, replay test 18084
    schedules -> broker ingress 8080
    cron job -> broker ingress 8080
    dead letters -> rabbitmq 5672, broker ingress 8080
    broker ingress -> rabbitmq 5672, dns 53
    dispatcher -> rabbitmq 5672, broker ingress 8080, service 8080 8082, dead letters 8080, gateway 8081
    dispatcher -> activator 8012
    dead-letter dispatcher -> rabbitmq 5672, dead letters 8080
    source -> rabbitmq 5672, broker ingress 8080
    prometheus -> source 9090, function 9091 8080, service 8080, broker ingress 9090, dispatcher 9090
    activator -> function 8012 8013
    gateway -> function 8012, service 8443
    autoscaler -> function 9090
""")
DENIED = connections("""
    function -> metadata 80 443, metadata ipv6 443, api server 6443, aws 80, other function 8080 8012
    function -> service 8080 8082 8443, build 8080, rabbitmq 5672, foreign broker 8080, notifi 5000, dns 443
    function -> source 9090, broker ingress 8080
    build -> metadata 80 443, metadata ipv6 443, function 8080, service 8080 8082, rabbitmq 5672
    function -> api server 443, tenant 443
    build -> broker ingress 8080, notifi 4000, api server 80 443, tenant 80 443 6443
    service -> metadata 443, metadata ipv6 80 443, function 8080 8012, rabbitmq of prd 5672
    service -> rabbitmq 15672 5671, replay test 8080
    function -> replay test 18084
    replay test -> service 8080 8081, dns 53, aws 443
    schedules -> function 8012
    eventing -> broker ingress 8080
    dead letters -> api server 6443, aws 443
    source -> aws 443, service 8080
    foreign source -> rabbitmq 5672, broker ingress 8080
    broker ingress -> aws 443, function 8012
    dispatcher -> aws 443, api server 6443, function 8012, service 8081
    autoscaler -> function 8012
    gateway -> service 8080 8082 8081, function 8080
    activator -> service 8080 8082 8443, stranger 8012
    prometheus -> service 8082, build 8080, broker ingress 8080
    grafana -> function 9091
    tenant -> function 8012, service 8080, broker ingress 8080
    stranger -> function 8012, broker ingress 8080, aws 443
""")


def connected(*names, third_party="tp", component="function"):
    return Pod(OURS, function_labels(third_party, "p", component) | function_connections.labels(names))


FURTHER = {
    "consumer": Pod(OURS, platform_labels("consumer")),
    "node": PODS["rabbitmq"],
    "neighbour": Pod("rabbitmq-dev", {"app": "other"}),
    "operator": Pod("rabbitmq-system"),
    "database": Pod("data", {"app": "postgres"}),
    "data": Pod("data", {"app": "other"}),
    "alerts": Pod("alerts"),
    "auth": Pod("auth"),
    "flux": Pod("flux", {"app": "notification-controller"}),
    "linkerd": Pod("linkerd", {"linkerd.io/control-plane-component": "identity"}),
    "beside linkerd": Pod("linkerd", {"app": "other"}),
    "intranet": Address("10.1.2.3"),
    "office": Address("203.0.113.9"),
    "pod identity": Address("169.254.170.23"),
    "pod identity ipv6": Address("fd00:ec2::23"),
    "dns of auto mode": Address("172.20.0.10"),
    "dns cache": Address("169.254.20.10"),
    "of db": connected("orders-db"),
    "build of db": connected("orders-db", component="build"),
    "trial of db": connected("orders-db", component="trial"),
    "of mail and db": connected("mail", "orders-db"),
    "of stock": connected("stock"),
    "acme of stock": connected("stock", third_party="acme"),
    "acme": connected(third_party="acme"),
}
"""Endpoints for this module only. tests/node checks PODS in a cluster."""


def policies(**values):
    pods = {"orders-db": {"labels": {"app": "postgres"}, "port": 15432}}
    declared = network_policies(network_args(**values), pods)
    declared["builds"]["spec"]["egress"] += to_addresses([("10.0.0.1", 6443)])  # as the component does
    return [*declared.values()]


def allowed_rows(policy_list, rows, protocol="TCP"):
    ends = PODS | FURTHER
    return [row for row in rows if allows(policy_list, ends[row[0]], ends[row[1]], row[2], protocol)]


def check(policy_list, *, opens="", closes=""):
    assert allowed_rows(policy_list, connections(opens) + connections(closes)) == connections(opens)


def test_allows_only_documented_connections():
    assert allowed_rows(policies(), ALLOWED + DENIED) == ALLOWED
    assert allowed_rows([], DENIED) == DENIED, "the denials come from the policies, not from the evaluator"


def test_isolated_functions_reach_only_their_port_of_the_control_plane():
    check(
        policies(consumer=True, broker=True, ingress_namespace="knative-serving"),
        opens="""
            function -> service 8081, aws 443
            cron job -> consumer 8080
            service -> consumer 8080, broker ingress 8080, activator 8012
            dispatcher -> service 8080 8082
        """,
        closes="""
            function -> broker ingress 8080, consumer 8080, service 8080 8082, dead letters 8080
            activator -> service 8080
        """,
    )


def test_tenants_that_trust_each_other_reach_the_broker():
    check(
        policies(tenant_isolation=False),
        opens="function -> broker ingress 8080\nbuild -> broker ingress 8080",
    )


def test_isolation_is_rejected_in_a_mesh():
    with pytest.raises(SettingsError, match="mesh is 'istio', but tenants cannot be isolated"):
        parse(mesh="istio")


@pytest.mark.parametrize("values", [{}, {"mesh": MESHES["istio"]}, {"mesh": MESHES["linkerd"]}])
def test_replay_test_has_no_egress(values):
    ports = (53, 80, 443, 5432, 6443, 8080, 15008, 15012)
    rows = [("trial of db", target, port) for target in PODS | FURTHER for port in ports]
    assert allowed_rows(policies(**values), rows) == allowed_rows(policies(**values), rows, "UDP") == []


def test_every_policy_is_declared_and_covered():
    """tests/node runs the table in a cluster, so it fails if a policy is missing.

    `dns` also selects all pods.
    """
    keys = (
        "default-deny dns functions builds service dead-letters schedules replay-tests broker-ingress "
        "dispatchers source"
    )
    names = environment(serviceImageBuild="false").outputs["platform-network"]["policies"]
    assert names == [f"knative-lambda-{key}" for key in keys.split()]
    that(environment()).has("network-default-deny spec: {podSelector: {}, policyTypes: [Ingress, Egress]}")
    for policy in (policy_list := policies())[1:]:
        assert allowed_rows([each for each in policy_list if each is not policy], ALLOWED + DENIED) != ALLOWED


@pytest.mark.parametrize("protocol", ["UDP", "TCP"])
@pytest.mark.parametrize("source", ["function", "build", "service", "dispatcher"])
def test_dns_is_reachable_at_any_address(source, protocol):
    """Cloud DNS for GKE has the address of the metadata service."""
    rows = connections(f"{source} -> dns 53, dns of auto mode 53, dns cache 53, metadata 53")
    assert allowed_rows(policies(), rows, protocol) == rows


INDEXES = {
    "buildPythonIndexUrl": "http://pypi.data.svc.cluster.local:8080/simple/",
    "buildNpmRegistryUrl": "http://npm.test:4873",
    "buildGoProxy": "https://go.test:8443|http://goproxy.data.svc,direct",
}
OPENED = [
    ({"storage_endpoint": "http://minio.test:9000"}, "build service", "aws 9000"),
    ({"storage_endpoint": "http://minio.test"}, "service", "aws 80"),
    ({"storage_endpoint": "http://minio.data.svc.cluster.local:9000"}, "build service", "data 9000"),
    ({"allowed_registries": ("registry.test:5000/team", "ghcr.io")}, "build service", "aws 5000"),
    ({"allowed_registries": ("registry.data.svc:5000",)}, "build service", "data 5000"),
    ({"scan_database": "mirror.test:5443/trivy-db:2"}, "build", "aws 5443"),
    ({"insecure_hosts": ("mirror.data.svc", "mirror.test:8443")}, "build", "aws 8443, data 80"),
    ({"package_indexes": parse(**INDEXES).builds.package_indexes}, "build", "aws 4873 8443, data 80 8080"),
    ({"pod_identity": True}, "build service", "pod identity 80"),
    ({"subscriber_uri": "http://service.test:8000/"}, "dispatcher", "aws 8000"),
    ({"dead_letter_uri": "https://dead.test/letters"}, "dispatcher", "aws 443"),
    ({"dead_letter_uri": "http://letters.data.svc"}, "dispatcher service", "data 80"),
    ({"sink_uris": ("http://collector.data.svc:8081",)}, "service", "data 8081"),
    ({"otlp_endpoint": "http://alloy.data.svc:4318"}, "function service", "data 4318"),
    ({"otlp_endpoint": "https://otlp.test:4318"}, "function service", "aws 4318"),
]


@pytest.mark.parametrize(("values", "sources", "targets"), OPENED)
def test_configured_address_opens_only_its_port(values, sources, targets):
    """The metadata service stays closed. Builds can always reach port 80 on the internet."""
    destinations = ["aws", "data", "tenant", "metadata", "metadata ipv6", "pod identity"]
    destinations = destinations[3:] if "pod_identity" in values else destinations[:-1]
    ports = {80, 443, 4317, 4318, 4873, 5000, 5443, 8000, 8080, 8081, 8443, 9000}
    pods = ("function", "build", "service", "dispatcher", "dead letters")
    tried = [(source, place, port) for source in pods for place in destinations for port in ports]
    new = allowed_rows(policies(**values), tried)
    opened = set(new) - set(allowed_rows(policies(), new))
    assert opened == {row for source in sources.split() for row in connections(f"{source} -> {targets}")}


KNATIVE = {"ingress_namespace": "knative-serving", "tenant_isolation": False}
TLS = {"rabbitmq_tls": True}
TENANTS = ("function", "build")


def https(networks):
    return {"functions_https": parse(functionHttps=networks).functions.https}


@pytest.mark.parametrize(
    ("values", "source", "opens", "closes"),
    [
        ({"pod_identity": True}, "build", "pod identity ipv6 80", "metadata 80"),
        ({"otlp_endpoint": "http://a.data.svc:4317"}, "function", "data 4317 4318", "tenant 4317"),
        ({"otlp_endpoint": "http://a.data.svc:4317"}, "service", "data 4317", "data 4318"),
        ({"api_server_cidr": "10.0.0.0/28"}, "build", "api server 6443", "aws 6443"),
        ({}, "function", "aws 443, aws ipv6 443", "metadata 443, intranet 443"),
        ({}, "build", "aws 443", "intranet 80 443 6443"),
        ({"storage_endpoint": "http://minio.test:9000"}, "build", "aws 9000", "intranet 9000"),
        (
            {"storage_endpoint": "http://10.1.2.3:9000"},
            "build",
            "intranet 9000",
            "api server 9000, intranet 443",
        ),
        ({"otlp_endpoint": "https://otlp.test"}, "function", "aws 443", "intranet 443"),
        *(
            (https("internet,10.1.0.0/16"), each, "aws 443, intranet 443", "api server 443")
            for each in TENANTS
        ),
        (https("none"), "build", "aws 443", "intranet 443"),
        (https("internet"), "function", "aws 443, aws ipv6 443", "api server 443, metadata ipv6 443"),
        (https("none"), "function", "", "aws 443, aws ipv6 443, api server 443"),
        (https("10.0.0.0/8, 2600:1f14::/32"), "function", "api server 443, aws ipv6 443", "aws 443"),
        *((TLS, each, "rabbitmq 5671", "rabbitmq 5672") for each in ("service", "dead letters", "source")),
        *((TLS, each, "rabbitmq 5671", "rabbitmq 5672") for each in ("broker ingress", "dispatcher")),
        # Knative's namespace reaches the unsigned port only if a gateway there needs it.
        (KNATIVE, "activator", "service 8080", ""),
        (KNATIVE | TLS, "activator", "", "service 8080"),
        (KNATIVE | TLS | {"subscriber_uri": "http://service.test"}, "activator", "service 8080", ""),
        ({"mesh": MESHES["linkerd"]}, "function", "linkerd 8080", "beside linkerd 8080"),
        ({"rabbitmq_cluster": ""}, "service", "rabbitmq 5672", "neighbour 5672"),
        ({}, "consumer", "", "service 8080"),
    ],
)
def test_a_setting_opens_and_closes_connections(values, source, opens, closes):
    check(policies(**values), opens=f"{source} -> {opens}", closes=f"{source} -> {closes}")


def test_consumer_replaces_broker_dispatchers_and_sources():
    senders = ("service", "dead letters", "cron job", "prometheus")
    others = ("function", "build", "stranger", "tenant", "dispatcher")
    policy_list, into = policies(consumer=True), [(source, "consumer", 8080) for source in senders + others]
    assert allowed_rows(policy_list, into) == into[: len(senders)]
    check(policy_list, opens="consumer -> service 8080 8082, rabbitmq 5672, gateway 8081, activator 8012")
    check(policy_list, closes="consumer -> aws 443, api server 6443, dead letters 8080")
    check(policy_list, closes="dispatcher -> service 8080")
    check(policy_list, closes="consumer -> flux 9292")
    check(policies(consumer=True, flux_namespace="flux"), opens="consumer -> flux 9292")
    check(policy_list, closes="cron job -> service 8080 8081 8082, aws 443, rabbitmq 5672")


def test_internet_is_exactly_the_complement_of_private_networks():
    rule = network_policies(network_args(**https("internet")))["functions"]["spec"]["egress"][0]
    private = "10.0.0.0/8 100.64.0.0/10 169.254.0.0/16 172.16.0.0/12 192.168.0.0/16 fc00::/7 fe80::/10"
    private += " 198.18.0.0/15 240.0.0.0/4"
    ranges = [
        *map(ipaddress.ip_network, [*private.split(), *(peer["ipBlock"]["cidr"] for peer in rule["to"])])
    ]
    for everything in map(ipaddress.ip_network, ("0.0.0.0/0", "::/0")):
        parts = [part for part in ranges if part.version == everything.version]
        assert [*ipaddress.collapse_addresses(parts)] == [everything]
        assert sum(part.num_addresses for part in parts) == everything.num_addresses


def test_cidr_without_metadata_address_has_no_exceptions():
    """The API server rejects exceptions outside the range."""
    rules = network_policies(network_args(api_server_cidr="10.0.0.0/28"))["builds"]["spec"]["egress"]
    assert rules[-1]["to"] == [{"ipBlock": {"cidr": "10.0.0.0/28"}}]


@pytest.mark.parametrize("mesh", MESHES.values(), ids=MESHES)
def test_mesh_port_follows_allowed_connections(mesh):
    """Pods outside the mesh, such as Prometheus, connect as usual."""
    inside = {name for name, end in PODS.items() if isinstance(end, Pod)} - {"dns"}
    pods = [(source, target, mesh.port) for source, target, _ in ALLOWED if target in inside]
    pairs = [("tenant", "service"), ("function", "rabbitmq"), ("build", "function")]
    strangers = [(source, target, mesh.port) for source, target in pairs]
    assert allowed_rows(policies(mesh=mesh), ALLOWED + pods + strangers) == ALLOWED + pods
    assert allowed_rows(policies(), pods) == []


@pytest.mark.parametrize(
    ("ingress", "labels"),
    [
        ("kourier", {"app": "3scale-kourier-gateway"}),
        ("istio", {"istio": "ingressgateway"}),
        ("contour", {"app": "envoy"}),
    ],
)
def test_only_gateway_pods_reach_public_functions(ingress, labels):
    settings = parse(functionDomain="fn.example.com", knativeIssuer="letsencrypt", knativeIngress=ingress)
    policy = network_policies(component_args.network(settings, OURS))["functions"]
    assert policy["spec"]["ingress"][0]["from"][1]["podSelector"] == {"matchLabels": labels}


def test_istio_probes_are_allowed():
    that(environment_with(mesh="istio")).has(
        "network-mesh spec ingress * from 0: [ipBlock: {cidr: 169.254.7.127/32}]"
    )


def test_only_clients_and_operator_reach_rabbitmq():
    opens = """
        dead letters -> node 5671
        notifi -> node 5671
        operator -> node 15671 15672
        prometheus -> node 15692
        node -> node 25672 4369, api server 443
    """
    closes = """
        dead letters -> node 5672 15672
        notifi -> node 15672
        operator -> node 5671
        tenant -> node 5671
        neighbour -> node 25672
        node -> metadata 443, aws 80
    """
    check([environment()["backing-rabbitmq-policy"]], opens=opens, closes=closes)


@pytest.mark.parametrize(
    ("keys", "row"),
    [
        ({"notifiNamespace": "alerts"}, "function -> alerts 4000"),
        ({"identityIssuer": "https://dex.auth.svc.cluster.local:5556"}, "service -> auth 5556"),
        ({"gitopsEnabled": "true", "gitopsNamespace": "flux"}, "dispatcher -> flux 9292"),
    ],
)
def test_stack_keys_configure_policies(keys, row):
    def ours(made):
        found = [one for name, one in made.of_kind("NetworkPolicy").items() if "-network-" in name]
        return [{**one, "metadata": {"namespace": OURS}} for one in found]

    check(ours(environment_with(**keys)), opens=row)
    check(ours(environment()), closes=row)


def test_functions_reach_declared_connections():
    configured = {
        "orders-db": "postgres.data.svc:5432",
        "mail": "0.0.0.0/0:587",
        "stock": {"to": "203.0.113.0/24:80", "thirdParties": ["acme"]},
        "cache": {"to": "203.0.113.0/24:6379", "allFunctions": True},
        "audit": {"to": "203.0.113.0/24:8080", "allFunctions": True, "thirdParties": ["acme"]},
    }
    opens = """
        of db -> database 15432
        of mail and db -> office 587
        acme of stock -> office 80
        acme -> office 8080
        function -> office 6379
    """
    closes = """
        of db -> database 5432, data 15432, office 587
        build of db -> database 15432
        of mail and db -> metadata 587
        of stock -> office 80
        acme -> office 80
        function -> database 15432, office 8080
    """
    places = parse(functionConnections=json.dumps(configured)).functions.places
    check(policies(connections=places), opens=opens, closes=closes)


def test_connection_selects_pods_of_service():
    that(environment_with("functionConnections")["network-connection-orders-db"]).has("""
        spec egress * ports: [[{protocol: TCP, port: 15432}]]
        spec egress 0 to * podSelector matchLabels: [app: data/postgres]
    """)


DATABASE = Connection(name="orders-db", port=5432, service=("data", "postgres"))
SELECTOR = {"app": "postgres"}


@pytest.mark.parametrize(
    ("ports", "port"),
    [
        ([{"port": 5432}], 5432),
        ([{"port": 80}, {"port": 5432.0, "targetPort": 15432.0}], 15432),
        ([{"port": 5432, "targetPort": "sql"}], "sql"),
    ],
)
def test_policy_uses_target_port(ports, port):
    assert service_backends(DATABASE, {"selector": SELECTOR, "ports": ports}) == {
        "labels": SELECTOR,
        "port": port,
    }


@pytest.mark.parametrize(
    ("spec", "told"),
    [
        (
            {"selector": SELECTOR, "ports": [{"port": 80}]},
            "on port 5432, but the Service only has the ports 80",
        ),
        ({"externalName": "db.example.com"}, "selects no pods; specify the CIDR range of its addresses"),
        (None, "selects no pods"),
    ],
)
def test_rejects_service_without_pods_or_port(spec, told):
    what = "orders-db refers to the Service postgres in the namespace data"
    with pytest.raises(NoPods, match=f"{what}.*{told}"):
        service_backends(DATABASE, spec)


def test_cilium_nodes_expose_only_dns_and_api():
    """Cilium matches a node only by a rule without `to`."""
    on_nodes = {
        name: {port["port"] for rule in rules if "to" not in rule for port in rule["ports"]}
        for name, policy in network_policies(network_args()).items()
        if (rules := policy["spec"].get("egress"))
    }
    opened = {name: ports for name, ports in on_nodes.items() if ports}
    assert opened == {"dns": {53}, "service": {6443}}
