"""`python -m doctor` as a whole, and what it reads beside the cluster: the stack and the buckets."""

import dataclasses
import json
import os
import runpy
import shutil
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from doctor import lost_functions, object_storage
from doctor.stack import Stack
from emulator.objectstore import ObjectStore
from engine.cli import terminal
from engine.cli.session import GlobalFlags, Session
from state_storage import s3_contention
from tests.automation.conftest import CODE, World
from tests.automation.storage import over_s3
from tests.emulator.objectstore.conftest import serving
from tests.tinyserver import Answer, TinyServer

ROOT = Path(__file__).parents[2]


@pytest.fixture
def doctor(tmp_path, monkeypatch, capsys):
    """Run the command for somebody who has no stack and no kubeconfig; return its status and output."""

    def run(*words, **variables):
        own = {"HOME": str(tmp_path), "PULUMI_BACKEND_URL": f"file://{tmp_path}"}
        monkeypatch.setattr(os, "environ", own | variables)
        monkeypatch.setattr(sys, "argv", ["doctor", "--cwd", str(ROOT), *words])
        with pytest.raises(SystemExit) as ended:
            runpy.run_module("doctor", run_name="__main__")
        return ended.value.code, capsys.readouterr()

    return run


def test_without_a_stack_or_a_cluster_it_says_how_to_name_one(doctor):
    status, said = doctor()
    assert (status, "--stack" in said.err) == (6, True)

    status, said = doctor("--stack", "dev", "--json")
    (told,) = json.loads(said.out)
    assert (status, told["name"], told["state"]) == (1, "cluster", "missing")
    assert "set kubernetes:kubeconfig" in told["found"]


def test_help_has_the_name_that_was_typed(doctor):
    assert doctor("--help", ENGINE_COMMAND="kn-lambda env")[1].out.startswith("usage: kn-lambda env doctor")


@pytest.mark.cluster
def test_a_real_cluster_is_told_with_what_it_lacks(doctor, real_kubeconfig, crds, tmp_path):
    file = tmp_path / "Pulumi.dev.yaml"
    file.write_text('config:\n knative-lambda:environment: dev\n knative-lambda:awsAccountId: "123456789012"')
    status, said = doctor("--stack", "dev", "--config-file", str(file), "--json", KUBECONFIG=real_kubeconfig)

    told = {one["name"]: one for one in json.loads(said.out)}
    remedies = [one["remedy"] for one in told.values() if one["state"] == "missing"]
    assert (told["Kubernetes"]["state"], told["rights"]["state"]) == ("ok", "ok")
    assert "31 pods request" in told["room"]["found"]
    assert (status, all(remedies)) == (bool(remedies), True)


def test_a_stack_that_does_not_exist_yet_has_objects_and_the_cluster_of_its_file(tmp_path, monkeypatch):
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    file = tmp_path / "Pulumi.local.yaml"
    file.write_text("config:\n  kubernetes:context: mine\n  knative-lambda:environment: local\n")
    talk = terminal.connect(os.environ, color="never", non_interactive=True)
    stack = Stack(Session(ROOT, GlobalFlags(stack="local", config_file=str(file)), os.environ, talk, {}))

    assert stack.cluster().context == "mine"
    assert {"Broker", "Namespace"} <= {one["kind"] for one in stack.manifests()}


def test_the_services_settings_are_known_for_buckets_in_aws(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "environ", {"HOME": str(tmp_path), "PULUMI_BACKEND_URL": f"file://{tmp_path}"})
    file = tmp_path / "Pulumi.dev.yaml"
    file.write_text('config:\n knative-lambda:environment: dev\n knative-lambda:awsAccountId: "123456789012"')
    talk = terminal.connect(os.environ, color="never", non_interactive=True)
    stack = Stack(Session(ROOT, GlobalFlags(stack="dev", config_file=str(file)), os.environ, talk, {}))

    settings = lost_functions.load_settings(stack.manifests())

    assert settings.backend_url.startswith("s3://")
    assert "dev" in settings.context_bucket


def storage(endpoint):
    """Return the findings for a service with this storage, whose keys are in a Secret of the stack."""
    secret = {"kind": "Secret", "metadata": {"name": "keys"}, "data": {"ACCESS_KEY_ID": "bG9jYWw="}}
    secret["data"]["SECRET_ACCESS_KEY"] = "bG9jYWwtc2VjcmV0"
    plain = {"S3_ENDPOINT": endpoint, "S3_TMP_BUCKET": "contexts", "AWS_REGION": "x"}
    env = [{"name": name, "value": value} for name, value in plain.items()]
    places = [{"name": "keys", "key": key} for key in secret["data"]]
    env += [{"name": f"STORAGE_{place['key']}", "valueFrom": {"secretKeyRef": place}} for place in places]
    spec = {"template": {"spec": {"containers": [{"env": env}]}}}
    service = {"kind": "Deployment", "metadata": {"name": "knative-lambda-builder"}, "spec": spec}
    return "".join(
        f"{one.state}: {one.found}"
        for one in object_storage.check_conditional_writes(None, [secret, service])
    )


def test_storage_has_to_let_exactly_one_writer_win(tmp_path, monkeypatch):
    monkeypatch.setattr(s3_contention, "KEYS", 1)  # these storages do the same each time
    (tmp_path / "contexts").mkdir()
    with serving(ObjectStore(tmp_path)) as store, TinyServer() as careless:
        no_body = SimpleNamespace(get=lambda timeout: None)
        careless.handler = lambda request: Answer(headers={"ETag": '"1"'}, stream=no_body)
        assert (
            storage(store.url)
            == f"ok: {store.url} enforces conditional writes: exactly one concurrent writer succeeds"
        )
        assert storage(careless.url) == (
            f"missing: {careless.url} does not enforce conditional creates: "
            "several concurrent writers succeed, or none"
            f"note: {careless.url} does not enforce conditional updates: "
            "several concurrent writers succeed, or none"
        )

    assert not list((tmp_path / "contexts").iterdir())
    assert storage(store.url).startswith("note: cannot test the storage from here: Could not connect")
    assert storage("") == "", "AWS is not tried"


async def test_a_bucket_alone_says_what_comes_back_of_functions(tmp_path, monkeypatch):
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
        place = f"s3://states?endpoint={store.url}&use_path_style=true&region=local"
        here = over_s3(store.url, backend_url=place, context_bucket=world.settings.context_bucket)
        away = dataclasses.replace(here, registry="registry.elsewhere")
        plans = [
            {one["parser_id"]: one["action"] for one in lost_functions.plan_restores(at)}
            for at in (here, away)
        ]

    # Of p2 there is no code, so its old image is the only hope.
    assert plans == [{"p1": "heal", "p2": "heal"}, {"p1": "build", "p2": "heal"}]
