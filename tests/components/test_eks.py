"""Stacks in an emulated AWS account. Their Kubernetes objects are rendered to files."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from doctor.object_storage import service_environment
from doctor.stack import Stack
from engine.cli import main as run_engine
from engine.cli import terminal
from engine.cli.session import GlobalFlags, Session
from tests.cluster.release_mirror import write_mirror
from tests.components.eks_account import CLUSTER, REGION, connect, create_cluster, list_names, run_account
from tests.components.examples import ACCOUNT
from tests.components.pulumi_mocks import ROOT, name_of
from tests.support.releases import PREVIOUS, extract_release

ON_EKS = {"awsEksCluster": CLUSTER, "operators": "none"}
STATEFUL_KINDS = ("Bucket", "Repository", "Namespace", "PersistentVolumeClaim", "RabbitmqCluster", "Queue")
READS_OIDC_PROVIDER = {"platform-roles-oidc": "read"}


class Project:
    """A project with one stack, which the standalone engine deploys."""

    def __init__(self, folder, capfd):
        self.folder, self._capfd = folder, capfd
        (folder / "stacks").mkdir(parents=True)
        (folder / "Pulumi.yaml").write_text((ROOT / "Pulumi.yaml").read_text())
        (folder / "__main__.py").write_text((ROOT / "__main__.py").read_text())
        self.run("stack", "init")
        self.file = folder / "stacks" / f"Pulumi.{folder.name}.yaml"
        self._salt = self.file.read_text()

    def configure(self, **keys):
        config = {f"knative-lambda:{key}": value for key, value in {"environment": "dev", **keys}.items()}
        config |= {"aws:region": REGION, "kubernetes:renderYamlToDirectory": str(self.folder / "objects")}
        self.file.write_text(f"{self._salt}config: {json.dumps(config)}\n")
        return self

    def run(self, *command, fails=False):
        status = run_engine([*command, "-C", str(self.folder), "-s", self.folder.name])
        output = self._capfd.readouterr()
        assert bool(status) == fails, output
        return "".join(output) if fails else output.out

    def up(self, *flags, fails=False):
        return self.run("up", "--yes", "--skip-preview", *flags, fails=fails)

    def preview(self):
        """Return the operation of each resource that would change, by name."""
        events = map(json.loads, self.run("preview", "--json").splitlines())
        steps = [event["resourcePreEvent"]["metadata"] for event in events if "resourcePreEvent" in event]
        return {name_of(step["urn"]): step["op"] for step in steps if step["op"] != "same"}

    def list_resources(self):
        return json.loads(self.run("stack", "export"))["deployment"]["resources"]

    def list_stateful(self, kinds=STATEFUL_KINDS):
        # A change of RabbitMQ's pod template or configuration keeps the volumes.
        ignored = {"override": None, "rabbitmq": None}
        return {
            item["urn"]: (
                item.get("id"),
                item["inputs"].get("region"),
                item["inputs"].get("spec", {}) | ignored,
            )
            for item in self.list_resources()
            if item["custom"] and item["type"].rpartition(":")[2] in kinds
        }

    def list_used_names(self):
        """Return the names of buckets and repositories that any resource's inputs mention."""
        text = json.dumps([item.get("inputs") for item in self.list_resources()])
        text = text.replace("knative-lambda-builder-dev-knative-sources-ping", "")  # a Trigger and its queue
        pattern = r"knative-lambda(?:s-dev|-builder-dev|-dev-(?:fusion|context|state))[a-z0-9-]*"
        return set(re.findall(pattern, text))


@pytest.fixture(autouse=True)
def oidc_provider(monkeypatch, tmp_path):
    monkeypatch.setenv("KUBECONFIG", "/nowhere")
    monkeypatch.setenv("PULUMI_BACKEND_URL", tmp_path.as_uri())
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "test")
    with run_account() as arn:
        yield arn


@pytest.fixture
def project(tmp_path, capfd):
    return Project(tmp_path / "first", capfd)


@pytest.fixture(scope="module")
def previous_release(tmp_path_factory):
    return extract_release(PREVIOUS, tmp_path_factory.mktemp("release"))


def deploy_with(release: Path, project):
    command = [sys.executable, "-m", "engine", "up", "--yes", "--skip-preview", "-s", project.folder.name]
    env = os.environ | {"PYTHONPATH": str(release)}
    done = subprocess.run(
        [*command, "--config-file", project.file], cwd=release, env=env, capture_output=True
    )
    assert done.returncode == 0, done


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"awsEksCluster": "typo"}, f"'typo', but that cluster cannot be read in {REGION}; check the name"),
        ({"awsAccountId": "210987654321"}, f"which is in the account {ACCOUNT}, but awsAccountId is 2109"),
        ({"allowedRegistries": "ghcr.io"}, f"add {ACCOUNT}.dkr.ecr.{REGION}.amazonaws.com"),
    ],
)
def test_bad_setting_creates_nothing(project, keys, message):
    assert message in project.configure(**ON_EKS | keys).up(fails=True)
    assert not [item for item in project.list_resources() if item["type"].startswith(("aws:", "kubernetes:"))]


@pytest.mark.long
def test_two_stacks_fit_in_one_account(project, oidc_provider, tmp_path, capfd):
    project.configure(**ON_EKS).up()
    first_names = list_names()
    # moto gives all clusters one issuer, and the second cluster should have no provider yet.
    connect("iam").delete_open_id_connect_provider(OpenIDConnectProviderArn=oidc_provider)
    issuer, second = create_cluster("second"), Project(tmp_path / "second", capfd)
    keys = ON_EKS | {"awsEksCluster": "second", "storageSourceBucket": "own-name"}

    assert f"set awsOidcIssuerUrl to {issuer};" in second.configure(**keys).up(fails=True)
    second.configure(**keys, awsOidcIssuerUrl=issuer).up()

    second_names = list_names() - first_names
    assert (len(first_names), len(second_names), second.preview()) == (8, 8, READS_OIDC_PROVIDER)
    assert second.list_used_names() | {"own-name"} < second_names
    assert len(connect("iam").list_open_id_connect_providers()["OpenIDConnectProviderList"]) == 1

    second.run("destroy", "--yes", "--skip-preview")
    assert list_names() == first_names
    assert len(connect("iam").list_open_id_connect_providers()["OpenIDConnectProviderList"]) == 1


@pytest.mark.long
def test_oidc_provider_survives_a_reinstallation(project, oidc_provider):
    iam, identity = connect("iam"), {"OpenIDConnectProviderArn": oidc_provider}
    iam.delete_open_id_connect_provider(**identity)
    project.configure(**ON_EKS, awsOidcIssuerUrl=create_cluster("second")).up()
    tags = [{"Key": "owner", "Value": "cluster"}]
    iam.tag_open_id_connect_provider(Tags=tags, **identity)
    names = list_names()

    project.run("preview", "--expect-no-changes")
    project.run("destroy", "--yes", "--skip-preview")
    project.up()

    assert list_names() == names
    assert iam.list_open_id_connect_provider_tags(**identity)["Tags"] == tags


def list_lifecycle_rules():
    s3 = connect("s3")
    buckets = [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
    return {bucket: s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] for bucket in buckets}


def read_control_plane_variables(project):
    (deployment,) = (item for item in project.list_resources() if item["urn"].endswith("-service-deployment"))
    (container,) = deployment["inputs"]["spec"]["template"]["spec"]["containers"]
    return {entry["name"]: entry.get("value") for entry in container["env"]}


@pytest.mark.long
@pytest.mark.parametrize(
    "keys",
    [
        {"environment": "prd", "awsAccountId": ACCOUNT},
        {"environment": "prd", **ON_EKS},
        {"stores": "cluster"},
    ],
    ids=["aws", "eks", "in-cluster"],
)
def test_upgrade_by_the_changelog_keeps_everything_stored(project, previous_release, oidc_provider, keys):
    keys = keys | ({"awsOidcProviderArn": oidc_provider} if "awsAccountId" in keys else {})
    deploy_with(previous_release, project.configure(**keys))
    names, stateful, rules = list_names(), project.list_stateful(), list_lifecycle_rules()
    variables = read_control_plane_variables(project)
    queues = project.list_stateful(("Broker", "Trigger")).keys()

    steps = project.preview()
    project.up()

    kept = {name_of(urn) for urn in (*stateful, *queues)}
    assert {op for name, op in steps.items() if name in kept} <= {"update"}
    assert list_names() == names
    assert all(rule in list_lifecycle_rules()[bucket] for bucket in rules for rule in rules[bucket])
    assert {urn: item for urn, item in project.list_stateful().items() if urn in stateful} == stateful
    assert (project.list_stateful(("Broker", "Trigger")).keys(), project.preview()) == (queues, {})
    upgraded = read_control_plane_variables(project)
    for name in ("PULUMI_BACKEND_URL", "S3_TMP_BUCKET", "ECR_REGISTRY", "STORAGE_EXPIRY"):
        assert upgraded.get(name) == variables.get(name)
    console = terminal.connect(os.environ, color="never", non_interactive=True)
    session = Session(project.folder, GlobalFlags(stack="first", config_file=""), os.environ, console, {})
    inspected = service_environment(Stack(session).manifests())
    assert inspected["PULUMI_BACKEND_URL"] == variables["PULUMI_BACKEND_URL"]


@pytest.mark.long
def test_stack_that_cannot_be_updated_can_be_destroyed(project, previous_release, tmp_path):
    keys = {
        "stores": "cluster",
        "operators": "all",
        "operatorsMirror": str(write_mirror(tmp_path / "mirror")),
    }
    deploy_with(previous_release, project.configure(**keys, environment="stg", eventingDelivery="triggers"))
    project.run("config", "rm", "eventingDelivery")

    assert "set eventingSwitch to true" in project.up(fails=True)
    assert project.run("stack", "output", "namespace") == "knative-lambda-stg\n"
    project.run("state", "unprotect", "--all", "--yes")
    project.run("destroy", "--run-program", "--yes", "--skip-preview")

    assert not json.loads(project.run("stack", "export"))["deployment"].get("resources")
