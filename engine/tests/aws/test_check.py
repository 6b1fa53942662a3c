"""Input validation and defaults."""

import string
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engine.aws import AwsProviders
from engine.provider import CheckResult
from engine.tests.aws.catalogue import TRUST
from engine.values.model import UNKNOWN, Secret

BUCKET = "aws:s3/bucket:Bucket"
ROLE = "aws:iam/role:Role"
VERSIONING = "aws:s3/bucketVersioning:BucketVersioning"
LIFECYCLE = "aws:s3/bucketLifecycleConfiguration:BucketLifecycleConfiguration"
QUEUE = "aws:sqs/queue:Queue"


def check(
    token: str,
    news: dict[str, Any],
    olds: Any = None,
    name: str = "source",
    seed: bytes = bytes(32),
    **config: Any,
) -> CheckResult:
    provider = AwsProviders()()
    provider.configure(config)
    urn = f"urn:pulumi:dev::proj::{token}::{name}"
    return provider.check(urn=urn, olds=olds or {}, news=news, random_seed=seed)


def reasons(*arguments: Any, **named: Any) -> list[str]:
    return [failure.reason for failure in check(*arguments, **named).failures]


def test_bucket_gets_generated_name_and_defaults() -> None:
    inputs = check(BUCKET, {}, name="Source").inputs

    assert inputs["bucket"].startswith("source-")
    assert len(inputs["bucket"]) == len("source-") + 7
    assert inputs["forceDestroy"] is False
    assert inputs["__defaults"] == ["bucket", "forceDestroy"]


def test_only_generated_names_are_reused() -> None:
    generated = check(BUCKET, {}).inputs
    explicit = check(BUCKET, {"bucket": "mine"}).inputs

    assert check(BUCKET, {}, generated, seed=b"x" * 32).inputs == generated
    assert check(BUCKET, {}, explicit).inputs["bucket"].startswith("source-")


def test_generated_names_follow_aws_formats() -> None:
    assert check(QUEUE, {"fifoQueue": True}).inputs["name"].endswith(".fifo")
    assert check("aws:kms/alias:Alias", {"targetKeyId": "x"}).inputs["name"].startswith("alias/source-")
    assert check("aws:s3/bucketObject:BucketObject", {"bucket": "b"}).inputs["key"] == "source"


@pytest.mark.parametrize(
    ("token", "news", "reason"),
    [
        pytest.param(VERSIONING, {"bucket": "b"}, "versioningConfiguration is required", id="missing"),
        pytest.param(
            VERSIONING,
            {"bucket": "b", "versioningConfiguration": {}},
            "versioningConfiguration.status is required",
            id="missing inside",
        ),
        pytest.param(BUCKET, {"forceDestory": True}, "did you mean forceDestroy?", id="misspelt"),
        pytest.param(BUCKET, {"zzz": 1}, "allowed properties: bucket, forceDestroy", id="unknown"),
        pytest.param(BUCKET, {"arn": "x"}, "arn is set by AWS", id="output"),
        pytest.param(BUCKET, {"forceDestroy": "yes"}, "forceDestroy must be true or false", id="type"),
        pytest.param(BUCKET, {"tags": {"a": 1}}, 'tags["a"] must be a string', id="type in a map"),
        pytest.param(
            BUCKET, {"versioning": {}}, "use aws:s3/bucketVersioning", id="setting of another resource"
        ),
        pytest.param(BUCKET, {"bucket": "b" * 64}, "at most 63 are allowed", id="long"),
        pytest.param(
            ROLE, {"assumeRolePolicy": "{"}, "assumeRolePolicy must be a JSON document", id="no JSON"
        ),
        pytest.param(
            LIFECYCLE,
            {"bucket": "b", "rules": [{"id": "a", "status": "on"}]},
            "rules[0].status is 'on'; allowed values: Enabled, Disabled",
            id="choice",
        ),
        pytest.param(
            "aws:secretsmanager/secretVersion:SecretVersion",
            {"secretId": "x", "secretString": "a", "secretBinary": "b"},
            "secretString and secretBinary are mutually exclusive",
            id="exclusive",
        ),
        pytest.param("aws:s3/bukcet:Bucket", {}, "did you mean aws:s3/bucket:Bucket?", id="misspelt type"),
        pytest.param("aws:ec2/vpc:Vpc", {}, "run the stack with Pulumi's own engine", id="other type"),
    ],
)
def test_rejects_invalid_inputs(token: str, news: dict[str, Any], reason: str) -> None:
    assert any(reason in message for message in reasons(token, news)), reasons(token, news)


def test_reports_all_errors_without_secrets() -> None:
    messages = reasons(
        VERSIONING, {"bukcet": "b", "versioningConfiguration": Secret({"status": "s3cr3t" * 2, "x": "y"})}
    )

    assert len(messages) == 4
    assert not any(word == "y" for text in messages for word in text.split())


def test_unknown_values_pass() -> None:
    news = {"bucket": UNKNOWN, "versioningConfiguration": {"status": UNKNOWN}}

    assert check(VERSIONING, news).failures == ()


def test_accepts_policy_object_and_ignores_nulls() -> None:
    result = check(ROLE, {"assumeRolePolicy": {"Version": "2012-10-17", "Statement": []}, "path": None})

    assert result.inputs["assumeRolePolicy"] == '{"Version":"2012-10-17","Statement":[]}'
    assert result.inputs["path"] == "/"


def test_resource_tags_override_default_tags() -> None:
    tags = '{"tags": {"team": "lambda", "stage": "dev"}}'

    assert check(BUCKET, {"tags": {"stage": "prd"}}, defaultTags=tags).inputs["tags"] == {
        "team": "lambda",
        "stage": "prd",
    }
    assert check(BUCKET, {}, defaultTags=tags).inputs["tags"] == {"team": "lambda", "stage": "dev"}
    assert "tags" not in check(VERSIONING, {"bucket": "b"}, defaultTags=tags).inputs


names = st.text(string.ascii_letters + string.digits + "-", min_size=1, max_size=40)


@settings(deadline=None)
@given(name=names, seed=st.binary(min_size=32, max_size=32))
def test_check_is_deterministic_and_idempotent(name: str, seed: bytes) -> None:
    first = check(ROLE, {"assumeRolePolicy": TRUST}, name=name, seed=seed).inputs

    assert check(ROLE, {"assumeRolePolicy": TRUST}, name=name, seed=seed).inputs == first
    assert check(ROLE, {"assumeRolePolicy": TRUST}, first, name=name).inputs == first
    assert first["name"].startswith(f"{name}-")
