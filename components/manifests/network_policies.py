"""NetworkPolicies of an environment's namespace. All traffic is denied but for the contract's exceptions.

The policies select pods by the platform's labels, and by those of operators that create pods here:

- a Broker's ingress and its Triggers' dispatchers have `eventing.knative.dev/broker` and `…/brokerRole`:
  `ingress` on port 8080, `dispatcher` and `dispatcher-dlq`, metrics on 9090 (eventing-rabbitmq at bd1ee99,
  pkg/reconciler/broker/resources/{ingress,dispatcher}.go, pkg/reconciler/trigger/resources/dispatcher.go);
- the activator and the autoscaler are `app: activator` and `app: autoscaler` in Knative's namespace (serving,
  config/core/deployments); queue-proxy takes requests on 8012 and 8013, the autoscaler reads its metrics
  on 9090 and Prometheus on 9091 (serving, pkg/networking/constants.go);
- the adapter of all PingSources is `eventing.knative.dev/source: ping-source-controller` in the namespace of
  Eventing (its config/core/deployments/pingsource-mt-adapter.yaml);
- a RabbitmqSource's adapter has `eventing.knative.dev/SourceName` (eventing-rabbitmq,
  pkg/reconciler/source/resources/labels.go);
- RabbitMQ's pods are `app.kubernetes.io/component: rabbitmq` in the cluster's namespace (cluster-operator,
  internal/metadata/label.go);
- no label selects DNS on the node or outside the cluster: EKS Auto Mode, NodeLocal DNSCache, Cloud DNS.

In Cilium an `ipBlock` matches neither nodes nor pods, unless `policyCIDRMatchMode` is `nodes`. Only a rule
without `to` reaches a node there, so DNS and the API server's port 6443 have such rules.

The kubelet's probes need no rule: traffic between a node and its own pods is always allowed. In a mesh peers
reach a pod by the mesh's port, too, and a policy does not see what port the connection is for.
"""

import ipaddress
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from components.manifests import acme_solver, function_connections
from components.manifests.function_connections import Connection
from components.manifests.mesh import Mesh
from components.manifests.metadata import Manifest, manifest_of, platform_labels, platform_meta
from components.manifests.observability.telemetry import over_http

if TYPE_CHECKING:
    import pulumi

    from components.manifests.rabbitmq_cluster import RabbitmqArgs

METADATA_ADDRESSES: Final = ("169.254.169.254/32", "fd00:ec2::254/128")
"""Metadata addresses of cloud machines, which return the node's credentials. Their HTTP ports are closed."""

POD_IDENTITY: Final = ("169.254.170.23/32", "fd00:ec2::23/128")
"""Address of EKS Pod Identity's agent, which returns the credentials of the pod's own role."""

EVERYWHERE: Final = ("0.0.0.0/0", "::/0")
INTERNET: Final = "internet"
"""All addresses but those of private networks, which clusters give to pods, Services and nodes."""
_PRIVATE: Final = (
    "10.0.0.0/8",
    "100.64.0.0/10",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "fc00::/7",
    "fe80::/10",
)
HTTPS: Final = 443
_PLAIN_HTTP: Final = 80
HTTP: Final = 8080
DURABLE_HTTP: Final = 8081
"""Port of the automation service for durable functions, which may reach none of its others."""
BROKER_HTTP: Final = 8082
"""Port of the automation service for all events of the Broker, which start functions of every third party.

They cannot be signed. Knative's namespace reaches the first port, and its gateway with it, so the Broker's
dispatchers have this one to themselves.
"""
SECURE_HTTP: Final = 8443
"""HTTPS port of the automation service, the functions and the Broker's ingress."""

_DISPATCHER_ROLES: Final = ["dispatcher", "dispatcher-dlq"]
_AMQP: Final = 5672
_AMQPS: Final = 5671
_RABBITMQ_MANAGEMENT: Final = (15672, 15671)
_RABBITMQ_METRICS: Final = (15692, 15691)
"""Ports of RabbitMQ's metrics, without and with TLS."""
_RABBITMQ_NODES: Final = (4369, 25672)
"""Ports of epmd and of Erlang's distribution (rabbitmq.com, networking)."""
API_SERVER_ON_NODES: Final = 6443
"""Port of an API server that runs on the cluster's own nodes, as with kubeadm, k3s, Talos and kind."""
_API_SERVER: Final = (HTTPS, API_SERVER_ON_NODES)
"""Ports of the API server, before and after translation of the `kubernetes` Service's address."""
_QUEUE_PROXY: Final = (8012, 8013)
_QUEUE_METRICS: Final = 9090
_USER_METRICS: Final = 9091
_GATEWAY: Final = (8080, 8081, 8012, 8013)
"""Ports behind a function's Service: the gateway's external and internal HTTP ports, or the activator's."""
_BROKER_METRICS: Final = 9090
_FLUX_RECEIVERS: Final = 9292
"""Port of notification-controller behind the Service `webhook-receiver` (config/manager/deployment.yaml)."""
_NOTIFI_GRPC: Final = 4000
_NOTIFI_HTTP: Final = 5000
_BUT_TRIALS: Final[Manifest] = {
    "matchExpressions": [{"key": "app.kubernetes.io/component", "operator": "NotIn", "values": ["trial"]}]
}
"""All pods but those of trials, which reach nothing."""


@dataclass(frozen=True, kw_only=True)
class NetworkArgs:
    """Namespaces and addresses that pods may connect to, or get connections from."""

    namespace: "pulumi.Input[str]"
    broker_name: str
    """Name of the Broker in this namespace."""
    rabbitmq_namespace: str
    rabbitmq_tls: bool = False
    """Whether RabbitMQ uses TLS: port 5671 instead of 5672."""
    source_name: str = "knative-lambda-source"
    """Name of the RabbitmqSource in this namespace."""
    serving_namespace: str = "knative-serving"
    """Namespace of Knative's activator and autoscaler."""
    eventing_namespace: str = "knative-eventing"
    """Namespace of the PingSources' adapter."""
    ingress_namespace: str = "knative-serving"
    """Namespace of the gateway for Knative Services."""
    gateway_labels: tuple[tuple[str, str], ...] = ()
    """Labels of the gateway's pods there. Empty: every pod of that namespace reaches functions."""
    monitoring_namespace: str = "monitoring"
    """Namespace of Prometheus."""
    notifi_namespace: str = "notifi"
    api_server_cidr: str = ""
    """Network of the API server in CIDR notation. Empty: any."""
    storage_endpoint: str = ""
    """URL of S3-compatible storage; empty: AWS."""
    pod_identity: bool = False
    """Whether builds and the automation service get AWS credentials from EKS Pod Identity."""
    allowed_registries: tuple[str, ...] = ()
    """Allowed registries. Builds and the automation service may connect to their ports."""
    scan_database: str = ""
    """Repository of the vulnerability database. Builds may connect to its registry's port."""
    flux_namespace: str = ""
    """Namespace of Flux, whose Receivers get events. Empty: no Receivers."""
    otlp_endpoint: str = ""
    """URL of the OpenTelemetry collector for the automation service and functions. Empty: none."""
    subscriber_uri: str = ""
    """URL of the automation service for events, if it is not its Service."""
    broker_uri: str = ""
    """URL of the Broker, if it is not the ingress in this namespace."""
    sink_uris: tuple[str, ...] = ()
    """Other URLs that the automation service connects to."""
    consumer: bool = False
    """Whether the platform's consumer replaces the Broker, its dispatchers and the source."""
    dead_letter_uri: str = ""
    """URL for undeliverable events, if it is not the handler's Service."""
    mesh: Mesh | None = None
    """Service mesh of the namespace."""
    connections: tuple[Connection, ...] = ()
    """What functions may reach beside port 443, if they name it."""
    functions_https: tuple[str, ...] = EVERYWHERE
    """Networks that functions reach on port 443 without naming them, or INTERNET."""
    package_indexes: tuple[str, ...] = ()
    """URLs of package indexes. Builds may connect to their ports."""


def network_policies(args: NetworkArgs, pods: Mapping[str, Any] | None = None) -> dict[str, Manifest]:
    """Return the policies by purpose. Their names are `knative-lambda-{key}`.

    `pods` has what is behind the Service of a connection, by the connection's name, as
    `function_connections.behind` returns it.
    """
    rules: dict[str, tuple[Manifest, list[Manifest], list[Manifest]]] = {
        "default-deny": ({}, [], []),
        "dns": (_BUT_TRIALS, [], [_dns()]),
        "functions": (_ours("function"), _into_functions(args), _out_of_functions(args)),
        "builds": (_ours("build"), [], _out_of_builds(args)),
        "service": (_ours("service"), _into_service(args), _out_of_service(args)),
        # A replay publishes the event where it came from.
        "dead-letters": (_ours("dead-letters"), _into_dead_letters(args), [*_events(args), _rabbitmq(args)]),
    }
    if args.consumer:
        rules["consumer"] = (_ours("consumer"), _into_consumer(args), _out_of_consumer(args))
    else:
        scraped = [_metrics(args, _BROKER_METRICS)]
        rules["broker-ingress"] = (_broker(args, ["ingress"]), _into_broker(args), [_rabbitmq(args)])
        rules["dispatchers"] = (_broker(args, _DISPATCHER_ROLES), scraped, _out_of_dispatchers(args))
        rules["source"] = (_source(args), scraped, [_rabbitmq(args), *_events(args)])
    if args.gateway_labels:  # only an environment with public functions names its gateway's pods
        gateway = _elsewhere(args.ingress_namespace, dict(args.gateway_labels))
        solvers = {"matchLabels": dict(acme_solver.LABELS)}
        rules["acme-solver"] = (solvers, [_from([gateway], acme_solver.PORT)], [])
    for each in args.connections:
        holders = function_connections.holders(each, _ours("function"))
        rules[f"connection-{each.name}"] = (holders, [], [_connected(each, (pods or {}).get(each.name))])
    if args.mesh:
        port = args.mesh.port
        rules = {
            key: (pods, _by_mesh(into, port), _by_mesh(out, port)) for key, (pods, into, out) in rules.items()
        }
        rules["mesh"] = (_BUT_TRIALS, *_of_mesh(args.mesh))
    return {key: _policy(key, args.namespace, *rule) for key, rule in rules.items()}


def _by_mesh(rules: list[Manifest], port: int) -> list[Manifest]:
    """Return rules that let their pods connect by the mesh's port, too."""
    return [
        {**rule, "ports": [*rule["ports"], *_tcp(port)]}
        if any("ipBlock" not in peer for peer in rule.get("from") or rule.get("to", ()))
        else rule
        for rule in rules
    ]


def _of_mesh(mesh: Mesh) -> tuple[list[Manifest], list[Manifest]]:
    """Return ingress of probes, and egress to the control plane, in whichever namespace it is."""
    probes = [{"from": [{"ipBlock": {"cidr": cidr}} for cidr in mesh.probes]}] if mesh.probes else []
    chosen = [
        {"key": key, "operator": "In", "values": [*found]} for key, found in mesh.control_labels.items()
    ]
    control = {"namespaceSelector": {}, "podSelector": {"matchExpressions": chosen}}
    return probes, [_to([control], *mesh.control_ports, mesh.port)] if chosen else []


def rabbitmq_policy(args: "RabbitmqArgs") -> Manifest:
    """Return the policy of RabbitMQ's pods: clients, operators and metrics in, other nodes both ways."""
    nodes = {"app.kubernetes.io/name": args.cluster, "app.kubernetes.io/component": "rabbitmq"}
    themselves = _here({"matchLabels": nodes})
    clients = [_elsewhere(args.client_namespace), _elsewhere(args.publisher_namespace)]
    ingress = [
        _from(clients, amqp_port(bool(args.tls_secret))),
        _from([_elsewhere(args.operator_namespace)], *_RABBITMQ_MANAGEMENT),
        _metrics(args, *_RABBITMQ_METRICS),
        _from([themselves], *_RABBITMQ_NODES),
    ]
    egress = [_dns(), _to([themselves], *_RABBITMQ_NODES), *_api_server(args)]
    return _policy("rabbitmq", args.namespace, {"matchLabels": nodes}, ingress, egress)


def amqp_port(tls: bool) -> int:
    """Return the port for RabbitMQ's clients."""
    return _AMQPS if tls else _AMQP


def _policy(
    key: str, namespace: Any, pods: Manifest, ingress: list[Manifest], egress: list[Manifest]
) -> Manifest:
    """Return a policy for both directions. A direction without rules is closed."""
    spec = {
        "podSelector": pods,
        "policyTypes": ["Ingress", "Egress"],
        **({"ingress": ingress} if ingress else {}),
        **({"egress": egress} if egress else {}),
    }
    metadata = platform_meta(f"knative-lambda-{key}", namespace, "network")
    return manifest_of("networking.k8s.io/v1", "NetworkPolicy", metadata, spec=spec)


def _into_functions(args: NetworkArgs) -> list[Manifest]:
    """Requests come from the activator or the gateway, never from another pod."""
    activator = _elsewhere(args.serving_namespace, {"app": "activator"})
    autoscaler = _elsewhere(args.serving_namespace, {"app": "autoscaler"})
    gateway = _elsewhere(args.ingress_namespace, dict(args.gateway_labels))
    return [
        _from([activator, gateway], *_QUEUE_PROXY),
        _from([autoscaler], _QUEUE_METRICS),
        _metrics(args, HTTP, _QUEUE_METRICS, _USER_METRICS),
    ]


def _out_of_functions(args: NetworkArgs) -> list[Manifest]:
    """Wrappers export traces over HTTP; a parser's own SDK uses the environment's endpoint."""
    notifi = _to([_elsewhere(args.notifi_namespace)], _NOTIFI_GRPC)
    collector = _places([args.otlp_endpoint, over_http(args.otlp_endpoint)])
    service = _to([_here(_ours("service"))], DURABLE_HTTP)
    https = [_to(_blocks(args.functions_https), HTTPS)] if args.functions_https else []
    return [*https, *_events(args), service, notifi, *_to_places(collector)]


def _connected(connection: Connection, pods: Any) -> Manifest:
    """Return egress to what a connection leads to. A policy sees the port of pods, not that of a Service."""
    if connection.service is None:
        return _to(_blocks([connection.network]), connection.port)
    return _to([_elsewhere(connection.service[0], pods["labels"])], pods["port"])


def _out_of_builds(args: NetworkArgs) -> list[Manifest]:
    """Registry, storage, Broker, API server, vulnerability database and package indexes.

    `apt-get` takes Debian's packages by plain HTTP and checks their signatures, so Dockerfiles of one's own
    need port 80. Inside a cluster many answer there without asking who it is, so that stays closed.
    """
    database = f"https://{args.scan_database.partition('/')[0]}" if args.scan_database else ""
    new = _places([database, *args.package_indexes]) - _open_places(args)
    debian = _to(_blocks([INTERNET]), _PLAIN_HTTP)
    return [*_storage_and_registries(args), *_to_places(new), debian, *_events(args), *_api_server(args)]


def _into_service(args: NetworkArgs) -> list[Manifest]:
    brings = _ours("consumer") if args.consumer else _broker(args, _DISPATCHER_ROLES)
    # Requests through the gateway have a token or a signature, so they use TLS. Where there is none, and
    # where `subscriberUri` leads the Broker's events there, one in Knative's namespace has the plain port.
    in_plain = args.ingress_namespace == args.serving_namespace and (
        args.subscriber_uri or not args.rabbitmq_tls
    )
    plain = (HTTP,) if in_plain else ()
    return [
        _from([_here(brings)], HTTP, BROKER_HTTP),
        _from([_elsewhere(args.ingress_namespace)], *plain, SECURE_HTTP),
        _from([_here(_ours("function"))], DURABLE_HTTP),
        _metrics(args, HTTP),
    ]


def _out_of_service(args: NetworkArgs) -> list[Manifest]:
    return [
        *_storage_and_registries(args),
        *_events(args),
        *_api_server(args),
        _rabbitmq(args),
        _to([_elsewhere(args.notifi_namespace)], _NOTIFI_GRPC, _NOTIFI_HTTP),
        _to([_here(_ours("dead-letters"))], HTTP),
        _to(_function_gateways(args), *_GATEWAY),
        *_to_places(_places([args.otlp_endpoint, args.dead_letter_uri, *args.sink_uris])),
    ]


def _into_consumer(args: NetworkArgs) -> list[Manifest]:
    senders = [_ours(each) for each in ("function", "build", "service", "dead-letters")]
    return [_from([_here(pods) for pods in senders], HTTP), _metrics(args, HTTP)]


def _out_of_consumer(args: NetworkArgs) -> list[Manifest]:
    """RabbitMQ, the automation service or its replacement URL, and functions through their gateway."""
    return [
        _rabbitmq(args),
        _to([_here(_ours("service"))], HTTP, BROKER_HTTP),
        _to(_function_gateways(args), *_GATEWAY),
        *_to_places(_places([args.subscriber_uri])),
    ]


def _function_gateways(args: NetworkArgs) -> list[Manifest]:
    activator = _elsewhere(args.serving_namespace, {"app": "activator"})
    return [_elsewhere(args.ingress_namespace), activator]


def _into_dead_letters(args: NetworkArgs) -> list[Manifest]:
    # A consumer replaces the dispatchers. The service forwards requests about dead letters.
    senders = [*([] if args.consumer else [_broker(args, _DISPATCHER_ROLES)]), _ours("service")]
    return [_from([_here(pods) for pods in senders], HTTP), _metrics(args, HTTP)]


def _into_broker(args: NetworkArgs) -> list[Manifest]:
    senders = [_ours("function"), _ours("build"), _ours("service"), _ours("dead-letters"), _source(args)]
    replies = _broker(args, _DISPATCHER_ROLES)
    schedules = _elsewhere(args.eventing_namespace, {"eventing.knative.dev/source": "ping-source-controller"})
    taken = _from([*(_here(pods) for pods in [*senders, replies]), schedules], HTTP)
    return [taken, _metrics(args, _BROKER_METRICS)]


def _out_of_dispatchers(args: NetworkArgs) -> list[Manifest]:
    """Queues, subscribers, the Broker for replies, and URLs that replace the platform's Services."""
    flux = _elsewhere(args.flux_namespace, {"app": "notification-controller"})
    return [
        _rabbitmq(args),
        *_events(args),
        _to([_here(_ours("service"))], HTTP, BROKER_HTTP),
        _to([_here(_ours("dead-letters"))], HTTP),
        _to(_function_gateways(args), *_GATEWAY),
        *([_to([flux], _FLUX_RECEIVERS)] if args.flux_namespace else []),
        *_to_places(_places([args.subscriber_uri, args.dead_letter_uri])),
    ]


def _storage_and_registries(args: NetworkArgs) -> list[Manifest]:
    """Return egress to port 443 everywhere, to other storage and registry ports, and to AWS credentials."""
    agent = _to([{"ipBlock": {"cidr": cidr}} for cidr in POD_IDENTITY], 80)
    return [*_to_places(_open_places(args)), *([agent] if args.pod_identity else [])]


def _open_places(args: NetworkArgs) -> set[tuple[str, int]]:
    urls = [f"https://{registry}" for registry in args.allowed_registries]
    return {("", HTTPS), *_places([*urls, args.storage_endpoint])}


def _to_places(places: set[tuple[str, int]]) -> list[Manifest]:
    """Return egress to ports in namespaces, or everywhere (see `_places`).

    Network plugins differ in whether a CIDR block includes pods. A namespace selector always does.
    """
    return [
        _to([_elsewhere(namespace)] if namespace else _blocks(EVERYWHERE), port)
        for namespace, port in sorted(places)
    ]


def _places(urls: list[str]) -> set[tuple[str, int]]:
    """Return the namespace and port of each URL. Only hosts such as `{name}.{namespace}.svc` have one."""
    found = set()
    for parts in (urlsplit(url) for url in urls if url):
        labels = (parts.hostname or "").split(".")
        port = parts.port or (HTTPS if parts.scheme == "https" else _PLAIN_HTTP)
        found.add((labels[1] if labels[2:3] == ["svc"] else "", port))
    return found


def _blocks(networks: Sequence[str]) -> list[Manifest]:
    """Return the IP blocks of networks, and of INTERNET."""
    found = []
    for each in networks:
        found += [_block(cidr, _PRIVATE) for cidr in EVERYWHERE] if each == INTERNET else [_block(each)]
    return found


def _block(cidr: str, closed: tuple[str, ...] = METADATA_ADDRESSES) -> Manifest:
    """Return an IP block without the closed addresses in it."""
    whole: Any = ipaddress.ip_network(cidr)
    parts = map(ipaddress.ip_network, closed)
    inside = [str(part) for part in parts if part.version == whole.version and part.subnet_of(whole)]
    return {"ipBlock": {"cidr": cidr, **({"except": inside} if inside else {})}}


def _api_server(args: "NetworkArgs | RabbitmqArgs") -> list[Manifest]:
    """Return egress to the API server. It is not a pod, so no label selects it.

    Port 443 has no rule without `to`: that would open the nodes' metadata address and all pods to builds.
    """
    ranges = [args.api_server_cidr] if args.api_server_cidr else EVERYWHERE
    on_nodes = [] if args.api_server_cidr else [{"ports": _tcp(API_SERVER_ON_NODES)}]
    return [*on_nodes, _to([_block(cidr) for cidr in ranges], *_API_SERVER)]


def _rabbitmq(args: NetworkArgs) -> Manifest:
    pods = {"app.kubernetes.io/component": "rabbitmq"}
    return _to([_elsewhere(args.rabbitmq_namespace, pods)], amqp_port(args.rabbitmq_tls))


def _events(args: NetworkArgs) -> list[Manifest]:
    """Return egress to the Broker's ingress, and to the URL that replaces it."""
    takes = _ours("consumer") if args.consumer else _broker(args, ["ingress"])
    return [_to([_here(takes)], HTTP), *_to_places(_places([args.broker_uri]))]


def _metrics(args: "NetworkArgs | RabbitmqArgs", *ports: int) -> Manifest:
    prometheus = _elsewhere(args.monitoring_namespace, {"app.kubernetes.io/name": "prometheus"})
    return _from([prometheus], *ports)


def _dns() -> Manifest:
    """Return egress to DNS at any address. Cloud DNS uses a metadata address, on this port only."""
    return {"ports": [{"protocol": name, "port": 53} for name in ("UDP", "TCP")]}


def _ours(component: str) -> Manifest:
    return {"matchLabels": platform_labels(component)}


def _broker(args: NetworkArgs, roles: list[str]) -> Manifest:
    role = {"key": "eventing.knative.dev/brokerRole", "operator": "In", "values": roles}
    return {"matchLabels": {"eventing.knative.dev/broker": args.broker_name}, "matchExpressions": [role]}


def _source(args: NetworkArgs) -> Manifest:
    return {"matchLabels": {"eventing.knative.dev/SourceName": args.source_name}}


def _here(pods: Manifest) -> Manifest:
    return {"podSelector": pods}


def _elsewhere(namespace: str, labels: dict[str, str] | None = None) -> Manifest:
    """Return a selector of pods in another namespace: all, or those with the labels."""
    chosen: Manifest = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}
    return {**chosen, "podSelector": {"matchLabels": labels}} if labels else chosen


def _from(peers: list[Manifest], *ports: int) -> Manifest:
    return {"from": peers, "ports": _tcp(*ports)}


def _to(peers: list[Manifest], *ports: int) -> Manifest:
    return {"to": peers, "ports": _tcp(*ports)}


def _tcp(*ports: int) -> list[Manifest]:
    return [{"protocol": "TCP", "port": port} for port in ports]
