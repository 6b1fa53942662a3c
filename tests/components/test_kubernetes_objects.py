"""Tests that manifest-based objects register the same way as the SDK's typed classes."""

import functools

import pulumi
import pytest
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.apps.v1 import Deployment
from pulumi_kubernetes.core.v1 import ConfigMap, Secret, ServiceAccount
from pulumi_kubernetes.rbac.v1 import Role

from components.kubernetes_objects import kubernetes_object
from components.settings.fields import camel
from tests.components.pulumi_mocks import declare

META = {"name": "one", "namespace": "ns"}
POD = {"containers": [{"name": "c", "image": "i", "securityContext": {"runAsNonRoot": True}}]}
TRIGGER = functools.partial(CustomResource, api_version="eventing.knative.dev/v1", kind="Trigger")


@pytest.mark.parametrize(
    ("own", "version", "kind", "fields"),
    [
        (ServiceAccount, "v1", "ServiceAccount", {"automount_service_account_token": False}),
        (ConfigMap, "v1", "ConfigMap", {"data": {"someKey": "some_value"}}),
        (Secret, "v1", "Secret", {"string_data": {"token": "plain"}, "type": "Opaque"}),
        (Role, "rbac.authorization.k8s.io/v1", "Role", {"rules": [{"apiGroups": [""], "verbs": ["get"]}]}),
        (Deployment, "apps/v1", "Deployment", {"spec": {"replicas": 2, "template": {"spec": POD}}}),
        (TRIGGER, "eventing.knative.dev/v1", "Trigger", {"spec": {"broker": "b"}}),
    ],
)
def test_manifest_registers_like_sdk_class(own, version, kind, fields):
    manifest = {"apiVersion": version, "kind": kind, "metadata": META}
    manifest |= {camel(key): value for key, value in fields.items()}

    def program():
        made = kubernetes_object("ours", manifest, pulumi.ResourceOptions(protect=True))
        own("theirs", metadata=META, **fields, opts=pulumi.ResourceOptions(protect=True))
        pulumi.export("name", made.metadata["name"])

    made = declare(program)
    ours, theirs = made.requests["ours"], made.requests["theirs"]
    assert made["ours"] == made["theirs"] == manifest
    for field in ("type", "version", "protect", "additionalSecretOutputs"):
        assert getattr(ours, field) == getattr(theirs, field)
    assert kind != "Secret" or made.is_secret("ours")
    assert made.exports == {"name": "one"}
