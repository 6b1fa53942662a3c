"""Objects as Pulumi's state records them."""

from hypothesis import given

from engine.kubernetes.objects.diff import equal, prune
from engine.kubernetes.objects.recorded_state import preview_outputs
from engine.tests.kubernetes.objects.documents import KINDS, OBJECTS, document
from engine.tests.kubernetes.sample_config_map import ENTRY, URN, inputs, live, outputs, own_managed_fields
from tests.support.tinyserver import Response


@given(KINDS, OBJECTS, OBJECTS)
def test_preview_outputs_contain_new_inputs(kind, old, new):
    before, after = document(kind, old), document(kind, new)
    preview = preview_outputs(before, before, after)

    assert equal(prune(preview, after), after)


def test_refresh_reads_live_values_of_inputs(provider, server):
    old = inputs(a="1")
    server.answers = [Response(200, live(inputs(a="drifted", extra="x"), own_managed_fields(), version="9"))]
    result = provider.read(
        urn=URN, id="default/settings", inputs=old, outputs=outputs(old, own_managed_fields())
    )

    assert result.inputs["data"] == {"a": "drifted"}
    assert result.outputs["__inputs"] == result.inputs
    assert result.outputs["data"] == {"a": "drifted", "extra": "x"}
    assert result.outputs["__fieldManager"] == "pulumi-kubernetes-12345678"
    diff = provider.diff(
        urn=URN, id="default/settings", old_inputs=result.inputs, old_outputs=result.outputs, news=old
    )
    assert {path: item.kind.value for path, item in diff.detailed.items()} == {"data.a": "update-replace"}


def test_import_keeps_user_settable_fields(provider, server):
    live_object = live(inputs(a="1"), ENTRY, creationTimestamp="then", labels={"x": "y"})
    server.answers = [Response(200, {**live_object, "status": {}})]
    result = provider.read(urn=URN, id="default/settings", inputs={}, outputs={})

    assert result.inputs == {
        **inputs(a="1"),
        "metadata": {"name": "settings", "namespace": "default", "labels": {"x": "y"}},
    }
    assert result.outputs["__fieldManager"].startswith("pulumi-kubernetes-")


def test_importing_a_custom_resource_gives_its_identity(provider, server):
    urn = "urn:pulumi:dev::project::kubernetes:example.com/v1:Zone::zone"
    resources = {"resources": [{"name": "zones", "kind": "Zone", "namespaced": True}]}
    zone = {
        "apiVersion": "example.com/v1",
        "kind": "Zone",
        "metadata": {"name": "z", "namespace": "n", "uid": "u"},
    }
    server.handler = lambda request: Response(
        200, resources if request.path == "/apis/example.com/v1" else {**zone, "spec": {"a": 1}}
    )
    result = provider.read(urn=urn, id="n/z", inputs={}, outputs={})

    assert result.inputs == {**zone, "metadata": {"name": "z", "namespace": "n"}}
    assert [request.path for request in server.requests] == [
        "/apis/example.com/v1",
        "/apis/example.com/v1/namespaces/n/zones/z",
    ]
