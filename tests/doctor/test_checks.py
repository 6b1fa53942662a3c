"""Tests the doctor's cluster checks.

A finding is written as `state: observation → remedy`.
"""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from components.manifests.knative import DOMAIN_MAPPING_CONFIG, KnativeArgs, serving
from components.manifests.network_policies import NetworkArgs, network_policies
from doctor import capacity, operators, public_addresses
from doctor.cluster import Cluster, check_permissions, check_version
from doctor.command import _LABELS
from doctor.environment import check_objects
from doctor.network import check_cilium, check_gateway, check_policies
from doctor.secrets_at_rest import check_encryption
from doctor.volumes import DEFAULT_CLASS, check_storage_class
from kn_common.kubernetes_client.rest import NotFound
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import Like
from tests.support.tinyserver import Response, TinyServer

DOCS = Path(__file__).parents[2] / "docs"
QUEUE, FUNCTION = ("rabbitmq.com/v1beta1", "Queue"), ("serving.knative.dev/v1", "Service")
BROKER, RABBITMQ = ("eventing.knative.dev/v1", "Broker"), ("rabbitmq.com/v1beta1", "RabbitmqCluster")
GATEWAY_LABELS = {"app": "3scale-kourier-gateway"}
POLICY_PROBE_PATH = "/api/v1/namespaces/own/configmaps/knative-lambda-network-policies"
IPV6 = {
    "/api/v1/namespaces/default/services/kubernetes": {
        "spec": {"clusterIP": "fd12::1", "ports": [{"port": 443}]}
    }
}
EKS = "https://0123ABCD.gr7.eu-west-1.eks.amazonaws.com"


def cluster(*kinds, minor="34", build="", url="https://api", may=lambda **asked: True, seen="", **lists):
    """Return a cluster that serves these kinds, with lists by their plural, and objects by their path."""
    documents = {"/version": {"minor": minor, "gitVersion": f"v1.{minor}.2{build}"}, **lists}
    for group, kind in kinds:
        resource = {"kind": kind, "name": f"{kind.lower()}s", "namespaced": True}
        documents[f"/apis/{group}"] = {"resources": [resource]}
    if seen:
        documents[POLICY_PROBE_PATH] = {"data": {"last": seen}}

    def get(path):
        if path not in documents:
            raise NotFound(404, "NotFound", path)
        return documents[path]

    def review(path, body):
        return {"status": {"allowed": may(**body["spec"]["resourceAttributes"])}}

    client = SimpleNamespace(connection=SimpleNamespace(url=url), get=get, create=review)
    client.pages = lambda path, **selectors: lists.get(path.rpartition("/")[2], [])
    return Cluster(client)


def make_object(qualified_name, kind=("apps/v1", "Deployment"), spec=None, status=None, **metadata):
    """Return an object at `namespace/name`."""
    metadata["namespace"], metadata["name"] = qualified_name.split("/")
    head = {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata}
    return head | {"spec": spec or {}, "status": status or {}}


def format_findings(findings):
    return "\n".join(
        f"{finding.state}: {finding.found} → {finding.remedy}".removesuffix(" → ") for finding in findings
    )


def pod_spec_requesting(cpu, memory):
    return {"containers": [{"resources": {"requests": {"cpu": cpu, "memory": memory}}}]}


def node(name="a", cpu="2", pods=110, **spec):
    allocatable = {"cpu": cpu, "memory": "8Gi", "pods": str(pods)}
    return make_object(f"/{name}", spec=spec, status={"allocatable": allocatable})


def pod(namespace, phase="Running", **more):
    spec = {"nodeName": "a", **pod_spec_requesting("500m", "1Gi")}
    return make_object(f"{namespace}/p", spec=spec, status={"phase": phase}, **more)


def running(qualified_name, image, ready=1, **metadata):
    spec = {"template": {"spec": {"containers": [{"image": image}]}}}
    return make_object(qualified_name, spec=spec, status={"availableReplicas": ready}, **metadata)


SERVICE = make_object("own/knative-lambda-builder")
EVENTS = make_object("rabbitmq/events", RABBITMQ)
FINISHED_POD, TERMINATING = pod("x", phase="Succeeded"), make_object("/events", deletionTimestamp="1")
FUNCTION_POD = pod("own", labels={"serving.knative.dev/service": "hello"})


def volumes(named):
    return [
        make_object("own/q", QUEUE),
        make_object("own/r", RABBITMQ, {"persistence": {"storageClassName": named}}),
    ]


def rabbitmq(available):
    conditions = [{"type": "ClusterAvailable", "status": available, "message": "no endpoints"}]
    return EVENTS | {"status": {"conditions": conditions}}


def release(version):
    return SERVICE | {"spec": {"template": {"metadata": {"labels": {"app.kubernetes.io/version": version}}}}}


def installed(*events):
    return cluster(RABBITMQ, deployments=[SERVICE], rabbitmqclusters=events)


def api_server(argument):
    spec = {"containers": [{"command": ["kube-apiserver", argument]}]}
    return cluster(pods=[make_object("kube-system/api", spec=spec, labels={"component": "kube-apiserver"})])


USER = cluster(QUEUE, may=lambda verb, namespace="", **_: verb + namespace not in ("*", "deleteown"))
ADMINISTRATOR = cluster(QUEUE, may=lambda verb, **_: verb == "*")
FAST, DEFAULT = [make_object("/fast")], [make_object("/fast", annotations={DEFAULT_CLASS: "true"})]
GP2 = [make_object("/gp2") | {"provisioner": "kubernetes.io/aws-ebs"}]
CLAIM = make_object("stores/registry", ("v1", "PersistentVolumeClaim"))
TAINT = {"key": "pool", "value": "builds", "effect": "NoSchedule"}
BOTH, REFRESH = [EVENTS, SERVICE], "python -m engine up --refresh"


@cases(
    (check_version, cluster(minor="29"), [], "missing: v1.29.2…"),
    (check_version, cluster(minor="30"), [], "ok: v1.30.2…"),
    (check_version, cluster(minor="34+"), [], "ok: v1.34+.2…"),
    (
        check_permissions,
        USER,
        [make_object("own/q", QUEUE)],
        "missing: the account cannot delete Queue in own → …",
    ),
    (check_permissions, ADMINISTRATOR, [make_object("own/q", QUEUE)], "ok: the account has all permissions"),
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
    (
        check_storage_class,
        cluster(storageclasses=FAST),
        [*volumes(""), CLAIM],
        "missing: … → …set rabbitmqStorageClass fast && …set storesStorageClass fast",
    ),
    (
        check_storage_class,
        cluster(storageclasses=FAST),
        [*volumes("fast"), CLAIM],
        "ok: fast\nmissing: … → python -m engine config set storesStorageClass fast",
    ),
    (
        check_storage_class,
        cluster(persistentvolumeclaims=[CLAIM | {"status": {"phase": "Bound"}}]),
        [CLAIM],
        "",
    ),
    (
        check_storage_class,
        cluster(storageclasses=GP2),
        volumes(""),
        "missing: … → install the EKS add-on aws-ebs-csi-driver, then: …set rabbitmqStorageClass gp2",
    ),
    (
        check_storage_class,
        cluster(storageclasses=GP2, csidrivers=[make_object("/ebs.csi.eks.amazonaws.com")]),
        volumes("gp2"),
        "missing: StorageClass gp2 needs the CSI driver… → create a StorageClass with the provisioner…",
    ),
    (check_objects, cluster(RABBITMQ), BOTH, "ok: …not deployed yet…"),
    (check_objects, installed(rabbitmq("True")), BOTH, "ok: all 2 objects exist and are ready"),
    (
        check_objects,
        cluster(RABBITMQ, deployments=[release("0.6.0")]),
        [EVENTS, release("0.7.0")],
        "note: it runs 0.6.0…",
    ),
    (
        check_objects,
        cluster(RABBITMQ, deployments=[release("0.6.0")], rabbitmqclusters=[rabbitmq("False")]),
        [EVENTS, release("0.7.0")],
        "note: it runs 0.6.0…missing: RabbitmqCluster events is not ready: no endpoints…",
    ),
    (check_objects, installed(), BOTH, f"missing: RabbitmqCluster events is missing → {REFRESH}…"),
    (check_objects, installed(TERMINATING), BOTH, f"missing: …deleted → {REFRESH}…"),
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
        check_policies,
        cluster(build="-eks-1", seen="enforced", **IPV6),
        [SERVICE],
        "note: not enforced for IPv4…",
    ),
    (check_policies, cluster(build="-eks-1", seen="enforced"), [SERVICE], "ok: enforced…"),
    (check_policies, cluster(seen="enforced", **IPV6), [SERVICE], "ok: enforced…"),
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
def test_check_reports_finding_and_remedy(check, there, manifests, finding):
    assert format_findings(check(there, manifests)) == Like(finding)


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
    (cluster(nodes=[node(pods=4)], pods=[pod("x")]), 2, "0", "ok", "and 3 pod slots"),
    (cluster(nodes=[node(pods=4)], pods=[pod("x")]), 3, "0", "missing", "no capacity left for a build"),
    (cluster(nodes=[node(pods=2), node("b", pods=2)]), 5, "0", "missing", "; 1 pods do not fit on any node"),
    (cluster(nodes=[node(taints=[TAINT])]), 1, "0", "missing", "(nodes: 0; 1 more with taints)"),
    (cluster(nodes=[node(taints=[TAINT | {"effect": "PreferNoSchedule"}])]), 1, "0", "ok", "(nodes: 1)"),
    (cluster(nodes=[node()]), 0, "4", "ok", "0 pods request"),
    (cluster(("karpenter.sh/v1", "NodePool")), 5, "500m", "ok", "adds nodes on demand"),
    (cluster(nodes=[node(unschedulable=True)], pods=[pod("x")]), 1, "1", "missing", "(nodes: 0)"),
    (cluster(nodes=[node()], pods=[pod("x"), FINISHED_POD]), 1, "0", "ok", "1.5 cores and 7.0"),
    (cluster(nodes=[node()], pods=[pod("own"), FUNCTION_POD]), 1, "0", "ok", "free: 1.5 cores and 7.0 GiB"),
)
def test_capacity_check_fits_pods_and_build(there, pods, cpu, state, found):
    workload = make_object(
        "own/one", spec={"replicas": pods, "template": {"spec": pod_spec_requesting(cpu, "512Mi")}}
    )
    (finding,) = capacity.check_capacity(there, [workload])
    assert (finding.state, found in finding.found) == (state, True), finding


def test_free_capacity_accounts_for_sidecars_init_containers_and_daemon_sets():
    def container(cpu, **fields):
        return {"resources": {"requests": {"cpu": cpu}}, **fields}

    busy, spec = pod("x"), {"template": {"spec": {"containers": [container("50m")]}}}
    busy["spec"] |= {"initContainers": [container("200m", restartPolicy="Always"), container("1")]}
    busy["spec"] |= {"overhead": {"cpu": "250m"}}
    daemon_set = make_object("own/forwarder", ("apps/v1", "DaemonSet"), spec)

    (free,) = capacity.free_capacity(cluster(nodes=[node()], pods=[busy]), [daemon_set]).values()

    assert (free.cores, free.pods) == (pytest.approx(0.5), 108)


@cases(("{}", "missing"), ('{"*": {"tolerations": [{"key": "pool", "operator": "Exists"}]}}', "ok"))
def test_build_can_use_a_node_whose_taint_it_tolerates(placement, state):
    spec = {"containers": [{"env": [{"name": "TENANT_PLACEMENT", "value": placement}]}]}
    live = cluster(nodes=[node(pods=1), node("b", taints=[TAINT])])

    (finding,) = capacity.check_capacity(live, [SERVICE | {"spec": {"template": {"spec": spec}}}])

    assert finding.state == state


def stack(domain="fn.example.com", ingress="knative-serving", header="X-Envoy-External-Address"):
    """Return the control plane with this domain, and a policy that admits the gateway's pods."""
    variables = {"FUNCTION_DOMAIN": domain, "FUNCTION_CLIENT_ADDRESS_HEADER": header}
    env = [{"name": name, "value": value} for name, value in variables.items()]
    pods = {"spec": {"containers": [{"env": env}]}}
    gateway_args = {"ingress_namespace": ingress, "gateway_labels": tuple(GATEWAY_LABELS.items())}
    args = NetworkArgs(namespace="own", broker_name="b", rabbitmq_namespace="r", **gateway_args)
    return [SERVICE | {"spec": {"template": pods}}, network_policies(args)["functions"]]


@cases(
    ("kourier/kourier-internal", GATEWAY_LABELS, "enforced", "kourier", [("ok", "")]),
    ("istio/knative-local-gateway", GATEWAY_LABELS, "", "kourier", [("note", "ingressNamespace istio")]),
    ("a/kourier-internal", GATEWAY_LABELS, "enforced", "kourier", [("missing", "ingressNamespace a")]),
    ("a/knative-local-gateway", {"istio": "ingressgateway"}, "", "a", [("note", "knativeIngress istio")]),
    ("contour-internal/envoy other/envoy", GATEWAY_LABELS, "", "contour-internal", [("ok", "")]),
    ("own/knative-lambda-builder", {}, "", "knative-serving", []),
)
def test_gateway_must_match_stack(places, labels, seen, expected, findings):
    services = [make_object(place, spec={"selector": labels}) for place in places.split()]
    results = check_gateway(cluster(seen=seen, services=services), stack(ingress=expected))
    assert [
        (finding.state, finding.remedy.removeprefix("python -m engine config set ")) for finding in results
    ] == findings


def configs(network=DOMAIN_MAPPING_CONFIG, issuer="{kind: ClusterIssuer, name: letsencrypt}"):
    data_by_name = {"config-network": network, "config-certmanager": {"issuerRef": issuer}}
    return {"configmaps": [make_object(f"/{name}") | {"data": data} for name, data in data_by_name.items()]}


def ready(status):
    conditions = [{"type": "Ready", "status": status, "message": "no account"}]
    return make_object("/a.fn.example.com", status={"conditions": conditions})


def kourier(**status):
    return {"services": [make_object("knative-serving/kourier", status=status)]}


DOMAIN_STACK = stack()
ISSUER = "/apis/cert-manager.io/v1/clusterissuers/letsencrypt"
GATEWAY_OK = "ok: the gateway is at 192.0.2.1; *.fn.example.com must resolve to this address"
PUBLIC = configs() | kourier(loadBalancer={"ingress": [{"ip": "192.0.2.1"}]})
PUBLIC |= {ISSUER: ready("True"), "domainmappings": [ready("True")]}


@cases(
    ({}, DOMAIN_STACK, [GATEWAY_OK]),
    (
        configs({}),
        DOMAIN_STACK,
        [f"missing: Knative's config-network does not enable {', '.join(DOMAIN_MAPPING_CONFIG)}", GATEWAY_OK],
    ),
    (
        configs(issuer=""),
        DOMAIN_STACK,
        ["missing: Knative has no certificate issuer that browsers trust", GATEWAY_OK],
    ),
    ({ISSUER: None}, DOMAIN_STACK, ["missing: ClusterIssuer letsencrypt not found", GATEWAY_OK]),
    (
        {ISSUER: ready("False")},
        DOMAIN_STACK,
        ["missing: ClusterIssuer letsencrypt is not ready: no account", GATEWAY_OK],
    ),
    (kourier(), DOMAIN_STACK, ["note: Knative's gateway has no external address"]),
    (
        {"configmaps": None},
        [*DOMAIN_STACK, serving(KnativeArgs(replicas=1, issuer="letsencrypt"))],
        [GATEWAY_OK],
    ),
    ({"configmaps": None}, stack(domain=""), []),
)
def test_reports_missing_domain_prerequisites(changes, manifests, wanted):
    documents = {path: document for path, document in (PUBLIC | changes).items() if document}
    live = cluster(("serving.knative.dev/v1beta1", "DomainMapping"), **documents)
    assert [
        f"{finding.state}: {finding.found}"
        for finding in public_addresses.check_public_addresses(live, manifests)
    ] == wanted


@cases(("-eks-1", (), 1), ("-eks-1", (("example.com/scheme", "internal"),), 0), ("", (), 0))
def test_public_gateway_on_eks_needs_annotations(build, annotations, notes):
    managed = serving(KnativeArgs(replicas=1, issuer="letsencrypt", gateway_annotations=annotations))

    findings = public_addresses.check_public_addresses(
        cluster(build=build, **PUBLIC), [*DOMAIN_STACK, managed]
    )

    assert sum("config set knativeGatewayAnnotations '{" in finding.remedy for finding in findings) == notes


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
def test_operator_must_run_and_serve_kinds(kinds, deployments, finding):
    *before, last = operators.check_operators(cluster(*kinds, deployments=deployments), frozenset([QUEUE]))
    assert format_findings([last]).startswith(finding)
    assert ("/v1.20.1/" in last.remedy) == (last.state == "note" or "apply" in finding)
    needed = [("cert-manager", "missing"), ("RabbitMQ cluster operator", "missing")]
    assert [(result.name, result.state) for result in before] == ([] if kinds and deployments else needed)


def test_knative_check_respects_managed_install():
    def findings_by_name(there, *kinds):
        return {
            one.name: format_findings([one]) for one in operators.check_operators(there, frozenset(kinds))
        }

    eventing, serving = (("operator.knative.dev/v1beta1", f"Knative{one}") for one in ("Eventing", "Serving"))
    eventing_only = findings_by_name(cluster(), eventing, BROKER)
    with_rabbitmq = findings_by_name(
        cluster(), eventing, BROKER, ("eventing.knative.dev/v1alpha1", "RabbitmqBrokerConfig")
    )
    there = cluster(FUNCTION, deployments=[running("knative-serving/controller", "controller:1.14.0")])
    preinstalled = findings_by_name(there, serving, FUNCTION)

    assert eventing_only["Knative's operator"].startswith("missing: not installed → ")
    assert (
        eventing_only["Knative Eventing"] == "ok: not installed yet; this stack's KnativeEventing installs it"
    )
    assert list(with_rabbitmq) == ["Knative's operator", "Knative Eventing", "eventing-rabbitmq"]
    assert with_rabbitmq["Knative Eventing"].startswith("note: ")
    assert with_rabbitmq["Knative Eventing"].endswith(operators.KNATIVE_FIRST)
    assert preinstalled["Knative's operator"].startswith("missing: not installed; set knativeManaged: false")
    assert preinstalled["Knative Serving"] == "ok: 1.14.0 (serving.knative.dev/v1)"
    too_new = findings_by_name(cluster(minor="33+"), BROKER)["Knative Eventing"]
    assert too_new.endswith("→ install a release older than knative-v1.23.0, which requires Kubernetes 1.34")


@pytest.mark.parametrize(("place", "operator"), list(enumerate(operators.OPERATORS)))
def test_operator_order_and_releases_match_docs(place, operator):
    page = (DOCS / "get-started" / "install.md").read_text().splitlines()
    label = _LABELS.get(operator.name, operator.name)
    row = next(line for line in page if line.startswith(f"| {label} |"))
    release = operator.release.removeprefix("knative-").removeprefix("v")
    commands = " ".join((DOCS / "operations" / "grafana.md").read_text().replace("\\\n", "").split())

    assert set(operator.after) <= {earlier.name for earlier in operators.OPERATORS[:place]}
    documented_release, caveat = re.match(r" ([\d.]+)(.*) ", row.split("|")[3]).groups()
    assert (documented_release, bool(caveat)) == (release, not operator.tried)
    is_chart = "prometheus" in operator.name
    assert operator.install in commands if is_chart else operator.release in operator.install


@cases(
    (200, ["arn:k"], "with arn:k"),
    (200, [], "with an AWS owned key"),
    (403, [], "but the key cannot be determined from here"),
)
def test_reports_eks_encryption_key(status, keys, finding, monkeypatch):
    description = {
        "endpoint": EKS.lower(),
        "encryptionConfig": [{"provider": {"keyArn": key}} for key in keys],
    }
    with TinyServer() as eks:
        responses = (
            {"clusters": ["other", "own"]},
            {"cluster": {"endpoint": "https://other"}},
            {"cluster": description},
        )
        eks.answers = [Response(status, body) for body in responses]
        monkeypatch.setenv("AWS_ENDPOINT_URL_EKS", eks.url)
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "a")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "b")
        report = format_findings(check_encryption(cluster(url=EKS), []))

    assert report.startswith(f"ok: encrypted by EKS, {finding}")
    assert "/eu-west-1/eks/" in eks.requests[0].headers["Authorization"]


@cases(
    ("10.0.0.7", {}, 1),
    ("10.0.0.7", {"policy-cidr-match-mode": "nodes"}, 0),
    ("10.0.0.7", None, 0),
    ("10.9.9.9", {}, 0),
)
def test_cilium_must_match_nodes_for_an_api_server_on_one(address, config, notes):
    args = NetworkArgs(namespace="own", broker_name="b", rabbitmq_namespace="r")
    objects = {
        "/api/v1/namespaces/default/services/kubernetes": {"spec": {"clusterIP": "10.96.0.1", "ports": []}},
        "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes": {
            "endpoints": [{"addresses": [address]}],
            "ports": [{"port": 6443}],
        },
        **(
            {}
            if config is None
            else {"/api/v1/namespaces/kube-system/configmaps/cilium-config": {"data": config}}
        ),
    }
    there = cluster(nodes=[{"status": {"addresses": [{"address": "10.0.0.7"}]}}], **objects)
    findings = check_cilium(there, [network_policies(args)["builds"]])
    assert ["policyCIDRMatchMode" in finding.remedy for finding in findings] == [True] * notes
