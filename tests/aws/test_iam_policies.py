"""Evaluates the requests that the platform really sends against the declared policies, with iam-simulate."""

import asyncio
import contextlib
import io
import json
import os
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path
from unittest import mock

import pytest
from moto.ecr.models import ecr_backends

from automation.adapters import ecr
from components import naming
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.manifests.registry_proxy import ProxyRules
from components.settings.storage import StorageSettings
from kn_common.ports import reserve_port
from kn_common.variables import to_variables
from local.api_tokens import tokens_file
from local.emulator.addresses import ACCESS_KEY, SECRET_KEY
from local.emulator.ports import Ports
from local.processes import Session
from service.registry_proxy.__main__ import connect
from service.registry_proxy.access import BuildAccess
from tests.automation.environments import settings
from tests.aws.recorders import REPOSITORY, S3, record_ecr, record_s3
from tests.components.examples import ACCOUNT, ECR, PROVIDER
from tests.components.pulumi_mocks import ROOT, environment
from tests.support import emulated_aws, image_registry
from tests.support.on_the_path import needs

pytestmark = [pytest.mark.long, pytest.mark.downloads, needs("node", "npm")]

SOURCE, CONTEXT, STATE = (
    naming.source_bucket("local"),
    naming.context_bucket("local"),
    naming.state_bucket("local"),
)
FUNCTIONS, CACHE = naming.functions_repository("prd"), naming.cache_repository("prd")
HANDLER = "def handler(data):\n    print('called')\n    return {'Status': 'SUCCEEDED', 'Result': '1'}\n"
"""Its response also completes a durable run."""
COMMANDS = """
    deploy {app} --yes
    invoke app {{}}
    secret set app KEY
    deploy {app} --secret KEY --yes
    rollback app 1 --yes
    deploy {app} --stage pr-1 --ttl 1h --yes
    deploy {app}-flow --yes
    invoke app-flow {{}}
    runs ls --all
    logs app
    build ls
    tenants --since 1d
    stage delete pr-1 --yes
    delete app --yes
    tenant delete acme --yes
"""


@pytest.fixture(autouse=True)
def local_credentials(monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ACCESS_KEY)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture(scope="module")
def evaluator(tmp_path_factory):
    folder = shutil.copytree(Path(__file__).parent, tmp_path_factory.mktemp("iam") / "evaluator")
    subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit"], cwd=folder, check=True)
    return folder / "evaluate.mjs"


def list_denied(evaluator, actor, permissions, *, isolation=True):
    """Return the permissions that the role's policy and the bucket policies of a `prd` stack deny."""
    buckets = {"storageSourceBucket": SOURCE, "storageContextBucket": CONTEXT, "storageStateBucket": STATE}
    declared = environment(
        "prd", awsOidcProviderArn=PROVIDER, tenantIsolation=json.dumps(isolation), **buckets
    )
    role_policy = json.loads(declared[f"roles-{actor}-policy"]["policy"])
    # AWS accepts a number as the value of a condition, but the evaluator requires a string.
    bucket_policies = {
        S3 + item["bucket"]: json.loads(item["policy"], parse_float=str)
        for item in declared.of_kind("BucketPolicy").values()
    }
    simulations = [
        {
            "identityPolicies": [{"name": actor, "policy": role_policy}],
            "serviceControlPolicies": [],
            "resourceControlPolicies": [],
            **({"resourcePolicy": bucket_policies[arn.partition("/")[0]]} if arn.startswith(S3) else {}),
            "request": {
                "principal": f"arn:aws:iam::{ACCOUNT}:role/{actor}",
                "action": action,
                "resource": {"accountId": ACCOUNT, "resource": arn},
                "contextVariables": {"aws:SecureTransport": "true", "s3:TlsVersion": "1.3"},
            },
        }
        for action, arn in permissions
    ]
    verdicts = subprocess.check_output(
        ["node", evaluator], input=json.dumps(simulations), text=True
    ).splitlines()
    assert set(verdicts) <= {"Allowed", "ImplicitlyDenied", "ExplicitlyDenied"}
    return {
        permission for permission, verdict in zip(permissions, verdicts, strict=True) if verdict != "Allowed"
    }


def run_commands(session, folder):
    (app := folder / "app").mkdir()
    (app / "handler.py").write_text(HANDLER)
    flow = shutil.copytree(app, folder / "app-flow")
    (flow / "function.yaml").write_text("spec: {durable: {}}\n")
    variables = {
        "KN_LAMBDA_SERVER": session.addresses.service,
        "KN_LAMBDA_TOKEN": tokens_file(session.addresses).read_text().strip(),
        "KN_LAMBDA_TENANT": "acme",
        "XDG_CONFIG_HOME": str(folder),
    }
    for line in COMMANDS.strip().splitlines():
        command = [sys.executable, "-m", "kn_lambda", *(word.format(app=app) for word in line.split())]
        subprocess.run(command, input=b"secret-value", env=os.environ | variables, cwd=ROOT, check=True)


async def test_roles_allow_the_storage_requests_of_a_running_platform(evaluator, tmp_path):
    (tmp_path / "data/buckets" / STATE).mkdir(parents=True)
    with reserve_port() as port, record_s3(f"http://127.0.0.1:{port}") as (url, permissions):
        backend = f"s3://{STATE}?region=us-west-2&endpoint={url}&s3ForcePathStyle=true"
        variables = {
            **to_variables(ControlPlaneVariables, backend_url=backend),
            **to_variables(StorageSettings, endpoint=url),
            **{
                name: os.environ[name]
                for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED")
            },
        }
        session = Session(
            data=tmp_path / "data",
            cache=tmp_path / "cache",
            ports=Ports(storage=port),
            service_environment=variables,
        )
        try:
            await session.start()
            await asyncio.to_thread(run_commands, session, tmp_path)
        finally:
            await session.stop()

    written = {arn.split("/")[1] for action, arn in permissions if action == "s3:PutObject"}
    assert written >= {".pulumi", "build-context", "builds", "code", "durable", "names", "provenance"}
    contexts = {
        (action, arn)
        for action, arn in permissions
        if action == "s3:GetObject" and naming.is_context_key(arn)
    }
    assert contexts
    for actor, needed in (("service", permissions), ("build", contexts)):
        assert await asyncio.to_thread(list_denied, evaluator, actor, needed) == set()


@pytest.fixture
def registry(monkeypatch):
    with emulated_aws.running() as address, image_registry.serving() as registry:
        monkeypatch.setenv("AWS_ENDPOINT_URL_ECR", address)
        with mock.patch.dict(
            ecr_backends[ACCOUNT]["us-west-2"].repositories, clear=True
        ):  # shared by all servers
            yield registry


def test_role_allows_the_registry_requests_of_the_control_plane(evaluator, registry):
    image, digest = f"{ECR}/{FUNCTIONS}:tag", registry.add([], {"config": {"Cmd": ["serve"]}}, "tag")
    adapter = ecr.create(settings(registry=ECR, repository=FUNCTIONS, cache_repository=CACHE))
    with record_ecr(registry) as permissions, contextlib.closing(adapter):
        adapter.ensure_repositories()
        adapter.is_tag_taken(image)
        adapter.find(f"{ECR}/acme/shop:v1")
        assert adapter.read_config(f"{image}@{digest}").command == ("serve",)
        assert (adapter.list_tags(), list(adapter.delete_images([digest]))) == ({}, [digest])
    assert {
        ("ecr:BatchDeleteImage", REPOSITORY + FUNCTIONS),
        ("ecr:DescribeImages", f"{REPOSITORY}acme/shop"),
        ("ecr:PutLifecyclePolicy", REPOSITORY + CACHE),
    } < permissions
    assert list_denied(evaluator, "service", permissions) == set()


def test_role_allows_the_registry_requests_of_a_build(evaluator, registry, tmp_path):
    registry.add([], {}, "1")
    manifest, config = registry.manifests["1"], image_registry.digest_of(b"{}")
    rules = ProxyRules(
        image=f"{ECR}/{FUNCTIONS}:tag",
        cache_repository=f"{ECR}/{CACHE}",
        cache_tag_prefix="acme-",
        private_bases=(f"{ECR}/acme",),
    )
    with record_ecr(registry) as permissions:
        access = BuildAccess(rules, partial(connect, rules, {}), tmp_path / "result")
        access.read_manifest("registry-0/acme/base", "1")
        assert b"".join(access.read_blob("registry-0/acme/base", config)) == b"{}"
        for name in ("cache", "image"):
            registry.blobs.clear()
            access.write_blob(name, config, 2, io.BytesIO(b"{}"))
            access.write_manifest(name, "tag", manifest, image_registry.MANIFEST)
        access.read_manifest("cache", "tag")
    assert {("ecr:UploadLayerPart", REPOSITORY + FUNCTIONS), ("ecr:GetAuthorizationToken", "*")} < permissions
    assert list_denied(evaluator, "build", permissions) == set()
    without_isolation = list_denied(evaluator, "build", permissions, isolation=False)
    assert {arn for _, arn in without_isolation} == {f"{REPOSITORY}acme/base"}


FORBIDDEN = {
    "service": {
        ("s3:PutObject", f"{S3}{SOURCE}/global/parser/p/parser.py"),
        ("s3:DeleteObject", f"{S3}{SOURCE}/global/parser/app"),
        ("ecr:BatchGetImage", f"{REPOSITORY}acme/shop"),
        ("ecr:BatchDeleteImage", f"{REPOSITORY}acme/shop"),
        ("ecr:BatchDeleteImage", REPOSITORY + naming.service_repository("prd")),
    },
    "build": {
        ("ecr:BatchDeleteImage", REPOSITORY + FUNCTIONS),
        ("s3:GetObject", f"{S3}{STATE}/code/fn-acme-app"),
        ("s3:ListBucket", S3 + CONTEXT),
        ("ecr:PutImage", REPOSITORY + naming.service_repository("prd")),
    },
}


@pytest.mark.parametrize("actor", FORBIDDEN)
def test_role_denies_other_requests(evaluator, actor):
    assert list_denied(evaluator, actor, FORBIDDEN[actor]) == FORBIDDEN[actor]
