"""What is read from a cluster and kept there, with the local platform's API server."""

import contextlib
import json
from dataclasses import replace

import pytest

from automation.adapters import kubernetes
from automation.adapters.observability import PodMetrics
from automation.calls.subscribers import Subscription
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.periodic_tasks import Position
from components.manifests import job_run
from components.manifests.function import ANSWERS, MIN_SCALE, ON, PENDING, ROLLOUT
from components.manifests.metadata import function_labels, platform_labels
from components.manifests.service import VERSION_LABEL
from components.settings.delivery import DeliverySettings
from emulator.apiserver.kinds import NAMESPACE
from emulator.apiserver.server import ApiServer
from emulator.apiserver.store import Store
from emulator.apiserver.tokens import Tokens
from kubernetes_client.kubeconfig import Source, connect
from kubernetes_client.rest import Client
from monitor.events import Message
from tests.automation.environments import settings
from tests.automation.tables import cases, refused
from tests.automation.worlds import NOW
from tests.emulator.objectstore.conftest import serving
from tests.tinyserver import Answer

POD = {"restartPolicy": "Never", "containers": [{"name": "kaniko", "image": "registry.test/x"}]}
KINDS = {
    "Pod": ("api/v1", {"spec": POD}),
    "Event": ("api/v1", {}),
    "Job": ("apis/batch/v1", {"spec": {"suspend": True, "template": {"spec": POD}}}),
    "Service": ("apis/serving.knative.dev/v1", {"spec": {"template": {"spec": POD}}}),
    "DomainMapping": ("apis/serving.knative.dev/v1beta1", {"spec": {"ref": {"name": "f"}}}),
    "Revision": ("apis/serving.knative.dev/v1", {"spec": POD}),
}


def manifest(kind, name, labels, notes=None, **fields):
    (api, usual), metadata = KINDS[kind], {"name": name, "labels": labels, "annotations": notes or {}}
    return {"apiVersion": api.partition("/")[2], "kind": kind, "metadata": metadata, **usual, **fields}


class Cluster:
    """The namespace of functions in an API server."""

    def __init__(self, server, closed):
        self.settings = settings(environment="local", kubeconfig=json.dumps(server.kubeconfig()))
        self.client = closed(Client(lambda: connect(Source(kubeconfig=self.settings.kubeconfig))))
        self.adapter = lambda kind, *arguments: closed(kind(self.settings, *arguments))
        server.store.create(NAMESPACE, {"metadata": {"name": self.settings.namespace}})

    def path(self, kind):
        return f"/{KINDS[kind][0]}/namespaces/{self.settings.namespace}/{kind.lower()}s"

    def put(self, kind, name, labels, notes=None, status=None, **fields):
        made = self.client.create(self.path(kind), manifest(kind, name, labels, notes, **fields))
        if status:
            self.client.replace(f"{self.path(kind)}/{name}/status", made | {"status": status})


@pytest.fixture
def cluster():
    with serving(ApiServer(Store(), Tokens())) as server, contextlib.ExitStack() as adapters:
        yield Cluster(server, lambda adapter: adapters.enter_context(contextlib.closing(adapter)))


def of(parser, component="function"):
    return function_labels("acme", parser, component)


def test_domain_mappings_are_listed_for_exactly_the_given_functions(cluster):
    for tenant, name in (("acme", "a"), ("acme", "b"), ("acme", "c"), ("other", "a")):
        cluster.put(
            "DomainMapping", f"{tenant}-{name}.example.com", function_labels(tenant, name, "function")
        )
    cluster.put("DomainMapping", "foreign.example.com", {"parser-id": "a"})
    reader = cluster.adapter(kubernetes.KubernetesRollouts)
    mappings = reader.list_domain_mappings({FunctionId("acme", "a"), FunctionId("acme", "b")})
    assert [one["metadata"]["name"] for one in mappings] == ["acme-a.example.com", "acme-b.example.com"]
    with pytest.raises(DependencyUnavailable):  # this API server has no cert-manager
        reader.list_objects("acme.cert-manager.io/v1", "Challenge")


def test_a_build_has_no_log_before_it_begins_and_the_clusters_refusal_of_its_pod_is_its_obstacle(cluster):
    logs = cluster.adapter(kubernetes.KubernetesBuildLogs)
    message = 'Error creating: pods "b-x" is forbidden: exceeded quota'
    cluster.put("Pod", "a-x", {"batch.kubernetes.io/job-name": "a"})
    assert (logs.open("a", follow=False), logs.open("b", follow=True), logs.obstacle("b")) == (None, None, "")
    job = {"kind": "Job", "name": "b"}
    cluster.put("Event", "e", {}, involvedObject=job, reason="FailedCreate", message=message)
    assert "exceeded quota" in logs.obstacle("b")


def test_jobs_of_runs_are_created_once_and_listed_until_their_end_is_recorded(cluster):
    jobs = cluster.adapter(kubernetes.KubernetesJobRuns)
    labels = of("sum", job_run.COMPONENT) | {job_run.RUN: "a"}
    made = [jobs.create(manifest("Job", name, labels, {job_run.ASKED_AT: NOW.isoformat()})) for name in "aab"]
    jobs.begin("a")
    jobs.settle("b")
    for act in (jobs.begin, jobs.settle, jobs.delete):
        act("gone")
    assert (made, jobs.pod("gone"), jobs.refusal("gone")) == ([True, False, True], None, "")
    assert [(one["metadata"]["name"], one["spec"]["suspend"]) for one in jobs.jobs()] == [("a", False)]


def test_services_are_found_by_their_function_and_by_a_pending_rollout(cluster):
    cluster.put("Service", "lambda-acme-new", of("new") | {ROLLOUT: PENDING})
    cluster.put("Service", "lambda-acme-old", of("old"))
    functions = cluster.adapter(kubernetes.KubernetesRollouts)
    assert [one["metadata"]["name"] for one in functions.pending()] == ["lambda-acme-new"]
    assert functions.service(FunctionId("acme", "old"))["metadata"]["name"] == "lambda-acme-old"
    assert functions.service(FunctionId("acme", "nobody")) is None


def test_lists_running_replicas_with_version_and_ports(cluster):
    ports = [{"name": "http", "containerPort": 8080}]
    spec = {"containers": [{"name": "service", "image": "registry.test/x", "ports": ports}]}
    labels = platform_labels("service")
    cluster.put("Pod", "old", labels, spec=spec, status={"phase": "Running"})
    cluster.put("Pod", "new", labels | {VERSION_LABEL: "0.3.0"}, spec=spec, status={"phase": "Running"})
    cluster.put("Pod", "ended", labels, spec=spec, status={"phase": "Failed"})

    replicas = cluster.adapter(kubernetes.KubernetesRollouts).list_replicas()

    assert {(replica.pod, replica.version, *replica.port_names) for replica in replicas} == {
        ("old", "", "http"),
        ("new", "0.3.0", "http"),
    }


def test_revisions_at_rest_keep_no_pods(cluster):
    for name, least in (("a", "2"), ("b", "2"), ("c", "0")):
        cluster.put("Revision", name, of("sum"), {MIN_SCALE: least})
    cluster.adapter(kubernetes.KubernetesRollouts).rest(FunctionId("acme", "sum"), {"a", "c"})
    found = [one["metadata"] for one in cluster.client.list(cluster.path("Revision"))["items"]]
    assert {one["name"]: one["annotations"][MIN_SCALE] for one in found} == {"a": "0", "b": "2", "c": "0"}


def test_functions_that_take_events_are_listed_with_what_they_say_and_followed(cluster):
    subscriptions = cluster.adapter(kubernetes.KubernetesSubscriptions)
    takes = {ON: '[{"type": "order.created"}]', ANSWERS: "{}"}
    cluster.put("Service", "lambda-acme-first", of("first") | {ON: "true"}, takes)
    cluster.put("Service", "lambda-acme-silent", of("silent"))
    found, version = subscriptions.all()
    cluster.put("Service", "lambda-acme-later", of("later") | {ON: "true"}, takes)
    assert found == {FunctionId("acme", "first"): Subscription(*takes.values())}
    assert next(subscriptions.changes(version, 10)) == (
        FunctionId("acme", "later"),
        Subscription(*takes.values()),
    )


def test_each_task_has_a_position_that_all_replicas_know_and_the_slower_of_two_is_refused(cluster):
    one, other = (cluster.adapter(kubernetes.KubernetesTaskCursor, "logs") for _ in range(2))
    assert (one.place(), one.move(Position(last="fn-a", at=NOW))) == (Position(), True)
    known = other.place()
    assert (known.last, known.at) == ("fn-a", NOW)
    assert cluster.adapter(kubernetes.KubernetesTaskCursor).place() == Position()
    assert (other.move(replace(known, last="fn-b")), one.move(replace(known, last="fn-c"))) == (True, False)
    assert one.place().last == "fn-b"


def test_objects_with_our_labels_and_without_ids_as_people_make_them_for_a_try_are_nobodys(cluster):
    run = {"app.kubernetes.io/component": job_run.COMPONENT, job_run.RUN: "1"}
    cluster.put("Pod", "odd", {"app.kubernetes.io/component": "function"})
    cluster.put("Job", "odd", run)
    cluster.put("Job", "never-asked-for", of("sum") | run)
    cluster.put("Service", "odd", {ROLLOUT: PENDING, ON: "true"})
    assert cluster.adapter(kubernetes.KubernetesFunctionLogs).pods(None) == []
    assert list(cluster.adapter(PodMetrics).look()) == []
    assert cluster.adapter(kubernetes.KubernetesJobRuns).jobs() == []
    assert cluster.adapter(kubernetes.KubernetesRollouts).pending() == []
    assert cluster.adapter(kubernetes.KubernetesSubscriptions).all()[0] == {}


def test_a_cluster_that_cannot_be_reached_or_breaks_off_is_unavailable(server, faults, closed, tmp_path):
    with pytest.raises(DependencyUnavailable):
        closed(kubernetes.KubernetesRollouts(settings(kubeconfig=str(tmp_path / "absent")))).pending()
    faults.fail("GET", "/log", faults.break_off)
    breaking = settings(kubeconfig=server.kubeconfig().replace(server.url, faults.url))
    logs = closed(kubernetes.KubernetesFunctionLogs(breaking))
    with refused("cannot read the function's log", DependencyUnavailable):
        logs.read("pod", since=0, tail=0, limit=1000, previous=False)


def test_what_rabbitmqs_operator_could_not_declare_is_tried_again(server, closed):
    ready, failed = ([{"type": "Ready", "status": status}] for status in ("True", "False"))
    states = {"new": [], "good": ready, "bad": failed}
    items = [{"metadata": {"name": name}, "status": {"conditions": states[name]}} for name in states]
    server.handler = lambda it: Answer(200, {"metadata": {}, "items": items * it.path.endswith("/bindings")})
    own = settings(namespace="own", kubeconfig=server.kubeconfig())
    topology = closed(kubernetes.KubernetesTopology(own))
    topology.declare(*topology.undeclared(ours=True))
    change = server.requests[-1]
    assert (change.method, change.path) == ("PATCH", "/apis/rabbitmq.com/v1beta1/namespaces/own/bindings/bad")
    assert [*change.body["metadata"]["annotations"]] == ["build.notifi.network/tried-again-at"]


@cases(
    silent=(lambda it: it.drop, False),
    away=(lambda it: it.say(503, b""), False),
    refusing=(lambda it: it.say(400, b""), True),
)
def test_reports_of_builds_pause_after_one_that_the_broker_did_not_answer(how, goes_on, faults, closed):
    faults.fail("POST", "/", how(faults), times=1)
    faults.fail("POST", "/", faults.say(202, b""))
    builds = closed(kubernetes.KubernetesBuilds(settings(delivery=DeliverySettings(broker_uri=faults.url))))
    for problem in ("did not accept the report", "" if goes_on else "did not accept the previous report"):
        with refused(problem, DependencyUnavailable):
            builds.report(Message(headers={}, body=b""))
    assert len(faults.requests) == 1 + goes_on
