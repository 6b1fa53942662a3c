"""An AWS account with an EKS cluster, emulated by moto on loopback."""

import contextlib
import os
import subprocess
import sys

import boto3
import pytest

from tests.components.examples import ROLE
from tests.components.pulumi_mocks import ROOT

REGION, CLUSTER = "eu-west-1", "my-cluster"
_SERVER = """
import sys
from moto.iam.access_control import PermissionResult
from moto.s3.models import FakeBucket
from tests.support.emulated_aws import running
# The buckets' policies deny requests without TLS, and this server has none.
FakeBucket.get_permission = lambda *_: PermissionResult.NEUTRAL
with running() as url:
    print(url, flush=True)
    sys.stdin.read()
"""
"""A process of its own, because all servers of one process share their data."""


def connect(service, region=REGION):
    return boto3.Session(region_name=region).client(service)


def create_cluster(name, region=REGION):
    """Create a cluster, and return the URL of its issuer."""
    created = connect("eks", region).create_cluster(name=name, roleArn=ROLE, resourcesVpcConfig={})
    return created["cluster"]["identity"]["oidc"]["issuer"]


def list_names():
    """Return the names of all buckets, repositories and roles."""
    return {
        *(bucket["Name"] for bucket in connect("s3").list_buckets()["Buckets"]),
        *(item["repositoryName"] for item in connect("ecr").describe_repositories()["repositories"]),
        *(role["RoleName"] for role in connect("iam").list_roles()["Roles"]),
    }


@contextlib.contextmanager
def run_account():
    """Point this process and its children to an empty account. Yield the cluster's OIDC provider."""
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    with (
        subprocess.Popen([sys.executable, "-c", _SERVER], cwd=ROOT, text=True, **streams) as server,
        pytest.MonkeyPatch.context() as patch,
    ):
        url = server.stdout.readline().strip()
        assert url, "moto did not start"
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            patch.delenv(name)
        patch.setenv("AWS_ENDPOINT_URL", url)
        patch.setenv("AWS_ACCESS_KEY_ID", "test")
        patch.setenv("AWS_SECRET_ACCESS_KEY", "test")
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        provider = connect("iam").create_open_id_connect_provider(
            Url=create_cluster(CLUSTER), ThumbprintList=[]
        )
        yield provider["OpenIDConnectProviderArn"]
