"""Runs the manual's procedures for lost data, clusters and regions, with the commands of its pages.

test_eks_guide_on_a_real_api_server.py and regions.py describe the stand-ins. moto does not replicate, so a
copy stands in for the replica. `kubectl port-forward` is replaced, and prompts are answered with `--yes`.
The in-cluster storage is in test_backup_on_a_real_api_server.py, and RabbitMQ in tests/knative_install.
"""

import contextlib
import json
import re
import shutil
import sys
from types import SimpleNamespace

import pytest
import yaml

from tests.cluster.private_cluster import run_private_cluster
from tests.cluster.regions import CORE, NAMESPACE, run_pods
from tests.cluster.test_eks_guide_on_a_real_api_server import needs_pulumi, oidc_provider, shell  # noqa: F401
from tests.components.eks_account import CLUSTER, REGION, connect, create_cluster, list_names
from tests.components.pulumi_mocks import ROOT
from tests.docs.pages import blocks, code_spans, read_page, section
from tests.support.on_the_path import needs

pytestmark = [pytest.mark.timeout(1500), needs("kubectl", "aws")]

ENGINE = "python -m engine"
with_both_clis = pytest.mark.parametrize("cli", [pytest.param("pulumi", marks=needs_pulumi), ENGINE])
RECOVERY, STANDBY_REGION, FUNCTION = "disaster-recovery.md", "eu-central-1", "lambda-acme-hello"
PROGRAMS = {
    "kn-lambda": f'exec timeout 900 "{sys.executable}" -m kn_lambda "$@"',
    "kubectl": f"""real="{shutil.which("kubectl")}"
[[ $* == *port-forward* ]] || exec "$real" "$@"
"$real" "$1" "$2" get deployment knative-lambda-builder >/dev/null || exit
echo "Forwarding from 127.0.0.1:$(cat "$HOME/${{1#--context=}}.port") -> 8083"
exec sleep 1500""",
}
INSTALL = f"""pulumi stack init $stack
pulumi config set awsEksCluster {CLUSTER}
pulumi config set aws:region {REGION}
pulumi config set kubernetes:context {CLUSTER}
pulumi config set --plaintext operatorsMirror "$MIRROR"
pulumi config set scanImage none
pulumi config set buildReuse never  # It would contact ECR's registry, which moto does not serve.
"""
UP = "pulumi up --yes --skip-preview\n"
LOG_IN = f"""pulumi stack output api_token --show-secrets |
  kn-lambda context set dev --token-stdin --kube-context {CLUSTER} --namespace {NAMESPACE} --tenant acme
"""


def read_commands(page, title):
    """Return the shell blocks of a section, without their prompts."""
    text = section(read_page(f"operations/{page}"), title)
    text = re.sub(r"pulumi (up|refresh|destroy)\b", r"\g<0> --yes --skip-preview", text)
    return blocks(text.replace("env restore", "env restore --yes"), "sh")


class Operator:
    """A project folder, and a kubeconfig with a context for each cluster."""

    def __init__(self, shell, home, cleanup):  # noqa: F811
        self._shell, self.home, self._cleanup = shell, home, cleanup
        self.project = shutil.copytree(ROOT / "stacks", home / "project" / "stacks").parent
        for name in ("Pulumi.yaml", "__main__.py"):
            shutil.copy(ROOT / name, self.project)
        (self.project / ".venv").symlink_to(sys.prefix)
        (home / "bin").mkdir()
        for name, script in PROGRAMS.items():
            (home / "bin" / name).write_text(f"#!/bin/bash\n{script}\n")
            (home / "bin" / name).chmod(0o755)
        self._kubeconfig = {"apiVersion": "v1", "kind": "Config", "clusters": [], "users": [], "contexts": []}
        self._running = {}

    def run(self, script, cli=ENGINE):
        setup = (
            'exec 2>&1; export PATH="$HOME/bin:$PATH" KUBECONFIG="$HOME/kubeconfig" PULUMI_HOME="$HOME/cli"\n'
        )
        return self._shell(self.project, setup + script, cli=cli)

    def start_cluster(self, name, region=REGION):
        """Start the API server of an EKS cluster, and select its context."""
        if name != CLUSTER:
            iam, issuer = connect("iam"), create_cluster(name, region)
            with contextlib.suppress(iam.exceptions.EntityAlreadyExistsException):  # moto reuses issuers.
                iam.create_open_id_connect_provider(Url=issuer, ThumbprintList=[])
        running = self._running[name] = self._cleanup.enter_context(contextlib.ExitStack())
        for folder in (server_folder := self.home / name, pods_folder := self.home / f"{name}-pods"):
            folder.mkdir()
        server = running.enter_context(run_private_cluster(server_folder))
        cluster = running.enter_context(run_pods(server, region, pods_folder))
        for kind in ("clusters", "users"):
            self._kubeconfig[kind].append(server.config[kind][0] | {"name": name})
        self._kubeconfig["contexts"].append({"name": name, "context": {"cluster": name, "user": name}})
        (self.home / "kubeconfig").write_text(yaml.safe_dump(self._kubeconfig | {"current-context": name}))
        (self.home / f"{name}.port").write_text(str(cluster.port))
        return cluster

    def delete_cluster(self):
        self._running[CLUSTER].close()
        connect("eks").delete_cluster(name=CLUSTER)

    def install(self, cli=ENGINE):
        self.run(f"stack=dev\n{INSTALL}{UP}{LOG_IN}", cli)

    def deploy(self, name, response, flags=""):
        (folder := self.home / name).mkdir(exist_ok=True)
        (folder / "handler.py").write_text(f"def handler(event):\n    return {response!r}\n")
        self.run(f"kn-lambda deploy {folder} {flags}")

    def create_function(self, name):
        self.run(f"echo hunter2 | kn-lambda secret set {name} API_KEY")
        self.deploy(name, "first", "--secret API_KEY")

    def read_outputs(self):
        return json.loads(self.run("pulumi stack output --json --show-secrets"))


@pytest.fixture
def empty_cluster():
    """Replaces the fixture that `shell` uses, because these tests start and delete their own clusters."""
    return SimpleNamespace(kubeconfig="/nowhere")


@pytest.fixture
def operator(shell, tmp_path):  # noqa: F811
    with contextlib.ExitStack() as cleanup:
        yield Operator(shell, tmp_path, cleanup)


@with_both_clis
def test_failover_restores_functions_from_the_replica(operator, cli):
    primary = operator.start_cluster(CLUSTER)
    operator.install()
    operator.create_function("hello")
    operator.deploy("hello", "second", "--secret API_KEY")
    operator.deploy("retired", "first")
    primary.finishes_builds = False
    operator.deploy("hello", "unfinished", "--secret API_KEY --no-wait")
    token = operator.run("kn-lambda token create ci --all-tenants --permissions read 2>/dev/null").strip()
    operator.run("kn-lambda delete retired --yes; kn-lambda env backup backup.zip")
    lost = operator.read_outputs()
    operator.delete_cluster()
    state_bucket = lost["state_url"].partition("?")[0]
    operator.run(f"""echo code | aws s3 cp - s3://{lost["source_bucket"]}/third-party/acme/parser/new/parser.py
        for kind in state source; do aws s3 mb s3://my-$kind-replica --region {STANDBY_REGION}; done
        aws s3 mv --recursive {state_bucket} s3://my-state-replica
        aws s3 mv --recursive s3://{lost["source_bucket"]} s3://my-source-replica
        aws s3 rm --recursive s3://{lost["context_bucket"]}""")
    standby = operator.start_cluster("my-standby", STANDBY_REGION)
    creation, restoration = read_commands(RECOVERY, "## Fail over to another region")
    pods = f"kubectl -n {NAMESPACE} get pods --output name --selector app.kubernetes.io/component=service"

    operator.run(creation, cli)
    printed = operator.run(f'aws() {{ test -z "$({pods})" && command aws "$@"; }}\n{restoration}', cli)

    outputs, images = operator.read_outputs(), standby.list_images()
    assert "all functions are running" in printed
    assert images.keys() == {FUNCTION}
    assert images[FUNCTION].startswith(f"{outputs['registry']}/{outputs['repository']}@")
    assert STANDBY_REGION in outputs["registry"]
    assert "parser.py" in operator.run(f"aws s3 ls --recursive s3://{outputs['source_bucket']}")
    assert "hello" in operator.run(f"KN_LAMBDA_TOKEN={token} kn-lambda ls")

    operator.run("kn-lambda rollback acme/hello 1")

    assert standby.list_images()[FUNCTION].startswith(outputs["registry"])
    changes = operator.run("kn-lambda diff acme/hello").splitlines()
    assert {"-    return 'second'", "+    return 'first'"} <= set(changes)


@with_both_clis
def test_exported_stack_moves_to_a_new_backend_and_cluster(operator, cli):
    first = operator.start_cluster(CLUSTER)
    operator.install(cli)
    operator.deploy("hello", "first")
    (export,) = (span for span in code_spans(read_page(f"operations/{RECOVERY}")) if "stack export" in span)
    operator.run(export, cli)
    names, outputs, images = list_names(), operator.read_outputs(), first.list_images()
    assert outputs["api_token"] not in (operator.project / "backup.json").read_text()
    operator.delete_cluster()
    shutil.rmtree(operator.home / ".pulumi")
    second = operator.start_cluster("my-new-cluster")

    operator.run("".join(read_commands(RECOVERY, "## Restore the stack")), cli)
    operator.run("".join(read_commands(RECOVERY, "## Restore functions")), cli)

    assert (list_names(), operator.read_outputs(), second.list_images()) == (names, outputs, images)


def test_record_and_namespace_are_restored(operator):
    cluster = operator.start_cluster(CLUSTER)
    operator.install()
    operator.create_function("hello")
    images, state_bucket = cluster.list_images(), operator.read_outputs()["state_url"].partition("?")[0]
    (repair,) = read_commands(RECOVERY, "## Repair an unreadable record")
    (secrets,) = read_commands(RECOVERY, "## Back up and restore secrets and tokens")
    (functions,) = read_commands(RECOVERY, "## Restore functions")
    backup, _, secrets = secrets.partition("\n")

    operator.run(f"echo damaged | aws s3 cp - {state_bucket}/{re.search('key=(.+)', repair)[1]}")
    assert "cannot read the record of acme/hello" in operator.run("kn-lambda ls || true")
    operator.run(repair)
    assert re.search(r"hello +ready", operator.run("kn-lambda ls"))

    operator.run(f"{backup}\nkubectl delete namespace {NAMESPACE}")
    assert "hello needs the key API_KEY" in operator.run(functions.partition("\n")[0])
    assert not cluster.server.exists(CORE)
    operator.run(secrets)
    assert cluster.list_images() == images

    operator.run(f"kubectl -n {NAMESPACE} delete services.serving.knative.dev,deployments --all")
    assert "the environment must be restored first" in operator.run(functions)
    assert cluster.list_images() == images


@with_both_clis
def test_stack_is_removed_after_its_cluster(operator, cli):
    operator.start_cluster(CLUSTER)
    operator.install(cli)
    operator.delete_cluster()
    _, removal = read_commands("maintenance.md", "## Uninstall")
    assert list_names()

    operator.run(f"{removal}pulumi stack rm dev --preserve-config --yes", cli)

    assert not list_names()


@with_both_clis
def test_second_environment_shares_the_cluster(operator, cli):
    server = operator.start_cluster(CLUSTER).server
    operator.install()
    names = list_names()
    (keys,) = read_commands("operators.md", "## Use existing operators")

    operator.run(f"stack=stg\n{INSTALL}{keys}kn-lambda env doctor\n{UP}", cli)

    assert len(list_names()) == 2 * len(names)
    assert server.exists("/apis/apps/v1/namespaces/knative-lambda-stg/deployments/knative-lambda-builder")
    operator.run("pulumi preview --stack dev --refresh --expect-no-changes")
