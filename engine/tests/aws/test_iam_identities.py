"""IAM users with their access keys."""

import json

import pulumi
import pytest

from engine.aws.iam_identities import smtp_password
from engine.tests.aws.catalogue import READ
from engine.tests.aws.cloud import STACK, Cloud, Resource


def test_access_key_secret_is_encrypted_and_survives_refresh(cloud: Cloud) -> None:
    def program() -> None:
        user = Resource("aws:iam/user:User", "storage", {})
        key = Resource("aws:iam/accessKey:AccessKey", "it", {"user": user.id}, outputs=("secret",))
        pulumi.export("secret", key["secret"])

    result = cloud.up(program)
    cloud.refresh()

    assert result.secret_names == {"secret"}
    assert len(result.outputs["secret"]) > 20
    assert result.outputs["secret"] not in json.dumps(cloud.engine.export(STACK))
    assert cloud.up(program).outputs == result.outputs


def test_smtp_password_has_documented_format() -> None:
    # Version byte 4, then 32 bytes: the algorithm of the SES documentation, checked by its shape and salt.
    password = smtp_password("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "eu-west-1")

    assert len(password) == 44
    assert password.startswith("B")
    assert password != smtp_password("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "us-east-1")


@pytest.mark.long
def test_force_destroys_user_with_keys_and_groups(cloud: Cloud) -> None:
    cloud.up(lambda: Resource("aws:iam/user:User", "it", {"name": "it", "forceDestroy": True}))
    cloud.call("iam", "create_access_key", UserName="it")
    cloud.call("iam", "create_group", GroupName="all")
    cloud.call("iam", "add_user_to_group", GroupName="all", UserName="it")
    cloud.call("iam", "put_user_policy", UserName="it", PolicyName="theirs", PolicyDocument=READ)

    cloud.destroy()

    assert cloud.call("iam", "list_users")["Users"] == []
