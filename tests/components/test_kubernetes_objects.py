"""Tests that manifests become `pulumi_kubernetes` resources, with the same types and inputs as before."""

import pulumi
import pytest
from pulumi_kubernetes.apiextensions import CustomResource
from pulumi_kubernetes.apps.v1 import Deployment
from pulumi_kubernetes.core.v1 import ConfigMap, Secret, ServiceAccount
from pulumi_kubernetes.rbac.v1 import Role

from components.function import FunctionComponent
from components.resources.declarations import type_token
from components.resources.kubernetes_objects import kubernetes_object, version
from tests.components.examples import FUNCTION
from tests.components.pulumi_mocks import declare

META = {"name": "one", "namespace": "ns"}
POD = {"containers": [{"name": "c", "image": "i", "securityContext": {"runAsNonRoot": True}}]}


@pytest.mark.parametrize(
    ("resource_class", "api_version", "kind", "fields"),
    [
        (ServiceAccount, "v1", "ServiceAccount", {"automountServiceAccountToken": False}),
        (ConfigMap, "v1", "ConfigMap", {"data": {"someKey": "a", "binary_data": "b"}}),
        (ConfigMap, "v1", "ConfigMap", {"misspelledField": "for the API server to reject"}),
        (Secret, "v1", "Secret", {"stringData": {"token": "plain"}, "type": "Opaque"}),
        (Role, "rbac.authorization.k8s.io/v1", "Role", {"rules": [{"apiGroups": [""], "verbs": ["get"]}]}),
        (Deployment, "apps/v1", "Deployment", {"spec": {"replicas": 2, "template": {"spec": POD}}}),
        (CustomResource, "eventing.knative.dev/v1", "Trigger", {"spec": {"broker": "b"}}),
        (CustomResource, "gateway.networking.k8s.io/v1", "Gateway", {"spec": {"gatewayClassName": "g"}}),
        (CustomResource, "example.com/v1", "Report", {"topLevel": {"snake_case": 1}}),
    ],
)
def test_manifest_becomes_sdk_resource(resource_class, api_version, kind, fields):
    manifest = {"apiVersion": api_version, "kind": kind, "metadata": META, **fields}

    def program():
        resource = kubernetes_object("it", manifest, pulumi.ResourceOptions(protect=True))
        assert type(resource) is resource_class
        pulumi.export("name", resource.metadata["name"])

    declared = declare(program)
    assert (declared["it"], declared.exports) == (manifest, {"name": "one"})
    assert (declared.requests["it"].type, declared.requests["it"].protect) == (
        type_token(api_version, kind),
        True,
    )
    assert kind != "Secret" or declared.is_secret("it")


@pytest.mark.parametrize(("api_version", "kind"), [("v1", "Secret"), ("example.com/v1", "Report")])
def test_version_is_the_resource_version(api_version, kind):
    manifest = {"apiVersion": api_version, "kind": kind, "metadata": {**META, "resourceVersion": "7"}}

    def program():
        pulumi.export("version", version(kubernetes_object("it", manifest, pulumi.ResourceOptions())))

    assert declare(program).exports == {"version": "7"}


def test_transformation_can_select_children_by_sdk_class():
    def add_pull_secret(args):
        if isinstance(args.resource, ServiceAccount):
            props = {**args.props, "image_pull_secrets": [{"name": "mirror"}]}
            return pulumi.ResourceTransformationResult(props, args.opts)
        return None

    opts = pulumi.ResourceOptions(transformations=[add_pull_secret])
    declared = declare(lambda: FunctionComponent("function", FUNCTION, opts))

    assert declared["function-identity"]["imagePullSecrets"] == [{"name": "mirror"}]


def summarize(declared):
    """Return the parts of each registration that an engine compares with the state."""
    fields = [
        "type",
        "parent",
        "object",
        "version",
        "ignoreChanges",
        "replaceOnChanges",
        "additionalSecretOutputs",
    ]
    return {
        name: [declared.depends_on(name), *(getattr(request, field) for field in fields)]
        for name, request in declared.requests.items()
    }
