"""Secrets Manager values in the stack state."""

import json

import pulumi

from engine.tests.aws.cloud import STACK, Cloud, Resource

PASSWORD = "correct horse battery"


def test_secret_value_stays_encrypted_after_refresh(cloud: Cloud) -> None:
    def program() -> None:
        secret = Resource("aws:secretsmanager/secret:Secret", "broker", {"name": "broker"})
        Resource(
            "aws:secretsmanager/secretVersion:SecretVersion",
            "it",
            {"secretId": secret.id, "secretString": pulumi.Output.secret(PASSWORD)},
        )

    cloud.up(program)
    cloud.refresh()

    assert PASSWORD not in json.dumps(cloud.engine.export(STACK))
    assert cloud.call("secretsmanager", "get_secret_value", SecretId="broker")["SecretString"] == PASSWORD
