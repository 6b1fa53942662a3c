"""Tests the operators that a stack owns. Each test has an empty API server of its own."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from components.constants.operator_releases import INSTALLABLE
from components.manifests.operator_objects import CRD
from doctor.command import main as doctor_main
from engine.cli import main as engine_main
from kn_common.kubernetes_client.retries import Retries
from tests.cluster.faulty_proxy import run_faulty_proxy
from tests.cluster.release_mirror import list_release_objects, make_late_webhook, make_object, write_mirror
from tests.cluster.server import collection_of, path_of
from tests.support.waiting import eventually

ROOT = Path(__file__).parents[2]
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
DEPLOYMENTS = "/apis/apps/v1/deployments"
SERVING = "/apis/operator.knative.dev/v1beta1/namespaces/knative-serving/knativeservings/knative-serving"
UP = "up --yes --skip-preview"

ONLY_OPERATORS = """
import pulumi
from components.knative import Knative, KnativeArgs
from components.operators import Operators, register_removal_hooks
from components.settings import PlatformSettings

settings = PlatformSettings.from_config(pulumi.Config())
if settings.operators.operators:
    operators = Operators("platform-operators", settings)
    if version := settings.operators.select_knative_version(settings):
        args = KnativeArgs(replicas=1, eventing=False, version=version)
        Knative("knative", args, pulumi.ResourceOptions(transformations=[operators.add_dependency]))
    operators.finish([])
else:
    register_removal_hooks("platform-operators", settings)
"""
"""A program without the rest of an environment, whose 130 objects would take most of a test's time."""


class Project:
    """A project folder whose commands run in this process."""

    def __init__(self, folder, mirror, capfd):
        self.folder, self._mirror, self._capfd = folder, mirror, capfd
        (folder / "stacks").mkdir(parents=True)
        for name in ("Pulumi.yaml", "__main__.py"):
            shutil.copy(ROOT / name, folder)

    def declare_only_operators(self):
        (self.folder / "__main__.py").write_text(ONLY_OPERATORS)

    def configure(self, stack="first", **keys):
        """Replace a stack's configuration, and create the stack if it is new."""
        file = self.folder / "stacks" / f"Pulumi.{stack}.yaml"
        if not file.exists():
            self.run(f"stack init {stack}", stack)
        salt = next(line for line in file.read_text().splitlines() if line.startswith("encryptionsalt"))
        defaults = {
            "environment": "dev",
            "registryAddress": "localhost:5001",
            "storageEndpoint": "http://127.0.0.1:9",
            "storageExpiry": "false",
            "observabilityEnabled": "false",
            "operatorsMirror": str(self._mirror),
        }
        config = {f"knative-lambda:{key}": value for key, value in (defaults | keys).items()}
        file.write_text(f"{salt}\nconfig: {json.dumps(config)}\n")

    def run(self, command, stack="first", fails=False):
        status = engine_main([*command.split(), "-C", str(self.folder), "-s", stack])
        output = "".join(self._capfd.readouterr())
        assert bool(status) == fails, output
        return output

    def diagnose(self, stack="first"):
        """Return the doctor's findings."""
        doctor_main(["-C", str(self.folder), "-s", stack, "--json"])
        output = self._capfd.readouterr()
        assert output.out, output.err
        return json.loads(output.out)


@pytest.fixture
def project(tmp_path, empty_cluster, operators_mirror, monkeypatch, capfd):
    monkeypatch.setenv("KUBECONFIG", empty_cluster.kubeconfig)
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "test")
    return Project(tmp_path / "project", operators_mirror, capfd)


def list_remedies(findings):
    return [finding["remedy"] for finding in findings if finding["state"] == "missing"]


def list_names(server, path):
    return sorted(item["metadata"]["name"] for item in server.call(path)["items"])


def publish_next_release(project, mirror, edit=lambda manifest: None):
    """Change the release files. Those of a real release have new paths, which the lock does not have yet."""

    def edit_and_label(manifest):
        manifest["metadata"].setdefault("labels", {})["app.kubernetes.io/version"] = "next"
        edit(manifest)

    write_mirror(mirror, edit_and_label)
    (project.folder / "stacks" / "operators.lock").unlink()


def test_installs_and_removes_environment(project, empty_cluster):
    project.configure(operators="all", knativeIssuer="public")
    before = project.diagnose()
    assert list_remedies(before) == []
    assert sum("will be installed" in finding["found"] for finding in before) == len(INSTALLABLE)
    assert not (project.folder / "stacks" / "operators.lock").exists()

    assert "no checksum was known" in project.run(UP)

    assert empty_cluster.call(SERVING)["status"]["version"] == "1.23.0"
    gateway = empty_cluster.call("/api/v1/namespaces/knative-serving/services/kourier")
    assert gateway["spec"]["externalTrafficPolicy"] == "Local"
    assert "no checksum was known" not in project.run("preview --expect-no-changes")
    assert list_remedies(project.diagnose()) == []

    project.configure("second", namespace="second")
    assert [remedy.partition("config set ")[2] for remedy in list_remedies(project.diagnose("second"))] == [
        f"{assignment} --cwd {project.folder} --stack second"
        for assignment in ("knativeManaged false", "rabbitmqNamespace NAME")
    ]

    # The stand-ins remove finalizers only while their operator runs, so a wrong order would not finish.
    project.run("destroy --yes --skip-preview")
    assert list_names(empty_cluster, DEPLOYMENTS) == []
    assert "rabbitmqclusters.rabbitmq.com" in list_names(empty_cluster, CRDS)


def test_waits_for_webhook_and_keeps_knative_that_others_use(project, empty_cluster, nobody, monkeypatch):
    late = make_late_webhook(nobody)
    empty_cluster.call(collection_of(late), late)
    retry = Retries.after_error_response

    def give_up(retries, status, headers, reason=""):
        """Fail the step as Pulumi's plugin does, and let the next attempt succeed."""
        if "late.rabbitmq.test" not in reason:
            return retry(retries, status, headers, reason)
        empty_cluster.delete(path_of(late))
        return False

    monkeypatch.setattr(Retries, "after_error_response", give_up)
    keys = {"operators": "all", "eventingDelivery": "amqp"}
    project.configure(**keys)
    assert "retrying create due to on-error hook" in project.run(UP)

    for name in ("default/shop", "knative-lambda-dev/own"):
        service = make_object("serving.knative.dev/v1", "Service", name, spec={})
        empty_cluster.call(collection_of(service), service)
    project.configure(**keys, knativeManaged="false")
    assert "still used by Service default/shop;" in project.run("preview", fails=True)
    project.configure(**keys)
    output = project.run("destroy --yes", fails=True)
    assert "cannot remove KnativeServing, because it is still used by Service default/shop;" in output

    project.run("destroy --yes " + re.search("destroy with (.*?);", output)[1].replace("'", ""))
    assert empty_cluster.exists(SERVING)
    assert not empty_cluster.exists("/api/v1/namespaces/knative-lambda-dev")


def test_preview_rejects_missing_and_existing_operators(project, empty_cluster):
    project.configure(eventingDelivery="amqp", tlsEnabled="false", knativeManaged="false")
    output = project.run("up --yes", fails=True)
    assert "the cluster lacks RabbitMQ" in output
    assert "operator to the stack key operators" in output
    assert not empty_cluster.exists("/api/v1/namespaces/knative-lambda-dev")
    project.run("preview -t **::platform -t **::platform-space**")

    project.declare_only_operators()
    project.configure(operators="cert-manager")
    namespace, definition, *_, deployment, _ = list_release_objects()["cert-manager.yaml"]
    for manifest in (namespace, definition):
        empty_cluster.call(collection_of(manifest), manifest)
    assert "certificates.cert-manager.io exists and was not installed by" in project.run(
        "preview", fails=True
    )

    empty_cluster.call(collection_of(deployment), deployment)
    for command in ("preview", UP):
        assert "this stack did not install the cluster's cert-manager" in project.run(command, fails=True)
    assert "set operators to a list without it" in list_remedies(project.diagnose())
    assert list_names(empty_cluster, CRDS) == ["certificates.cert-manager.io"]
    for manifest in (namespace, definition):
        managers = empty_cluster.call(path_of(manifest))["metadata"]["managedFields"]
        assert "Apply" not in [manager["operation"] for manager in managers]


def test_upgrades_operator_and_knative(project, empty_cluster, operators_mirror):
    project.declare_only_operators()
    project.configure(operators="knative-operator", knativeVersion="1.21")
    project.run(UP)
    role = "/apis/rbac.authorization.k8s.io/v1/clusterroles/knative-aggregated"
    rules = eventually(lambda: empty_cluster.call(role).get("rules"))

    project.configure(operators="knative-operator")
    assert "set knativeVersion to '1.22'" in project.run("preview", fails=True)

    project.configure(operators="knative-operator", knativeVersion="1.22")
    write_mirror(operators_mirror, lambda manifest: manifest["metadata"].update(labels={"changed": "yes"}))
    assert "operator.yaml has changed" in project.run(UP, fails=True)

    def rename_version(manifest):
        if manifest["kind"] == CRD:
            manifest["spec"]["versions"][0]["name"] = "v2"

    publish_next_release(project, operators_mirror, rename_version)
    assert "drops v1beta1 from the CRD" in project.run("preview", fails=True)

    publish_next_release(project, operators_mirror)
    project.run(UP)
    assert empty_cluster.call(SERVING)["status"]["version"] == "1.22.0"
    assert empty_cluster.call(role)["rules"] == rules
    for path in (role, f"{CRDS}/knativeservings.operator.knative.dev"):
        assert empty_cluster.call(path)["metadata"]["labels"]["app.kubernetes.io/version"] == "next"


def test_keeps_used_operator_and_reinstalls(project, empty_cluster, operators_mirror):
    project.declare_only_operators()
    write_mirror(
        operators_mirror, lambda item: item["metadata"].update(labels={"app.kubernetes.io/version": "1"})
    )
    project.configure(operators="cert-manager", knativeManaged="false")
    project.run(UP)
    project.configure("second", operators="cert-manager", knativeManaged="false")
    assert "this stack did not install" in project.run("preview", "second", fails=True)
    issuer = make_object("cert-manager.io/v1", "Issuer", "default/shop", spec={})
    empty_cluster.call(collection_of(issuer), issuer)

    for command in ("destroy --yes", "destroy --yes --skip-preview"):
        assert "still used by Issuer default/shop" in project.run(command, fails=True)
    project.run("destroy --yes --exclude **-operators**")
    project.configure(knativeManaged="false")
    assert "still used by Issuer default/shop" in project.run(UP, fails=True)
    assert list_names(empty_cluster, DEPLOYMENTS) == ["cert-manager"]

    empty_cluster.delete(path_of(issuer))
    project.run(UP)
    assert list_names(empty_cluster, DEPLOYMENTS) == []
    retained = empty_cluster.call(f"{CRDS}/issuers.cert-manager.io")["metadata"]

    publish_next_release(project, operators_mirror)
    project.run(UP, "second")
    adopted = empty_cluster.call(f"{CRDS}/issuers.cert-manager.io")["metadata"]
    assert (adopted["uid"], adopted["labels"]) == (retained["uid"], {"app.kubernetes.io/version": "next"})
    assert list_names(empty_cluster, DEPLOYMENTS) == ["cert-manager"]


@pytest.mark.parametrize("fault", ["504", "kill"])
def test_interrupted_installation_continues(project, empty_cluster, tmp_path, monkeypatch, fault):
    project.declare_only_operators()
    project.configure(operators="knative-operator")
    faults, kubeconfig = {}, tmp_path / "proxy-kubeconfig"
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))

    def interrupt_at(kind):
        if fault == "504":
            faults[kind] = lambda: None
            project.run(UP, fails=True)
            return
        command = [sys.executable, "-m", "engine", *UP.split(), "-s", "first"]
        variables = {**os.environ, "PYTHONPATH": str(ROOT)}
        faults[kind] = lambda: process.kill()
        with subprocess.Popen(command, cwd=project.folder, env=variables) as process:
            assert process.wait(120) == -9
        project.run("cancel --yes")

    with run_faulty_proxy(empty_cluster, faults, kubeconfig):
        for kind in ("Namespace", CRD, "ClusterRole", "Deployment", "ConfigMap", "KnativeServing"):
            interrupt_at(kind)
            assert not faults
        serving = empty_cluster.call(SERVING)["metadata"]["uid"]
        project.run(UP)
        project.run("preview --expect-no-changes")

    assert empty_cluster.call(SERVING)["metadata"]["uid"] == serving
    operator = empty_cluster.call("/apis/apps/v1/namespaces/knative-operator/deployments/knative-operator")
    assert operator["status"]["readyReplicas"] == 1
