"""Actionable messages for API server errors."""

import pytest

from engine.provider import PartialFailure, ProviderError
from engine.tests.kubernetes.sample_config_map import URN, inputs, live, outputs, own_managed_fields, update
from tests.support.tinyserver import Response, status


@pytest.mark.parametrize(
    ("message", "is_about_the_account"),
    [
        (
            'configmaps "a" is forbidden: User "jane" cannot create resource "configmaps" in API group ""',
            True,
        ),
        ('roles "a" is forbidden: user "jane" (groups=["x"]) is attempting to grant RBAC permissions', True),
        (
            'admission webhook "users.rabbitmq.com" denied the request: secret "a" not found in namespace',
            False,
        ),
        ('configmaps "a" is forbidden: exceeded quota: quota, requested: configmaps=1, used: 1', False),
        ('pods "a" is forbidden: violates PodSecurity "baseline:latest": host namespaces', False),
    ],
)
def test_forbidden_error_distinguishes_rbac(provider, server, message, is_about_the_account):
    server.answers = [status(403, "Forbidden", message)]

    with pytest.raises(ProviderError) as caught:
        provider.create(urn=URN, inputs=inputs(a="1"))

    text = str(caught.value)
    assert message in text
    assert ("permission denied" in text) is is_about_the_account


def test_existing_object_is_not_adopted(provider, server):
    exists = status(409, "AlreadyExists", 'configmaps "settings" already exists')
    server.answers = [exists, Response(200, live(inputs(a="theirs")))]

    with pytest.raises(
        ProviderError, match=r"ConfigMap default/settings: it already exists.*import_='default/settings'"
    ):
        provider.create(urn=URN, inputs=inputs(a="1"))


def test_conflict_names_field_owner_and_remedies(provider, server):
    old, new = inputs(a="1"), inputs(a="2")
    causes = [{"field": ".spec.replicas", "message": 'conflict with "hpa" with subresource "scale"'}]
    server.answers = [
        status(409, "Conflict", "Apply failed with 1 conflict", causes=causes),
        Response(200, live(old, own_managed_fields())),
    ]
    with pytest.raises(PartialFailure) as caught:
        update(provider, old, new, outputs(old, own_managed_fields()))

    (reason,) = caught.value.reasons
    for part in (".spec.replicas", '"hpa"', "pulumi.com/patchForce", "ignore_changes=['spec.replicas']"):
        assert part in reason
    assert caught.value.outputs["__inputs"] == new
    assert caught.value.outputs["data"] == {"a": "1"}
