"""Commands that only inspect a stack accept the stacks that `pulumi up` accepts."""

import contextlib
import hashlib
import json
import os
import sys
from base64 import b64encode
from dataclasses import replace
from types import SimpleNamespace

import pytest
import yaml

from components.settings import KEYS
from doctor import command, lost_functions, token_creators
from doctor.inspection import UNKNOWN, Inspection, UnknownValue
from doctor.stack import Stack
from engine.cli import terminal
from engine.cli.exit_codes import CliError
from engine.cli.main import main as run_engine
from engine.cli.session import GlobalFlags
from engine.errors import IncorrectPassphrase
from engine.state import encryption
from installer import backup
from kn_common.kubernetes_client.kubeconfig import Source, active_context
from kn_lambda.scaffolding.environment_project import write_project
from tests.cluster.private_cluster import run_control_plane
from tests.doctor.test_checks import cluster, make_object
from tests.support.tinyserver import TinyServer

pytestmark = pytest.mark.usefixtures("fast_keys")

SECRET = {"secure": "AAABAAAA"}
CLOUD = "https://127.0.0.1:9"
KMS = {"secretsprovider": "awskms://alias/pulumi?region=eu-west-1", "encryptedkey": "AQID"}
ESC = {"environment": ["team/dev"]}
IN_CLUSTER = {"environment": "dev", "stores": "cluster", "observabilityEnabled": "false"}


class Project:
    """A project folder with the stack `dev`."""

    def __init__(self, folder):
        self.folder, self.file = folder, folder / "stacks/Pulumi.dev.yaml"
        write_project(folder)

    def write(self, keys=IN_CLUSTER, **document):
        config = {key if ":" in key else f"knative-lambda:{key}": value for key, value in keys.items()}
        self.file.write_text(yaml.safe_dump({**document, "config": config}))

    def open(self, name="", kube_context=""):
        console = terminal.connect(os.environ, color="never", non_interactive=True)
        session = Inspection(self.folder, GlobalFlags(stack=name), os.environ, console, {})
        return Stack(session, kube_context=kube_context)

    def log_in(self, url, selected):
        """Write the files of `pulumi login` and `pulumi stack select`."""
        del os.environ["PULUMI_BACKEND_URL"], os.environ["PULUMI_STACK"]
        home = self.folder.parent / "home"
        digest = hashlib.sha1(str(self.folder / "Pulumi.yaml").encode()).hexdigest()
        (home / "workspaces").mkdir(parents=True)
        (home / "credentials.json").write_text(json.dumps({"current": url}))
        workspace = home / f"workspaces/knative-lambda-{digest}-workspace.json"
        workspace.write_text(json.dumps({"stacks": {url or CLOUD: selected}}))


@pytest.fixture
def project(tmp_path, monkeypatch):
    env = {"HOME": str(tmp_path), "PULUMI_HOME": str(tmp_path / "home"), "PULUMI_STACK": "dev"}
    env |= {"PULUMI_BACKEND_URL": f"file://{tmp_path}", "AWS_EC2_METADATA_DISABLED": "true"}
    monkeypatch.setattr(os, "environ", env)
    project = Project(tmp_path / "platform")
    project.write()
    monkeypatch.chdir(project.folder)
    return project


def test_every_secret_key_may_be_unknown_and_no_key_service_is_contacted(project):
    secrets = {name: SECRET for name, key in KEYS.items() if key.is_secret and "gitops" not in name}
    del secrets["storageSecretAccessKey"]
    others = {"outcomeCallbackUri": "http://a.test", "functionLokiUri": "http://a.test"}
    project.write({**IN_CLUSTER, **secrets, **others, "aws:secretKey": SECRET}, **KMS)
    before = project.file.read_text()

    with TinyServer() as aws:
        os.environ["AWS_ENDPOINT_URL"] = aws.url
        manifests = project.open().manifests()

    assert "knative-lambda-api-tokens" in [manifest["metadata"]["name"] for manifest in manifests]
    assert (aws.requests, project.file.read_text()) == ([], before)
    assert not (project.folder.parent / ".pulumi/stacks").exists()


@pytest.mark.parametrize(
    "provider", ["awskms://a", "azurekeyvault://a/keys/b", "gcpkms://projects/a", "hashivault://a"]
)
def test_secrets_of_key_services_are_unknown_despite_an_old_salt(project, provider):
    os.environ["PULUMI_CONFIG_PASSPHRASE"] = "old"
    project.write(secretsprovider=provider, encryptionsalt=encryption.new_state("old"))
    session = project.open().session

    assert (session.decrypt("AAAB"), session.needs_pulumi) == (UNKNOWN, True)


def test_secrets_of_a_passphrase_stack_are_unknown_only_without_the_passphrase(project):
    salt = encryption.new_state("right")
    token = encryption.encrypt(encryption.open_state("right", salt), "value")
    project.write(encryptionsalt=salt)

    def decrypt(**variables):
        os.environ.update(variables)
        return project.open().session.decrypt(token)

    assert [decrypt(), decrypt(PULUMI_CONFIG_PASSPHRASE="")] == [UNKNOWN, UNKNOWN]
    assert decrypt(PULUMI_CONFIG_PASSPHRASE="right") == "value"
    with pytest.raises(IncorrectPassphrase):
        decrypt(PULUMI_CONFIG_PASSPHRASE="wrong")


@pytest.mark.parametrize("name", ["acme/dev", "acme/knative-lambda/dev", "knative-lambda/dev"])
def test_accepts_qualified_names(project, name):
    assert project.open(name).session.file.path == project.file
    os.environ["PULUMI_STACK"] = name
    assert project.open().session.file.path == project.file
    project.log_in(CLOUD, name)
    assert project.open().session.file.path == project.file


def test_reads_a_state_that_a_key_service_encrypts(project):
    project.write(**KMS)
    declared = project.open()._manifests_by_urn
    urn, namespace = next(item for item in declared.items() if "PlatformNamespace$" in item[0])
    latest = {"secrets_providers": {"type": "cloud", "state": {"url": KMS["secretsprovider"]}}}
    latest["resources"] = [{"urn": urn, "type": "kubernetes:core/v1:Namespace", "custom": True}]
    latest["resources"][0] |= {"id": "own", "inputs": namespace}
    path = project.folder.parent / ".pulumi/stacks/knative-lambda/dev.json"
    path.parent.mkdir(parents=True)
    path.write_text(state := json.dumps({"version": 3, "checkpoint": {"latest": latest}}))

    new_objects = project.open().list_new_objects()

    assert new_objects
    assert namespace not in new_objects
    assert run_engine(["manifests", "exported"]) == 0
    assert path.read_text() == state


def test_rejects_stack_of_another_project(project):
    with pytest.raises(CliError, match="is not in this project"):
        project.open("acme/other/dev").cluster()


@pytest.mark.parametrize("url", [CLOUD, "", "gs://states", "azblob://states", "postgres://127.0.0.1:9/a"])
def test_restore_prints_the_pulumi_command_for_other_backends(project, capsys, url):
    project.log_in(url, "acme/knative-lambda/dev")

    with pytest.raises(UnknownValue, match="state cannot be read"):
        project.open().list_new_objects()
    assert (backup.restore(["--dry-run"]), backup.restore(["--yes"])) == (0, 1)
    preview, update = capsys.readouterr().err.splitlines()
    assert preview.endswith(": pulumi preview --refresh")
    assert update.endswith("run `pulumi up --refresh`, and then repeat this command")


@pytest.fixture
def commands(monkeypatch):
    """Records the programs that a restore starts, with their subcommands."""
    started = []

    def record(command):
        started.append(tuple(command[3:5]))
        return contextlib.nullcontext(SimpleNamespace(returncode=0))

    monkeypatch.setattr(backup.subprocess, "Popen", record)
    return started


def test_restore_leaves_a_lost_state_to_the_installer(project, commands):
    os.environ["PULUMI_CONFIG_PASSPHRASE"] = "a"
    project.write(IN_CLUSTER | {"installer": "env-up"})

    assert (backup.restore([]), commands) == (0, [("installer", "up")])


@pytest.mark.parametrize(
    ("resource_type", "status"),
    [("aws:s3/bucket:Bucket", 0), ("aws:eks/podIdentityAssociation:PodIdentityAssociation", 1), ("a:b:C", 1)],
)
def test_restore_uses_the_engine_if_it_has_all_resource_types(project, commands, resource_type, status):
    os.environ["PULUMI_CONFIG_PASSPHRASE"] = "a"
    assert run_engine(["stack", "init", "dev"]) == 0
    path = project.folder.parent / ".pulumi/stacks/knative-lambda/dev.json"
    state = json.loads(path.read_text())
    state["checkpoint"]["latest"] = {"resources": [{"urn": "a", "type": resource_type, "custom": True}]}
    path.write_text(json.dumps(state))

    assert (backup.restore(["--dry-run"]), backup.restore([])) == (0, status)
    assert commands == ([] if status else [("engine", "preview"), ("engine", "up")])


@pytest.mark.parametrize(
    ("document", "keys", "source"),
    [
        (KMS, {"kubernetes:kubeconfig": SECRET, "kubernetes:context": "default"}, Source("", "mine")),
        (KMS, {"kubernetes:kubeconfig": "file", "kubernetes:context": SECRET}, Source("file", "mine")),
        ({}, {"kubernetes:cluster": SECRET}, Source("", "mine")),
        (ESC, {}, Source("", "mine")),
        (ESC, {"kubernetes:kubeconfig": "file"}, Source("file", "mine")),
    ],
)
def test_unknown_cluster_must_be_named(project, capsys, monkeypatch, document, keys, source):
    project.write(keys, **document)
    monkeypatch.setattr(sys, "argv", ["lost_functions"])

    assert [command.main([]), backup.back_up(["a.zip"]), lost_functions.main()] == [2, 2, 2]
    assert capsys.readouterr().err.count("name its context in your kubeconfig with --kube-context NAME") == 3
    assert project.open(kube_context="mine").cluster() == source


def test_prompts_twice_for_the_passphrase_of_a_new_backup(project):
    project.write(**KMS)
    session, entered = project.open().session, ["own", "own", "own", "typo"]
    session.terminal = replace(session.terminal, interactive=True, read_secret=lambda _: entered.pop(0))

    assert backup._find_passphrase(session, is_new=True) == ("own", "")
    with pytest.raises(CliError, match="do not match"):
        backup._find_passphrase(session, is_new=True)


def test_flag_does_not_replace_a_known_cluster(project, capsys):
    project.write({"kubernetes:context": "own"}, **ESC)

    assert project.open(kube_context="other").cluster() == Source("", "own")
    assert "not --kube-context" in capsys.readouterr().err


def test_tokens_are_not_compared_with_the_placeholder():
    secret = make_object("own/knative-lambda-api-tokens", ("v1", "Secret"))
    secret["data"] = {"tokens": b64encode(UNKNOWN.encode()).decode()}
    objects = {"/api/v1/namespaces/own/configmaps/knative-lambda-tokens": {"data": {"tokens.json": "{}"}}}

    with pytest.raises(UnknownValue, match="cannot decrypt serviceApiTokens"):
        list(token_creators.check(cluster(**objects), [secret]))


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"awsEksCluster": "a", "operators": "none"}, "set awsAccountId"),
        (
            {"registryAddress": "a.test", "storageAccessKeyId": "a", "storageSecretAccessKey": SECRET}
            | {"storageExpiry": "false"},
            "decrypt",
        ),
    ],
)
def test_offline_plan_sends_no_placeholder_to_the_storage(project, capsys, monkeypatch, keys, message):
    project.write({"environment": "dev", "observabilityEnabled": "false", **keys}, **KMS)
    monkeypatch.setattr(sys, "argv", ["lost_functions"])

    with TinyServer() as aws:
        os.environ["AWS_ENDPOINT_URL"] = aws.url
        assert (lost_functions.main(), aws.requests) == (1, [])
    assert message in capsys.readouterr().err


@pytest.fixture
def kubeconfig(tmp_path_factory):
    with run_control_plane(tmp_path_factory.mktemp("cluster")) as path:
        yield path


@pytest.mark.cluster
def test_doctor_reports_the_checks_that_it_skips(kubeconfig, project, capsys, tmp_path):
    def run_doctor(*words):
        command.main(["--json", *words])
        return {finding["name"]: finding for finding in json.loads(capsys.readouterr().out)}

    with TinyServer() as storage:
        context = active_context(Source(kubeconfig))
        keys = {"environment": "dev", "registryAddress": "a.test", "storageEndpoint": storage.url}
        keys |= {"storageAccessKeyId": SECRET, "storageSecretAccessKey": SECRET, "storageExpiry": "false"}
        keys["tenantIsolation"] = "false"  # Its remedy shows the command of Pulumi's CLI.
        keys |= {"kubernetes:kubeconfig": kubeconfig, "kubernetes:context": context}
        project.log_in(CLOUD, "acme/knative-lambda/dev")

        project.write(keys)
        findings = run_doctor()
        skipped = {name for name, finding in findings.items() if finding["found"].startswith("skipped: ")}
        assert (skipped, storage.requests) == ({"other environments", "storage", "bucket owner"}, [])
        assert findings["tenant isolation"]["remedy"].startswith("pulumi config set tenantIsolation true")
        copy = project.file.rename(tmp_path / "copy.yaml")

        for document, more, reason in ((ESC, {}, "Pulumi ESC"), (KMS, {"namespace": SECRET}, ":namespace")):
            project.write(keys | more, **document)
            findings = run_doctor()
            assert [*findings] == ["cluster", "stack", "Kubernetes", "Secrets at rest"]
            assert reason in findings["stack"]["found"]
            assert backup.back_up(["a.zip"]) == 2
            assert "pulumi config set knative-lambda:namespace" in capsys.readouterr().err
        assert "room" in run_doctor("--config-file", str(copy))
