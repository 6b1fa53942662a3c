"""Function stacks on the emulated and a real API server, and their compatibility with the engine."""

import contextlib
import json
import uuid
from dataclasses import replace
from functools import partial
from unittest.mock import patch

import pytest

from automation.adapters import engine_factory
from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration
from automation.functions.program import function_program
from automation.functions.spec import Spec
from automation.functions.state import BuildStatus
from automation.ports import ResourceGone
from components.resources.kubernetes_objects import declare
from engine import Engine, FileBackend, StackRef, UpdateFailed
from engine.kubernetes import KubernetesProviders
from kn_common.kubernetes_client.rest import AlreadyExists, Client, Unreachable
from tests.automation.environments import settings
from tests.automation.functions.test_function_program import BUILD, DEPLOYMENT, STATE
from tests.automation.tables import cases
from tests.cluster.server import Server, declared_objects
from tests.emulator.apiserver.server_thread import local_server

STACK, CONFIG, BUILDING = "fn-t1-p1", "lambda-t1-p1-config", replace(STATE, build=BUILD)
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CONFIG}}
GROUPS = {"configmaps": "api", "jobs": "apis/batch", "services": "apis/serving.knative.dev"}
GROUPS |= {"triggers": "apis/eventing.knative.dev"}


def running(variable="A"):
    configuration = Configuration(env=((variable, "1"),))
    deployment = replace(DEPLOYMENT, image=f"r.test/f@sha256:{1:064}", spec=Spec(configuration=configuration))
    return replace(STATE, deployment=deployment)


class StackHarness:
    """One function's stack in its own namespace, updated by the control plane or by the engine."""

    def __init__(self, kubeconfig, folder):
        name, self.server, self.folder = f"stacks-{uuid.uuid4().hex[:8]}", Server(kubeconfig), folder
        self.server.call("/api/v1/namespaces", {"metadata": {"name": name}})
        self.place = settings(namespace=name, kubeconfig=kubeconfig, backend_url=f"file://{folder}")
        self.stacks = engine_factory.create(self.place)
        self.providers = KubernetesProviders()
        self.before = None
        self.engine = Engine(FileBackend(str(folder)), {"kubernetes": self.providers})
        self.ref = StackRef(self.place.project, STACK)
        config = {"kubeconfig": kubeconfig, "enableConfigMapMutable": "true", "clusterIdentifier": "dev"}
        self.config = {f"kubernetes:{key}": value for key, value in config.items()}

    def up(self, state, **other_settings):
        program = function_program(state, replace(self.place, **other_settings), self.before)
        self.stacks.up(STACK, program, expect=self.stacks.outputs(STACK).version, message="")
        self.before = state
        assert self.stacks.preview(STACK, program) == ()

    def by_engine(self, state):
        """Run the same program with Pulumi's SDK."""
        program = function_program(state, self.place, self.before)
        result = self.engine.up(self.ref, partial(declare, program), config=self.config)
        self.before = state
        return set(result.changes)

    def path(self, kind, name="lambda-t1-p1"):
        return f"/{GROUPS[kind]}/v1/namespaces/{self.place.namespace}/{kind}/{name}"

    def get(self, *what):
        return self.server.call(self.path(*what))

    def uid(self, *what):
        return self.get(*what)["metadata"]["uid"]

    @property
    def variables(self):
        env = self.get("services")["spec"]["template"]["spec"]["containers"][0]["env"]
        return [variable["name"] for variable in env if variable["name"] in "ABC"]


@pytest.fixture(scope="module")
def local_kubeconfig(tmp_path_factory):
    file = tmp_path_factory.mktemp("local") / "kubeconfig"
    with local_server() as started:
        file.write_text(json.dumps(started.server.kubeconfig()))
        yield str(file)


@pytest.fixture(params=["local", pytest.param("real", marks=pytest.mark.cluster)])
def site(request, tmp_path):
    if request.param == "real":
        request.getfixturevalue("crds")
    yield (site := StackHarness(request.getfixturevalue(f"{request.param}_kubeconfig"), tmp_path))
    site.stacks.close(0)
    site.providers.close()
    site.server.delete(f"/api/v1/namespaces/{site.place.namespace}")


@contextlib.contextmanager
def lost_create_response(part):
    """Expects an update to fail, because creates whose path contains `part` lose their response."""

    def create(self, path, *rest, real=Client.create, **query):
        response = real(self, path, *rest, **query)
        if part in path:
            raise Unreachable("the connection broke off")
        return response

    with patch.object(Client, "create", create), pytest.raises((DependencyUnavailable, UpdateFailed)):
        yield


@cases(StackHarness.up, StackHarness.by_engine)
def test_create_with_lost_response_is_redone(first, site):
    with lost_create_response("/jobs"):
        first(site, BUILDING)
    orphan_uid = site.uid("jobs", "job")
    assert not site.stacks.outputs(STACK).outputs
    site.up(BUILDING)
    assert site.uid("jobs", "job") != orphan_uid


def test_lost_service_is_recreated_without_revisions(site):
    site.up(running("A"))
    site.server.delete(site.path("services"))
    with pytest.raises(ResourceGone):
        site.up(replace(running("B"), previous=(replace(DEPLOYMENT, revision="lambda-t1-p1-00001"),)))
    with lost_create_response("/services"):
        site.up(running("B"))
    orphan_uid = site.uid("services")
    site.up(running("C"))
    assert (site.variables, site.uid("services") == orphan_uid) == (["C"], False)


def test_overrides_fields_of_other_managers(site):
    site.up(running(), function_log_level="debug")
    ours, path = site.get("configmaps", CONFIG)["data"], site.path("configmaps", CONFIG)
    theirs = {**CONFIG_MAP, "data": ours | {"HANDLER": "x", "MORE": "x"}}
    apply = "application/apply-patch+yaml"
    site.server._send("PATCH", f"{path}?fieldManager=gitops&force=true", theirs, kind=apply)
    site.up(running())
    assert site.get("configmaps", CONFIG)["data"] == ours | {"LOG_LEVEL": "info", "MORE": "x"}


def test_waits_for_terminating_object(site, monkeypatch):
    site.up(running())
    site.server.merge(path := site.path("triggers"), {"metadata": {"finalizers": ["test.test/slow"]}})
    site.stacks.remove(STACK, expect=site.stacks.outputs(STACK).version)
    old = site.uid("triggers")
    create, conflicts = Client.create, []

    def release_on_second_conflict(*arguments, **query):
        try:
            return create(*arguments, **query)
        except AlreadyExists as error:
            conflicts.append(error)
            if len(conflicts) == 2:
                site.server.merge(path, {"metadata": {"finalizers": None}})
            raise

    monkeypatch.setattr(Client, "create", release_on_second_conflict)
    site.up(running())
    assert len(conflicts) >= 2
    assert site.uid("triggers") != old


def test_admission_updates_job_in_place(site):
    site.up(replace(STATE, build=replace(BUILD, status=BuildStatus.QUEUED)))
    waiting = site.get("jobs", "job")
    site.up(BUILDING)
    assert (waiting["spec"]["suspend"], site.get("jobs", "job")["spec"]["suspend"]) == (True, False)
    assert site.uid("jobs", "job") == waiting["metadata"]["uid"]


@cases(StackHarness.up, StackHarness.by_engine)
def test_engine_and_control_plane_share_stacks(first, site):
    first(site, running("A"))
    uid = site.uid("services")
    assert first is StackHarness.by_engine or site.by_engine(running("A")) == {"same"}
    site.up(running("B"))
    assert site.variables == ["B"]
    assert (site.by_engine(running("C")), site.by_engine(running("C"))) == ({"same", "update"}, {"same"})
    assert site.uid("services") == uid
    assert site.stacks.drift(STACK) == ()
    assert len(declared_objects(site.folder, site.ref)) == 4
    site.engine.destroy(site.ref, config=site.config)
