"""`kn-lambda env up` on an empty API server. No pod runs. tests/knative_install tests a function."""

import contextlib
import os
import signal
import stat
import subprocess
import sys

import pytest
import yaml

from kn_common.kubernetes_client.kubeconfig import Source, active_context
from tests.cluster.stand_ins import IMAGE_DIGEST
from tests.components.pulumi_mocks import ROOT
from tests.infrastructure.layout import Layout
from tests.knative import releases
from tests.knative.installer import Installer
from tests.support.on_the_path import needs
from tests.support.waiting import eventually

pytestmark = pytest.mark.cluster


NAMESPACE = "knative-lambda-dev"


class Workstation:
    """A home folder and a kubeconfig."""

    def __init__(self, home, server, mirror):
        self.home, self.project = home, home / "platform"
        self.env = {"HOME": str(home), "PYTHONPATH": str(ROOT), "KUBECONFIG": server.kubeconfig}
        context = active_context(Source(server.kubeconfig))
        self.first_flags = (f"--kube-context={context}", f"--config=operatorsMirror={mirror}")

    @contextlib.contextmanager
    def start(self, *arguments):
        command = [sys.executable, "-m", "kn_lambda", "env", *arguments]
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(command, cwd=self.home, env=self.env, text=True, **streams) as process:
            try:
                yield process
            finally:
                process.kill()  # A failed test would otherwise wait for the whole installation.

    def run(self, *arguments, status=0):
        with self.start(*arguments) as process:
            output, _ = process.communicate()
        assert process.returncode == status, output
        return output

    def up(self, *arguments, status=0):
        return self.run("up", "--yes", "--skip-test", *arguments, status=status)

    def read_keys(self, stack):
        config = yaml.safe_load((self.project / "stacks" / f"Pulumi.{stack}.yaml").read_text())["config"]
        return {key.removeprefix("knative-lambda:"): value for key, value in config.items()}

    def read_contexts(self):
        return yaml.safe_load((self.home / ".config" / "kn-lambda" / "config.yaml").read_text())


@pytest.fixture
def workstation(empty_cluster, operators_mirror, tmp_path):
    (tmp_path / "home").mkdir()
    return Workstation(tmp_path / "home", empty_cluster, operators_mirror)


@pytest.fixture
def published_files(operators_mirror, tmp_path):
    """Replaces the small release files with the makers' own, except cert-manager's, which has no pods."""
    files = releases.read_release_files(Installer(Layout(tmp_path)))
    del files["cert-manager.yaml"]
    for manifest in (manifest for objects in files.values() for manifest in objects):
        for webhook in manifest.get("webhooks", ()):
            webhook.pop("rules", None)  # Nothing runs in the stand-ins' pods, so no webhook may be called.
    releases.write_mirror(operators_mirror, files)


def list_names(server, path):
    return sorted(item["metadata"]["name"] for item in server.call(path)["items"])


def read_secret(server, name):
    return server.call(f"/api/v1/namespaces/{NAMESPACE}-stores/secrets/{name}")["data"]


@needs("go", "kubectl")
@pytest.mark.downloads
@pytest.mark.usefixtures("published_files")
def test_installation_continues_after_interruptions_and_shares_the_cluster(workstation, empty_cluster):
    for signal_number, namespace in ((signal.SIGKILL, "cert-manager"), (signal.SIGINT, NAMESPACE)):
        with workstation.start("up", "--yes", "--skip-test", *workstation.first_flags) as process:
            eventually(
                lambda name=namespace: (
                    process.poll() is not None or empty_cluster.exists(f"/api/v1/namespaces/{name}")
                ),
                seconds=180,
            )
            process.send_signal(signal_number)
            output, _ = process.communicate()
        assert process.returncode in (-signal.SIGKILL, 1), output
    assert "update canceled; run the command again to continue" in output

    # The stand-ins' pods are ready, but nothing runs in them.
    assert "The environment is updated, but its control plane did not respond" in workstation.up()

    control_plane = empty_cluster.call(
        f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/knative-lambda-builder"
    )
    assert control_plane["spec"]["template"]["spec"]["containers"][0]["image"].endswith(f"@{IMAGE_DIGEST}")
    assert workstation.read_keys("dev")["stores"] == "cluster"
    assert stat.S_IMODE((workstation.project / ".passphrase").stat().st_mode) == 0o600
    tokens = workstation.run("config", "get", "serviceApiTokens", "--cwd=platform")
    assert tokens.startswith(f"{workstation.read_contexts()['contexts']['dev']['token']} name=admin ")
    workstation.up("--expect-no-changes")

    workstation.up("--stack=team-b", *workstation.first_flags, "--config=eventingDelivery=amqp")

    keys = workstation.read_keys("team-b")
    assert (keys["knativeManaged"], keys["storesNodePort"], keys.get("operators")) == ("false", "5002", None)
    contexts = workstation.read_contexts()
    assert (contexts["current"], [*contexts["contexts"]]) == ("dev", ["dev", "team-b"])
    assert "belongs to the context" in workstation.up("--kube-context=another", status=2)


def test_api_is_published_and_withdrawn(workstation, empty_cluster):
    host, service = "lambda.example.com", f"/api/v1/namespaces/{NAMESPACE}/services/knative-lambda-api"
    mapping = f"/apis/serving.knative.dev/v1beta1/namespaces/{NAMESPACE}/domainmappings/{host}"
    keys = ("eventingDelivery=amqp", "knativeIssuer=letsencrypt", f"serviceHost={host}")
    keys += ("servicePassphrase=very-secret",)

    output = workstation.up(*workstation.first_flags, *(f"--config={key}" for key in keys))

    assert f"--server https://{host}" in output
    assert [*workstation.read_keys("dev")["servicePassphrase"]] == ["secure"]
    assert workstation.read_contexts()["contexts"]["dev"]["kube"]["namespace"] == NAMESPACE
    assert empty_cluster.call(mapping)["spec"]["ref"]["name"] == "knative-lambda-api"
    assert [port["targetPort"] for port in empty_cluster.call(service)["spec"]["ports"]] == [8083]

    workstation.run("config", "rm", "serviceHost", "--cwd=platform")
    workstation.up()

    assert not any(map(empty_cluster.exists, (mapping, service)))


def test_bundle_upgrade_and_reinstallation(workstation, empty_cluster, operators_mirror):
    workstation.run("bundle", "bundle", f"--mirror={operators_mirror}")
    keys = ("eventingDelivery=amqp", "tlsEnabled=false", "imageMirror=mirror.test", "knativeVersion=1.21")
    workstation.up(workstation.first_flags[0], "--bundle=bundle", *(f"--config={key}" for key in keys))
    pods = empty_cluster.call("/api/v1/pods")["items"]
    images = {
        container["image"]
        for pod in pods
        if pod["metadata"]["namespace"] != "knative-serving"  # created by the stand-in operator
        for container in (*pod["spec"]["containers"], *pod["spec"].get("initContainers", ()))
        if not container["image"].startswith("localhost:5001/")
    }
    listed = (workstation.home / "bundle" / "images.txt").read_text().split()
    assert images <= {f"mirror.test/{image}" for image in listed}

    workstation.run("config", "rm", "knativeVersion", "--cwd=platform")
    assert "each of the versions 1.22, 1.23" in workstation.up()
    (serving,) = empty_cluster.call("/apis/operator.knative.dev/v1beta1/knativeservings")["items"]
    assert (serving["status"]["version"], serving["metadata"]["generation"]) == ("1.23.0", 3)

    claims = f"/api/v1/namespaces/{NAMESPACE}-stores/persistentvolumeclaims"
    volumes = [claim["spec"]["volumeName"] for claim in empty_cluster.call(claims)["items"]]
    password = read_secret(empty_cluster, "storage")

    # The changed key describes a build that has never run, as a newer package does.
    workstation.run("destroy", "--yes", "--cwd=platform", "--config=serviceImageBase=registry.test/python")
    assert list_names(empty_cluster, claims) == ["registry", "storage"]
    assert not empty_cluster.exists(f"/api/v1/namespaces/{NAMESPACE}")

    workstation.up()
    assert [claim["spec"]["volumeName"] for claim in empty_cluster.call(claims)["items"]] == volumes
    assert read_secret(empty_cluster, "storage") != password


@needs("pulumi", "pulumi-resource-kubernetes")
def test_pulumi_up_installs_the_same_environment(workstation, empty_cluster):
    flags = (*workstation.first_flags, "--config=eventingDelivery=amqp", "--config=tlsEnabled=false")
    workstation.up(*flags, "--preview-only")
    (workstation.project / ".venv").symlink_to(sys.prefix)
    env = {
        "PATH": os.environ["PATH"],
        **workstation.env,
        "KUBECONFIG": os.pathsep.join((empty_cluster.kubeconfig, str(workstation.home / "second.yaml"))),
        "PULUMI_CONFIG_PASSPHRASE_FILE": str(workstation.project / ".passphrase"),
        "PULUMI_SKIP_UPDATE_CHECK": "true",
        "PULUMI_SKIP_CHECKPOINTS": "true",  # The CLI would write the whole state twice for each resource.
        "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
    }

    def run_pulumi(*arguments):
        command = ["pulumi", *arguments, "--stack=dev", "--non-interactive"]
        done = subprocess.run(
            command, cwd=workstation.project, env=env, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr

    run_pulumi("preview", "--parallel=1")  # The hooks must run while all of the SDK's threads wait.
    run_pulumi("up", "--yes", "--skip-preview")

    path = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/knative-lambda-builder"
    assert empty_cluster.call(path)["spec"]["template"]["spec"]["containers"][0]["image"].endswith(
        IMAGE_DIGEST
    )
    workstation.up("--expect-no-changes")
