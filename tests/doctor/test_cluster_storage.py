"""The doctor and the offline restore plan read the in-cluster storage through a port-forward."""

import base64
import contextlib
import os
from pathlib import Path

import pytest

from automation.adapters.s3 import create_client
from automation.errors import DependencyUnavailable
from components.manifests import stores
from doctor import lost_functions
from doctor.stack import Stack
from engine.cli import terminal
from engine.cli.session import GlobalFlags, Session
from kn_common.kubernetes_client.kubeconfig import Source
from tests.automation.conftest import CODE, World
from tests.doctor.test_checks import cluster
from tests.doctor.test_command import ROOT
from tests.support import minio, salts

SECRET_PATH = "/api/v1/namespaces/knative-lambda-dev-stores/secrets/storage"
CONFIG = {"environment": "dev", "stores": "cluster", "serviceImageBuild": "true"}
KUBECONFIG = "apiVersion: v1\nkind: Config\n"


@pytest.fixture(autouse=True)
def variables(tmp_path, monkeypatch):
    """An environment without credentials, whose PATH starts with the test's folder."""
    monkeypatch.setattr(os, "environ", {"HOME": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}"})


@pytest.fixture(scope="module")
def manifests(tmp_path_factory):
    """The objects of a stack with in-cluster stores. A preview does not know their passwords."""
    home = tmp_path_factory.mktemp("home")
    file = home / "Pulumi.dev.yaml"
    file.write_text("config:\n" + "".join(f' knative-lambda:{key}: "{CONFIG[key]}"\n' for key in CONFIG))
    flags = GlobalFlags(stack="dev", config_file=str(file))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "environ", {"HOME": str(home), "PULUMI_BACKEND_URL": f"file://{home}"})
        salts.use_fast_keys(patch)
        console = terminal.connect(os.environ, color="never", non_interactive=True)
        return Stack(Session(ROOT, flags, os.environ, console, {})).manifests()


async def test_plans_a_restore_through_the_stacks_kubeconfig(manifests, tmp_path, monkeypatch):
    world = World(tmp_path / "state")
    world.put(CODE)
    await world.deploy()
    await world.automation.close(5)
    live = cluster(**{SECRET_PATH: {"data": {"credential": base64.b64encode(minio.SECRET.encode())}}})
    live.source = Source(kubeconfig=KUBECONFIG, context="own")
    monkeypatch.setattr(minio, "USER", stores.ACCOUNT)

    with minio.running(tmp_path) as url:
        (tmp_path / "kubectl").write_text(
            f'#!/bin/sh\n{{ echo "$*"; cat "$KUBECONFIG"; }} > {tmp_path}/called\n'
            f'echo "Forwarding from {url.removeprefix("http://")} -> 7070"\nexec sleep 600\n'
        )
        (tmp_path / "kubectl").chmod(0o755)
        with lost_functions.open_settings(live, manifests) as settings:
            with contextlib.closing(create_client(settings).client) as s3:
                s3.create_bucket(Bucket=(bucket := settings.long_term_storage[0]))
                s3.create_bucket(Bucket=settings.context_bucket)
                for path in filter(Path.is_file, (tmp_path / "state").rglob("*")):
                    key = str(path.relative_to(tmp_path / "state"))
                    s3.put_object(Bucket=bucket, Key=key, Body=path.read_bytes())
            plans = list(lost_functions.plan_restores(settings))

    assert [(plan["parser_id"], plan["action"]) for plan in plans] == [("p1", "heal")]
    arguments = "--context=own --namespace=knative-lambda-dev-stores port-forward service/storage :7070"
    assert (tmp_path / "called").read_text() == f"{arguments}\n{KUBECONFIG}"
    assert "AWS_SECRET_ACCESS_KEY" not in os.environ


def test_names_a_missing_storage(manifests):
    with (
        pytest.raises(DependencyUnavailable, match="no storage in the namespace knative-lambda-dev-stores"),
        lost_functions.open_settings(cluster(), manifests),
    ):
        pass
