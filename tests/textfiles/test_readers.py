"""Tests that each kind of user-written file is read in the encodings that editors and shells use."""

from pathlib import Path

import pytest

from automation.source import python_dependencies
from automation.source.manifest_files import InvalidManifest, read_json
from components.settings.event_signature_keys import signature_key
from engine.kubernetes.yaml import manifests
from engine.provider import ProviderError
from kn_common.kubernetes_client.kubeconfig import ConfigError, Source, connect
from local.deploy import DeployFailed, Example
from service.auth.secret_files import SecretLines

KUBECONFIG = """\
current-context: Köln
contexts: [{name: Köln, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: "http://127.0.0.1:1"}}]
users: [{name: a, user: {token: t}}]
"""


def read_manifest(path):
    return [manifests.decode(text) for text in manifests.read([str(path)], patterns=False)]


def read_package_json(path):
    return read_json({"package.json": path.read_bytes()}, "package.json")


def read_example(path):
    return Example.load(path.parent).data


def read_keys(path):
    return SecretLines(path, signature_key).current()


def read_kubeconfig(path):
    return connect(Source(kubeconfig=str(path))).url


def read_requirements(path):
    return python_dependencies.detect_dependencies({"requirements.txt": path.read_bytes()}, "python:3.12")


READERS = {
    "objects.yaml": (read_manifest, "kind: ConfigMap\ndata:\n  town: Köln\n"),
    "package.json": (read_package_json, '{"name": "a",\n "description": "Größe"}\n'),
    "event.json": (read_example, '{"town":\n "Köln"}\n'),
    "keys": (read_keys, f"# für alle\nwhsec_{'a2tr' * 8}\n"),
    "kubeconfig": (read_kubeconfig, KUBECONFIG),
    "requirements.txt": (read_requirements, "# für alle\nrequests==2.32.3\n"),
}
ONLY_UTF_8 = ("package.json", "kubeconfig")
"""Files that npm and kubectl also read. Those tools accept only UTF-8."""
READ_ERRORS = (ProviderError, InvalidManifest, DeployFailed, ConfigError)


def write_file(folder: Path, name: str, content: bytes) -> Path:
    (folder / name).write_bytes(content)
    return folder / name


@pytest.mark.parametrize("name", READERS)
def test_content_is_independent_of_encoding(tmp_path, name):
    read, text = READERS[name]
    plain = read(write_file(tmp_path, name, text.encode()))
    windows = text.replace("\n", "\r\n")

    assert plain
    assert read(write_file(tmp_path, name, windows.encode("utf-8-sig"))) == plain
    if name not in ONLY_UTF_8:
        assert read(write_file(tmp_path, name, windows.encode("utf-16"))) == plain


@pytest.mark.parametrize(
    ("name", "encoding"),
    [*((name, "cp1252") for name in READERS if name != "keys"), *((name, "utf-16") for name in ONLY_UTF_8)],
)
def test_rejects_ambiguous_encoding_by_file_name(tmp_path, name, encoding):
    read, text = READERS[name]

    with pytest.raises(READ_ERRORS, match=f"{name}.* is not UTF-8.*save it as UTF-8"):
        read(write_file(tmp_path, name, text.encode(encoding)))


def test_rejects_kubeconfig_with_invalid_yaml(tmp_path):
    with pytest.raises(ConfigError, match="invalid kubeconfig"):
        connect(Source(kubeconfig=str(write_file(tmp_path, "config", b"```yaml\na: b\n```\n"))))
