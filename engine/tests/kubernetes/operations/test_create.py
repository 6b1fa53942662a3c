"""Object creation, retries and recovery of interrupted creates."""

import queue

import pytest

from engine.kubernetes import KubernetesProviders
from engine.kubernetes.objects.creation_id import ANNOTATION
from engine.provider import CREATION_ID, OutcomeUnknown, OwnerUnknown, ProviderError
from engine.tests.kubernetes.sample_config_map import ENTRY, PATH, URN, inputs, live, outputs, update
from engine.values.model import UNKNOWN, Secret
from tests.support.tinyserver import Response, status


def test_create_sends_one_post(provider, server):
    document = inputs(a="1")
    server.answers = [Response(201, live(document, ENTRY))]
    result = provider.create(urn=URN, inputs=document)

    assert [(r.method, r.path, r.query) for r in server.requests] == [
        ("POST", PATH, {"fieldManager": "pulumi-kubernetes"})
    ]
    assert result.id == "default/settings"
    assert result.outputs["__inputs"] == document
    assert result.outputs["__initialApiVersion"] == "v1"
    assert result.outputs["__fieldManager"].startswith("pulumi-kubernetes-")
    assert result.outputs["metadata"]["uid"] == "u1"


def test_secrets_are_sent_plain_and_recorded_secret(provider, server):
    document = inputs(a=Secret("top"))
    server.answers = [Response(201, live(inputs(a="top"), ENTRY))]
    result = provider.create(urn=URN, inputs=document)

    assert server.requests[0].body["data"] == {"a": "top"}
    assert result.outputs["data"] == {"a": Secret("top")}
    assert result.outputs["__inputs"] == document


def test_create_retries_on_quota_conflict(provider, server):
    text = 'Operation cannot be fulfilled on resourcequotas "quota": the object has been modified'
    busy = status(409, "Conflict", text, kind="resourcequotas", name="quota")
    server.answers = [busy, busy, Response(201, live(inputs(a="1"), ENTRY))]

    assert provider.create(urn=URN, inputs=inputs(a="1")).id == "default/settings"

    assert [request.method for request in server.requests] == ["POST"] * 3


def test_previews_send_nothing(provider, server):
    document = inputs(a=UNKNOWN)
    created = provider.create(urn=URN, inputs=document, preview=True)
    updated = update(
        provider, inputs(a="1", b="2"), document, outputs(inputs(a="1", b="2"), ENTRY), preview=True
    )

    assert server.requests == []
    assert (created.id, created.outputs) == ("", document)
    assert updated["data"] == {"a": UNKNOWN}
    assert updated["metadata"]["uid"] == "u1"
    assert "resourceVersion" not in updated["metadata"]


def test_create_waits_for_terminating_predecessor(provider, server):
    exists = status(409, "AlreadyExists", "object is being deleted")
    terminating = live(inputs(a="0"), version="5", deletionTimestamp="now", finalizers=["x"])
    end = queue.Queue()
    end.put({"type": "DELETED", "object": terminating})
    end.put(None)
    server.answers = [
        exists,
        Response(200, terminating),
        Response(stream=end),
        Response(201, live(inputs(a="1"), uid="u2")),
    ]

    assert provider.create(urn=URN, inputs=inputs(a="1")).outputs["metadata"]["uid"] == "u2"
    assert [request.method for request in server.requests] == ["POST", "GET", "GET", "POST"]


def test_upsert_adopts_existing_object(server):
    providers = KubernetesProviders()
    provider = providers()
    provider.configure({"kubeconfig": server.kubeconfig(), "upsertExistingObjects": "true"})
    server.answers = [Response(200, live(inputs(a="1")))]
    provider.create(urn=URN, inputs=inputs(a="1"))
    providers.close()

    assert server.requests[0].method == "PATCH"
    assert server.requests[0].query["fieldManager"].startswith("pulumi-kubernetes-")


@pytest.mark.virtual_clock
def test_a_create_waits_for_its_namespace(provider, server):
    missing = status(404, "NotFound", 'namespaces "default" not found')
    server.answers = [missing, missing, Response(201, live(inputs(a="1")))]

    assert provider.create(urn=URN, inputs=inputs(a="1")).id == "default/settings"
    assert len(server.requests) == 3


def test_cancel_stops_waiting_for_namespace(provider, server):
    def missing(request):
        provider.cancel()
        return status(404, "NotFound", 'namespaces "default" not found')

    server.handler = missing

    with pytest.raises(ProviderError, match=r'namespaces "default" not found'):
        provider.create(urn=URN, inputs=inputs(a="1"))
    assert len(server.requests) == 1


@pytest.mark.virtual_clock
def test_reports_missing_namespace(provider, server):
    server.handler = lambda request: status(404, "NotFound", 'namespaces "default" not found')

    with pytest.raises(
        ProviderError, match=r'create ConfigMap default/settings: namespaces "default" not found'
    ):
        provider.create(urn=URN, inputs=inputs(a="1"))


def test_server_error_has_unknown_outcome(provider, server):
    server.answers = [status(500, "InternalError", "etcdserver: request timed out")]
    with pytest.raises(OutcomeUnknown, match="cannot create ConfigMap default/settings: etcdserver"):
        provider.create(urn=URN, inputs=inputs(a="1"))


MARKED = {**inputs(a="1"), CREATION_ID: "c1"}


def response_with_creation_id(creation_id):
    return Response(200, live(inputs(a="1"), ENTRY, annotations={ANNOTATION: creation_id}))


def test_creation_id_is_sent_but_not_recorded(provider, server):
    server.answers = [response_with_creation_id("c1")]

    result = provider.create(urn=URN, inputs=MARKED)

    assert server.requests[0].body["metadata"]["annotations"] == {ANNOTATION: "c1"}
    assert CREATION_ID not in server.requests[0].body
    assert result.outputs["__inputs"] == inputs(a="1")
    assert "annotations" not in result.outputs["metadata"]


def test_retried_create_accepts_own_object(provider, server):
    server.answers = [status(409, "AlreadyExists", "exists"), response_with_creation_id("c1")]

    assert provider.create(urn=URN, inputs=MARKED).id == "default/settings"


def test_finds_interrupted_create_by_id(provider, server):
    server.answers = [response_with_creation_id("c1")]
    result = provider.find_created(urn=URN, inputs=MARKED)

    assert [(r.method, r.path) for r in server.requests] == [("GET", f"{PATH}/settings")]
    assert result.id == "default/settings"
    assert result.outputs["metadata"]["uid"] == "u1"
    assert result.outputs["__inputs"] == inputs(a="1")


@pytest.mark.parametrize(
    "response",
    [
        response_with_creation_id("c2"),
        Response(200, live(inputs(a="1"), ENTRY)),
        status(404, "NotFound", "not found"),
    ],
    ids=["another id", "no id", "no object"],
)
def test_ignores_object_without_matching_creation_id(provider, server, response):
    server.answers = [response]

    assert provider.find_created(urn=URN, inputs=MARKED) is None


def test_lookup_without_id_requires_generated_name(provider, server):
    generated = inputs(a="1")
    generated["metadata"]["annotations"] = {"pulumi.com/autonamed": "true"}
    server.answers = [Response(200, live(generated, ENTRY)), Response(200, live(inputs(a="1"), ENTRY))]

    assert provider.find_created(urn=URN, inputs=generated).id == "default/settings"
    with pytest.raises(OwnerUnknown):
        provider.find_created(urn=URN, inputs=inputs(a="1"))
