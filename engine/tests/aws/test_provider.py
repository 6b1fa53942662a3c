"""Behaviour common to all resources: interrupted changes, accounts, regions and secrets."""

import json
from typing import Any

import pulumi
import pytest
from botocore.exceptions import ReadTimeoutError

from engine import UpdateFailed
from engine.aws.provider import CREATION_TAG
from engine.tests.aws.catalogue import READ, TRUST
from engine.tests.aws.cloud import STACK, Cloud, Resource, bucket, reject_requests
from engine.tests.aws.stubs import client_error

PASSWORD = "correct horse battery"


def test_secret_in_error_is_masked(cloud: Cloud) -> None:
    def quote(parameters: dict[str, str]) -> None:
        raise client_error("ValidationException", message=f"value {parameters['SecretString']} is too short")

    def program() -> None:
        props = {"secretId": "x", "secretString": pulumi.Output.secret(PASSWORD)}
        Resource("aws:secretsmanager/secretVersion:SecretVersion", "it", props)

    cloud.faults["put_secret_value"] = quote

    with pytest.raises(UpdateFailed, match=r"value \[secret\] is too short") as failure:
        cloud.up(program)

    assert PASSWORD not in str(failure.value)


def test_provider_credentials_are_encrypted_in_state(cloud: Cloud) -> None:
    cloud.up(lambda: Resource("aws:iam/user:User", "it", {}))

    assert "secret-of-the-tests" not in json.dumps(cloud.engine.export(STACK))


@pytest.mark.long
def test_next_update_completes_partial_create(cloud: Cloud) -> None:
    program = bucket(tags={"team": "lambda"})
    reject_requests(cloud, "put_bucket_tagging", 1, "AccessDenied")

    with pytest.raises(UpdateFailed, match="put_bucket_tagging"):
        cloud.up(program)
    name = cloud.state("it")["id"]
    finished = cloud.up(program)

    assert finished.changes == {"same": 1, "update": 1}
    assert cloud.state("it")["id"] == name
    assert cloud.call("s3", "get_bucket_tagging", Bucket=name)["TagSet"] == [
        {"Key": "team", "Value": "lambda"}
    ]
    assert cloud.up(program).changes == {"same": 2}


@pytest.mark.long
def test_failed_update_resumes(cloud: Cloud) -> None:
    def program(**props: Any) -> Any:
        return lambda: Resource("aws:iam/role:Role", "it", {"assumeRolePolicy": TRUST, "name": "it", **props})

    changed = {"assumeRolePolicy": TRUST.replace("ec2", "lambda"), "maxSessionDuration": 7200}
    cloud.up(program())
    reject_requests(cloud, "update_role", 1, "ServiceFailure")

    with pytest.raises(UpdateFailed, match="iam:update_role failed with ServiceFailure"):
        cloud.up(program(**changed))
    cloud.up(program(**changed))

    assert cloud.writes == ["update_role"]
    assert cloud.call("iam", "get_role", RoleName="it")["Role"]["MaxSessionDuration"] == 7200


@pytest.mark.long
def test_interrupted_create_is_adopted_by_generated_name(cloud: Cloud) -> None:
    def lose_response(parameters: dict[str, Any]) -> None:
        cloud.faults.clear()
        cloud.call("s3", "create_bucket", **parameters)
        raise ReadTimeoutError(endpoint_url="http://s3")

    cloud.faults["create_bucket"] = lose_response
    with pytest.raises(UpdateFailed, match="no valid response"):
        cloud.up(bucket())
    lost = cloud.call("s3", "list_buckets")["Buckets"][0]["Name"]

    assert cloud.up(bucket()).changes == {"same": 1, "update": 1}

    names = [item["Name"] for item in cloud.call("s3", "list_buckets")["Buckets"]]
    assert names == [cloud.state("it")["id"]] == [lost]


def named_role(tags: dict[str, str]) -> Any:
    return lambda: Resource(
        "aws:iam/role:Role", "it", {"assumeRolePolicy": TRUST, "name": "it", "tags": tags}
    )


def interrupt_create_role(cloud: Cloud, program: Any, *, takes_effect: bool) -> None:
    def lose_response(parameters: dict[str, Any]) -> None:
        if takes_effect:
            cloud.call("iam", "create_role", **parameters)
        raise ReadTimeoutError(endpoint_url="http://iam")

    cloud.faults["create_role"] = lose_response
    with pytest.raises(UpdateFailed):
        cloud.up(program)
    cloud.faults.clear()


@pytest.mark.long
def test_interrupted_create_is_adopted_by_tag(cloud: Cloud) -> None:
    program = named_role({"team": "a"})
    interrupt_create_role(cloud, program, takes_effect=True)

    cloud.up(program)

    assert cloud.writes == []
    assert cloud.state("it")["outputs"]["tags"] == {"team": "a"}
    assert set(cloud.refresh().changes) == set(cloud.preview(program).changes) == {"same"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("declared", "existing"),
    [({}, {}), ({"team": "a"}, {"team": "a"}), ({"team": "a"}, {"team": "a", CREATION_TAG: "another"})],
)
def test_interrupted_create_does_not_adopt_unowned_resource(
    cloud: Cloud, declared: dict[str, str], existing: dict[str, str]
) -> None:
    tags = [{"Key": key, "Value": value} for key, value in existing.items()]
    theirs = cloud.call("iam", "create_role", RoleName="it", AssumeRolePolicyDocument=TRUST, Tags=tags)
    interrupt_create_role(cloud, named_role(declared), takes_effect=False)

    with pytest.raises(UpdateFailed, match="EntityAlreadyExists"):
        cloud.up(named_role(declared))
    cloud.destroy()

    assert cloud.call("iam", "get_role", RoleName="it")["Role"]["RoleId"] == theirs["Role"]["RoleId"]


@pytest.mark.long
def test_rejects_wrong_account_before_writing(cloud: Cloud) -> None:
    with pytest.raises(UpdateFailed, match=r"AWS account 123456789012.*excludes"):
        cloud.up(bucket(), aws_allowedAccountIds='["999999999999"]')

    assert cloud.writes == []
    assert cloud.up(bucket(), aws_allowedAccountIds='["123456789012"]').changes["create"] >= 1


@pytest.mark.long
def test_region_change_replaces_only_regional_resources(cloud: Cloud) -> None:
    def program() -> None:
        Resource("aws:iam/role:Role", "role", {"assumeRolePolicy": TRUST})
        Resource("aws:sqs/queue:Queue", "it", {})

    cloud.up(program)

    moved = cloud.up(program, aws_region="us-east-1")

    assert moved.changes.get("replace") == 1
    assert "eu-west-1" not in cloud.state("it")["outputs"]["arn"]
    assert cloud.client("sqs").list_queues().get("QueueUrls", []) == []


@pytest.mark.long
def test_partially_created_stack_can_be_destroyed(cloud: Cloud) -> None:
    def program() -> None:
        source = Resource("aws:s3/bucket:Bucket", "source", {})
        Resource("aws:s3/bucketPolicy:BucketPolicy", "it", {"bucket": source.id, "policy": READ})

    reject_requests(
        cloud, "put_bucket_policy", 1, "MalformedPolicy", "Action does not apply to any resource(s)"
    )
    with pytest.raises(UpdateFailed, match="MalformedPolicy"):
        cloud.up(program)

    cloud.destroy()

    assert cloud.engine.resources(STACK) == []
    assert cloud.call("s3", "list_buckets")["Buckets"] == []
