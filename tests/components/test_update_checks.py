"""No update deletes queued events or skips a release, and every other operation still works."""

import json
import os
import subprocess
import sys

import pulumi
import pytest

from components.checks.recorded_state import RecordedResource, read_descendants
from components.composition.update_checks import list_update_problems
from components.constants.version import PREVIOUS_VERSION, VERSION
from components.manifests.service import NAME, VERSION_LABEL
from components.resources.kubernetes_objects import BaseComponent
from engine import Engine, FileBackend, StackRef
from engine.cli.deploy_commands import Deployment
from engine.cli.main import main as run_engine
from tests.components.examples import UNWATCHED
from tests.components.pulumi_mocks import ROOT, environment, parse
from tests.support import salts
from tests.support.on_the_path import needs

SMALL = {**UNWATCHED, "serviceImage": "registry.test/control-plane:1"}
CALLBACKS = {"outcomeCallbackUri": "http://backend.test/", "outcomeCallbackKey": "whsec_" + "B" * 32}
SCHEDULER = {"schedulerUri": "http://scheduler.test/"}
MODES = {
    "triggers": {},
    "amqp": {"eventingDelivery": "amqp"},
    "both, to amqp": {"eventingDelivery": "amqp", "eventingSwitch": "true"},
    "both, to triggers": {"eventingSwitch": "true"},
}
REJECTED_SWITCHES = {
    ("triggers", "amqp"): "set eventingSwitch to true",
    ("amqp", "triggers"): "before the functions have Triggers",
    ("amqp", "both, to triggers"): "before the functions have Triggers",
    ("both, to amqp", "triggers"): "would delete the consumer",
    ("both, to triggers", "amqp"): "would delete the Broker",
}


def to_recorded(declared):
    return [
        RecordedResource(types=(request.type,), name=name, outputs=declared[name])
        for name, request in declared.requests.items()
    ]


def record(**keys):
    return to_recorded(environment(**SMALL | keys))


def check(recorded, **keys):
    return "\n".join(list_update_problems(parse(**SMALL | keys), recorded))


def is_control_plane(resource):
    return resource.kind == "Deployment" and resource.get("metadata", "name") == NAME


def with_release(recorded, release):
    (deployment,) = filter(is_control_plane, recorded)
    deployment.get("spec", "template", "metadata", "labels")[VERSION_LABEL] = release
    return recorded


@pytest.mark.parametrize("after", MODES)
@pytest.mark.parametrize("before", MODES)
def test_delivery_mode_changes_only_in_the_documented_steps(before, after):
    problem, expected = check(record(**MODES[before]), **MODES[after]), REJECTED_SWITCHES.get((before, after))
    assert expected in problem if expected else problem == ""


def test_production_with_triggers_must_choose():
    recorded = record(environment="prd", eventingDelivery="triggers")
    assert "to keep the Triggers, set eventingDelivery to triggers" in check(recorded, environment="prd")
    assert check(recorded, environment="prd", eventingDelivery="triggers") == ""
    assert check(recorded, environment="prd", eventingSwitch="true") == ""


@pytest.mark.parametrize(
    ("before", "after", "remedy"),
    [
        ({}, {"rabbitmqCluster": "other"}, "set rabbitmqCluster to rabbitmq-cluster-dev"),
        (MODES["amqp"], {**MODES["amqp"], "rabbitmqNamespace": "x"}, "set rabbitmqNamespace to rabbitmq-dev"),
        ({}, {"rabbitmqManaged": "false"}, "delete RabbitMQ and lose the queued events; set rabbitmqManaged"),
        ({"rabbitmqManaged": "false"}, {}, "set rabbitmqManaged to false"),
        ({"rabbitmqManaged": "false"}, {"rabbitmqManaged": "false", "rabbitmqCluster": "b"}, "Cluster to"),
        ({}, {"rabbitmqStorageClass": "fast"}, "remove rabbitmqStorageClass"),
        ({}, {"namespace": "other"}, "set namespace to knative-lambda-dev"),
        ({}, {"environment": "stg", "namespace": "knative-lambda-dev"}, "set environment to dev"),
        ({}, {"environment": "local"}, "set environment to dev"),
        ({}, {"deadLetterUri": "http://letters.test/"}, "remove deadLetterUri"),
        (CALLBACKS | SCHEDULER, SCHEDULER, "the Trigger knative-lambda-responses"),
    ],
)
def test_rejects_a_change_that_replaces_queues(before, after, remedy):
    assert check(record(**before), **before) == ""
    assert remedy in check(record(**before), **after)


def test_receivers_of_outcomes_can_be_added_and_removed():
    assert check(record(), **CALLBACKS | SCHEDULER) == check(record(**CALLBACKS | SCHEDULER)) == ""


@pytest.mark.parametrize(
    ("release", "is_rejected"), [(None, True), ("0.6.9", True), (PREVIOUS_VERSION, False), ("0.10.0", False)]
)
def test_rejects_a_stack_that_is_older_than_the_previous_release(release, is_rejected):
    problem = check(with_release(record(), release))
    assert (f"update it with {PREVIOUS_VERSION} first" in problem, bool(problem)) == (is_rejected,) * 2


def test_previous_version_is_the_previous_minor_release():
    major, minor, _ = VERSION.split(".")
    assert f"{major}.{int(minor) - 1}.0" == PREVIOUS_VERSION


@pytest.mark.parametrize("mode", MODES)
def test_interrupted_creation_or_destruction_can_continue(mode):
    recorded = record(**MODES[mode])
    components = [each for each in recorded if not each.get("metadata")]
    for kinds in (["Deployment"], ["Broker"], ["RabbitmqCluster"], ["Deployment", "Broker", "Trigger"]):
        remaining = [each for each in recorded if each.kind not in kinds]
        assert check(components + remaining, **MODES[mode]) == ""
    assert check([each for each in recorded if not is_control_plane(each)], **MODES[mode]) == ""


@pytest.mark.parametrize("mode", ["triggers", "amqp"])
def test_interrupted_last_step_of_a_switch_can_continue(mode):
    both = [each for each in record(**MODES[f"both, to {mode}"]) if not is_control_plane(each)]
    assert check([*both, *filter(is_control_plane, record(**MODES[mode]))], **MODES[mode]) == ""


def test_everything_can_change_before_queues_exist():
    early = [each for each in record() if each.kind not in ("Queue", "Broker", "Trigger", "Deployment")]
    assert check(early, namespace="other", rabbitmqManaged="false", **MODES["amqp"]) == ""


def test_local_stack_is_exempt():
    assert check(record(environment="local"), environment="local", namespace="other") == ""


def test_reads_only_the_resources_of_the_named_component(tmp_path):
    engine, seen = Engine(FileBackend(str(tmp_path)), {}), {}

    def program():
        for name in ("a", "a-eu", "ab"):
            seen[name] = [each.name for each in read_descendants("knative-lambda:components:Group", name)]
            pulumi.Stash(
                f"{name}-x", input=1, opts=pulumi.ResourceOptions(BaseComponent("Group", name, None))
            )
        pulumi.Stash("a-unrelated", input=1)

    for _ in range(2):
        engine.up(StackRef("shop", "dev"), program)

    assert seen == {"a": ["a-x"], "a-eu": ["a-eu-x"], "ab": ["ab-x"]}


PROGRAM = """
import pulumi
from components.platform import Platform
from components.settings import PlatformSettings

platform = Platform("lambda", PlatformSettings.from_config(pulumi.Config()))
pulumi.export("namespace", platform.namespace)
"""


class Project:
    """A user's program, whose Kubernetes objects are rendered to files."""

    def __init__(self, folder, command_line, capsys):
        self.folder, self._command_line, self._capsys = folder, command_line, capsys
        (folder / "Pulumi.yaml").write_text("name: shop\nruntime: python\n")
        (folder / "__main__.py").write_text(PROGRAM)

    def configure(self, **keys):
        pairs = [f"{key}={value}" for key, value in keys.items()]
        self.run("config", "set-all", *(word for pair in pairs for word in ("--plaintext", pair)))

    def run(self, *words, fails=False):
        words = [*words, "--cwd", str(self.folder), "--non-interactive"]
        if self._command_line == "engine":
            status, text = run_engine(words), "".join(self._capsys.readouterr())
        else:
            done = subprocess.run(["pulumi", *words], capture_output=True, text=True)
            status, text = done.returncode, done.stdout + done.stderr
        assert bool(status) == fails, text
        return text

    def read_resources(self):
        resources = (
            json.loads(self.run("stack", "export", "--show-secrets"))["deployment"].get("resources") or ()
        )
        return {each["urn"]: (each.get("id"), each.get("inputs"), each.get("delete")) for each in resources}


@pytest.fixture(
    params=["engine", pytest.param("pulumi", marks=needs("pulumi", "pulumi-resource-kubernetes"))]
)
def project(request, tmp_path, monkeypatch, capsys):
    """A project whose stack `prd` is deployed with Triggers."""
    for name in [name for name in os.environ if name.startswith("PULUMI_")]:
        monkeypatch.delenv(name)
    variables = {
        "KUBECONFIG": "/nowhere",
        "PYTHONPATH": str(ROOT),
        "PULUMI_HOME": str(tmp_path / "home"),
        "PULUMI_BACKEND_URL": tmp_path.as_uri(),
        "PULUMI_CONFIG_PASSPHRASE": "test",
        "PULUMI_PYTHON_CMD": sys.executable,
        "PULUMI_SKIP_UPDATE_CHECK": "true",
        "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
    }
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    salts.use_fast_keys(monkeypatch)
    # Pulumi's CLI and the Automation API have no such silent preview.
    monkeypatch.setattr(Deployment, "_check_update_hooks", lambda *_: None)
    project = Project(tmp_path, request.param, capsys)
    project.run("stack", "init", "prd")
    rendered = {"kubernetes:renderYamlToDirectory": tmp_path / "objects"}
    project.configure(**SMALL, **rendered, environment="prd", eventingDelivery="triggers")
    project.run("up", "--yes")
    return project


def test_no_flag_gets_past_the_check_and_the_stack_can_be_destroyed(project):
    before = project.read_resources()
    project.run("config", "rm", "eventingDelivery")

    for flags in (
        [],
        ["--skip-preview"],
        ["--skip-preview", "--continue-on-error"],
        ["--target", "**Trigger::**"],
        ["--skip-preview", "--target", "**Trigger::**"],
        ["--skip-preview", "--continue-on-error", "--target", "**Trigger::**"],
        ["--skip-preview", "--continue-on-error", "--exclude", "**Stash::**"],
    ):
        assert "set eventingSwitch to true" in project.run("up", "--yes", *flags, fails=True), flags
        assert project.read_resources() == before, flags

    assert project.run("stack", "output", "namespace").strip() == "knative-lambda-prd"
    project.run("destroy", "--run-program", "--yes")
    assert project.read_resources() == {}


FAILING_PROGRAM = """
import pulumi
from components.platform import Platform
from components.settings import PlatformSettings

def forbid_deployments(args):
    if args.type_.endswith(":Deployment"):
        raise ValueError("our policy forbids Deployments")

opts = pulumi.ResourceOptions(transformations=[forbid_deployments])
Platform("lambda", PlatformSettings.from_config(pulumi.Config()), opts)
"""


def test_error_inside_the_platform_fails_the_update_and_changes_nothing(project):
    def read_dependencies():
        resources = json.loads(project.run("stack", "export"))["deployment"]["resources"]
        return {each["urn"]: set(each.get("dependencies") or ()) for each in resources}

    before = project.read_resources(), read_dependencies()
    (project.folder / "__main__.py").write_text(FAILING_PROGRAM)

    for command in (["preview"], ["up", "--yes", "--skip-preview"]):
        assert "our policy forbids Deployments" in project.run(*command, fails=True)

    assert (project.read_resources(), read_dependencies()) == before
