"""Tests for Kubernetes service accounts, AWS roles and admission policies.

tests/cluster checks the admission policies on a real API server.
"""

import json
from dataclasses import replace

import pytest

from components.manifests import admission_policies, iam
from components.manifests.aws_regions import Cloud
from components.manifests.rbac import service_rules
from components.roles import Roles, RolesArgs
from components.settings import ENVIRONMENTS
from tests.components.examples import ACCOUNT, ISSUER, KEY, PROVIDER, ROLE
from tests.components.manifest_assertions import at, that
from tests.components.pulumi_mocks import declare, environment, environment_with

CLOUD = Cloud(account=ACCOUNT, region="us-west-2")
BUCKETS = iam.Buckets(source="code", context="contexts", state="states")
REPOSITORIES = iam.Repositories(functions="functions", cache="cache", service="service")
PLACES = iam.Places(cloud=CLOUD, buckets=BUCKETS, repositories=REPOSITORIES)
POLICIES = {"service": iam.service_policy, "build": iam.build_policy, "gitops": iam.gitops_policy}

PULL = "BatchCheckLayerAvailability BatchGetImage GetDownloadUrlForLayer"
PUSH = f"{PULL} CompleteLayerUpload InitiateLayerUpload PutImage UploadLayerPart"
LOG_IN = {("ecr:GetAuthorizationToken", "*")}


def s3(actions, places):
    return {(f"s3:{one}", f"arn:aws:s3:::{place}") for one in actions.split() for place in places.split()}


def ecr(actions, places):
    arns = [f"arn:aws:ecr:us-west-2:{ACCOUNT}:repository/{place}" for place in places.split()]
    return {(f"ecr:{action}", arn) for action in actions.split() for arn in arns}


IN_S3 = {
    "service": s3("GetObject", "code/*")
    | s3("GetObject PutObject DeleteObject", "contexts/build-context/* states/*")
    | s3("GetObject PutObject DeleteObject", "contexts/builds/* contexts/logs/* contexts/runs/*")
    | s3("GetObject PutObject DeleteObject", "contexts/event-data/*")
    | s3("GetObject PutObject DeleteObject", "contexts/provenance/*")
    | s3("DeleteObject", "code/third-party/*")
    | s3("ListBucket", "code contexts states")
    | s3("GetBucketVersioning", "states"),
    "build": s3("GetObject", "contexts/build-context/*"),
    "gitops": set(),
}
MAKE = "DescribeRepositories CreateRepository PutLifecyclePolicy"
IN_ECR = {
    "service": ecr(MAKE, "functions functions/* cache")
    | ecr("DescribeImages", "*")
    | ecr("BatchDeleteImage", "functions")
    | ecr(PULL, "functions functions/*")
    | LOG_IN,
    "build": ecr(PUSH, "functions functions/* cache") | LOG_IN,
    "gitops": ecr("BatchGetImage ListImages", "functions service") | LOG_IN,
}


def permissions(actor, **places):
    """Return every allowed action with each of its resources."""
    statements = POLICIES[actor](replace(PLACES, **places))["Statement"]
    return {(action, place) for each in statements for action in each["Action"] for place in each["Resource"]}


@pytest.mark.parametrize("actor", POLICIES)
def test_aws_policies_grant_least_privilege(actor):
    assert permissions(actor) == IN_S3[actor] | IN_ECR[actor]
    assert permissions(actor, repositories=None) == IN_S3[actor]
    assert permissions(actor, buckets=None) == IN_ECR[actor]
    assert POLICIES[actor](iam.Places(cloud=CLOUD))["Statement"] == []


ENCRYPTED = {"buckets": replace(BUCKETS, kms_key_arn=KEY)}
CACHING = {"repositories": replace(REPOSITORIES, upstream_prefix="base")}


@pytest.mark.parametrize(
    ("actor", "places", "more"),
    [
        ("service", {"service_pushes": True}, ecr(PUSH, "functions functions/*") | LOG_IN),
        ("service", ENCRYPTED | CACHING, {("kms:Decrypt", KEY), ("kms:GenerateDataKey", KEY)}),
        ("build", ENCRYPTED, {("kms:Decrypt", KEY)}),
        ("build", CACHING, ecr(f"{PULL} BatchImportUpstreamImage CreateRepository", "base/*")),
        ("build", {"isolates_builds": True}, ecr(PULL, "*")),
        ("gitops", ENCRYPTED | CACHING, set()),
    ],
)
def test_optional_features_add_permissions(actor, places, more):
    assert permissions(actor, **places) == permissions(actor) | more


@pytest.mark.parametrize("actor", ["service", "build"])
def test_kms_key_is_restricted_to_s3(actor):
    statements = POLICIES[actor](replace(PLACES, **ENCRYPTED))["Statement"]
    (condition,) = (each["Condition"] for each in statements if KEY in each["Resource"])
    assert condition == {"StringEquals": {"kms:ViaService": "s3.us-west-2.amazonaws.com"}}


def roles(**given):
    args = {"environment": "prd", "namespace": "ns", "gitops_namespace": "flux", "places": PLACES}
    return declare(lambda: Roles("roles", RolesArgs(**args, oidc_provider_arn=PROVIDER, **given)))


@pytest.mark.parametrize(
    ("actor", "name", "account"),
    [
        ("service", "knative-lambda-builder-prd", "ns:knative-lambda-builder"),
        ("build", "knative-lambda-kaniko-prd", "ns:kaniko-builder"),
        ("gitops", "knative-lambda-gitops-prd", "flux:image-reflector-controller"),
    ],
)
def test_role_trusts_one_service_account(actor, name, account):
    declared = roles()
    assert (declared[f"roles-{actor}-role"]["name"], declared[f"roles-{actor}-policy"]["role"]) == (
        name,
        name,
    )
    assert declared.outputs["roles"][f"{actor}_role_arn"] == f"arn:aws:iam:::{name}"
    assert json.loads(declared[f"roles-{actor}-policy"]["policy"]) == POLICIES[actor](PLACES)
    that(declared[f"roles-{actor}-role"]["assumeRolePolicy"]).has(f"""
        Statement * Principal: [Federated: {PROVIDER}]
        Statement 0 Action: sts:AssumeRoleWithWebIdentity
        Statement 0 Condition:
            StringEquals:
                {ISSUER}:sub: system:serviceaccount:{account}
                {ISSUER}:aud: sts.amazonaws.com
    """)


def test_existing_role_is_not_recreated():
    declared = roles(build_role_arn=ROLE)
    assert declared.outputs["roles"]["build_role_arn"] == ROLE
    assert declared.of_kind("Role").keys() == {"roles-service-role", "roles-gitops-role"}


def test_service_accounts_are_annotated_with_roles():
    role, declared = "metadata annotations eks.amazonaws.com/role-arn", environment_with("awsOidcIssuerUrl")
    that(environment_with(buildRoleArn=ROLE)).has(f"""
        access-build-identity {role}: {ROLE}
        access-service-identity metadata annotations: null
    """)
    that(declared).has(f"""
        roles-oidc: {{url: https://{ISSUER}, clientIdLists: [sts.amazonaws.com]}}
        access-build-identity {role}: arn:aws:iam:::knative-lambda-kaniko-dev
        access-service-identity {role}: arn:aws:iam:::knative-lambda-builder-dev
    """)
    assert declared.exports["gitops_role_arn"] == "arn:aws:iam:::knative-lambda-gitops-dev"


def test_static_keys_and_pull_secrets():
    declared = environment_with("storageAccessKeyId", "registryPullConfig")
    assert declared.is_secret("platform-access-storage")
    that(declared).has("""
        access-storage metadata name: knative-lambda-storage
        access-storage stringData: {access-key-id: key, secret-access-key: very-secret}
        access-build-identity imagePullSecrets: [name: knative-lambda-registry-pull]
        access-service-identity imagePullSecrets: [name: knative-lambda-registry-pull]
    """)


@pytest.mark.parametrize("name", ENVIRONMENTS)
def test_rbac_roles_grant_least_privilege(name):
    declared, apply = environment(name), "get, create, patch, delete, watch"
    that([*declared.of_kind("rbac.authorization.k8s.io/v1:Role").values()]).has(
        "'* metadata name': [kaniko-builder, knative-lambda-builder]"
    )
    assert declared.of_kind("ClusterRole") == declared.of_kind("ClusterRoleBinding") == {}
    that(declared).has(f"""
        access-build-identity automountServiceAccountToken: false
        access-build-identity imagePullSecrets: null
        access-build-binding roleRef:
            {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: kaniko-builder}}
        access-build-binding subjects:
            - {{kind: ServiceAccount, name: kaniko-builder, namespace: knative-lambda-{name}}}
        access-build-role rules: [{{apiGroups: [""], resources: [pods, pods/log], verbs: [get]}}]
        access-service-role rules:
            - {{apiGroups: [""], resources: [configmaps], verbs: [{apply}, list]}}
            - {{apiGroups: [""], resources: [serviceaccounts], verbs: [{apply}]}}
            - {{apiGroups: [batch], resources: [jobs], verbs: [{apply}, list]}}
            - {{apiGroups: [batch], resources: [cronjobs], verbs: [{apply}]}}
            - {{apiGroups: [""], resources: [secrets], verbs: [create, patch, delete]}}
            - {{apiGroups: [""], resources: [events, resourcequotas], verbs: [list]}}
            - {{apiGroups: [""], resources: [pods], verbs: [list, watch, patch, delete]}}
            - {{apiGroups: [""], resources: [pods/log], verbs: [get]}}
            - {{apiGroups: [serving.knative.dev], resources: [services], verbs: [{apply}, list]}}
            - {{apiGroups: [serving.knative.dev], resources: [revisions],
               verbs: [list, watch, patch, delete]}}
            - {{apiGroups: [serving.knative.dev], resources: [domainmappings], verbs: [{apply}, list]}}
            - {{apiGroups: [eventing.knative.dev], resources: [triggers], verbs: [{apply}]}}
            - {{apiGroups: [sources.knative.dev], resources: [pingsources], verbs: [{apply}, list]}}
            - apiGroups: [rabbitmq.com]
              resources: [exchanges, queues, policies, users, bindings, permissions]
              verbs: [list, patch]
    """)


def test_automation_api_engine_gets_list_permission():
    rules = service_rules("automation-api")
    applied = [rule["verbs"] for rule in rules if {"get", "delete"} <= set(rule["verbs"])]
    assert {" ".join(verbs) for verbs in applied} == {"get create patch delete watch list"}
    assert at(rules, "*", "resources") == at(service_rules("embedded"), "*", "resources")


@pytest.mark.parametrize(
    ("key", "groups", "resources", "condition"),
    [
        ("functions", [""], ["pods"], """/component"].orValue('') in ["function", "trial", "schedule"]"""),
        ("builds", [""], ["pods"], """/component"].orValue('') in ["build"]"""),
        ("builds", [""], ["pods"], """/name"].orValue('') in ["knative-lambda"]"""),
        (
            "labels",
            ["batch", "serving.knative.dev", "batch"],
            ["jobs", "services", "cronjobs"],
            '-stg:knative-lambda-builder"',
        ),
        ("secrets", [""], ["secrets"], '-stg:knative-lambda-builder"'),
    ],
)
def test_admission_policy_is_bound_to_environment(key, groups, resources, condition):
    declared, name = environment("stg"), f"knative-lambda-stg-{key}"
    spec = declared[f"admission-{key}-policy"]["spec"]
    each = {
        "apiVersions": ["v1"],
        "operations": ["CREATE", "UPDATE", *(["DELETE"] if key == "secrets" else [])],
    }
    that(declared).has(f"""
        admission-{key}-policy metadata name: {name}
        admission-{key}-policy spec failurePolicy: Fail
        admission-{key}-binding metadata name: {name}
        admission-{key}-binding spec:
            policyName: {name}
            validationActions: [Deny, Audit]
            matchResources:
                namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: knative-lambda-stg}}}}
    """)
    assert name in declared.outputs["platform-admission"]["policies"]
    assert condition in spec["matchConditions"][0]["expression"]
    assert spec["matchConstraints"]["resourceRules"] == [
        {"apiGroups": [group], "resources": [kind], **each}
        for group, kind in zip(groups, resources, strict=True)
    ]
    rules = dict.fromkeys(at(spec, "variables", "*", "name"))
    for rule, validation in zip(rules, spec["validations"], strict=True):
        assert validation["expression"] == f"size(variables.{rule}) == 0"
        assert f'variables.{rule}.join(", ")' in validation["messageExpression"], "names the offenders"
        assert "; " in validation["message"], "and the remedy"


def test_secret_policy_also_checks_patches_that_change_nothing():
    spec = admission_policies.secret_policy("p", "n")["spec"]
    assert at(spec, "matchConditions", "*", "name") == ["is-ours"]
    assert '!n.startsWith("function-")' in at(spec, "variables", "names", "expression")


def test_admission_allows_registries_in_any_order():
    policy = environment_with(allowedRegistries="ghcr.io/team")["admission-functions-policy"]
    images = at(policy, "spec", "variables", "images", "expression")
    assert '["ghcr.io/team/"].exists(r, c.image.startsWith(r))' in images
    assert admission_policies.function_policy("p", "ab") == admission_policies.function_policy("p", "bab")
