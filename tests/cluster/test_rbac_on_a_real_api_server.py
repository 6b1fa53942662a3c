"""Tests for service account permissions, checked by a real API server's authorizer."""

import pytest

from tests.cluster.server import Server

SERVICE, MONITOR, CODE = "knative-lambda-builder", "kaniko-builder", "lambda-tp-p"
APPLIED = [
    ("", "configmaps"),
    ("", "serviceaccounts"),
    ("batch", "jobs"),
    ("batch", "cronjobs"),
    ("serving.knative.dev", "services"),
    ("serving.knative.dev", "domainmappings"),
    ("eventing.knative.dev", "triggers"),
    ("sources.knative.dev", "pingsources"),
]
LISTED = [
    ("", "configmaps"),
    ("batch", "jobs"),
    ("serving.knative.dev", "services"),
    ("serving.knative.dev", "domainmappings"),
    ("sources.knative.dev", "pingsources"),
]
"""The control plane lists subscriptions, builds, rollouts, schedules and public addresses by label."""
MAY = [
    *((SERVICE, verb, *what) for what in APPLIED for verb in ("get", "create", "patch", "delete", "watch")),
    *((SERVICE, "list", *what) for what in LISTED),
    (SERVICE, "list", "", "pods"),
    (SERVICE, "watch", "", "pods"),
    (SERVICE, "patch", "", "pods"),
    (SERVICE, "delete", "", "pods"),
    (SERVICE, "list", "", "events"),
    (SERVICE, "get", "", "pods/log"),
    (SERVICE, "create", "", "secrets"),
    (SERVICE, "patch", "", "secrets"),
    (SERVICE, "delete", "", "secrets"),
    (MONITOR, "get", "", "pods"),
    (MONITOR, "get", "", "pods/log"),
]
MAY_NOT = [
    *((who, verb, "", "secrets") for who in (MONITOR, CODE) for verb in ("get", "list", "create", "patch")),
    *((SERVICE, verb, "", "secrets") for verb in ("get", "list", "watch", "update", "deletecollection")),
    *(
        (who, verb, "rbac.authorization.k8s.io", what)
        for who in (SERVICE, MONITOR, CODE)
        for what in ("roles", "rolebindings", "clusterroles", "clusterrolebindings")
        for verb in ("create", "patch", "bind", "escalate")
    ),
    *((SERVICE, "deletecollection", *what) for what in APPLIED),
    *((SERVICE, "update", *what) for what in APPLIED),
    *((SERVICE, "list", *what) for what in APPLIED if what not in LISTED),
    *((SERVICE, verb, "", "pods") for verb in ("get", "deletecollection", "update")),
    (SERVICE, "create", "", "pods"),
    (MONITOR, "list", "", "events"),
    (SERVICE, "create", "", "pods/exec"),
    (SERVICE, "create", "", "serviceaccounts/token"),
    (SERVICE, "impersonate", "", "serviceaccounts"),
    (SERVICE, "patch", "networking.k8s.io", "networkpolicies"),
    (SERVICE, "patch", "", "resourcequotas"),
    (SERVICE, "patch", "", "namespaces"),
    (SERVICE, "patch", "admissionregistration.k8s.io", "validatingadmissionpolicies"),
    (SERVICE, "create", "eventing.knative.dev", "brokers"),
    (SERVICE, "*", "*", "*"),
    (MONITOR, "list", "", "pods"),
    (MONITOR, "create", "", "pods"),
    (MONITOR, "create", "", "pods/exec"),
    (MONITOR, "get", "", "configmaps"),
    (MONITOR, "get", "batch", "jobs"),
    (MONITOR, "create", "batch", "jobs"),
    *(
        (CODE, verb, *what)
        for what in [*APPLIED, ("", "pods")]
        for verb in ("get", "list", "create", "delete")
    ),
]


def is_allowed(
    server: Server, account: tuple[str, str], namespace: str, verb: str, group: str, resource: str
) -> bool:
    """Return the authorizer's decision for a service account, given as (namespace, name)."""
    name, _, subresource = resource.partition("/")
    attributes = {"verb": verb, "group": group, "resource": name, "subresource": subresource}
    owner = account[0]
    groups = ["system:serviceaccounts", f"system:serviceaccounts:{owner}", "system:authenticated"]
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {
            "user": f"system:serviceaccount:{owner}:{account[1]}",
            "groups": groups,
            "resourceAttributes": {**attributes, "namespace": namespace},
        },
    }
    return bool(
        server.call("/apis/authorization.k8s.io/v1/subjectaccessreviews", review)["status"]["allowed"]
    )


@pytest.mark.parametrize(("account", "verb", "group", "resource"), MAY)
def test_permissions_are_limited_to_own_namespace(
    server: Server, guarded: str, account: str, verb: str, group: str, resource: str
) -> None:
    assert is_allowed(server, (guarded, account), guarded, verb, group, resource)
    assert not is_allowed(server, (guarded, account), "default", verb, group, resource)


@pytest.mark.parametrize(("account", "verb", "group", "resource"), MAY_NOT)
def test_other_permissions_are_denied(
    server: Server, guarded: str, account: str, verb: str, group: str, resource: str
) -> None:
    assert not is_allowed(server, (guarded, account), guarded, verb, group, resource)
