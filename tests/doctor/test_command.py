"""Tests `python -m doctor`, including its stack and bucket checks."""

import dataclasses
import json
import os
import runpy
import shutil
import sys
from pathlib import Path

import pytest

from doctor import lost_functions, object_storage
from doctor.command import adapt_commands
from doctor.finding import Finding, State
from doctor.stack import Stack
from engine.cli import terminal
from engine.cli.session import GlobalFlags, Session
from kn_common.state_storage import s3_conditions
from local.emulator.objectstore import ObjectStore
from tests.automation.conftest import CODE, World
from tests.automation.storage import s3_settings
from tests.cluster.server import USES_DEV_NAMESPACES
from tests.emulator.objectstore.conftest import serving
from tests.support.fake_s3 import FakeS3
from tests.support.servers import serve_in_thread

pytestmark = pytest.mark.usefixtures("fast_keys")

ROOT = Path(__file__).parents[2]


@pytest.fixture
def doctor(tmp_path, monkeypatch, capsys):
    """Runs the command without a stack or kubeconfig, and returns its status and output."""

    def run(*words, **variables):
        defaults = {"HOME": str(tmp_path), "PULUMI_BACKEND_URL": f"file://{tmp_path}"}
        monkeypatch.setattr(os, "environ", defaults | variables)
        monkeypatch.setattr(sys, "argv", ["doctor", "--cwd", str(ROOT), *words])
        with pytest.raises(SystemExit) as exited:
            runpy.run_module("doctor", run_name="__main__")
        return exited.value.code, capsys.readouterr()

    return run


def test_explains_missing_stack_or_cluster(doctor):
    status, output = doctor()
    assert (status, "--stack" in output.err) == (6, True)

    status, output = doctor("--stack", "dev", "--json")
    (finding,) = json.loads(output.out)
    assert (status, finding["name"], finding["state"]) == (1, "cluster", "missing")
    assert "set kubernetes:kubeconfig" in finding["found"]


def test_remedies_get_the_command_name_and_the_selected_stack(monkeypatch):
    monkeypatch.setenv("ENGINE_COMMAND", "kn-lambda env")
    remedy = """python -m engine config set a '{"b": 1, "c": 2}' && python -m engine up; wait"""

    (adapted,) = adapt_commands([Finding("", State.NOTE, "", remedy)], {"cwd": "", "stack": "dev"})

    assert adapted.remedy == (
        """kn-lambda env config set a '{"b": 1, "c": 2}' --stack dev && kn-lambda env up --stack dev; wait"""
    )


def test_help_shows_invoked_command_name(doctor):
    assert doctor("--help", ENGINE_COMMAND="kn-lambda env")[1].out.startswith("usage: kn-lambda env doctor")


@pytest.mark.cluster
@USES_DEV_NAMESPACES
def test_reports_what_real_cluster_lacks(doctor, real_kubeconfig, crds, tmp_path):
    file = tmp_path / "Pulumi.dev.yaml"
    file.write_text('config:\n knative-lambda:environment: dev\n knative-lambda:awsAccountId: "123456789012"')
    status, output = doctor(
        "--stack", "dev", "--config-file", str(file), "--json", KUBECONFIG=real_kubeconfig
    )

    findings = {finding["name"]: finding for finding in json.loads(output.out)}
    remedies = [finding["remedy"] for finding in findings.values() if finding["state"] == "missing"]
    assert (findings["Kubernetes"]["state"], findings["rights"]["state"]) == ("ok", "ok")
    assert "30 pods request" in findings["room"]["found"]
    assert (status, all(remedies)) == (bool(remedies), True)


def test_new_stack_uses_its_config_file(tmp_path, monkeypatch):
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    file = tmp_path / "Pulumi.local.yaml"
    file.write_text("config:\n  kubernetes:context: mine\n  knative-lambda:environment: local\n")
    console = terminal.connect(os.environ, color="never", non_interactive=True)
    stack = Stack(Session(ROOT, GlobalFlags(stack="local", config_file=str(file)), os.environ, console, {}))

    assert stack.cluster().context == "mine"
    assert {"Broker", "Namespace"} <= {manifest["kind"] for manifest in stack.manifests()}


def test_reads_settings_for_aws_buckets(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "environ", {"HOME": str(tmp_path), "PULUMI_BACKEND_URL": f"file://{tmp_path}"})
    file = tmp_path / "Pulumi.dev.yaml"
    file.write_text('config:\n knative-lambda:environment: dev\n knative-lambda:awsAccountId: "123456789012"')
    console = terminal.connect(os.environ, color="never", non_interactive=True)
    stack = Stack(Session(ROOT, GlobalFlags(stack="dev", config_file=str(file)), os.environ, console, {}))

    with lost_functions.open_settings(None, stack.manifests()) as settings:
        assert settings.backend_url.startswith("s3://")
        assert "dev" in settings.context_bucket
    assert "AWS_REGION" not in os.environ


def storage_findings(endpoint):
    """Return the findings for a service with this storage, whose keys are in a Secret of the stack."""
    secret = {"kind": "Secret", "metadata": {"name": "keys"}, "data": {"ACCESS_KEY_ID": "bG9jYWw="}}
    secret["data"]["SECRET_ACCESS_KEY"] = "bG9jYWwtc2VjcmV0"
    plain = {"S3_ENDPOINT": endpoint, "S3_TMP_BUCKET": "contexts", "AWS_REGION": "x"}
    env = [{"name": name, "value": value} for name, value in plain.items()]
    references = [{"name": "keys", "key": key} for key in secret["data"]]
    env += [
        {"name": f"STORAGE_{reference['key']}", "valueFrom": {"secretKeyRef": reference}}
        for reference in references
    ]
    spec = {"template": {"spec": {"containers": [{"env": env}]}}}
    service = {"kind": "Deployment", "metadata": {"name": "knative-lambda-builder"}, "spec": spec}
    return "".join(
        f"{finding.state}: {finding.found}"
        for finding in object_storage.check_conditional_writes(None, [secret, service])
    )


def test_storage_must_enforce_conditional_writes(tmp_path, monkeypatch):
    monkeypatch.setattr(s3_conditions, "ROUNDS", 1)  # these stores are deterministic
    (tmp_path / "contexts").mkdir()
    with serving(ObjectStore(tmp_path)) as store, serve_in_thread(FakeS3("ignores")) as permissive:
        assert (
            storage_findings(store.url)
            == f"ok: {store.url} enforces conditional writes: exactly one concurrent writer succeeds"
        )
        assert storage_findings(permissive.url) == (
            f"missing: the storage at {permissive.url} does not support conditional writes: "
            "it ignores If-Match"
        )

    assert not list((tmp_path / "contexts").iterdir())
    assert storage_findings(store.url).startswith(
        "note: cannot test the storage from here: Could not connect"
    )
    assert storage_findings("") == "", "AWS is not tried"


async def test_plans_function_recovery_from_bucket(tmp_path, monkeypatch):
    world, bucket = World(tmp_path / "state"), tmp_path / "buckets" / "states"
    for name in ("p1", "p2", "deleted"):
        world.function = dataclasses.replace(world.function, parser_id=name)
        world.put(CODE, parser=name)
        await world.deploy()
    await world.send(world.delete())
    await world.automation.close(5)
    shutil.copytree(tmp_path / "state" / ".pulumi", bucket / ".pulumi")
    bucket.with_name(world.settings.context_bucket).mkdir()
    for (_, key), data in world.store.objects.items():
        if key.startswith("code/fn-tp1-p1"):
            (bucket / key).parent.mkdir(parents=True)
            (bucket / key).write_bytes(data)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "local")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "local-secret")

    with serving(ObjectStore(bucket.parent)) as store:
        url = f"s3://states?endpoint={store.url}&use_path_style=true&region=local"
        same_registry = s3_settings(store.url, backend_url=url, context_bucket=world.settings.context_bucket)
        other_registry = dataclasses.replace(same_registry, registry="registry.elsewhere")
        plans = [
            {plan["parser_id"]: plan["action"] for plan in lost_functions.plan_restores(at)}
            for at in (same_registry, other_registry)
        ]

    # p2 has no stored code, so only its old image can restore it.
    assert plans == [{"p1": "heal", "p2": "heal"}, {"p1": "build", "p2": "heal"}]
