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
from tests.releases import extract_release

ON_EKS = {"defaults": "v0.4", "awsEksCluster": CLUSTER, "operators": "none"}
STATEFUL_KINDS = ("Bucket", "Repository", "Namespace", "PersistentVolumeClaim", "RabbitmqCluster", "Queue")
NEW_PERMISSIONS = {
    "platform-access-service-role": "update",
    "platform-admission-pods-policy": "create",
    "platform-admission-pods-binding": "create",
}
CORRECTIONS = {
    **NEW_PERMISSIONS,
    "platform-observability-rules": "update",  # new alerts
    **{
        f"platform-observability-{key}-dashboard": "create-replacement"  # as for any change of a ConfigMap
        for key in ("overview", "builds", "functions", "dead-letters", "slo", "cost")
    },
    "platform-backing-rabbitmq-policy": "update",  # the ports of its CLI
    "platform-dead-letters-deployment": "update",  # the annotation for the Cluster Autoscaler
    "platform-backing-knative-serving": "update",  # the disruption budgets
    "platform-backing-knative-eventing": "update",
    "platform-registry-functions-lifecycle": "delete",
    "platform-registry-service-lifecycle": "delete",
    "platform-registry-cache-lifecycle": "update",
    "platform-roles-service-policy": "update",
    "platform-backing-topology-knative-lambda-dead-letters-permission": "update",
    "platform-service-deployment": "update",  # the version
} | {
    f"platform-network-{pods}": "update"
    for pods in ("broker-ingress", "builds", "dead-letters", "dispatchers", "service", "source")
}
"""What an upgrade changes in a stack whose configuration stays the same."""
CLUSTER_OPERATOR = "rabbitmq-cluster-operator-Deployment/rabbitmq-system/rabbitmq-cluster-operator"
CORRECTIONS_SINCE_0_5 = {
    "platform-image-job": "create-replacement",  # every release builds its image
    "platform-access-service-role": "update",  # it lists ResourceQuotas
    "platform-service-deployment": "update",
    "platform-dead-letters-deployment": "update",
}
CORRECTIONS_SINCE_0_4 = {
    **CORRECTIONS_SINCE_0_5,
    **NEW_PERMISSIONS,
    f"platform-operators-{CLUSTER_OPERATOR}": "update",  # the image of new clusters
}
WITH_CONSUMER_AND_ALERTS = {
    "platform-consumer-deployment": "update",
    "platform-backing-topology-knative-lambda-dead-letters-permission": "update",
    "platform-observability-rules": "update",
}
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

    def list_stateful(self):
        ignored = {"override": None}  # RabbitMQ's pod template, whose change keeps the volumes
        return {
            item["urn"]: (
                item.get("id"),
                item["inputs"].get("region"),
                item["inputs"].get("spec", {}) | ignored,
            )
            for item in self.list_resources()
            if item["custom"] and item["type"].rpartition(":")[2] in STATEFUL_KINDS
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
    return extract_release("87cda612", tmp_path_factory.mktemp("release"))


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
        ({"defaults": ""}, "but defaults is not set; set it to v0.5"),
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
def test_oidc_provider_of_0_4_survives_an_upgrade_and_a_reinstallation(project, oidc_provider, tmp_path):
    iam, identity = connect("iam"), {"OpenIDConnectProviderArn": oidc_provider}
    iam.delete_open_id_connect_provider(**identity)
    project.configure(**ON_EKS, awsOidcIssuerUrl=create_cluster("second"))
    deploy_with(extract_release("da19005a", tmp_path / "release"), project)
    tags = [{"Key": "owner", "Value": "cluster"}]
    iam.tag_open_id_connect_provider(Tags=tags, **identity)
    names = list_names()

    assert {name: op for name, op in project.preview().items() if "-roles-" in name} == READS_OIDC_PROVIDER
    project.up()
    project.run("preview", "--expect-no-changes")
    project.run("destroy", "--yes", "--skip-preview")
    project.up()

    assert list_names() == names
    assert iam.list_open_id_connect_provider_tags(**identity)["Tags"] == tags


@pytest.mark.long
def test_aws_stack_of_the_previous_release_keeps_its_names(project, previous_release, oidc_provider):
    deploy_with(previous_release, project.configure(awsAccountId=ACCOUNT, awsOidcProviderArn=oidc_provider))
    names, stateful = list_names(), project.list_stateful()

    assert project.preview() == CORRECTIONS

    project.configure(**ON_EKS).up()

    assert (list_names(), project.list_stateful(), project.preview()) == (names, stateful, {})
    assert project.list_used_names() < names
    console = terminal.connect(os.environ, color="never", non_interactive=True)
    session = Session(project.folder, GlobalFlags(stack="first", config_file=""), os.environ, console, {})
    inspected = service_environment(Stack(session).manifests())
    assert inspected["PULUMI_BACKEND_URL"].startswith("s3://knative-lambda-dev-state?")
    assert f"{ACCOUNT}.dkr.ecr.{REGION}.amazonaws.com" in inspected.values()


@pytest.mark.long
def test_adopting_the_defaults_keeps_volumes_and_rabbitmq(project, previous_release):
    deploy_with(previous_release, project.configure(stores="cluster"))
    stateful = project.list_stateful()

    project.configure(stores="cluster", defaults="v0.4").up()

    assert project.list_stateful() == stateful
    assert sum("PersistentVolumeClaim" in urn for urn in stateful) == 2


@pytest.mark.long
@pytest.mark.parametrize(
    ("keys", "corrections"),
    [
        ({"awsEksCluster": CLUSTER}, {}),
        ({"stores": "cluster", "operators": "all", "eventingDelivery": "amqp"}, WITH_CONSUMER_AND_ALERTS),
    ],
    ids=["eks", "in-cluster"],
)
def test_unchanged_stack_of_0_4_gets_only_corrections(project, tmp_path, keys, corrections):
    keys = keys | {"operatorsMirror": str(write_mirror(tmp_path / "mirror"))}
    deploy_with(extract_release("da19005a", tmp_path / "release"), project.configure(**keys, defaults="v0.4"))
    stateful = project.list_stateful()

    steps = {name: op for name, op in project.preview().items() if "-image-source-" not in name}

    assert steps == CORRECTIONS_SINCE_0_4 | corrections
    for defaults in ("v0.4", "v0.5"):
        project.configure(**keys, defaults=defaults).up()
        assert (project.list_stateful(), project.preview()) == (stateful, {})
    sources = [item["inputs"] for item in project.list_resources() if "-image-source-" in item["urn"]]
    assert {"binaryData" in config_map for config_map in sources} == {True}, "no hook can fill a file"


@pytest.mark.long
@pytest.mark.parametrize(
    ("keys", "corrections"),
    [
        ({"awsEksCluster": CLUSTER}, {}),
        (
            {"stores": "cluster", "operators": "all", "eventingDelivery": "amqp"},
            {"platform-consumer-deployment": "update", "platform-observability-rules": "update"},
        ),
    ],
    ids=["eks", "in-cluster"],
)
def test_unchanged_stack_of_0_5_gets_only_corrections(project, tmp_path, keys, corrections):
    project.configure(**keys, operatorsMirror=str(write_mirror(tmp_path / "mirror")), defaults="v0.5")
    deploy_with(extract_release("c83ff5be", tmp_path / "release"), project)
    stateful = project.list_stateful()

    steps = {name: op for name, op in project.preview().items() if "-image-source-" not in name}

    assert steps == CORRECTIONS_SINCE_0_5 | corrections
    project.up()
    assert (project.list_stateful(), project.preview()) == (stateful, {})
