"""Kubernetes adapters against the emulator's API server."""

import contextlib
import json
from dataclasses import replace

import pytest

from automation.adapters.kubernetes.build_logs import KubernetesBuildLogs
from automation.adapters.kubernetes.builds import KubernetesBuilds
from automation.adapters.kubernetes.function_logs import KubernetesFunctionLogs
from automation.adapters.kubernetes.job_runs import KubernetesJobRuns
from automation.adapters.kubernetes.rabbitmq_topology import KubernetesTopology
from automation.adapters.kubernetes.rollouts import KubernetesRollouts
from automation.adapters.kubernetes.secret_storage import KubernetesSecretStorage
from automation.adapters.kubernetes.subscriptions import KubernetesSubscriptions
from automation.adapters.kubernetes.task_cursor import KubernetesTaskCursor
from automation.adapters.kubernetes.token_storage import KubernetesTokenStorage
from automation.adapters.pod_metrics import PodMetrics
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.invocations.subscribers import Subscription
from automation.periodic.task_leases import Position
from automation.secrets import secret_values
from components.manifests import job_run
from components.manifests.function import ANSWERS, MIN_SCALE, ON, ORDERED, PENDING, ROLLOUT
from components.manifests.metadata import function_labels, platform_labels
from components.settings.delivery import DeliverySettings
from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client
from local.emulator.apiserver.kinds import NAMESPACE
from local.emulator.apiserver.server import ApiServer
from local.emulator.apiserver.store import Store
from local.emulator.apiserver.tokens import Tokens
from monitor.events import Message
from tests.automation.environments import settings
from tests.automation.factories import NOW
from tests.automation.tables import cases, expect_error
from tests.emulator.objectstore.conftest import serving
from tests.support.tinyserver import Response

POD = {"restartPolicy": "Never", "containers": [{"name": "kaniko", "image": "registry.test/x"}]}
KINDS = {
    "Pod": ("api/v1", {"spec": POD}),
    "Event": ("api/v1", {}),
    "ConfigMap": ("api/v1", {}),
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
        created = self.client.create(self.path(kind), manifest(kind, name, labels, notes, **fields))
        if status:
            self.client.replace(f"{self.path(kind)}/{name}/status", created | {"status": status})


@pytest.fixture
def cluster():
    with serving(ApiServer(Store(), Tokens())) as server, contextlib.ExitStack() as adapters:
        yield Cluster(server, lambda adapter: adapters.enter_context(contextlib.closing(adapter)))


def test_token_storage_rejects_a_write_over_a_newer_version(cluster):
    storage = cluster.adapter(KubernetesTokenStorage)
    assert storage.read() == ("", "")
    assert [storage.write(document, "") for document in ("first", "late")] == [True, False]
    _, version = storage.read()
    assert [storage.write(document, version) for document in ("second", "late")] == [True, False]
    assert storage.read()[0] == "second"


def write_secret(storage, name, key, value, dry_run=False):
    storage.update(name, lambda data: secret_values.write(data, {key: value}), dry_run=dry_run)


def test_secret_storage_repeats_an_edit_after_a_concurrent_write(cluster):
    storage, name, concurrent_keys = (
        cluster.adapter(KubernetesSecretStorage),
        "function-acme-hello",
        ["A", "B"],
    )

    def count_keys(data):
        if concurrent_keys:
            write_secret(storage, name, concurrent_keys.pop(), b"1")
        return {**data, "COUNT": b"%d" % len(data)}

    storage.update(name, count_keys, dry_run=False)

    assert storage.read(name) == {"A": b"1", "B": b"1", "COUNT": b"2"}


def test_secret_storage_changes_one_key_at_a_time(cluster):
    storage, name = cluster.adapter(KubernetesSecretStorage), "function-acme-hello"
    write_secret(storage, name, "A", b"1", dry_run=True)
    write_secret(storage, name, "A", None)
    assert storage.read(name) == {}
    for key, value, dry_run in (
        ("A", b"1", False),
        ("B", b"2", False),
        ("C", b"3", True),
        ("A", None, False),
    ):
        write_secret(storage, name, key, value, dry_run)
    assert storage.read(name) == {"B": b"2"}
    secret = cluster.client.get(f"/api/v1/namespaces/{cluster.settings.namespace}/secrets/{name}")
    assert secret["data"] == {"B": "Mg=="}
    write_secret(storage, name, "B", None)
    assert not list(cluster.client.pages(f"/api/v1/namespaces/{cluster.settings.namespace}/secrets"))


def test_secret_storage_deletes_a_secret_idempotently(cluster):
    storage, name = cluster.adapter(KubernetesSecretStorage), "function-acme-shared.secrets"
    write_secret(storage, name, "A", b"1")
    for _ in range(2):
        storage.delete(name)
        assert storage.read(name) == {}


def labels_for(parser, component="function"):
    return function_labels("acme", parser, component)


def test_lists_domain_mappings_of_given_functions(cluster):
    for tenant, name in (("acme", "a"), ("acme", "b"), ("acme", "c"), ("other", "a")):
        cluster.put(
            "DomainMapping", f"{tenant}-{name}.example.com", function_labels(tenant, name, "function")
        )
    cluster.put("DomainMapping", "foreign.example.com", {"parser-id": "a"})
    reader = cluster.adapter(KubernetesRollouts)
    mappings = reader.list_domain_mappings({FunctionId("acme", "a"), FunctionId("acme", "b")})
    assert [mapping["metadata"]["name"] for mapping in mappings] == [
        "acme-a.example.com",
        "acme-b.example.com",
    ]
    with pytest.raises(DependencyUnavailable):  # this API server has no cert-manager
        reader.list_objects("acme.cert-manager.io/v1", "Challenge")


def test_pending_build_reports_pod_rejection(cluster):
    logs = cluster.adapter(KubernetesBuildLogs)
    message = 'Error creating: pods "b-x" is forbidden: exceeded quota'
    cluster.put("Pod", "a-x", {"batch.kubernetes.io/job-name": "a"})
    assert (
        logs.open("a", follow=False),
        logs.open("b", follow=True),
        logs.pending_reason("b"),
    ) == (None, None, "")
    job = {"kind": "Job", "name": "b"}
    cluster.put("Event", "e", {}, involvedObject=job, reason="FailedCreate", message=message)
    assert "exceeded quota" in logs.pending_reason("b")


def test_run_jobs_are_idempotent_and_listed_until_settled(cluster):
    jobs = cluster.adapter(KubernetesJobRuns)
    labels = labels_for("sum", job_run.COMPONENT) | {job_run.RUN: "a"}
    created = [
        jobs.create(manifest("Job", name, labels, {job_run.REQUESTED_AT: NOW.isoformat()})) for name in "aab"
    ]
    jobs.resume("a")
    jobs.mark_recorded("b")
    for act in (jobs.resume, jobs.mark_recorded, jobs.delete):
        act("gone")
    assert (created, jobs.pod("gone"), jobs.rejection_reason("gone")) == ([True, False, True], None, "")
    assert [(job["metadata"]["name"], job["spec"]["suspend"]) for job in jobs.jobs()] == [("a", False)]


def test_finds_services_by_function_and_rollout(cluster):
    cluster.put("Service", "lambda-acme-new", labels_for("new") | {ROLLOUT: PENDING})
    cluster.put("Service", "lambda-acme-old", labels_for("old"))
    functions = cluster.adapter(KubernetesRollouts)
    assert [service["metadata"]["name"] for service in functions.list_pending_rollouts()] == [
        "lambda-acme-new"
    ]
    assert functions.service(FunctionId("acme", "old"))["metadata"]["name"] == "lambda-acme-old"
    assert functions.service(FunctionId("acme", "nobody")) is None


def test_running_replicas_have_the_hash_of_their_template(cluster):
    labels = platform_labels("service") | {"pod-template-hash": "5d8f"}
    spec = {"containers": [{"name": "service", "image": "service:1"}]}
    cluster.put("Pod", "replica", labels, spec=spec)
    cluster.put("Pod", "ended", labels, spec=spec, status={"phase": "Failed"})

    (replica,) = cluster.adapter(KubernetesRollouts).list_replicas()

    assert (replica.template_hash, replica.stops_at) == ("5d8f", None)


def test_idle_revisions_scale_to_zero(cluster):
    for name, min_scale in (("a", "2"), ("b", "2"), ("c", "0")):
        cluster.put("Revision", name, labels_for("sum"), {MIN_SCALE: min_scale})
    cluster.adapter(KubernetesRollouts).allow_scale_to_zero(FunctionId("acme", "sum"), {"a", "c"})
    revisions = [revision["metadata"] for revision in cluster.client.list(cluster.path("Revision"))["items"]]
    assert {revision["name"]: revision["annotations"][MIN_SCALE] for revision in revisions} == {
        "a": "0",
        "b": "2",
        "c": "0",
    }


def test_deletes_only_unchanged_unrouted_revisions(cluster):
    for name, state in (("a", "reserve"), ("b", "reserve"), ("c", "active"), ("d", "pending")):
        cluster.put("Revision", name, labels_for("sum") | {"serving.knative.dev/routingState": state})
    cluster.put("Revision", "of-another-team", {"serving.knative.dev/routingState": "reserve"})
    adapter = cluster.adapter(KubernetesRollouts)
    first, second = (revision["metadata"] for revision in adapter.list_unrouted_revisions())
    adapter.annotate_revision("b", {"serving.knative.dev/routes": "sum"})

    assert [adapter.delete_revision(each) for each in (first, first, second)] == [True, False, False]
    remaining = cluster.client.list(cluster.path("Revision"))["items"]
    assert [revision["metadata"]["name"] for revision in remaining] == ["b", "c", "d", "of-another-team"]


def test_lists_and_watches_subscribers(cluster):
    subscriptions = cluster.adapter(KubernetesSubscriptions)
    annotations = {ON: '[{"type": "order.created"}]', ANSWERS: "{}"}
    cluster.put("Service", "lambda-acme-first", labels_for("first") | {ON: "true"}, annotations)
    cluster.put("Service", "lambda-acme-silent", labels_for("silent"))
    subscribers, version = subscriptions.list_all()
    cluster.put("Service", "lambda-acme-later", labels_for("later") | {ON: "true"}, annotations)
    assert subscribers == {FunctionId("acme", "first"): Subscription(*annotations.values())}
    assert next(subscriptions.watch(version, 10)) == (
        FunctionId("acme", "later"),
        Subscription(*annotations.values()),
    )


def test_watch_also_reports_functions_without_subscriptions(cluster):
    _, version = (subscriptions := cluster.adapter(KubernetesSubscriptions)).list_all()
    cluster.put("Service", "lambda-acme-silent", labels_for("silent"))
    assert next(subscriptions.watch(version, 240)) == (FunctionId("acme", "silent"), Subscription())


def test_stopped_function_stays_subscribed_and_a_deleted_one_does_not(cluster):
    on = '[{"type": "order.created"}]'
    for name in ("stopped", "deleted"):
        cluster.put("Service", name, labels_for(name) | {ON: "events"}, {ON: on})
    _, version = (subscriptions := cluster.adapter(KubernetesSubscriptions)).list_all()
    cluster.put("ConfigMap", "stopped-config", labels_for("stopped") | {ON: "events"}, {ON: on})
    cluster.put("ConfigMap", "deleted-config", labels_for("deleted"))
    changes = subscriptions.watch(version, 10)
    assert next(changes) == (FunctionId("acme", "stopped"), Subscription(on))
    for name, expected in (("stopped", on), ("deleted", "")):
        cluster.client.delete(f"{cluster.path('Service')}/{name}", {})
        assert next(changes) == (FunctionId("acme", name), Subscription(expected))
    assert subscriptions.list_all()[0] == {FunctionId("acme", "stopped"): Subscription(on)}


def test_stopped_ordered_function_keeps_its_fallback_name(cluster):
    name = FunctionId("acme", "sum").renamed().name
    cluster.put("ConfigMap", f"{name}-config", labels_for("sum") | {ON: "events"}, {ORDERED: "true"})

    ((function, subscription),) = cluster.adapter(KubernetesSubscriptions).list_all()[0].items()

    assert (function.name, subscription) == (name, Subscription(is_ordered=True))


@cases(deleted=(False, ""), resumed=(True, '[{"type": "order.created"}]'))
def test_watch_reports_the_end_of_a_stop(has_service, expected, cluster):
    labels, annotations = labels_for("sum") | {ON: "events"}, {ON: '[{"type": "order.created"}]'}
    cluster.put("ConfigMap", "sum-config", labels, annotations)
    if has_service:
        cluster.put("Service", "sum", labels, annotations)
    _, version = (subscriptions := cluster.adapter(KubernetesSubscriptions)).list_all()
    path = f"{cluster.path('ConfigMap')}/sum-config"

    if has_service:
        cluster.client.patch(path, {"metadata": {"labels": {ON: None}}}, "merge")
    else:
        cluster.client.delete(path, {})

    assert next(subscriptions.watch(version, 10)) == (FunctionId("acme", "sum"), Subscription(expected))


def test_task_cursor_is_shared_and_conditional(cluster):
    first, second = (cluster.adapter(KubernetesTaskCursor, "logs") for _ in range(2))
    assert (first.position(), first.advance(Position(last="fn-a", at=NOW))) == (Position(), True)
    known = second.position()
    assert (known.last, known.at) == ("fn-a", NOW)
    assert cluster.adapter(KubernetesTaskCursor).position() == Position()
    assert (second.advance(replace(known, last="fn-b")), first.advance(replace(known, last="fn-c"))) == (
        True,
        False,
    )
    assert first.position().last == "fn-b"


def test_ignores_labelled_objects_without_ids(cluster):
    run = {"app.kubernetes.io/component": job_run.COMPONENT, job_run.RUN: "1"}
    cluster.put("Pod", "odd", {"app.kubernetes.io/component": "function"})
    cluster.put("Job", "odd", run)
    cluster.put("Job", "never-asked-for", labels_for("sum") | run)
    cluster.put("Service", "odd", {ROLLOUT: PENDING, ON: "true"})
    assert cluster.adapter(KubernetesFunctionLogs).pods(None) == []
    assert list(cluster.adapter(PodMetrics).scrape()) == []
    assert cluster.adapter(KubernetesJobRuns).jobs() == []
    assert cluster.adapter(KubernetesRollouts).list_pending_rollouts() == []
    assert cluster.adapter(KubernetesSubscriptions).list_all()[0] == {}


def test_unreachable_cluster_is_unavailable(server, faults, closed, tmp_path):
    with pytest.raises(DependencyUnavailable):
        closed(KubernetesRollouts(settings(kubeconfig=str(tmp_path / "absent")))).list_pending_rollouts()
    faults.fail("GET", "/log", faults.break_off)
    breaking = settings(kubeconfig=server.kubeconfig().replace(server.url, faults.url))
    logs = closed(KubernetesFunctionLogs(breaking))
    with expect_error("cannot read the function's log", DependencyUnavailable):
        logs.read("pod", since=0, tail=0, limit=1000, previous=False)


def test_finds_the_queues_of_a_trigger(server, closed):
    items = [{"spec": {"name": name}} for name in ("own.lambda-a-b.1f", "t.own.lambda-a-b.dlq.2e")]
    server.answers = [Response(200, {"metadata": {}, "items": items})]
    topology = closed(KubernetesTopology(settings(namespace="own", kubeconfig=server.kubeconfig())))
    assert topology.list_trigger_queues("lambda-a-b") == ["own.lambda-a-b.1f"]
    assert server.requests[-1].query["labelSelector"] == "eventing.knative.dev/trigger=lambda-a-b"


def test_retries_failed_topology_objects(server, closed):
    ready, failed = ([{"type": "Ready", "status": status}] for status in ("True", "False"))
    states = {"new": [], "good": ready, "bad": failed}
    items = [{"metadata": {"name": name}, "status": {"conditions": states[name]}} for name in states]
    server.handler = lambda it: Response(
        200, {"metadata": {}, "items": items * it.path.endswith("/bindings")}
    )
    config = settings(namespace="own", kubeconfig=server.kubeconfig())
    topology = closed(KubernetesTopology(config))
    topology.retry_declaration(*topology.undeclared(ours=True))
    change = server.requests[-1]
    assert (change.method, change.path) == ("PATCH", "/apis/rabbitmq.com/v1beta1/namespaces/own/bindings/bad")
    assert [*change.body["metadata"]["annotations"]] == ["build.notifi.network/tried-again-at"]


@cases(
    silent=(lambda it: it.drop, False),
    away=(lambda it: it.respond_with(503, b""), False),
    refusing=(lambda it: it.respond_with(400, b""), True),
)
def test_build_reports_pause_after_broker_outage(how, goes_on, faults, closed):
    faults.fail("POST", "/", how(faults), times=1)
    faults.fail("POST", "/", faults.respond_with(202, b""))
    builds = closed(KubernetesBuilds(settings(delivery=DeliverySettings(broker_uri=faults.url))))
    for problem in ("did not accept the report", "" if goes_on else "did not accept the previous report"):
        with expect_error(problem, DependencyUnavailable):
            builds.report(Message(headers={}, body=b""))
    assert len(faults.requests) == 1 + goes_on
