"""Provider configuration: validation and its effect on resources."""

import json
import subprocess
import sys
from typing import Any

import pytest

from engine.aws import AwsProviders
from engine.aws.config import settings_of
from engine.aws.provider import CREATION_TAG
from engine.tests.aws.cloud import REGION, Cloud, Resource
from engine.values.model import Secret

URN = "urn:pulumi:dev::proj::pulumi:providers:aws::default"


def failures(news: dict[str, Any]) -> list[str]:
    return [failure.reason for failure in AwsProviders()().check_config(URN, {}, news).failures]


def test_configuring_provider_does_not_import_boto3() -> None:
    code = (
        "import sys, engine.aws\n"
        "provider = engine.aws.AwsProviders()()\n"
        "provider.check_config('u', {}, {'region': 'eu-west-1'})\n"
        "provider.configure({'region': 'eu-west-1'})\n"
        "urn = 'urn:pulumi:dev::proj::aws:s3/bucket:Bucket::a'\n"
        "provider.check(urn=urn, olds={}, news={}, random_seed=bytes(32))\n"
        "sys.exit(any(name in sys.modules for name in ('boto3', 'botocore')))"
    )

    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


@pytest.mark.parametrize(
    ("news", "reason"),
    [
        pytest.param({"regoin": "x"}, "did you mean region?", id="misspelt"),
        pytest.param({"zzz": "x"}, "supported settings:", id="unknown"),
        pytest.param(
            {"httpProxy": "x"}, "aws:httpProxy is not supported by the standalone engine", id="unsupported"
        ),
        pytest.param({"insecure": "maybe"}, "it must be true or false", id="flag"),
        pytest.param({"maxRetries": "-1"}, "non-negative integer", id="number"),
        pytest.param(
            {"endpoints": '[{"lambda": "http://x"}]'}, "aws:endpoints contains lambda", id="service"
        ),
        pytest.param({"endpoints": '{"s3": "http://x"}'}, "a JSON list of objects", id="endpoints"),
        pytest.param({"assumeRoles": '[{"sessionName": "x"}]'}, "must specify a role", id="role"),
        pytest.param({"allowedAccountIds": "1"}, "must be a JSON list", id="list"),
        pytest.param({"defaultTags": "x"}, "must be a JSON object", id="object"),
    ],
)
def test_rejects_invalid_configuration(news: dict[str, Any], reason: str) -> None:
    reasons = failures(news)

    assert len(reasons) == 1
    assert reason in reasons[0]


def test_accepts_string_and_typed_values() -> None:
    typed = {
        "s3UsePathStyle": True,
        "maxRetries": 3,
        "defaultTags": {"tags": {"a": "b"}},
        "endpoints": [{"s3": "http://x", "s3api": ""}],
        "allowedAccountIds": ["012345678901"],
        "assumeRoles": [{"roleArn": "arn:x", "duration": "15m", "externalId": "e"}],
    }
    texts = {name: json.dumps(value) for name, value in typed.items()}

    assert failures(typed) == failures(texts) == []
    assert settings_of(typed) == settings_of(texts)
    assert settings_of(typed).roles[0].duration == 900
    assert settings_of(typed).endpoint("s3") == "http://x"


def test_credentials_are_secret_and_hidden_from_repr() -> None:
    inputs = AwsProviders()().check_config(URN, {}, {"secretKey": "hush", "region": REGION}).inputs

    assert inputs["secretKey"] == Secret("hush")
    assert "hush" not in repr(settings_of(inputs))


def test_config_change_replaces_no_resources() -> None:
    diff = AwsProviders()().diff_config(URN, {"region": "a", "token": "1"}, {"region": "b", "token": "1"})

    assert diff.changes
    assert diff.diffs == ("region",)
    assert diff.replaces == ()


def test_ignored_tags_are_not_recorded_or_removed(cloud: Cloud) -> None:
    def program() -> None:
        Resource("aws:s3/bucket:Bucket", "it", {"bucket": "shared", "tags": tags})

    ignored = {"aws_ignoreTags": json.dumps({"keyPrefixes": ["cost:"]})}
    tags = {"team": "lambda"}
    cloud.up(program, **ignored)
    external_tags = [{"Key": "cost:center", "Value": "7"}, {"Key": "team", "Value": "lambda"}]
    cloud.call("s3", "put_bucket_tagging", Bucket="shared", Tagging={"TagSet": external_tags})

    cloud.refresh()
    assert cloud.up(program, **ignored).changes == {"same": 2}
    tags = {"team": "platform"}
    cloud.up(program, **ignored)

    actual_tags = cloud.call("s3", "get_bucket_tagging", Bucket="shared")["TagSet"]
    assert {tag["Key"]: tag["Value"] for tag in actual_tags} == {"cost:center": "7", "team": "platform"}


def test_changing_default_tags_updates_resources(cloud: Cloud) -> None:
    def program() -> None:
        Resource("aws:iam/user:User", "it", {"name": "it", "tags": {"own": "1"}})

    cloud.up(program, aws_defaultTags='{"tags": {"stage": "dev"}}')
    changed = cloud.up(program, aws_defaultTags='{"tags": {"stage": "prd"}}')

    assert changed.changes["update"] == 1
    assert cloud.state("it")["outputs"]["tagsAll"] == {"own": "1", "stage": "prd"}
    tags = cloud.call("iam", "list_user_tags", UserName="it")["Tags"]
    declared = {tag["Key"]: tag["Value"] for tag in tags if tag["Key"] != CREATION_TAG}
    assert declared == {"own": "1", "stage": "prd"}
