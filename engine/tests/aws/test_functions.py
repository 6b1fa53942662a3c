"""The provider's functions, called by a program."""

from typing import Any

import pulumi
import pytest

from engine import UpdateFailed
from engine.tests.aws.cloud import Cloud


def invoke(cloud: Cloud, token: str, args: dict[str, Any]) -> Any:
    def program() -> None:
        pulumi.export("result", pulumi.runtime.invoke_output(token, args))

    return cloud.up(program)


def test_returns_caller_region_and_partition(cloud: Cloud) -> None:
    caller = invoke(cloud, "aws:index/getCallerIdentity:getCallerIdentity", {}).outputs["result"]
    region = invoke(cloud, "aws:index/getRegion:getRegion", {}).outputs["result"]
    china = invoke(cloud, "aws:index/getRegion:getRegion", {"region": "cn-north-1"}).outputs["result"]
    partition = invoke(cloud, "aws:index/getPartition:getPartition", {}).outputs["result"]

    assert caller["accountId"] == "123456789012"
    assert region["region"] == "eu-west-1"
    assert region["endpoint"] == "ec2.eu-west-1.amazonaws.com"
    assert region["description"] == "Europe (Ireland)"
    assert china["endpoint"] == "ec2.cn-north-1.amazonaws.com.cn"
    assert partition["reverseDnsPrefix"] == "com.amazonaws"


def test_registry_credentials_are_secret(cloud: Cloud) -> None:
    result = invoke(cloud, "aws:ecr/getAuthorizationToken:getAuthorizationToken", {})

    assert result.outputs["result"]["userName"] == "AWS"
    assert result.outputs["result"]["password"]
    assert result.secret_names == {"result"}


def test_rejects_unsupported_function(cloud: Cloud) -> None:
    with pytest.raises(UpdateFailed, match="the function aws:ec2/getVpc:getVpc is not supported"):
        invoke(cloud, "aws:ec2/getVpc:getVpc", {})
