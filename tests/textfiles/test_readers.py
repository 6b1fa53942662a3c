"""Every kind of file that people write for the product, as editors and shells save it."""

from pathlib import Path

import pytest

from automation.source import python
from automation.source.handler_files import InvalidManifest, read_json
from components.settings.event_signature_keys import signature_key
from engine.kubernetes.yaml import manifests
from engine.provider import ProviderError
from kubernetes_client.kubeconfig import ConfigError, Source, connect
from local.deploy import DeployFailed, Example
from service.secret_files import SecretLines

KUBECONFIG = """\
current-context: Köln
contexts: [{name: Köln, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: "http://127.0.0.1:1"}}]
users: [{name: a, user: {token: t}}]
"""


def manifest(path):
    return [manifests.decode(text) for text in manifests.read([str(path)], patterns=False)]


def package(path):
    return read_json({"package.json": path.read_bytes()}, "package.json")


def example(path):
    return Example.load(path.parent).data


def keys(path):
    return SecretLines(path, signature_key).current()


def kubeconfig(path):
    return connect(Source(kubeconfig=str(path))).url


def requirements(path):
    return python.detect_dependencies({"requirements.txt": path.read_bytes()}, "python:3.12")


READERS = {
    "objects.yaml": (manifest, "kind: ConfigMap\ndata:\n  town: Köln\n"),
    "package.json": (package, '{"name": "a",\n "description": "Größe"}\n'),
    "event.json": (example, '{"town":\n "Köln"}\n'),
    "keys": (keys, f"# für alle\nwhsec_{'a2tr' * 8}\n"),
    "kubeconfig": (kubeconfig, KUBECONFIG),
    "requirements.txt": (requirements, "# für alle\nrequests==2.32.3\n"),
}
ONLY_UTF_8 = ("package.json", "kubeconfig")
"""What npm and kubectl read as well, and in nothing else."""
REFUSED = (ProviderError, InvalidManifest, DeployFailed, ConfigError)


def saved(folder: Path, name: str, content: bytes) -> Path:
    (folder / name).write_bytes(content)
    return folder / name


@pytest.mark.parametrize("name", READERS)
def test_a_file_means_the_same_however_it_was_saved(tmp_path, name):
    read, text = READERS[name]
    plain = read(saved(tmp_path, name, text.encode()))
    windows = text.replace("\n", "\r\n")

    assert plain
    assert read(saved(tmp_path, name, windows.encode("utf-8-sig"))) == plain
    if name not in ONLY_UTF_8:
        assert read(saved(tmp_path, name, windows.encode("utf-16"))) == plain


@pytest.mark.parametrize(
    ("name", "encoding"),
    [*((name, "cp1252") for name in READERS if name != "keys"), *((name, "utf-16") for name in ONLY_UTF_8)],
)
def test_files_of_unclear_encoding_are_refused_by_name(tmp_path, name, encoding):
    read, text = READERS[name]

    with pytest.raises(REFUSED, match=f"{name}.* is not UTF-8.*save it as UTF-8"):
        read(saved(tmp_path, name, text.encode(encoding)))


def test_a_kubeconfig_that_is_no_yaml_is_refused_as_such(tmp_path):
    with pytest.raises(ConfigError, match="invalid kubeconfig"):
        connect(Source(kubeconfig=str(saved(tmp_path, "config", b"```yaml\na: b\n```\n"))))
