"""What the doctor finds in a cluster. A finding is written here as `state: what it found → remedy`."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from components.manifests.knative import FOR_DOMAINS, KnativeArgs, serving
from components.manifests.network_policies import NetworkArgs, network_policies
from doctor import capacity, operators, public_addresses
from doctor.cluster import DEFAULT_CLASS, Cluster, check_permissions, check_storage_class, check_version
from doctor.command import _LABELS
from doctor.environment import check_objects
from doctor.network import check_cilium, check_gateway, check_policies
from doctor.secrets_at_rest import check_encryption
from kubernetes_client.rest import NotFound
from tests.automation.tables import cases
from tests.kn_lambda.world import Like
from tests.tinyserver import Answer, TinyServer

DOCS = Path(__file__).parents[2] / "docs"
QUEUE, FUNCTION = ("rabbitmq.com/v1beta1", "Queue"), ("serving.knative.dev/v1", "Service")
BROKER, RABBITMQ = ("eventing.knative.dev/v1", "Broker"), ("rabbitmq.com/v1beta1", "RabbitmqCluster")
LET_IN = {"app": "3scale-kourier-gateway"}
SEEN = "/api/v1/namespaces/own/configmaps/knative-lambda-network-policies"
EKS = "https://0123ABCD.gr7.eu-west-1.eks.amazonaws.com"


def cluster(*kinds, minor="34", build="", url="https://api", may=lambda **asked: True, seen="", **lists):
    """Return a cluster that serves these kinds, with lists by their plural, and objects by their path."""
    documents = {"/version": {"minor": minor, "gitVersion": f"v1.{minor}.2{build}"}, **lists}
    for group, kind in kinds:
        resource = {"kind": kind, "name": f"{kind.lower()}s", "namespaced": True}
        documents[f"/apis/{group}"] = {"resources": [resource]}
    if seen:
        documents[SEEN] = {"data": {"last": seen}}

    def get(path):
        if path not in documents:
            raise NotFound(404, "NotFound", path)
        return documents[path]

    def review(path, body):
        return {"status": {"allowed": may(**body["spec"]["resourceAttributes"])}}

    client = SimpleNamespace(connection=SimpleNamespace(url=url), get=get, create=review)
    client.pages = lambda path: lists.get(path.rpartition("/")[2], [])
    return Cluster(client)


def made(place, kind=("apps/v1", "Deployment"), spec=None, status=None, **metadata):
    """Return an object at `namespace/name`."""
    metadata["namespace"], metadata["name"] = place.split("/")
    head = {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata}
    return head | {"spec": spec or {}, "status": status or {}}


def told(findings):
    return "\n".join(f"{one.state}: {one.found} → {one.remedy}".removesuffix(" → ") for one in findings)


def asking(cpu, memory):
    return {"containers": [{"resources": {"requests": {"cpu": cpu, "memory": memory}}}]}


def node(name="a", cpu="2", **spec):
    return made(f"/{name}", spec=spec, status={"allocatable": {"cpu": cpu, "memory": "8Gi"}})


def pod(namespace, phase="Running", **more):
    spec = {"nodeName": "a", **asking("500m", "1Gi")}
    return made(f"{namespace}/p", spec=spec, status={"phase": phase}, **more)


def running(place, image, ready=1, **metadata):
    spec = {"template": {"spec": {"containers": [{"image": image}]}}}
    return made(place, spec=spec, status={"availableReplicas": ready}, **metadata)


SERVICE = made("own/knative-lambda-builder")
EVENTS = made("rabbitmq/events", RABBITMQ)
ENDED, GOING = pod("x", phase="Succeeded"), made("/events", deletionTimestamp="1")
CALLED = pod("own", labels={"serving.knative.dev/service": "hello"})


def volumes(named):
    return [made("own/q", QUEUE), made("own/r", RABBITMQ, {"persistence": {"storageClassName": named}})]


def rabbitmq(available):
    conditions = [{"type": "ClusterAvailable", "status": available, "message": "no endpoints"}]
    return EVENTS | {"status": {"conditions": conditions}}


def installed(*events):
    return cluster(RABBITMQ, deployments=[SERVICE], rabbitmqclusters=events)


def api_server(argument):
    spec = {"containers": [{"command": ["kube-apiserver", argument]}]}
    return cluster(pods=[made("kube-system/api", spec=spec, labels={"component": "kube-apiserver"})])


USER = cluster(QUEUE, may=lambda verb, namespace="", **_: verb + namespace not in ("*", "deleteown"))
ADMINISTRATOR = cluster(QUEUE, may=lambda verb, **_: verb == "*")
FAST, DEFAULT = [made("/fast")], [made("/fast", annotations={DEFAULT_CLASS: "true"})]
BOTH, REFRESH = [EVENTS, SERVICE], "python -m engine up --refresh"


@cases(
    (check_version, cluster(minor="29"), [], "missing: v1.29.2…"),
    (check_version, cluster(minor="30"), [], "ok: v1.30.2…"),
    (check_version, cluster(minor="34+"), [], "ok: v1.34+.2…"),
    (check_permissions, USER, [made("own/q", QUEUE)], "missing: the account cannot delete Queue in own → …"),
    (check_permissions, ADMINISTRATOR, [made("own/q", QUEUE)], "ok: the account has all permissions"),
    (check_storage_class, cluster(storageclasses=DEFAULT), volumes(""), "ok: fast (default)"),
    (check_storage_class, cluster(storageclasses=FAST), volumes("fast"), "ok: fast"),
    (
        check_storage_class,
        cluster(storageclasses=FAST),
        volumes(""),
        "missing: no default StorageClass; …: fast → …",
    ),
    (
        check_storage_class,
        cluster(storageclasses=FAST),
        volumes("gp3"),
        "missing: StorageClass gp3 not found; …: fast → …",
    ),
    (
        check_storage_class,
        cluster(),
        volumes(""),
        "missing: no default StorageClass; the cluster has no StorageClasses → …",
    ),
    (check_objects, cluster(RABBITMQ), BOTH, "ok: …not deployed yet…"),
    (check_objects, installed(rabbitmq("True")), BOTH, "ok: all 2 objects exist and are ready"),
    (check_objects, installed(), BOTH, f"missing: RabbitmqCluster events is missing → {REFRESH}…"),
    (check_objects, installed(GOING), BOTH, f"missing: …deleted → {REFRESH}…"),
    (
        check_objects,
        installed(rabbitmq("False")),
        BOTH,
        "missing: …endpoints → kubectl -n rabbitmq describe …",
    ),
    (check_policies, cluster(), [SERVICE], "note: enforcement is not known yet…"),
    (check_policies, cluster(seen="enforced"), [SERVICE], "ok: enforced…"),
    (check_policies, cluster(seen="ignored"), [SERVICE], "note: not enforced…"),
    (
        check_encryption,
        api_server("--encryption-provider-config=/e"),
        [],
        "ok: the API server has --encryption-…",
    ),
    (check_encryption, api_server("--secure-port=6443"), [], "note: not encrypted: the API server has no …"),
    (
        check_encryption,
        cluster(build="-gke.100"),
        [],
        "note: …are encrypted → gcloud container clusters describe…",
    ),
    (
        check_encryption,
        cluster(url="https://a.hcp.westeurope.azmk8s.io:443"),
        [],
        "note: …are encrypted → az aks show…",
    ),
    (check_encryption, cluster(build="+k3s1"), [], "note: …are encrypted → k3s secrets-encrypt status…"),
    (check_encryption, cluster(), [], "note: …in the API server's arguments…"),
)
def test_a_check_says_what_it_finds_and_the_remedy(check, there, manifests, finding):
    assert told(check(there, manifests)) == Like(finding)


@cases(
    (cluster(nodes=[node()]), 2, "500m", "ok", "2 pods request 1.0 cores and 1.0 GiB; free: 2.0 cores"),
    (cluster(nodes=[node()]), 3, "500m", "missing", "there is no capacity left for a build, which requests"),
    (cluster(nodes=[node()]), 5, "500m", "missing", "; 1 pods do not fit on any node"),
    (
        cluster(nodes=[node("a", "1"), node("b", "1")]),
        2,
        "900m",
        "missing",
        "there is no capacity left for a build, which requests",
    ),
    (
        cluster(nodes=[node("a", "1"), node("b", "1")]),
        1,
        "1500m",
        "missing",
        "; 1 pods do not fit on any node",
    ),
    (cluster(("karpenter.sh/v1", "NodePool")), 5, "500m", "ok", "adds nodes on demand"),
    (cluster(nodes=[node(unschedulable=True)], pods=[pod("x")]), 1, "1", "missing", "(nodes: 0)"),
    (cluster(nodes=[node()], pods=[pod("x"), ENDED]), 1, "0", "ok", "1.5 cores and 7.0"),
    (cluster(nodes=[node()], pods=[pod("own"), CALLED]), 1, "0", "ok", "free: 1.5 cores and 7.0 GiB"),
)
def test_each_pod_and_a_build_need_room_on_a_node(there, pods, cpu, state, found):
    workload = made("own/one", spec={"replicas": pods, "template": {"spec": asking(cpu, "512Mi")}})
    (finding,) = capacity.check_capacity(there, [workload])
    assert (finding.state, found in finding.found) == (state, True), finding


def stack(domain="fn.example.com", ingress="knative-serving"):
    """Return the service with this domain, and a policy for the pods of LET_IN in this namespace."""
    pods = {"spec": {"containers": [{"env": [{"name": "FUNCTION_DOMAIN", "value": domain}]}]}}
    let_in = {"ingress_namespace": ingress, "gateway_labels": tuple(LET_IN.items())}
    args = NetworkArgs(namespace="own", broker_name="b", rabbitmq_namespace="r", **let_in)
    return [SERVICE | {"spec": {"template": pods}}, network_policies(args)["functions"]]


@cases(
    ("kourier/kourier-internal", LET_IN, "enforced", "kourier", [("ok", "")]),
    ("istio/knative-local-gateway", LET_IN, "", "kourier", [("note", "ingressNamespace istio")]),
    ("a/kourier-internal", LET_IN, "enforced", "kourier", [("missing", "ingressNamespace a")]),
    ("a/knative-local-gateway", {"istio": "ingressgateway"}, "", "a", [("note", "knativeIngress istio")]),
    ("contour-internal/envoy other/envoy", LET_IN, "", "contour-internal", [("ok", "")]),
    ("own/knative-lambda-builder", {}, "", "knative-serving", []),
)
def test_the_gateway_has_to_be_where_and_what_the_stack_says(places, labels, seen, expected, findings):
    services = [made(place, spec={"selector": labels}) for place in places.split()]
    found = check_gateway(cluster(seen=seen, services=services), stack(ingress=expected))
    assert [(one.state, one.remedy.removeprefix("python -m engine config set ")) for one in found] == findings


def configs(network=FOR_DOMAINS, issuer="{kind: ClusterIssuer, name: letsencrypt}"):
    said = {"config-network": network, "config-certmanager": {"issuerRef": issuer}}
    return {"configmaps": [made(f"/{name}") | {"data": data} for name, data in said.items()]}


def ready(status):
    conditions = [{"type": "Ready", "status": status, "message": "no account"}]
    return made("/a.fn.example.com", status={"conditions": conditions})


def kourier(**status):
    return {"services": [made("knative-serving/kourier", status=status)]}


OWN = stack()
ISSUER = "/apis/cert-manager.io/v1/clusterissuers/letsencrypt"
THERE = "ok: the gateway is at 192.0.2.1; *.fn.example.com must resolve to this address"
PUBLIC = configs() | kourier(loadBalancer={"ingress": [{"ip": "192.0.2.1"}]})
PUBLIC |= {ISSUER: ready("True"), "domainmappings": [ready("True")]}


@cases(
    ({}, OWN, [THERE]),
    (
        configs({}),
        OWN,
        [f"missing: Knative's config-network does not enable {', '.join(FOR_DOMAINS)}", THERE],
    ),
    (configs(issuer=""), OWN, ["missing: Knative has no certificate issuer that browsers trust", THERE]),
    ({ISSUER: None}, OWN, ["missing: ClusterIssuer letsencrypt not found", THERE]),
    ({ISSUER: ready("False")}, OWN, ["missing: ClusterIssuer letsencrypt is not ready: no account", THERE]),
    (kourier(), OWN, ["note: Knative's gateway has no external address"]),
    ({"configmaps": None}, [*OWN, serving(KnativeArgs(replicas=1, issuer="letsencrypt"))], [THERE]),
    ({"configmaps": None}, stack(domain=""), []),
)
def test_what_a_domain_lacks_is_named_unless_the_stack_sets_it(changes, manifests, wanted):
    documents = {path: found for path, found in (PUBLIC | changes).items() if found}
    there = cluster(("serving.knative.dev/v1beta1", "DomainMapping"), **documents)
    assert [
        f"{one.state}: {one.found}" for one in public_addresses.check_public_addresses(there, manifests)
    ] == wanted


def topology(tag, **more):
    return [running("messaging/messaging-topology-operator", f"mirror.example:5000/mto{tag}", **more)]


@cases(
    ([QUEUE], topology(":v1.20.0"), "ok: v1.20.0 (rabbitmq.com/v1beta1)"),
    ([QUEUE], topology(":2.0.0"), "ok: 2.0.0 "),
    ([QUEUE], topology(":latest"), "ok: latest "),
    ([QUEUE], topology("@sha256:0a", labels={"app.kubernetes.io/version": "1.23.0"}), "ok: 1.23.0 "),
    ([QUEUE], topology(":1.19.3"), "note: 1.19.3 (rabbitmq.com/v1beta1): this version does not restore"),
    ([QUEUE], topology(":2", ready=0), "missing: 2 (rabbitmq.com/v1beta1), but none of its pods is"),
    ([QUEUE], [], "missing: its CRDs are installed, but its Deployment is missing → kubectl apply"),
    ([], topology(":1.20"), "missing: 1.20 does not serve rabbitmq.com/v1beta1 Queue → kubectl apply"),
    ([], [], "missing: not installed → kubectl apply"),
)
def test_an_operator_has_to_run_and_serve_its_kinds(kinds, deployments, finding):
    *before, last = operators.check_operators(cluster(*kinds, deployments=deployments), frozenset([QUEUE]))
    assert told([last]).startswith(finding)
    assert ("/v1.20.1/" in last.remedy) == (last.state == "note" or "apply" in finding)
    needed = [("cert-manager", "missing"), ("RabbitMQ cluster operator", "missing")]
    assert [(one.name, one.state) for one in before] == ([] if kinds and deployments else needed)


def test_knative_is_left_to_the_stack_that_installs_it_or_taken_as_it_is():
    def look(there, *kinds):
        return {one.name: told([one]) for one in operators.check_operators(there, frozenset(kinds))}

    eventing, serving = (("operator.knative.dev/v1beta1", f"Knative{one}") for one in ("Eventing", "Serving"))
    alone = look(cluster(), eventing, BROKER)
    beside = look(cluster(), eventing, BROKER, ("eventing.knative.dev/v1alpha1", "RabbitmqBrokerConfig"))
    there = cluster(FUNCTION, deployments=[running("knative-serving/controller", "controller:1.14.0")])
    taken = look(there, serving, FUNCTION)

    assert alone["Knative's operator"].startswith("missing: not installed → ")
    assert alone["Knative Eventing"] == "ok: not installed yet; this stack's KnativeEventing installs it"
    assert list(beside) == ["Knative's operator", "Knative Eventing", "eventing-rabbitmq"]
    assert beside["Knative Eventing"].startswith("note: ")
    assert beside["Knative Eventing"].endswith(operators.KNATIVE_FIRST)
    assert taken["Knative's operator"].startswith("missing: not installed; set knativeManaged: false")
    assert taken["Knative Serving"] == "ok: 1.14.0 (serving.knative.dev/v1)"
    too_new = look(cluster(minor="33+"), BROKER)["Knative Eventing"]
    assert too_new.endswith("→ install a release older than knative-v1.22.2, which requires Kubernetes 1.34")


@pytest.mark.parametrize(("place", "operator"), list(enumerate(operators.OPERATORS)))
def test_operators_come_after_what_they_need_and_in_the_release_of_the_docs(place, operator):
    page = (DOCS / "get-started" / "install.md").read_text().splitlines()
    label = _LABELS.get(operator.name, operator.name)
    row = next(line for line in page if line.startswith(f"| {label} |"))
    release = operator.release.removeprefix("knative-").removeprefix("v")
    commands = " ".join((DOCS / "operations" / "monitoring.md").read_text().replace("\\\n", "").split())

    assert set(operator.after) <= {one.name for one in operators.OPERATORS[:place]}
    assert f"| {release}{'' if operator.tried else ', CRDs only'} |" in row
    is_chart = "prometheus" in operator.name
    assert operator.install in commands if is_chart else operator.release in operator.install


@cases(
    (200, ["arn:k"], "with arn:k"),
    (200, [], "with an AWS owned key"),
    (403, [], "but the key cannot be determined from here"),
)
def test_eks_encrypts_and_tells_with_which_key(status, keys, finding, monkeypatch):
    own = {"endpoint": EKS.lower(), "encryptionConfig": [{"provider": {"keyArn": key}} for key in keys]}
    with TinyServer() as eks:
        answers = {"clusters": ["other", "own"]}, {"cluster": {"endpoint": "https://other"}}, {"cluster": own}
        eks.answers = [Answer(status, body) for body in answers]
        monkeypatch.setenv("AWS_ENDPOINT_URL_EKS", eks.url)
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "a")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "b")
        found = told(check_encryption(cluster(url=EKS), []))

    assert found.startswith(f"ok: encrypted by EKS, {finding}")
    assert "/eu-west-1/eks/" in eks.requests[0].headers["Authorization"]


@cases(
    ("10.0.0.0/28", {}, 1),
    ("10.0.0.0/28", {"policy-cidr-match-mode": "nodes"}, 0),
    ("10.0.0.0/28", None, 0),
    ("", {}, 0),
)
def test_cilium_has_to_match_nodes_if_the_api_server_is_allowed_by_its_network(cidr, config, notes):
    args = NetworkArgs(namespace="own", broker_name="b", rabbitmq_namespace="r", api_server_cidr=cidr)
    path = "/api/v1/namespaces/kube-system/configmaps/cilium-config"
    found = check_cilium(
        cluster(**{} if config is None else {path: {"data": config}}), [network_policies(args)["service"]]
    )
    assert ["policyCIDRMatchMode" in one.remedy for one in found] == [True] * notes
