"""`env backup` and the storage steps of `env restore`, with a real API server and a real MinIO.

A script replaces `kubectl port-forward`, because no pod runs. tests/knative_install tests the functions.
"""

import contextlib
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import boto3
import pytest

from automation.adapters.kubernetes.token_storage import CONFIG_MAP, DOCUMENT_KEY
from components.manifests import stores
from kn_common.kubernetes_client.kubeconfig import Source, active_context
from kn_lambda.scaffolding.environment_project import write_project
from tests.components.pulumi_mocks import ROOT
from tests.support import minio
from tests.support.waiting import eventually

pytestmark = pytest.mark.cluster

DEPLOYMENT = "/apis/apps/v1/namespaces/own/deployments/knative-lambda-builder"
PROGRAM = f"""
import pulumi
from pulumi_kubernetes.apps.v1 import Deployment
from pulumi_kubernetes.core.v1 import Namespace, Secret

config, labels = pulumi.Config(), {{"app": "control-plane"}}
if config.get("removedKey"):
    raise pulumi.RunError("unknown key removedKey")
pulumi.export("namespace", "own")
namespaces = [Namespace(name, metadata={{"name": name}}) for name in ("own", "own-stores")]
options = pulumi.ResourceOptions(depends_on=namespaces)
metadata = {{"name": "storage", "namespace": "own-stores"}}
Secret("key", options, metadata=metadata, string_data={{"credential": {minio.SECRET!r}}})
Secret("declared", options, metadata={{"name": "declared", "namespace": "own"}})
variables = {{
    "ENVIRONMENT": config.get("environment") or "dev",
    "AWS_REGION": "us-east-1",
    "S3_ENDPOINT": config.get("storageEndpoint") or {stores.storage_url("own-stores")!r},
    "S3_SOURCE_BUCKET": "sources",
    "S3_TMP_BUCKET": "contexts",
    "PULUMI_BACKEND_URL": "s3://states",
}}
container = {{"name": "c", "image": "c", "env": [{{"name": k, "value": v}} for k, v in variables.items()]}}
pod = {{"containers": [container], "terminationGracePeriodSeconds": 0}}
template = {{"metadata": {{"labels": labels}}, "spec": pod}}
pods = config.get_int("pods") or 2
spec = {{"replicas": pods, "selector": {{"matchLabels": labels}}, "template": template}}
Deployment("service", options, metadata={{"name": "knative-lambda-builder", "namespace": "own"}}, spec=spec)
"""


@pytest.fixture
def s3(tmp_path, monkeypatch):
    monkeypatch.setattr(minio, "USER", stores.ACCOUNT)
    keys = {"aws_access_key_id": stores.ACCOUNT, "aws_secret_access_key": minio.SECRET}
    with (
        minio.running(tmp_path, "states", "sources", "contexts") as url,
        contextlib.closing(boto3.client("s3", endpoint_url=url, region_name="us-east-1", **keys)) as client,
    ):
        yield client


@pytest.fixture
def run(empty_cluster, s3, tmp_path):
    """Return a function that runs a module in the project folder of a stack that is not deployed yet."""
    project, kubectl = tmp_path / "platform", tmp_path / "bin" / "kubectl"
    write_project(project)
    (project / "__main__.py").write_text(PROGRAM)
    kubectl.parent.mkdir()
    kubectl.write_text(
        '#!/bin/sh\ncase "$1" in --context=*) shift;; esac\n'
        '[ "$*" = "--namespace=own-stores port-forward service/storage :7070" ] || exit 1\n'
        f'echo "Forwarding from {s3.meta.endpoint_url.removeprefix("http://")} -> 7070"\nexec sleep 600\n'
    )
    kubectl.chmod(0o755)
    env = {"HOME": str(tmp_path), "PYTHONPATH": str(ROOT), "KUBECONFIG": empty_cluster.kubeconfig}
    env |= {"PULUMI_BACKEND_URL": f"file://{tmp_path}", "PULUMI_CONFIG_PASSPHRASE": "test"}
    env["AWS_EC2_METADATA_DISABLED"] = "true"
    env["PATH"] = f"{kubectl.parent}:{os.defpath}"

    def run(line, status=0, **variables):
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        command = [sys.executable, "-m", *line.split()]
        merged = {name: value for name, value in (env | variables).items() if value is not None}
        result = subprocess.run(command, cwd=project, env=merged, text=True, check=False, **streams)
        assert result.returncode == status, result.stdout
        return result.stdout

    run("engine stack init test")
    return run


def read_objects(s3):
    return {
        item["Key"]: s3.get_object(Bucket=bucket, Key=item["Key"])["Body"].read()
        for bucket in ("states", "contexts")
        for item in s3.list_objects_v2(Bucket=bucket).get("Contents", ())
    }


@contextlib.contextmanager
def losing_bucket_when_stopped(s3, server):
    """Delete the empty context bucket while the restore waits for a pod of the control plane to exit."""
    pods = "/api/v1/namespaces/own/pods"
    pod = f"{pods}/{server.call(pods)['items'][0]['metadata']['name']}"

    def set_finalizers(*names):
        server.merge(pod, {"metadata": {"finalizers": names}})

    def lose_bucket():
        eventually(lambda: server.call(pod)["metadata"].get("deletionTimestamp"), seconds=120)
        s3.delete_bucket(Bucket="contexts")
        set_finalizers()

    set_finalizers("test.example/slow-exit")
    with ThreadPoolExecutor(1) as pool:
        lost = pool.submit(lose_bucket)
        yield
    lost.result()
    s3.create_bucket(Bucket="contexts")


def test_backs_up_a_stack_whose_keys_this_release_rejects(run, s3):
    run("engine up --yes")
    s3.put_object(Bucket="states", Key="record", Body=b"old")
    run("engine config set removedKey true")

    assert "Wrote 1 object" in run("kn_lambda env backup b.zip --no-secrets")


def test_restore_needs_consent_and_continues_after_a_failure(run, s3, empty_cluster):
    assert "has no storage in the namespace own-stores" in run("kn_lambda env backup b.zip --no-secrets", 1)
    run("engine up --yes")
    s3.put_object(Bucket="states", Key="record", Body=b"old")
    s3.put_object(Bucket="contexts", Key="log", Body=b"lost")
    assert "Wrote 2 objects" in run("kn_lambda env backup b.zip --no-secrets")
    assert "replace it with --force" in run("kn_lambda env backup b.zip", 2)
    s3.delete_object(Bucket="contexts", Key="log")
    for key in ("record", "later"):
        s3.put_object(Bucket="states", Key=key, Body=b"new")

    assert "1  changed since the backup" in run("kn_lambda env restore --from b.zip --dry-run")
    assert "use --yes" in run("kn_lambda env restore --from b.zip", 2)
    assert "was written without" in run("kn_lambda env restore --from b.zip --include-secrets --yes", 2)
    assert read_objects(s3) == {"record": b"new", "later": b"new"}
    assert empty_cluster.call(DEPLOYMENT)["metadata"]["generation"] == 1

    with losing_bucket_when_stopped(s3, empty_cluster):
        assert "the control plane stays stopped" in run("kn_lambda env restore --from b.zip --yes", 1)
    assert empty_cluster.call(DEPLOYMENT)["spec"]["replicas"] == 0

    run("installer restore --from b.zip --yes")
    assert read_objects(s3) == {"record": b"old", "log": b"lost", "later": b"new"}
    assert empty_cluster.call(DEPLOYMENT)["spec"]["replicas"] == 2
    run("engine up --yes --config pods=3")

    s3.delete_object(Bucket="contexts", Key="log")
    empty_cluster.delete("/api/v1/namespaces/own-stores/secrets/storage")
    assert "environment must be restored first" in run("installer restore --from b.zip --yes")
    assert (read_objects(s3)["log"], empty_cluster.call(DEPLOYMENT)["spec"]["replicas"]) == (b"lost", 3)

    run("engine config set environment stg")
    assert "it has the environment 'dev'" in run("kn_lambda env restore --from b.zip --yes", 2)
    run("engine config set storageEndpoint http://127.0.0.1:1")
    assert "does not run its storage in the cluster" in run("kn_lambda env backup other.zip --no-secrets", 2)


@pytest.mark.parametrize(
    "config", ["", "--config storageEndpoint=http://127.0.0.1:1"], ids=["in-cluster", "s3"]
)
def test_restores_only_missing_secrets_and_only_on_request(run, empty_cluster, config):
    namespace, restore = "/api/v1/namespaces/own", "restore --from b.zip --include-secrets"
    secrets, tokens = f"{namespace}/secrets", f"{namespace}/configmaps/{CONFIG_MAP}"

    def read_values():
        values = {item["metadata"]["name"]: item.get("data") for item in empty_cluster.call(secrets)["items"]}
        return values | {"tokens": empty_cluster.call(tokens)["data"]}

    run(f"engine up --yes {config}")
    old, new = {"key": "b2xk"}, {"key": "bmV3"}
    for name, annotations in {
        "lost": {},
        "rotated": {},
        "tls": {"cert-manager.io/certificate-name": "a"},
    }.items():
        empty_cluster.call(secrets, {"metadata": {"name": name, "annotations": annotations}, "data": old})
    empty_cluster.call(
        f"{namespace}/configmaps", {"metadata": {"name": CONFIG_MAP}, "data": {DOCUMENT_KEY: "{}"}}
    )
    assert "2 Secrets and the API tokens" in run("kn_lambda env backup b.zip")
    empty_cluster.delete(f"{secrets}/tls")
    saved = read_values()
    empty_cluster.delete(f"{secrets}/lost")
    empty_cluster.merge(f"{secrets}/rotated", {"data": new})
    empty_cluster.merge(tokens, {"data": {DOCUMENT_KEY: ""}})
    changed = read_values()

    assert "the Secret lost is to be added" in run(f"kn_lambda env {restore} --dry-run")
    assert "use --yes" in run(f"installer {restore}", 2)
    assert "does not decrypt" in run(f"installer {restore} --yes", 2, PULUMI_CONFIG_PASSPHRASE="wrong")
    assert "--include-secrets" in run("installer restore --from b.zip --yes", 2 if config else 0)
    assert read_values() == changed

    assert "the Secret rotated exists, and is kept" in run(f"installer {restore} --yes")
    assert read_values() == changed | {"lost": old}

    empty_cluster.delete(namespace)
    eventually(lambda: not empty_cluster.exists(namespace), seconds=120)
    assert "environment must be restored first" in run(f"installer {restore} --yes")
    assert read_values() == saved


@pytest.mark.parametrize(
    ("text", "variables"),
    [
        ("secretsprovider: awskms://alias/a\nconfig:\n  kubernetes:kubeconfig: {secure: AAAB}\n", {}),
        (
            "environment: [team/dev]\nconfig:\n  knative-lambda:namespace: own\n",
            {"PULUMI_BACKEND_URL": "https://127.0.0.1:9", "PULUMI_STACK": "acme/test"},
        ),
    ],
    ids=["kms", "esc"],
)
def test_restore_continues_after_pulumi_has_updated_the_stack(
    run, s3, empty_cluster, tmp_path, text, variables
):
    namespace = "/api/v1/namespaces/own"
    context = f"--kube-context {active_context(Source(empty_cluster.kubeconfig))}"
    restore = f"installer restore --from b.zip --include-secrets --yes {context}"
    file = tmp_path / "platform/stacks/Pulumi.test.yaml"
    update = f"engine up --yes --refresh --config-file {file.rename(tmp_path / 'passphrase.yaml')}"
    file.write_text(text)

    def inspect(line, status=0, passphrase="own"):
        own = {"PULUMI_CONFIG_PASSPHRASE": None, "KN_LAMBDA_BACKUP_PASSPHRASE": passphrase}
        return run(line, status, **own, **variables)

    run(update)
    s3.put_object(Bucket="states", Key="record", Body=b"old")
    empty_cluster.call(f"{namespace}/secrets", {"metadata": {"name": "lost"}, "data": {"key": "b2xk"}})
    backup = "kn_lambda env backup b.zip --include-secrets"
    assert "--kube-context NAME" in inspect(backup, 2)
    assert "set KN_LAMBDA_BACKUP_PASSPHRASE" in inspect(f"{backup} {context}", 2, passphrase=None)
    assert "1 object (0.0 MiB), 1 Secret and" in inspect(f"{backup} {context}")

    s3.delete_object(Bucket="states", Key="record")
    empty_cluster.delete(namespace)
    eventually(lambda: not empty_cluster.exists(namespace), seconds=120)
    stack_flag = " --stack acme/test" if variables else ""
    assert f"run `pulumi up --refresh{stack_flag}`, and then repeat" in inspect(restore, 1)
    assert not empty_cluster.exists(namespace)

    run(update)  # stands in for that command
    assert "does not decrypt" in inspect(restore, 2, passphrase="wrong")
    inspect(restore)
    assert empty_cluster.call(f"{namespace}/secrets/lost")["data"] == {"key": "b2xk"}
    assert empty_cluster.call(DEPLOYMENT)["spec"]["replicas"] == 2
    assert (read_objects(s3), file.read_text()) == ({"record": b"old"}, text)

    run(f"kn_lambda context set mine {context} --namespace own")
    assert inspect(f"installer context {context}") == "mine\n"
