"""Deploys an environment's buckets, repositories and roles to an emulated AWS."""

import json
from typing import Any

import pytest
from botocore.exceptions import ClientError

from components import naming
from engine.errors import EngineError
from engine.tests.aws.cloud import REGION, Cloud
from engine.tests.aws.environments import ACCOUNT, ISSUER, environment_program

pytestmark = pytest.mark.long

SOURCE, CONTEXT, STATE = (
    naming.source_bucket("prd"),
    naming.context_bucket("prd"),
    naming.state_bucket("prd"),
)
FUNCTIONS, CACHE, SERVICE = "knative-lambdas-prd", "knative-lambdas-prd-cache", "knative-lambda-builder-prd"
ROLES = ("knative-lambda-builder-prd", "knative-lambda-gitops-prd", "knative-lambda-kaniko-prd")


def changes(result: Any) -> dict[str, int]:
    return {name: count for name, count in result.changes.items() if name != "same"}


def account_resources(cloud: Cloud) -> list[Any]:
    return [
        *(item["Name"] for item in cloud.call("s3", "list_buckets")["Buckets"]),
        *(item["repositoryName"] for item in cloud.call("ecr", "describe_repositories")["repositories"]),
        *(item["RoleName"] for item in cloud.call("iam", "list_roles")["Roles"]),
    ]


def test_creates_as_previewed_and_is_idempotent(cloud: Cloud) -> None:
    planned = cloud.preview(environment_program())
    assert cloud.requests == [("list_open_id_connect_providers", {})]

    created = cloud.up(environment_program())
    again = cloud.up(environment_program())

    assert changes(planned) == changes(created) == {"create": created.changes["create"]}
    assert changes(again) == {}
    assert cloud.writes == []


def test_buckets_repositories_and_roles_are_as_declared(cloud: Cloud) -> None:
    cloud.up(environment_program())

    assert_buckets_are_secure(cloud)
    assert_only_contexts_expire(cloud)
    assert_repository_settings(cloud)
    assert_roles_trust_oidc_provider(cloud)


def assert_buckets_are_secure(cloud: Cloud) -> None:
    for bucket in (SOURCE, CONTEXT, STATE):
        _assert_private(cloud, bucket)
        _assert_encrypted_and_versioned(cloud, bucket)


def _assert_private(cloud: Cloud, bucket: str) -> None:
    block = cloud.call("s3", "get_public_access_block", Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert set(block.values()) == {True}
    owner = cloud.call("s3", "get_bucket_ownership_controls", Bucket=bucket)["OwnershipControls"]["Rules"]
    assert owner == [{"ObjectOwnership": "BucketOwnerEnforced"}]
    policy = json.loads(cloud.call("s3", "get_bucket_policy", Bucket=bucket)["Policy"])
    assert [statement["Sid"] for statement in policy["Statement"]] == ["WithoutTls", "OldTls"]


def _assert_encrypted_and_versioned(cloud: Cloud, bucket: str) -> None:
    encryption = cloud.call("s3", "get_bucket_encryption", Bucket=bucket)["ServerSideEncryptionConfiguration"]
    assert encryption["Rules"][0]["ApplyServerSideEncryptionByDefault"] == {"SSEAlgorithm": "AES256"}
    assert cloud.call("s3", "get_bucket_versioning", Bucket=bucket)["Status"] == "Enabled"


def assert_only_contexts_expire(cloud: Cloud) -> None:
    expiring = {
        bucket: {
            rule["Filter"]["Prefix"]: rule["Expiration"]["Days"]
            for rule in cloud.call("s3", "get_bucket_lifecycle_configuration", Bucket=bucket)["Rules"]
            if "Days" in rule.get("Expiration", {})
        }
        for bucket in (SOURCE, CONTEXT, STATE)
    }
    assert expiring == {
        SOURCE: {},
        CONTEXT: dict.fromkeys(naming.EXPIRING, 7) | {naming.EVENT_DATA: 8},
        STATE: {},
    }
    assert not any("durable/".startswith(prefix) for prefix in naming.EXPIRING), "runs may wait for a year"


def assert_repository_settings(cloud: Cloud) -> None:
    repositories = {
        item["repositoryName"]: item for item in cloud.call("ecr", "describe_repositories")["repositories"]
    }
    assert {name: item["imageTagMutability"] for name, item in repositories.items()} == {
        FUNCTIONS: "IMMUTABLE",
        CACHE: "MUTABLE",
        SERVICE: "MUTABLE",
    }
    assert all(item["imageScanningConfiguration"]["scanOnPush"] for item in repositories.values())
    assert repositories[FUNCTIONS]["repositoryUri"] == f"{ACCOUNT}.dkr.ecr.{REGION}.amazonaws.com/{FUNCTIONS}"


def assert_roles_trust_oidc_provider(cloud: Cloud) -> None:
    (provider,) = cloud.call("iam", "list_open_id_connect_providers")["OpenIDConnectProviderList"]
    for name in ROLES:
        role = cloud.call("iam", "get_role", RoleName=name)["Role"]
        (statement,) = role["AssumeRolePolicyDocument"]["Statement"]
        assert statement["Principal"] == {"Federated": provider["Arn"]}
        assert list(statement["Condition"]) == ["StringEquals"]
        assert {key.rpartition(":")[0] for key in statement["Condition"]["StringEquals"]} == {
            ISSUER.removeprefix("https://")
        }
        assert cloud.call("iam", "list_role_policies", RoleName=name)["PolicyNames"] == ["rights"]


def test_settings_change_in_place(cloud: Cloud) -> None:
    cloud.up(environment_program())

    key = f"arn:aws:kms:{REGION}:{ACCOUNT}:key/1234abcd"
    changed = cloud.up(
        environment_program(
            storageContextDays="3",
            registryRetentionDays="10",
            storageKmsKeyArn=key,
            registryImmutable="false",
        )
    )

    # A new lifecycle of images; that of contexts, tags, three encryptions, two policies with the key.
    assert changes(changed) == {"create": 1, "update": 1 + 1 + 3 + 2}
    rules = cloud.call("s3", "get_bucket_lifecycle_configuration", Bucket=CONTEXT)["Rules"]
    assert {"Days": 3} in [rule.get("Expiration") for rule in rules]
    policy = cloud.call("iam", "get_role_policy", RoleName=ROLES[2], PolicyName="rights")["PolicyDocument"]
    assert key in str(policy)


def test_renaming_repository_replaces_it(cloud: Cloud) -> None:
    cloud.up(environment_program())

    changed = cloud.up(environment_program(registryCacheRepository="layers"))

    assert changed.changes["replace"] == 2
    assert "layers" in account_resources(cloud)
    assert CACHE not in account_resources(cloud)


def test_a_protected_bucket_is_not_replaced(cloud: Cloud) -> None:
    cloud.up(environment_program())

    with pytest.raises(EngineError, match="protect"):
        cloud.up(environment_program(storageSourceBucket="elsewhere"))

    assert SOURCE in account_resources(cloud)
    assert "elsewhere" not in account_resources(cloud)


def delete_public_access_block(cloud: Cloud) -> None:
    cloud.call("s3", "delete_public_access_block", Bucket=SOURCE)


def delete_bucket_policy(cloud: Cloud) -> None:
    cloud.call("s3", "delete_bucket_policy", Bucket=STATE)


def suspend_versions(cloud: Cloud) -> None:
    suspended = {"Status": "Suspended"}
    cloud.call("s3", "put_bucket_versioning", Bucket=SOURCE, VersioningConfiguration=suspended)


def make_tags_mutable(cloud: Cloud) -> None:
    cloud.call("ecr", "put_image_tag_mutability", repositoryName=FUNCTIONS, imageTagMutability="MUTABLE")


def delete_lifecycle_policy(cloud: Cloud) -> None:
    cloud.call("ecr", "delete_lifecycle_policy", repositoryName=CACHE)


def widen_permissions(cloud: Cloud) -> None:
    anything = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}
    document = json.dumps(anything)
    cloud.call("iam", "put_role_policy", RoleName=ROLES[2], PolicyName="rights", PolicyDocument=document)


def widen_trust_policy(cloud: Cloud) -> None:
    anybody = {"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}
    document = json.dumps({"Version": "2012-10-17", "Statement": [anybody]})
    cloud.call("iam", "update_assume_role_policy", RoleName=ROLES[0], PolicyDocument=document)


def test_drift_is_detected_and_repaired(cloud: Cloud) -> None:
    drifts = [
        delete_public_access_block,
        delete_bucket_policy,
        suspend_versions,
        make_tags_mutable,
        delete_lifecycle_policy,
        widen_permissions,
        widen_trust_policy,
    ]
    cloud.up(environment_program())
    for drift in drifts:
        drift(cloud)

    detected = changes(cloud.refresh())
    repaired = changes(cloud.up(environment_program()))
    settled = changes(cloud.up(environment_program()))

    # Three resources were deleted and four were modified.
    assert detected == {"delete": 3, "update": 4}
    assert repaired == {"create": 3, "update": 4}
    assert settled == {}


def test_destroy_requires_disabling_protection(cloud: Cloud) -> None:
    cloud.up(environment_program())
    with pytest.raises(EngineError, match="protect"):
        cloud.destroy()
    assert {SOURCE, STATE} <= set(account_resources(cloud))

    # Without a preview, the refusal comes after the stack has released its OIDC provider.
    (provider,) = cloud.call("iam", "list_open_id_connect_providers")["OpenIDConnectProviderList"]
    cloud.up(environment_program(storageProtect="false"))
    assert_roles_trust_oidc_provider(cloud)
    cloud.destroy()

    assert cloud.call("iam", "list_open_id_connect_providers")["OpenIDConnectProviderList"] == [provider]
    assert account_resources(cloud) == []


def test_up_after_destroy_reuses_the_oidc_provider_unchanged(cloud: Cloud) -> None:
    program = environment_program(storageProtect="false")
    cloud.up(program)
    cloud.destroy()
    (provider,) = cloud.call("iam", "list_open_id_connect_providers")["OpenIDConnectProviderList"]
    identity = {"OpenIDConnectProviderArn": provider["Arn"]}
    tags = [{"Key": "owner", "Value": "cluster"}]
    cloud.call("iam", "tag_open_id_connect_provider", Tags=tags, **identity)

    cloud.up(program)

    assert_roles_trust_oidc_provider(cloud)
    assert changes(cloud.up(program)) == {}
    cloud.destroy()
    assert cloud.call("iam", "list_open_id_connect_provider_tags", **identity)["Tags"] == tags


@pytest.mark.parametrize(("environment", "emptied"), [("dev", True), ("prd", False)])
def test_destroy_empties_buckets_only_in_dev(cloud: Cloud, environment: str, emptied: bool) -> None:
    bucket = naming.context_bucket(environment)
    cloud.up(environment_program(environment, storageProtect="false"))
    # The emulated AWS treats every request as non-TLS, which the policy denies.
    cloud.call("s3", "delete_bucket_policy", Bucket=bucket)
    cloud.call("s3", "put_object", Bucket=bucket, Key="build-context/p/t/h/context.tar.gz", Body=b"x")

    if emptied:
        cloud.destroy()
        assert account_resources(cloud) == []
        return
    with pytest.raises(EngineError, match="forceDestroy"):
        cloud.destroy()
    assert bucket in account_resources(cloud)


def test_creates_and_removes_pull_through_cache(cloud: Cloud) -> None:
    cloud.up(environment_program(registryUpstream="public.ecr.aws"))

    rules = cloud.call(
        "ecr", "describe_pull_through_cache_rules", ecrRepositoryPrefixes=["knative-lambda-base-prd"]
    )
    assert [rule["upstreamRegistryUrl"] for rule in rules["pullThroughCacheRules"]] == ["public.ecr.aws"]
    cloud.up(environment_program())
    with pytest.raises(ClientError, match="PullThroughCacheRuleNotFound"):
        cloud.call(
            "ecr", "describe_pull_through_cache_rules", ecrRepositoryPrefixes=["knative-lambda-base-prd"]
        )


def test_another_account_is_not_touched(cloud: Cloud) -> None:
    """The stack files set `allowedAccountIds`, so another account's credentials change nothing."""
    with pytest.raises(EngineError, match="allowedAccountIds"):
        cloud.up(environment_program(), aws_allowedAccountIds='["210987654321"]')

    assert account_resources(cloud) == []
