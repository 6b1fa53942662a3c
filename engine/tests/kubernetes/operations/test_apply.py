"""Updates with server-side apply: ownership transfer, conflicts, UID checks and ignored fields."""

import json
import threading

import pytest

from engine.kubernetes import KubernetesProviders
from engine.provider import OutcomeUnknown, ProviderError
from engine.tests.kubernetes.sample_config_map import (
    ENTRY,
    URN,
    inputs,
    live,
    outputs,
    own_managed_fields,
    update,
)
from tests.support.tinyserver import Response, status


def test_first_update_transfers_ownership(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    server.answers = [Response(200, live(old)), Response(200, live(new, own_managed_fields(), version="3"))]
    result = update(provider, old, new, outputs(old, ENTRY))

    handover, applied = server.requests
    assert handover.headers["Content-Type"] == "application/json-patch+json"
    assert {"op": "test", "path": "/metadata/uid", "value": "u1"} in handover.body
    assert {"op": "replace", "path": "/metadata/managedFields/0/operation", "value": "Apply"} in handover.body
    assert applied.headers["Content-Type"] == "application/apply-patch+yaml"
    assert applied.query == {"fieldManager": "pulumi-kubernetes-12345678"}
    assert applied.body["metadata"]["uid"] == "u1"
    assert result["data"] == {"a": "2"}


def test_later_updates_are_one_request(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    server.answers = [Response(200, live(new, own_managed_fields()))]
    update(provider, old, new, outputs(old, own_managed_fields()))

    assert [request.method for request in server.requests] == ["PATCH"]


def test_stale_managed_fields_are_reread(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    other = {"manager": "controller", "operation": "Update", "fieldsV1": {"f:status": {}}}
    server.answers = [
        status(422, "Invalid", "the test failed"),
        Response(200, live(old, other, ENTRY, version="7")),
        Response(200, live(old)),
        Response(200, live(new, own_managed_fields())),
    ]
    update(provider, old, new, outputs(old, ENTRY))

    assert [request.method for request in server.requests] == ["PATCH", "GET", "PATCH", "PATCH"]
    test, replace = server.requests[2].body
    assert test == {"op": "test", "path": "/metadata/resourceVersion", "value": "7"}
    assert [(entry["manager"], entry["operation"]) for entry in replace["value"]] == [
        ("pulumi-kubernetes-12345678", "Apply"),
        ("controller", "Update"),
    ]


def test_reclaims_fields_edited_by_kubectl(provider, server):
    """As Pulumi's provider does: a person's edit is not another controller."""
    old, new = inputs(a="1"), inputs(a="2")
    edited = {"manager": "kubectl", "operation": "Update", "fieldsV1": {"f:data": {"f:a": {}}}}
    conflict = status(
        409, "Conflict", "1 conflict", causes=[{"field": ".data.a", "message": 'conflict with "kubectl"'}]
    )
    server.answers = [
        conflict,
        Response(200, live(old, own_managed_fields(), edited)),
        Response(200, live(old)),
        Response(200, live(new, own_managed_fields())),
    ]
    update(provider, old, new, outputs(old, own_managed_fields()))

    assert [request.method for request in server.requests] == ["PATCH", "GET", "PATCH", "PATCH"]


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(status(409, "Conflict", "uid mismatch: no existing object was found"), id="gone"),
        pytest.param(
            status(422, "Invalid", "immutable", causes=[{"field": "metadata.uid"}]), id="another object"
        ),
    ],
)
def test_update_fails_on_uid_mismatch(provider, server, answer):
    old, new = inputs(a="1"), inputs(a="2")
    server.answers = [answer]

    with pytest.raises(ProviderError, match="Refresh the stack"):
        update(provider, old, new, outputs(old, own_managed_fields()))
    assert len(server.requests) == 1


def test_crds_are_updated_with_put(provider, server):
    """Their lists have no merge keys."""
    urn = "urn:pulumi:dev::project::kubernetes:apiextensions.k8s.io/v1:CustomResourceDefinition::crd"
    schema = {"openAPIV3Schema": {"x-kubernetes-preserve-unknown-fields": True}}
    document = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "zones.example.com"},
        "spec": {"versions": [{"name": "v1", "schema": schema}]},
    }
    established = {"conditions": [{"type": "Established", "status": "True"}]}
    server.answers = [
        Response(200, live(document, version="8")),
        Response(200, {**live(document), "status": established}),
    ]
    result = provider.update(
        urn=urn, id="zones.example.com", old_inputs=document, old_outputs=outputs(document), news=document
    )

    read, replaced = server.requests
    assert (read.method, replaced.method) == ("GET", "PUT")
    assert replaced.body["metadata"] == {"name": "zones.example.com", "resourceVersion": "8", "uid": "u1"}
    assert replaced.body["spec"]["versions"][0]["schema"] == schema
    recorded = result["__inputs"]["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    assert recorded == {"x_kubernetes_preserve_unknown_fields": True}


def test_the_annotation_forces_the_apply(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    new["metadata"] = {**new["metadata"], "annotations": {"pulumi.com/patchForce": "true"}}
    server.answers = [Response(200, live(new, own_managed_fields()))]
    update(provider, old, new, outputs(old, own_managed_fields()))

    assert server.requests[0].query["force"] == "true"


def test_a_new_manager_inherits_from_the_old_one(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    new["metadata"] = {**new["metadata"], "annotations": {"pulumi.com/patchFieldManager": "team"}}
    server.answers = [Response(200, live(old)), Response(200, live(new, own_managed_fields("team")))]
    result = update(provider, old, new, outputs(old, own_managed_fields()))

    handover, applied = server.requests
    assert {"op": "replace", "path": "/metadata/managedFields/0/manager", "value": "team"} in handover.body
    assert applied.query["fieldManager"] == "team"
    assert result["__fieldManager"] == "team"


def test_ignored_fields_stay_with_their_owner(provider, server):
    old, new = inputs(a="1", b="1"), inputs(a="1", b="2")
    theirs = {"manager": "controller", "operation": "Update", "fieldsV1": {"f:data": {"f:a": {}}}}
    rest = {**own_managed_fields(), "fieldsV1": {"f:data": {"f:b": {}}}}
    server.answers = [
        Response(200, live(inputs(a="theirs", b="1"), rest, theirs)),
        Response(200, live(new, rest)),
    ]
    update(provider, old, new, outputs(old, rest), ignore_changes=("data.a",))

    assert server.requests[1].body["data"] == {"b": "2"}


@pytest.mark.parametrize(
    ("path", "key"),
    [
        pytest.param('metadata.annotations["a.b/c"]', "a.b/c", id="a key with dots"),
        pytest.param("metadata.annotations.plain", "plain", id="a plain key"),
    ],
)
def test_ignored_fields_may_have_any_name(provider, server, path, key):
    old, new = inputs(a="1"), inputs(a="2")
    for document, value in ((old, "1"), (new, "2")):
        document["metadata"]["annotations"] = {key: value}
    live_object = live(inputs(a="1"), own_managed_fields(), annotations={key: "live"})
    server.answers = [Response(200, live_object), Response(200, live(new, own_managed_fields()))]
    update(provider, old, new, outputs(old, own_managed_fields()), ignore_changes=(path,))

    assert server.requests[1].body["metadata"]["annotations"] == {key: "live"}


def test_ignored_list_item_keeps_live_value(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    for document, value in ((old, "1"), (new, "2")):
        document["metadata"]["finalizers"] = [value, "same"]
    live_object = live(inputs(a="1"), own_managed_fields(), finalizers=["live", "same"])
    server.answers = [Response(200, live_object), Response(200, live(new, own_managed_fields()))]
    update(provider, old, new, outputs(old, own_managed_fields()), ignore_changes=("metadata.finalizers[0]",))

    assert server.requests[1].body["metadata"]["finalizers"] == ["live", "same"]


def test_ignored_owned_field_keeps_live_value(provider, server):
    old, new = inputs(a="1", b="1"), inputs(a="1", b="2")
    server.answers = [
        Response(200, live(inputs(a="live", b="1"), own_managed_fields())),
        Response(200, live(new, own_managed_fields())),
    ]
    update(provider, old, new, outputs(old, own_managed_fields()), ignore_changes=("data.a",))

    assert server.requests[1].body["data"] == {"a": "live", "b": "2"}


def test_ignored_metadata_omits_server_fields(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    new["metadata"]["labels"] = {"app": "new"}
    live_object = live(inputs(a="1"), own_managed_fields(), labels={"app": "live"})
    server.answers = [Response(200, live_object), Response(200, live(new, own_managed_fields()))]
    update(provider, old, new, outputs(old, own_managed_fields()), ignore_changes=("metadata",))

    assert server.requests[1].body["metadata"]["labels"] == {"app": "live"}
    assert not {"managedFields", "resourceVersion"} & server.requests[1].body["metadata"].keys()


def test_update_timeout_has_unknown_outcome(provider, server):
    """The operation stays pending, and the object is read before the next update."""
    finished = threading.Event()

    def hang(request):
        finished.wait(20)
        return Response(200, live(inputs(a="2"), own_managed_fields()))

    server.handler = hang
    provider.configure(
        {"kubeconfig": server.kubeconfig(), "kubeClientSettings": json.dumps({"timeout": 0.2})}
    )
    old = inputs(a="1")

    with pytest.raises(OutcomeUnknown, match="cannot update ConfigMap default/settings: no response"):
        update(provider, old, inputs(a="2"), outputs(old, own_managed_fields()))
    finished.set()


def test_skip_update_unreachable_keeps_state(nobody):
    config = {
        "current-context": "x",
        "clusters": [{"name": "x", "cluster": {"server": nobody}}],
        "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
        "users": [{"name": "x", "user": {"token": "t"}}],
    }
    provider = KubernetesProviders()()
    provider.configure({"kubeconfig": json.dumps(config), "skipUpdateUnreachable": "true"})
    old, recorded = inputs(a="1"), outputs(inputs(a="1"))

    assert provider.check(urn=URN, olds=old, news=inputs(a="2"), random_seed=b"").inputs == old
    assert provider.read(urn=URN, id="default/settings", inputs=old, outputs=recorded).outputs == recorded
