"""Tests that a stack adopts only its own objects after an interrupted create."""

import contextlib
import json
import os
import subprocess
import uuid
from functools import partial
from unittest.mock import patch

import pulumi
import pytest

from components.resources.kubernetes_objects import kubernetes_object
from engine import Engine, FileBackend, StackRef, UpdateFailed
from engine.kubernetes import KubernetesProvider, KubernetesProviders
from engine.kubernetes.objects.creation_id import ANNOTATION
from kn_common.kubernetes_client.rest import ApiError, Client
from tests.cluster.server import Server
from tests.contract.conftest import needs_cli
from tests.emulator.apiserver.server_thread import local_server

OURS, THEIRS = StackRef("proj", "ours"), StackRef("proj", "theirs")
PATH = "/api/v1/namespaces/default/configmaps"


class ConfigMapStacks:
    """Stacks that declare one ConfigMap, by default with the same name."""

    def __init__(self, kubeconfig, folder, providers):
        self.name = f"shared-{uuid.uuid4().hex[:8]}"
        self.server = Server(kubeconfig)
        self.engine = Engine(FileBackend(folder), {"kubernetes": providers})
        self.config = {"kubernetes:kubeconfig": kubeconfig}
        self.events = []

    def declare(self, suffix="", value="1", labels=None, **options):
        metadata = {"name": self.name + suffix, "namespace": "default", "labels": labels or {"a": "1"}}
        manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"value": value}}
        kubernetes_object("it", manifest, pulumi.ResourceOptions(**options))

    def up(self, stack=OURS, **declared):
        program = partial(self.declare, **declared)
        return self.engine.up(stack, program, config=self.config, on_event=self.events.append).changes

    def preview(self, **declared):
        return self.engine.preview(OURS, partial(self.declare, **declared), config=self.config).changes

    def interrupt(self, *, takes_effect, **declared):
        """Run an update whose create gets a 504."""

        def create(*args, real=Client.create, **query):
            if takes_effect:
                real(*args, **query)
            raise ApiError(504, "Timeout", "the request timed out")

        with patch.object(Client, "create", create), pytest.raises(UpdateFailed, match="timed out"):
            self.up(**declared)

    def objects(self):
        """Return the metadata of this test's objects by the suffix of their names."""
        all_metadata = (item["metadata"] for item in self.server.call(PATH)["items"])
        return {
            metadata["name"].removeprefix(self.name): metadata
            for metadata in all_metadata
            if metadata["name"].startswith(self.name)
        }


@pytest.fixture(scope="module")
def local_kubeconfig(tmp_path_factory):
    file = tmp_path_factory.mktemp("local") / "kubeconfig"
    with local_server() as started:
        file.write_text(json.dumps(started.server.kubeconfig()))
        yield str(file)


@pytest.fixture(params=["local", pytest.param("real", marks=pytest.mark.cluster)])
def site(request, tmp_path):
    with contextlib.closing(KubernetesProviders()) as providers:
        yield (
            site := ConfigMapStacks(
                request.getfixturevalue(f"{request.param}_kubeconfig"), tmp_path, providers
            )
        )
    for suffix in site.objects():
        site.server.delete(f"{PATH}/{site.name}{suffix}")


def without_creation_ids():
    """Create objects as releases up to 0.2.0 did."""
    return patch.object(KubernetesProvider, "can_mark", return_value=False)


@pytest.mark.parametrize("release", [contextlib.nullcontext, without_creation_ids])
def test_leaves_object_of_other_stack_alone(site, release):
    with release():
        site.up(THEIRS)
        site.interrupt(takes_effect=False)
    before = site.objects()

    assert site.preview() == {"same": 1, "create": 1}
    with pytest.raises(UpdateFailed, match="already exists and was not created by this stack"):
        site.up()
    site.engine.destroy(OURS)

    assert site.objects() == before


def test_adopts_own_object_as_previewed(site):
    site.interrupt(takes_effect=True)
    uid = site.objects()[""]["uid"]

    assert site.preview() == site.up() == {"same": 1, "update": 1}

    assert site.objects()[""]["uid"] == uid
    assert site.preview() == {"same": 2}


@needs_cli
def test_pulumi_cli_preserves_creation_id(site, tmp_path):
    site.interrupt(takes_effect=True)
    variables = {"PULUMI_BACKEND_URL": f"file://{tmp_path}", "PULUMI_HOME": str(tmp_path / "home")}
    variables |= {"PULUMI_CONFIG_PASSPHRASE": "", "PULUMI_SKIP_UPDATE_CHECK": "true"}

    # This command decodes the state and writes it again.
    command = ["pulumi", "state", "unprotect", "--all", "--yes", "--stack", OURS.full_name]
    subprocess.run(command, env=os.environ | variables, cwd=tmp_path, check=True)

    assert site.up() == {"same": 1, "update": 1}


def test_object_of_earlier_release_can_be_imported(site):
    with without_creation_ids():
        site.interrupt(takes_effect=True)
    uid = site.objects()[""]["uid"]

    with pytest.raises(UpdateFailed, match="already exists"):
        site.up()
    assert "there is no evidence that this stack created it" in str(site.events)
    site.up(import_=f"default/{site.name}")

    assert site.objects()[""]["uid"] == uid


@pytest.mark.parametrize("change", [{"suffix": "-2"}, {"value": "2"}], ids=["create first", "delete first"])
def test_finishes_interrupted_replacement(site, change):
    site.up()
    site.interrupt(takes_effect=True, **change)
    suffix = change.get("suffix", "")
    uid = site.objects()[suffix]["uid"]

    assert site.preview(**change) == site.up(**change)

    assert {name: metadata["uid"] for name, metadata in site.objects().items()} == {suffix: uid}
    assert site.preview(**change) == {"same": 2}


def test_interrupted_replacement_keeps_protected_object(site):
    site.up(protect=True)
    site.interrupt(takes_effect=True, suffix="-2", protect=False)
    before = site.objects()

    site.up(protect=True)

    assert site.objects() == before
    assert "state unprotect" in str(site.events)


def test_creation_id_is_not_recorded(site):
    site.up()
    assert ANNOTATION in site.objects()[""]["annotations"]

    assert set(site.engine.refresh(OURS).changes) == set(site.preview()) == {"same"}
    assert site.objects()[""]["annotations"][ANNOTATION] not in json.dumps(site.engine.export(OURS))

    site.up(labels={"a": "2"})
    assert site.objects()[""]["annotations"][ANNOTATION] not in json.dumps(site.engine.export(OURS))
    assert set(site.engine.refresh(OURS).changes) == set(site.preview(labels={"a": "2"})) == {"same"}


def test_update_keeps_unowned_annotations(site):
    site.up()
    path = f"{PATH}/{site.name}"
    # Like an annotation that an admission webhook adds, this one has no field manager.
    entries = site.objects()[""]["managedFields"]
    site.server.merge(path, {"metadata": {"annotations": {"webhook": "added"}}})
    site.server.merge(path, {"metadata": {"managedFields": entries}})

    site.up(labels={"a": "2"})

    assert site.objects()[""]["annotations"]["webhook"] == "added"
