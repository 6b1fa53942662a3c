"""Checks the S3 permissions of an environment's roles with moto's authorizer."""

import io
from collections.abc import Callable
from typing import Any

import boto3
import moto.settings
import pytest
from botocore.exceptions import ClientError
from moto.core.authorization import ActionAuthenticatorMixin

from automation.adapters.s3 import S3Store
from automation.ports import ObjectLocation
from automation.settings import AutomationSettings
from components import naming
from components.settings.storage import StorageSettings
from engine.tests.aws.cloud import REGION, Cloud
from engine.tests.aws.environments import environment_program
from kn_common.state_storage.backend import open_backend

pytestmark = pytest.mark.long

CODE, CONTEXTS, STATES = (
    naming.source_bucket("prd"),
    naming.context_bucket("prd"),
    naming.state_bucket("prd"),
)
CODE_KEY, STATE_KEY = "global/parser/p1/parser.py", "state.json"
CONTEXT_KEY = "build-context/p1/t1/h/context.tar.gz"
SERVICE, BUILD = "knative-lambda-builder-prd", "knative-lambda-kaniko-prd"

CredentialsLookup = Callable[[str], dict[str, str]]


@pytest.fixture
def as_role(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> CredentialsLookup:
    """Deploys the environment, enables authorization and returns a lookup of role credentials.

    Each bucket contains one file.
    """
    cloud.up(environment_program())
    for bucket, key in ((CODE, CODE_KEY), (CONTEXTS, CONTEXT_KEY), (STATES, STATE_KEY)):
        # The emulated AWS ignores conditions, so the TLS policy would deny everything.
        cloud.call("s3", "delete_bucket_policy", Bucket=bucket)
        cloud.call("s3", "put_object", Bucket=bucket, Key=key, Body=b"x")
    credentials = {name: _credentials(cloud, name) for name in (SERVICE, BUILD)}
    monkeypatch.setattr(ActionAuthenticatorMixin, "request_count", 0)
    monkeypatch.setattr(moto.settings, "INITIAL_NO_AUTH_ACTION_COUNT", 0)
    return credentials.__getitem__


def _credentials(cloud: Cloud, role: str) -> dict[str, str]:
    """Returns the credentials that a pod with this role gets, as environment variables."""
    arn = cloud.call("iam", "get_role", RoleName=role)["Role"]["Arn"]
    credentials = cloud.call(
        "sts",
        "assume_role_with_web_identity",
        RoleArn=arn,
        RoleSessionName="pod",
        WebIdentityToken="token",
    )["Credentials"]
    return {
        "AWS_ACCESS_KEY_ID": credentials["AccessKeyId"],
        "AWS_SECRET_ACCESS_KEY": credentials["SecretAccessKey"],
        "AWS_SESSION_TOKEN": credentials["SessionToken"],
    }


def _allowed(cloud: Cloud, credentials: dict[str, str], operation: str, bucket: str, key: str) -> bool:
    client: Any = boto3.client(
        "s3",
        region_name=REGION,
        endpoint_url=cloud.address,
        **{name.lower(): value for name, value in credentials.items()},
    )
    parameters = {"Bucket": bucket, **({"Key": key} if key else {})}
    try:
        getattr(client, operation)(**parameters)
    except ClientError as error:
        return error.response["Error"]["Code"] != "AccessDenied"
    return True


PERMISSIONS = [
    *((SERVICE, "list_objects_v2", bucket, "", True) for bucket in (CODE, CONTEXTS, STATES)),
    (SERVICE, "get_object", CODE, CODE_KEY, True),
    (SERVICE, "put_object", CODE, CODE_KEY, False),
    (SERVICE, "delete_object", CODE, CODE_KEY, False),
    (SERVICE, "put_object", CONTEXTS, CONTEXT_KEY, True),
    (SERVICE, "delete_object", CONTEXTS, CONTEXT_KEY, True),
    (SERVICE, "get_object", CONTEXTS, CONTEXT_KEY, True),
    (SERVICE, "put_object", CONTEXTS, "elsewhere", False),
    (SERVICE, "get_object", STATES, STATE_KEY, True),
    (SERVICE, "put_object", STATES, STATE_KEY, True),
    (SERVICE, "delete_object", STATES, STATE_KEY, True),
    (SERVICE, "delete_bucket", CONTEXTS, "", False),
    (BUILD, "get_object", CONTEXTS, CONTEXT_KEY, True),
    (BUILD, "put_object", CONTEXTS, CONTEXT_KEY, False),
    (BUILD, "delete_object", CONTEXTS, CONTEXT_KEY, False),
    (BUILD, "list_objects_v2", CONTEXTS, "", False),
    (BUILD, "get_object", CODE, CODE_KEY, False),
    (BUILD, "get_object", STATES, STATE_KEY, False),
    (BUILD, "put_object", STATES, STATE_KEY, False),
]


def test_roles_have_least_privilege_on_buckets(cloud: Cloud, as_role: CredentialsLookup) -> None:
    wrong = [
        (role, operation, bucket, key)
        for role, operation, bucket, key, allowed in PERMISSIONS
        if _allowed(cloud, as_role(role), operation, bucket, key) is not allowed
    ]

    assert wrong == []


def test_control_plane_role_suffices_for_storage(
    cloud: Cloud, as_role: CredentialsLookup, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in as_role(SERVICE).items():
        monkeypatch.setenv(name, value)
    settings = AutomationSettings(
        environment="prd",
        backend_url="s3://unused",
        registry="registry.test",
        monitor_image="monitor",
        storage=StorageSettings(region=REGION, endpoint=cloud.address),
    )
    # Omits calls for which moto requires different permissions than AWS: `check` (HeadBucket) and
    # `remove_context` (deletion on the bucket's ARN).
    store = S3Store(settings)
    states = open_backend(f"s3://{STATES}?region={REGION}&endpoint={cloud.address}&s3ForcePathStyle=true")

    assert store.read(ObjectLocation(bucket=CODE, key="global/parser/p1/")) == {"parser.py": b"x"}
    store.put_context(CONTEXT_KEY, io.BytesIO(b"archive"))
    states.write("a/b.json", b"{}")
    states.copy("a/b.json", "a/c.json")
    states.create("a/lock.json", b"{}")
    states.delete("a/lock.json")
    assert states.list("a") == ["b.json", "c.json"]
    assert states.read("a/c.json") == b"{}"
    assert states.modified("a/b.json").keys() == {"a/b.json"}
    store.close()
