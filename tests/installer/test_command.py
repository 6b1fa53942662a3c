"""What `env up` does before it needs a cluster. The kubeconfig names a closed loopback port."""

import contextlib
import json
import os
import socket
from unittest.mock import Mock

import pytest
import yaml

from components.settings.installation import ENV_UP
from engine.cli.exit_codes import CliError
from engine.cli.main import main as run_engine
from installer import bundle, command
from kn_lambda.scaffolding.environment_project import write_project
from tests.cluster.release_mirror import write_mirror
from tests.doctor.test_checks import cluster, make_object

pytestmark = pytest.mark.usefixtures("fast_keys")

SECRET = "storageSecretAccessKey=very-secret"


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith(("PULUMI_", "XDG_"))]:
        monkeypatch.delenv(name)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        kubeconfig = {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [
                {"name": "test", "cluster": {"server": f"http://127.0.0.1:{closed.getsockname()[1]}"}}
            ],
            "users": [{"name": "test", "user": {"token": "test"}}],
        }
        (tmp_path / "kubeconfig").write_text(json.dumps(kubeconfig))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
        monkeypatch.setenv("HOME", str(tmp_path))
        monkeypatch.chdir(tmp_path)
        yield tmp_path


@pytest.fixture
def project(home, monkeypatch):
    """A project with the stack `dev`, created without `env up`. Its program declares nothing."""
    folder = home / "existing"
    write_project(folder)
    (folder / "__main__.py").write_text("")
    monkeypatch.chdir(folder)
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{home}")
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "test")
    assert run_engine(["stack", "init", "dev"]) == 0
    return folder


def read_files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file() and path.suffix != ".pyc"}


def test_first_installation_without_a_terminal_needs_a_named_cluster(home, capsys):
    assert command.main(["--yes"]) == 2
    assert "--kube-context NAME" in capsys.readouterr().err
    assert not (home / "platform").exists()


def test_existing_stack_gets_the_engines_up(project, home, capsys):
    files = read_files(project)

    assert command.main(["--yes"]) == 0

    assert "Updating (dev):" in capsys.readouterr().out
    assert read_files(project) == files
    assert not (home / ".config").exists()


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["--kube-context=test"], 2, "--kube-context cannot be used, because this command did not create"),
        (["--stack=dve"], 6, "no stack named 'dve' found"),
        (["--stack=dev", "--backend=file://."], 6, "no stack named 'dev' found"),
        (["--yess"], 2, "did you mean --yes?"),
    ],
)
def test_mistakes_in_an_existing_project_create_nothing(project, capsys, arguments, code, message):
    files = read_files(project)

    assert command.main(["--yes", *arguments]) == code

    assert message in capsys.readouterr().err
    assert read_files(project) == files


@pytest.mark.parametrize("context", ["test", "mistyped"])
def test_unusable_cluster_leaves_no_stack(home, capsys, context):
    for _ in range(2):
        assert command.main(["--yes", f"--kube-context={context}", f"--config={SECRET}"]) == 1
        assert "cannot use the cluster" in capsys.readouterr().err

    stack = yaml.safe_load((home / "platform" / "stacks" / "Pulumi.dev.yaml").read_text())
    assert "encryptionsalt" not in stack
    assert "very-secret" not in str(stack)
    assert "kubernetes:context" not in stack["config"]
    assert {".state/", ".passphrase"} <= set((home / "platform" / ".gitignore").read_text().split())


def assert_secret_is_encrypted(folder, capsys):
    assert "very-secret" not in "".join(capsys.readouterr())
    assert not any(b"very-secret" in content for content in read_files(folder).values())
    assert run_engine(["config", "get", "storageSecretAccessKey", "--stack=dev", f"--cwd={folder}"]) == 0
    assert capsys.readouterr().out == "very-secret\n"


@pytest.mark.parametrize("is_marked", [False, True])
@pytest.mark.parametrize(
    "flags", [["--config", SECRET], [f"-cknative-lambda:{SECRET}"], ["--config-path", "--json", "-c", SECRET]]
)
def test_config_flag_encrypts_secret_keys(project, capsys, flags, is_marked):
    if is_marked:
        assert run_engine(["config", "set", "installer", ENV_UP]) == 0

    command.main(["--yes", "--config=storageAccessKeyId=public", *flags])

    assert_secret_is_encrypted(project, capsys)
    assert "storageAccessKeyId: public" in (project / "stacks" / "Pulumi.dev.yaml").read_text()


def test_folder_with_other_files_is_not_used(home, capsys):
    (home / "platform").mkdir()
    (home / "platform" / "notes.txt").write_text("mine")

    assert command.main(["--yes", "--kube-context=test"]) == 2

    assert "select another folder with --cwd" in capsys.readouterr().err
    assert os.listdir(home / "platform") == ["notes.txt"]


def test_bundle_has_the_release_files_and_all_images(home):
    mirror = write_mirror(home / "mirror")

    assert bundle.main(["bundle", f"--mirror={mirror}"]) == 0

    for path, content in read_files(mirror).items():
        assert (home / "bundle" / path.relative_to(mirror)).read_bytes() == content
    images = (home / "bundle" / "images.txt").read_text()
    for name in (
        "cert-manager-controller",
        "serving/cmd/queue",
        "rabbitmq:",
        "kaniko",
        "socat",
        "python:3.13",
    ):
        assert name in images


def test_bundle_reports_a_missing_file(home, capsys):
    assert bundle.main(["bundle", f"--mirror={home}/missing"]) == 1
    assert "error: cannot read" in capsys.readouterr().err


SELECTORS = {
    f"{kind}{name}": selector
    for kind in ("serviceMonitor", "podMonitor", "rule")
    for name, selector in (("Selector", {"matchLabels": {"release": "main"}}), ("NamespaceSelector", {}))
}


@pytest.fixture
def run_up(home, monkeypatch):
    """Run the command on a cluster with a Prometheus for each spec, and return the resulting keys."""

    def run_up(specs, *flags):
        found = [make_object("metrics/main") | {"spec": spec} for spec in specs]
        live = cluster(("monitoring.coreos.com/v1", "Prometheus"), prometheuss=found)
        monkeypatch.setattr(command, "connect_cluster", lambda stack: contextlib.nullcontext(live))
        monkeypatch.setattr(command, "update_stack", Mock(side_effect=CliError("no update")))
        command.main(["--kube-context=test", *flags])
        command.update_stack.assert_called_once()
        config = yaml.safe_load((home / "platform/stacks/Pulumi.dev.yaml").read_text())["config"]
        keys = ("observabilityEnabled", "observabilityLabels", "functionPrometheusUri")
        return [config.get(f"knative-lambda:{key}") for key in keys]

    return run_up


def test_prometheus_is_connected_once_it_would_scrape_the_environment(run_up):
    assert run_up([]) == ["false", None, None]
    assert run_up([SELECTORS | {"podMonitorNamespaceSelector": None}]) == ["false", None, None]
    assert run_up([SELECTORS], "--preview-only") == ["false", None, None]
    assert run_up([SELECTORS]) == ["true", "release=main", "http://prometheus-operated.metrics.svc:9090"]


def test_prometheus_is_only_suggested_if_monitoring_is_turned_off(run_up, capsys):
    assert run_up([SELECTORS], "--config=observabilityEnabled=false") == ["false", None, None]
    flags = "".join(capsys.readouterr()).partition("To connect it, add ")[2].splitlines()[0].split()
    assert run_up([SELECTORS], *flags)[:2] == ["true", "release=main"]
