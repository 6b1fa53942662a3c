"""Runs the EKS guide and the EKS example with Pulumi's CLI, language host and Kubernetes plugin.

The guide also runs with the standalone engine. These parts differ from a user's installation:

- moto replaces AWS, and the standalone engine's AWS provider is served in place of Pulumi's plugin.
- The cluster is a real API server, with stand-ins for the node and for the operators' controllers.
- `operatorsMirror` names a folder with small release files.
- The state backend is a folder. Except in the guide's `up`, the CLI writes it only at the end of an update.
- The commands in SUBSTITUTIONS are replaced.
"""

import base64
import contextlib
import functools
import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile

import pytest
import yaml
from pulumi.runtime.proto import provider_pb2

from components.constants.operator_releases import NEW_RABBITMQ_IMAGE
from components.sources.service_sources import read_sources
from engine.aws import AwsProviders
from tests.cluster.release_mirror import make_deployment, make_late_webhook, make_object
from tests.cluster.server import collection_of, path_of
from tests.cluster.stand_ins import IMAGE_DIGEST
from tests.components.eks_account import CLUSTER, REGION, connect, list_names, run_account
from tests.components.pulumi_mocks import ROOT
from tests.contract.plugin import Servicer, serve_plugin
from tests.support.on_the_path import needs

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.timeout(1500),
    needs("kubectl"),
]
needs_pulumi = needs("pulumi", "pulumi-resource-kubernetes")

NAMESPACE = "knative-lambda-dev"
KEEP_CHECKPOINTS = "PULUMI_SKIP_CHECKPOINTS=false PULUMI_DIY_BACKEND_RETAIN_CHECKPOINTS=true"
SUBSTITUTIONS = {
    # The fixtures provide the cluster. tests/components validates the file.
    "eksctl create cluster --config-file": "test -f",
    "eksctl delete cluster --wait --disable-nodegroup-eviction --config-file": "test -f",
    "destroy --run-program\n": "destroy --run-program --yes --skip-preview\n",
    "--preserve-config\n": "--preserve-config --yes\n",
    # The plugins are not downloaded, and this virtualenv has the same pinned packages.
    "pulumi install\n": f"ln -s {sys.prefix} .venv\n",
    "stack init dev\n": 'stack init dev\npulumi config set --plaintext operatorsMirror "$MIRROR"\n',
    "pulumi up\n": f"{KEEP_CHECKPOINTS} pulumi up --yes\n",
    # Nothing runs in the stand-ins' pods, so this command only parses its flags.
    "env test --context dev\n": "env test --context dev --help\n",
}
REMOVE_WEBHOOK_AT_RETRY = """while read -r line; do
  echo "$line"
  [[ $line != *"due to on-error hook"* ]] ||
    kubectl delete --ignore-not-found validatingwebhookconfiguration late
done"""
"""Reads the output of an update, so that the webhook outlasts the plugin's own retries."""


class AwsServicer(Servicer):
    """Removes the CLI's own entries from the configuration, as the standalone engine does."""

    def CheckConfig(self, request, context):
        return provider_pb2.CheckResponse(inputs=request.news)

    def Configure(self, request, context):
        for key in {"version", "__internal"}.intersection(request.args):
            del request.args[key]
        return super().Configure(request, context)


@pytest.fixture
def oidc_provider():
    with (
        run_account() as arn,
        contextlib.closing(AwsProviders()) as providers,
        serve_plugin("aws", AwsServicer(providers)),
    ):
        yield arn


@pytest.fixture
def shell(oidc_provider, empty_cluster, operators_mirror, tmp_path):
    """Return a function that runs a script in a folder, and returns its output."""
    inherited = ("AWS_", "PULUMI_DEBUG_PROVIDERS", "PULUMI_DISABLE_")
    env = {name: value for name, value in os.environ.items() if name.startswith(inherited)} | {
        "HOME": str(tmp_path),
        "KUBECONFIG": empty_cluster.kubeconfig,
        "MIRROR": str(operators_mirror),
        "PATH": os.pathsep.join((f"{sys.prefix}/bin", os.environ["PATH"])),
        "PULUMI_BACKEND_URL": tmp_path.as_uri(),
        "PULUMI_CONFIG_PASSPHRASE": "test",
        "PULUMI_SKIP_CHECKPOINTS": "true",
        "PULUMI_SKIP_UPDATE_CHECK": "true",
        "PYTHONPATH": str(ROOT),
    }

    def run(folder, script, fails=False, cli="pulumi"):
        command = ["bash", "-eo", "pipefail", "-c", f'pulumi() {{ command {cli} "$@"; }}\n{script}']
        done = subprocess.run(command, cwd=folder, env=env, input="", capture_output=True, text=True)
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout

    return run


def read_guide():
    """Return the commands that install the platform, and those that remove everything."""
    guide = (ROOT / "docs/get-started/install-with-pulumi.md").read_text()
    for command, substitute in SUBSTITUTIONS.items():
        assert guide.count(command) == 1, command
        guide = guide.replace(command, substitute)
    scripts = re.findall(r"(?s)```sh\n(.*?)```", guide)
    return scripts[0], scripts[-1]


def read_uploaded_sources(cluster):
    """Return the files that the image's Job mounts."""
    (job,) = cluster.call(f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs")["items"]
    archive = b""
    for source in job["spec"]["template"]["spec"]["volumes"][0]["projected"]["sources"]:
        config_map = cluster.call(f"/api/v1/namespaces/{NAMESPACE}/configmaps/{source['configMap']['name']}")
        archive += base64.b64decode(config_map["binaryData"]["part"])
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        return {entry.name: files.extractfile(entry).read() for entry in files}


def read_class_of_rabbitmq(cluster):
    """Return the StorageClass that the API server gives to the claim of RabbitMQ's operator."""
    (rabbitmq,) = cluster.call("/apis/rabbitmq.com/v1beta1/rabbitmqclusters")["items"]
    persistence = rabbitmq["spec"]["persistence"]
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": persistence["storage"]}},
        "storageClassName": persistence.get("storageClassName"),
    }
    claim = cluster.would_create(make_object("v1", "PersistentVolumeClaim", "default/rabbitmq", spec=spec))
    return cluster.call(f"/apis/storage.k8s.io/v1/storageclasses/{claim['spec']['storageClassName']}")


@pytest.mark.parametrize("cli", [pytest.param("pulumi", marks=needs_pulumi), "python -m engine"])
def test_guide_installs_the_platform(cli, shell, empty_cluster, oidc_provider, tmp_path):
    project = shutil.copytree(ROOT / "stacks", tmp_path / "clone" / "stacks").parent
    for name in ("Pulumi.yaml", "__main__.py"):
        shutil.copy(ROOT / name, project)
    shell = functools.partial(shell, cli=cli)
    installation, removal = read_guide()
    driver = make_object("storage.k8s.io/v1", "CSIDriver", "ebs.csi.aws.com", spec={})  # eksctl's add-on
    empty_cluster.call(collection_of(driver), driver)

    printed = shell(project, installation)

    sizes = [path.stat().st_size for path in tmp_path.glob(".pulumi/stacks/*/dev.json.*[0-9]")]
    sys.stdout.write(f"{len(sizes)} checkpoints of up to {max(sizes):,} bytes, {sum(sizes):,} in total\n")
    assert max(sizes) < 6_000_000, "the image's sources alone would take more"
    assert read_uploaded_sources(empty_cluster) == read_sources()
    assert "rabbitmqImage" not in printed
    assert NEW_RABBITMQ_IMAGE in str(
        empty_cluster.call("/apis/apps/v1/namespaces/rabbitmq-system/deployments")
    )
    outputs = json.loads(shell(project, "pulumi stack output --json --show-secrets"))
    core = f"/api/v1/namespaces/{NAMESPACE}"
    (tokens,) = empty_cluster.call(f"{core}/secrets/knative-lambda-api-tokens")["data"].values()
    context = yaml.safe_load((tmp_path / ".config/kn-lambda/config.yaml").read_text())["contexts"]["dev"]
    assert base64.b64decode(tokens).decode().split()[0] == context["token"] == outputs["api_token"]
    assert outputs["api_token"] not in printed
    account = empty_cluster.call(f"{core}/serviceaccounts/knative-lambda-builder")
    role = account["metadata"]["annotations"]["eks.amazonaws.com/role-arn"].rpartition("/")[2]
    assert oidc_provider in str(connect("iam").get_role(RoleName=role))
    assert outputs["source_bucket"] in str(connect("iam").get_role_policy(RoleName=role, PolicyName="rights"))
    deployment = empty_cluster.call(
        f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/knative-lambda-builder"
    )
    image = deployment["spec"]["template"]["spec"]["containers"][0]["image"]
    assert re.fullmatch(f"{outputs['registry']}/{outputs['service_repository']}:.*@{IMAGE_DIGEST}", image)
    assert len(empty_cluster.call("/apis/eventing.knative.dev/v1/triggers")["items"]) == 4
    assert read_class_of_rabbitmq(empty_cluster)["parameters"]["encrypted"] == "true"

    # An existing volume keeps its class, so the stack must not depend on which class is the default.
    shell(project, "kubectl delete --filename stacks/eks-storage-class.yaml")
    shell(project, "pulumi up --yes --skip-preview --expect-no-changes")
    shell(project, "pulumi config set awsEksCluster typo")
    mistyped = shell(project, "pulumi preview 2>&1", fails=True)
    assert "awsEksCluster is 'typo'" in mistyped
    assert "Traceback" not in mistyped
    shell(project, f"pulumi config set awsEksCluster {CLUSTER}\n{removal}")

    assert not list_names()
    assert not empty_cluster.exists(core)


@needs_pulumi
def test_example_composes_a_cluster_the_platform_and_a_function(
    shell, empty_cluster, oidc_provider, nobody, tmp_path
):
    (cluster := tmp_path / "cluster").mkdir()
    (cluster / "Pulumi.yaml").write_text("name: cluster\nruntime: python\n")
    (cluster / "__main__.py").write_text(
        "import pulumi\n"
        f"pulumi.export('kubeconfig', pulumi.Output.secret({json.dumps(empty_cluster.config)!r}))\n"
        f"pulumi.export('oidc_provider_arn', {oidc_provider!r})\n"
    )
    shell(cluster, "pulumi stack init dev; pulumi up --yes --skip-preview")
    project = shutil.copytree(ROOT / "examples/pulumi-eks", tmp_path / "example")
    keys = ("clusterStack organization/cluster/dev", "image acme/orders:1", 'operatorsMirror "$MIRROR"')
    shell(project, ";pulumi config set ".join(("pulumi stack init dev", f"aws:region {REGION}", *keys)))
    pulumi = "KUBECONFIG=/nowhere pulumi"  # Only the explicit provider knows the cluster.
    foreign = make_deployment("default/cert-manager", "quay.io/jetstack/cert-manager-controller")

    empty_cluster.call(collection_of(foreign), foreign)
    assert "this stack did not install" in shell(project, f"{pulumi} preview", fails=True)
    empty_cluster.delete(path_of(foreign))
    late = make_late_webhook(nobody)
    empty_cluster.call(collection_of(late), late)
    printed = shell(project, f"{pulumi} up --yes --skip-preview | {REMOVE_WEBHOOK_AT_RETRY}")

    assert "retrying create due to on-error hook" in printed
    assert shell(project, "pulumi stack output url") == f"http://orders.{NAMESPACE}.svc.cluster.local\n"
    variables = empty_cluster.call(f"/api/v1/namespaces/{NAMESPACE}/configmaps/orders-config")["data"]
    assert variables["BROKER_URL"].startswith(f"http://knative-lambda-consumer.{NAMESPACE}.")
    shell(project, f"{pulumi} preview --expect-no-changes")

    shop = make_object("serving.knative.dev/v1", "Service", "default/shop", spec={})
    empty_cluster.call(collection_of(shop), shop)
    refusal = shell(project, f"{pulumi} destroy --run-program --yes", fails=True)
    assert "cannot remove KnativeServing, because it is still used by Service default/shop;" in refusal
    assert empty_cluster.exists(f"/api/v1/namespaces/{NAMESPACE}")
    advice = re.search("destroy with (.*?);", refusal)[1]
    shell(project, f"{pulumi} destroy --run-program --yes --skip-preview {advice}")

    assert empty_cluster.call("/apis/operator.knative.dev/v1beta1/knativeservings")["items"]
    assert not empty_cluster.exists(f"/api/v1/namespaces/{NAMESPACE}")


@needs_pulumi
def test_oidc_provider_survives_destroy_and_is_reused(shell, oidc_provider, tmp_path):
    iam = connect("iam")
    iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=oidc_provider)
    (project := tmp_path / "project").mkdir()
    (project / "Pulumi.yaml").write_text("name: roles\nruntime: python\n")
    (project / "__main__.py").write_text(
        "from engine.tests.aws.environments import environment_program\nenvironment_program('dev')()\n"
    )
    up = "pulumi up --yes --skip-preview"
    shell(project, f"pulumi stack init dev; pulumi config set aws:region {REGION}; PYTHONPATH={ROOT} {up}")
    (provider,) = iam.list_open_id_connect_providers()["OpenIDConnectProviderList"]
    identity, tags = {"OpenIDConnectProviderArn": provider["Arn"]}, [{"Key": "owner", "Value": "cluster"}]
    iam.tag_open_id_connect_provider(Tags=tags, **identity)
    names = list_names()

    shell(project, f"{up}; pulumi preview --expect-no-changes; pulumi destroy --run-program --yes")
    assert not list_names()
    shell(project, up)

    assert list_names() == names
    assert iam.list_open_id_connect_provider_tags(**identity)["Tags"] == tags
