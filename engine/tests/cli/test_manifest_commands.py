"""The `manifests` command, which exports a stack's objects to a folder for GitOps."""

import json
import stat
from pathlib import Path
from typing import Any

import pytest
import yaml

from engine.tests.cli.conftest import SampleProject

SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "token", "namespace": "ns"},
    "data": {
        "4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270",
        "plaintext": '{"token":"aHVudGVyMg=="}',
    },
}


def settings(name: str = "settings") -> dict[str, Any]:
    metadata = {"name": name, "namespace": "ns"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "1"}}


def deploy(shop: SampleProject, *documents: dict[str, Any], stack: str = "dev") -> None:
    """Imports a state that contains these objects, encrypting secrets with the stack's passphrase."""
    resources: list[dict[str, Any]] = [
        {
            "urn": f"urn:pulumi:{stack}::shop::pulumi:pulumi:Stack::shop-{stack}",
            "type": "pulumi:pulumi:Stack",
            "custom": False,
        },
        {
            "urn": f"urn:pulumi:{stack}::shop::pulumi:providers:kubernetes::k8s",
            "type": "pulumi:providers:kubernetes",
            "custom": True,
            "id": "p",
        },
    ]
    for document in documents:
        token = f"kubernetes:core/v1:{document['kind']}"
        name = document["metadata"]["name"]
        resources.append(
            {
                "urn": f"urn:pulumi:{stack}::shop::{token}::{name}",
                "type": token,
                "custom": True,
                "id": f"ns/{name}",
                "inputs": document,
                "outputs": document,
                "provider": f"urn:pulumi:{stack}::shop::pulumi:providers:kubernetes::k8s::p",
            }
        )
    salt = json.loads(shop.ok("export", "-s", stack))["deployment"]["secrets_providers"]
    state = {"version": 3, "deployment": {"manifest": {}, "secrets_providers": salt, "resources": resources}}
    shop.ok("import", "-s", stack, "--file", str(shop.write("state.json", json.dumps(state))))


def read_files(folder: Path) -> dict[str, str]:
    """The files below a folder by their path."""
    return {
        str(path.relative_to(folder)): path.read_text()
        for path in sorted(folder.rglob("*"))
        if path.is_file()
    }


def test_writes_objects_and_omits_secrets(dev: SampleProject) -> None:
    deploy(dev, settings(), SECRET)
    del dev.env["PULUMI_CONFIG_PASSPHRASE"]

    result = dev.run("manifests", "out")

    assert (result.code, result.out) == (0, f"1 manifests in {dev.folder}/out\n")
    assert result.err == (
        "omitted from dev: Secret ns/token: its data is secret\n"
        "Secrets are omitted. Use --secret-store to replace them with ExternalSecrets, or "
        "--show-secrets to write them in plain text\n"
    )
    files = read_files(dev.folder / "out")
    assert yaml.safe_load(files["2-configmap_ns_settings.yaml"]) == settings()
    assert yaml.safe_load(files["kustomization.yaml"])["resources"] == ["2-configmap_ns_settings.yaml"]
    assert len(files) == 2


def test_syncs_folder_and_keeps_unrelated_files(dev: SampleProject) -> None:
    deploy(dev, settings("old"), settings("kept"))
    dev.ok("manifests", "out")
    dev.write("out/README.md", "ours")
    deploy(dev, settings("kept"), settings("new"))

    dev.ok("manifests", "out")

    assert list(read_files(dev.folder / "out")) == [
        "2-configmap_ns_kept.yaml",
        "2-configmap_ns_new.yaml",
        "README.md",
        "kustomization.yaml",
    ]


def test_does_not_overwrite_external_kustomization(dev: SampleProject) -> None:
    deploy(dev, settings())
    dev.write("out/kustomization.yaml", "resources: [theirs.yaml]\n")

    result = dev.run("manifests", "out")

    assert result.code == 1
    assert "out/kustomization.yaml was not written by this command; choose another folder" in result.err
    assert list(read_files(dev.folder / "out")) == ["kustomization.yaml"]


def test_secret_store_flag_writes_external_secrets(dev: SampleProject) -> None:
    deploy(dev, SECRET)

    dev.ok("manifests", "out", "--secret-store", "SecretStore/vault")

    text = read_files(dev.folder / "out")["2-externalsecret.external-secrets.io_ns_token.yaml"]
    assert yaml.safe_load(text)["spec"]["secretStoreRef"] == {"kind": "SecretStore", "name": "vault"}


def test_show_secrets_writes_owner_only_files(dev: SampleProject) -> None:
    deploy(dev, SECRET)

    dev.ok("manifests", "out", "--show-secrets")

    path = dev.folder / "out" / "2-secret_ns_token.yaml"
    assert yaml.safe_load(path.read_text())["data"] == {"token": "aHVudGVyMg=="}
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_all_flag_syncs_one_folder_per_stack(dev: SampleProject) -> None:
    dev.ok("stack", "init", "stg", "--no-select")
    dev.ok("stack", "init", "empty", "--no-select")
    deploy(dev, settings())
    deploy(dev, settings("other"), stack="stg")
    dev.ok("manifests", "out", "--all")
    assert list(read_files(dev.folder / "out")) == [
        "dev/2-configmap_ns_settings.yaml",
        "dev/kustomization.yaml",
        "kustomization.yaml",
        "stg/2-configmap_ns_other.yaml",
        "stg/kustomization.yaml",
    ]
    dev.ok("stack", "rm", "stg", "--yes", "--force")

    output = dev.ok("manifests", "out", "--all", "--project", "shop")

    assert output == f"1 manifests in {dev.folder}/out\n"
    files = read_files(dev.folder / "out")
    assert list(files) == ["dev/2-configmap_ns_settings.yaml", "dev/kustomization.yaml", "kustomization.yaml"]
    assert yaml.safe_load(files["kustomization.yaml"])["resources"] == ["dev"]


def test_exports_stacks_of_another_project(dev: SampleProject) -> None:
    """Function stacks need this, because their project has no folder."""
    deploy(dev, settings())
    dev.write("Pulumi.yaml", "name: other\nruntime: python\n")

    dev.ok("manifests", "one", "--project", "shop", "-s", "dev")
    dev.ok("manifests", "all", "--project", "shop", "--all")

    assert list(read_files(dev.folder / "one")) == ["2-configmap_ns_settings.yaml", "kustomization.yaml"]
    assert "dev/kustomization.yaml" in read_files(dev.folder / "all")


@pytest.mark.parametrize(
    ("argv", "code", "reported"),
    [
        pytest.param(["out"], 1, "stack 'dev' has no Kubernetes objects to write: its state", id="empty"),
        pytest.param(["out", "-s", "nope"], 6, "no stack named 'nope' found", id="no-stack"),
        pytest.param(["out", "--all"], 1, "no stack in the project 'shop' has Kubernetes objects", id="all"),
        pytest.param(
            ["out", "--secret-store", "Vault/x"],
            2,
            "invalid --secret-store 'Vault/x': expected the name",
            id="store",
        ),
        pytest.param([], 2, "the following arguments are required: folder", id="no-folder"),
    ],
)
def test_reports_export_errors(dev: SampleProject, argv: list[str], code: int, reported: str) -> None:
    result = dev.run("manifests", *argv)

    assert result.code == code
    assert reported in result.err
    assert not (dev.folder / "out").exists()
