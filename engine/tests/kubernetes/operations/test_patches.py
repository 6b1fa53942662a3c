"""Patch resources: fields of objects that are managed elsewhere."""

import pytest

from engine.provider import OutcomeUnknown, ProviderError, ResourceGone
from engine.tests.kubernetes.sample_config_map import PATH, inputs, live, outputs
from tests.support.tinyserver import Response, status

URN = "urn:pulumi:dev::project::kubernetes:core/v1:ConfigMapPatch::settings"


def check(provider, news):
    return provider.check(urn=URN, olds={}, news=news, random_seed=b"\0" * 32)


def delete(provider, document, recorded):
    provider.delete(urn=URN, id="default/settings", old_inputs=document, old_outputs=recorded)


def test_patch_requires_object_name(provider):
    (failure,) = check(provider, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {}}).failures

    assert (failure.property, "must have the name" in failure.reason) == ("metadata.name", True)


def test_field_manager_is_derived_from_urn(provider, server):
    server.handler = lambda request: Response(200, live(inputs(a="1")))
    first = provider.create(urn=URN, inputs=inputs(a="1"))
    second = provider.create(urn=URN, inputs=inputs(a="1"))

    assert [(r.method, r.path) for r in server.requests] == [("PATCH", f"{PATH}/settings")] * 2
    assert server.requests[0].body == inputs(a="1")
    assert server.requests[0].query == {"fieldManager": first.outputs["__fieldManager"]}
    assert first.outputs["__fieldManager"] == second.outputs["__fieldManager"]


def test_another_patch_has_another_manager(provider, server):
    server.handler = lambda request: Response(200, live(inputs(a="1")))
    managers = {
        provider.create(urn=urn, inputs=inputs(a="1")).outputs["__fieldManager"] for urn in (URN, URN + "2")
    }

    assert len(managers) == 2


def test_preview_sends_no_requests(provider, server):
    result = provider.create(urn=URN, inputs=inputs(a="1"), preview=True)

    assert (result.id, result.outputs, server.requests) == ("", inputs(a="1"), [])


def test_a_patch_in_conflict_names_the_owner(provider, server):
    cause = {"field": ".data.a", "message": 'conflict with "them"', "reason": "FieldManagerConflict"}
    server.answers = [status(409, "Conflict", "conflict", causes=[cause])]

    with pytest.raises(ProviderError, match=r"\.data\.a .*them.*patchForce"):
        provider.create(urn=URN, inputs=inputs(a="1"))


def test_interrupted_patch_is_not_adopted(provider, server):
    server.answers = [status(500, "InternalError", "who knows")]

    with pytest.raises(OutcomeUnknown):
        provider.create(urn=URN, inputs=inputs(a="1"))
    assert provider.find_created(urn=URN, inputs=inputs(a="1")) is None
    assert len(server.requests) == 1


def test_update_targets_name_not_uid(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    server.answers = [Response(200, live(new, uid="u2"))]
    result = provider.update(
        urn=URN,
        id="default/settings",
        old_inputs=old,
        old_outputs=outputs(old, manager="m1"),
        news=new,
    )

    (request,) = server.requests
    assert (request.method, request.query, request.body) == ("PATCH", {"fieldManager": "m1"}, new)
    assert result["metadata"]["uid"] == "u2"


def test_new_manager_replaces_previous_one(provider, server):
    old, new = inputs(a="1"), inputs(a="1")
    new["metadata"] = {**new["metadata"], "annotations": {"pulumi.com/patchFieldManager": "team"}}
    server.handler = lambda request: Response(200, live(new))
    provider.update(
        urn=URN,
        id="default/settings",
        old_inputs=old,
        old_outputs=outputs(old, manager="m1"),
        news=new,
    )

    applied, released = server.requests
    assert applied.query["fieldManager"] == "team"
    assert released.query == {"fieldManager": "m1"}
    assert "data" not in released.body


def test_update_of_missing_object_raises_gone(provider, server):
    server.answers = [status(404, "NotFound", 'namespaces "default" not found')]
    with pytest.raises(ResourceGone):
        provider.update(
            urn=URN,
            id="default/settings",
            old_inputs=inputs(a="1"),
            old_outputs=outputs(inputs(a="1")),
            news=inputs(a="2"),
        )


def test_delete_releases_fields_and_keeps_object(provider, server):
    server.answers = [Response(200, live(inputs()))]
    delete(provider, inputs(a="1"), outputs(inputs(a="1"), manager="m1"))

    (request,) = server.requests
    assert (request.method, request.query) == ("PATCH", {"fieldManager": "m1"})
    assert request.body == {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "settings", "uid": "u1"},
    }


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(status(404, "NotFound", "gone"), id="no namespace"),
        pytest.param(
            status(409, "Conflict", "uid mismatch: the provided object specified uid u1"), id="no object"
        ),
        pytest.param(
            status(422, "Invalid", "immutable", causes=[{"field": "metadata.uid"}]), id="another object"
        ),
    ],
)
def test_a_deletion_whose_object_is_gone_succeeds(provider, server, answer):
    server.answers = [answer]
    delete(provider, inputs(a="1"), outputs(inputs(a="1"), manager="m1"))

    assert len(server.requests) == 1


def test_required_field_error_has_hint(provider, server):
    cause = {"field": "spec.selector", "reason": "FieldValueRequired", "message": "Required value"}
    server.answers = [status(422, "Invalid", "required", causes=[cause])]

    with pytest.raises(ProviderError, match=r"spec\.selector.*retain_on_delete"):
        delete(provider, inputs(a="1"), outputs(inputs(a="1"), manager="m1"))


def test_only_another_object_replaces_a_patch(provider):
    def verdict(news):
        return provider.diff(
            urn=URN,
            id="default/settings",
            old_inputs=inputs(a="1"),
            old_outputs=outputs(inputs(a="1")),
            news=news,
        )

    other = inputs(a="1")
    other["metadata"] = {**other["metadata"], "name": "other"}
    assert verdict(inputs(a="2")).replaces == ()
    assert verdict(inputs(a="2")).changes
    assert verdict(other).replaces == ("metadata.name",)


def test_reads_patch_by_id(provider, server):
    server.answers = [Response(200, live(inputs(a="1")))]
    result = provider.read(urn=URN, id="default/settings", inputs={}, outputs={})

    assert server.requests[0].path == f"{PATH}/settings"
    assert result.inputs["kind"] == "ConfigMap"
