"""Object deletion: preconditions, propagation and waiting."""

import contextlib
import json
import queue
import time

import pytest

from engine.kubernetes import KubernetesProviders
from engine.kubernetes.operations.delete import COLLECTOR_POLL_DELAYS
from engine.parallel_calls import using_slot_releaser
from engine.provider import ProviderError
from engine.tests.kubernetes.sample_config_map import PATH, delete, inputs, live, outputs
from tests.support.tinyserver import Response, status

pytestmark = pytest.mark.virtual_clock


def test_delete_has_uid_precondition(provider, server):
    server.answers = [Response(200, {"kind": "Status", "status": "Success"})]
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    (request,) = server.requests
    assert (request.method, request.path) == ("DELETE", f"{PATH}/settings")
    assert request.body == {"propagationPolicy": "Background", "preconditions": {"uid": "u1"}}


@pytest.mark.parametrize(
    ("kind", "annotation", "policy"),
    [
        pytest.param("ConfigMap", None, "Background", id="a kind that owns nothing"),
        pytest.param("ConfigMap", "orphan", "Orphan", id="as the program says"),
        pytest.param("Service", None, "Foreground", id="other kinds"),
        pytest.param("Service", "background", "Background", id="other kinds as the program says"),
    ],
)
def test_propagation_policy_depends_on_kind(provider, server, kind, annotation, policy):
    document = {**inputs(), "kind": kind}
    if annotation:
        document["metadata"]["annotations"] = {"pulumi.com/deletionPropagationPolicy": annotation}
    server.answers = [Response(200, {"kind": "Status", "status": "Success"})]
    urn = f"urn:pulumi:dev::project::kubernetes:core/v1:{kind}::settings"
    provider.delete(urn=urn, id="default/settings", old_inputs=document, old_outputs=outputs(document))

    assert server.requests[0].body["propagationPolicy"] == policy


@pytest.mark.parametrize(("annotation", "policy"), [(None, "Background"), ("foreground", "Foreground")])
def test_delete_in_background_changes_only_the_default(server, annotation, policy):
    document = {**inputs(), "kind": "Service"}
    if annotation:
        document["metadata"]["annotations"] = {"pulumi.com/deletionPropagationPolicy": annotation}
    server.answers = [Response(200, {"kind": "Status", "status": "Success"})]
    urn = "urn:pulumi:dev::project::kubernetes:core/v1:Service::settings"

    with contextlib.closing(KubernetesProviders(delete_in_background=True)) as providers:
        provider = providers()
        provider.configure({"kubeconfig": server.kubeconfig()})
        provider.delete(urn=urn, id="default/settings", old_inputs=document, old_outputs=outputs(document))

    assert server.requests[0].body["propagationPolicy"] == policy


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(status(404, "NotFound", "not there"), id="gone"),
        pytest.param(
            status(409, "Conflict", "the UID in the precondition (u1) does not match the UID in record (u2)"),
            id="successor of the same name",
        ),
    ],
)
def test_deleting_missing_object_succeeds(provider, server, answer):
    server.answers = [answer]
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert len(server.requests) == 1


def test_delete_waits_until_object_is_gone(provider, server):
    lines = queue.Queue()
    lines.put({"type": "MODIFIED", "object": live(inputs(a="1"))})
    lines.put({"type": "DELETED", "object": live(inputs(a="1"))})
    lines.put(None)
    lingering = live(inputs(a="1"), version="5", deletionTimestamp="now", finalizers=["example.com/guard"])
    server.answers = [Response(200, lingering), Response(stream=lines)]
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert server.requests[1].query["resourceVersion"] == "5"
    assert server.requests[1].query["fieldSelector"] == "metadata.name=settings"


def test_waiting_delete_releases_its_slot(provider, server):
    entered = []

    @contextlib.contextmanager
    def release_slot():
        entered.append([request.method for request in server.requests])
        yield

    lines = queue.Queue()
    lines.put({"type": "DELETED", "object": live(inputs(a="1"))})
    lines.put(None)
    lingering = live(inputs(a="1"), deletionTimestamp="now", finalizers=["example.com/guard"])
    server.answers = [Response(200, lingering), Response(stream=lines)]
    with using_slot_releaser(release_slot):
        delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert entered == [["DELETE"]]


def awaiting_gc(version):
    """An object that waits for the garbage collector only."""
    finalizers = ["foregroundDeletion"]
    return Response(200, live(inputs(a="1"), version=version, deletionTimestamp="now", finalizers=finalizers))


def test_quick_garbage_collection_needs_no_watch(provider, server):
    server.answers = [awaiting_gc("5"), awaiting_gc("5"), status(404, "NotFound", "gone")]
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert [request.method for request in server.requests] == ["DELETE", "GET", "GET"]
    assert not any(request.query.get("watch") for request in server.requests)
    assert server.connections == 1


def test_slow_garbage_collection_is_watched(provider, server):
    polls = len(COLLECTOR_POLL_DELAYS)
    lines = queue.Queue()
    lines.put({"type": "DELETED", "object": live(inputs(a="1"))})
    lines.put(None)
    server.answers = [awaiting_gc("5"), *(awaiting_gc("6") for _ in range(polls)), Response(stream=lines)]
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert len(server.requests) == 1 + polls + 1
    assert server.requests[-1].query["resourceVersion"] == "6"


def test_watches_when_get_is_forbidden(provider, server):
    lines = queue.Queue()
    lines.put({"type": "DELETED", "object": live(inputs(a="1"))})
    lines.put(None)
    server.answers = [awaiting_gc("5"), status(403, "Forbidden", "may not"), Response(stream=lines)]
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert server.requests[-1].query["resourceVersion"] == "5"


@pytest.mark.parametrize(
    "answers",
    [
        pytest.param([live(inputs(a="1"))], id="the object as it was"),
        pytest.param([live(inputs(a="1"), deletionTimestamp="now"), None], id="the object at its end"),
        pytest.param(
            [live(inputs(a="1"), deletionTimestamp="now"), live(inputs(a="1"), uid="u2")], id="a successor"
        ),
    ],
)
def test_delete_response_with_object_does_not_hang(provider, server, answers):
    """Some kinds return the deleted object and send no watch event."""
    gone = status(404, "NotFound", "gone")
    server.answers = [gone if answer is None else Response(200, answer) for answer in answers]
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert [request.method for request in server.requests] == ["DELETE", "GET"][: len(answers)]


def test_polls_when_watch_is_forbidden(provider, server):
    lingering = live(inputs(a="1"), deletionTimestamp="now", finalizers=["example.com/guard"])
    answers = iter([Response(200, lingering), Response(200, lingering), status(404, "NotFound", "gone")])
    server.handler = lambda request: (
        status(403, "Forbidden", "may not watch") if request.query.get("watch") else next(answers)
    )
    delete(provider, inputs(a="1"), outputs(inputs(a="1")))

    assert [request.method for request in server.requests] == ["DELETE", "GET", "GET", "GET", "GET"]


def test_delete_timeout_names_finalizers(provider, server):
    lingering = live(inputs(a="1"), deletionTimestamp="now", finalizers=["example.com/guard"])

    def respond(request):
        if not request.query.get("watch"):
            return Response(200, lingering)
        time.sleep(int(request.query["timeoutSeconds"]))
        return Response(stream=_closed_stream())

    server.handler = respond

    with pytest.raises(ProviderError, match=r"still exists after 1 s.*example\.com/guard"):
        delete(provider, inputs(a="1"), outputs(inputs(a="1")), timeout=1)


def test_rejects_invalid_policy_before_request(provider, server):
    document = inputs(a="1")
    document["metadata"]["annotations"] = {"pulumi.com/deletionPropagationPolicy": "sideways"}

    with pytest.raises(ProviderError, match=r"'sideways'.*orphan, background, foreground"):
        delete(provider, document, outputs(document))
    assert server.requests == []


def test_delete_succeeds_when_kind_is_gone(provider, server):
    urn = "urn:pulumi:dev::project::kubernetes:example.com/v1:Zone::zone"
    zone = {"apiVersion": "example.com/v1", "kind": "Zone", "metadata": {"name": "z", "namespace": "n"}}
    provider.delete(urn=urn, id="n/z", old_inputs=zone, old_outputs=zone)

    assert [request.method for request in server.requests] == ["GET"]


def test_unreachable_cluster_fails_delete_by_default(nobody):
    config = {
        "current-context": "x",
        "clusters": [{"name": "x", "cluster": {"server": nobody}}],
        "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
        "users": [{"name": "x", "user": {"token": "t"}}],
    }
    strict, lenient = KubernetesProviders()(), KubernetesProviders()()
    strict.configure({"kubeconfig": json.dumps(config)})
    lenient.configure({"kubeconfig": json.dumps(config), "deleteUnreachable": "true"})

    with pytest.raises(ProviderError, match=nobody):
        delete(strict, inputs(a="1"), outputs(inputs(a="1")))
    delete(lenient, inputs(a="1"), outputs(inputs(a="1")))


def _closed_stream():
    lines = queue.Queue()
    lines.put(None)
    return lines


def test_canceled_delete_reports_ongoing_deletion(provider, server):
    lingering = live(inputs(a="1"), deletionTimestamp="now", finalizers=["example.com/guard"])

    def respond(request):
        provider.cancel()
        return Response(stream=_closed_stream()) if request.query.get("watch") else Response(200, lingering)

    server.handler = respond

    with pytest.raises(ProviderError, match=r"was canceled; the deletion continues"):
        delete(provider, inputs(a="1"), outputs(inputs(a="1")))
