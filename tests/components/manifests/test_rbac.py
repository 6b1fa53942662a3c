import pytest

from components.manifests.rbac import service_rules
from components.settings import ENVIRONMENTS
from tests.components.declaring import environment


def test_a_build_may_read_pods_and_nothing_else(platform):
    assert platform.inputs("platform-access-build-identity")["automountServiceAccountToken"] is False
    assert platform.inputs("platform-access-build-role")["rules"] == [
        {"apiGroups": [""], "resources": ["pods", "pods/log"], "verbs": ["get"]}
    ]
    binding = platform.inputs("platform-access-build-binding")
    assert binding["roleRef"] == {
        "apiGroup": "rbac.authorization.k8s.io",
        "kind": "Role",
        "name": "kaniko-builder",
    }
    assert binding["subjects"] == [
        {"kind": "ServiceAccount", "name": "kaniko-builder", "namespace": "knative-lambda-dev"}
    ]


def test_the_service_may_change_what_functions_and_builds_are_made_of_and_look_at_builds(platform):
    verbs = ["get", "create", "patch", "delete", "watch"]

    assert platform.inputs("platform-access-service-role")["rules"] == [
        {"apiGroups": [""], "resources": ["configmaps", "serviceaccounts"], "verbs": verbs},
        {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": [*verbs, "list"]},
        {"apiGroups": [""], "resources": ["events", "pods"], "verbs": ["list"]},
        {"apiGroups": [""], "resources": ["pods/log"], "verbs": ["get"]},
        {"apiGroups": ["serving.knative.dev"], "resources": ["services"], "verbs": [*verbs, "list"]},
        {"apiGroups": ["serving.knative.dev"], "resources": ["revisions"], "verbs": ["list", "patch"]},
        {"apiGroups": ["serving.knative.dev"], "resources": ["domainmappings"], "verbs": verbs},
        {"apiGroups": ["eventing.knative.dev"], "resources": ["triggers"], "verbs": verbs},
        {"apiGroups": ["sources.knative.dev"], "resources": ["pingsources"], "verbs": verbs},
        {
            "apiGroups": ["rabbitmq.com"],
            "resources": ["exchanges", "queues", "policies", "users", "bindings", "permissions"],
            "verbs": ["list", "patch"],
        },
    ]


def test_rights_for_pulumis_own_engine_add_listing():
    rules = service_rules("automation-api")
    applied = [tuple(rule["verbs"]) for rule in rules if "create" in rule["verbs"]]

    assert applied == [("get", "create", "patch", "delete", "watch", "list")] * 6
    assert [rule["resources"] for rule in rules] == [rule["resources"] for rule in service_rules("embedded")]


@pytest.mark.parametrize("name", ENVIRONMENTS)
def test_no_account_has_wildcards_secrets_or_rights_beyond_the_namespace(name):
    platform = environment(name)
    kinds = {name: kind.rpartition(":")[2] for kind, name, _ in platform.identities()}
    roles = [platform.inputs(name) for name, kind in kinds.items() if kind == "Role"]

    assert [role["metadata"]["name"] for role in roles] == ["kaniko-builder", "knative-lambda-builder"]
    assert not {"ClusterRole", "ClusterRoleBinding"} & set(kinds.values())
    for rule in (rule for role in roles for rule in role["rules"]):
        assert not {"*", "secrets"} & {*rule["apiGroups"], *rule["resources"], *rule["verbs"]}
