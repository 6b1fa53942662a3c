"""Tests the download, verification and bundling of the operators' release files."""

import hashlib
import json

import pytest

from components.constants.operator_releases import INSTALLABLE
from components.sources.operator_files import OperatorFileError, ReleaseFiles, write_bundle
from tests.cluster.release_mirror import write_mirror
from tests.support.tinyserver import Response, TinyServer

(PATH,) = INSTALLABLE["cert-manager"].paths
ORIGINAL = b'{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "one"}}'
CHANGED = ORIGINAL.replace(b"one", b"two")


@pytest.fixture
def server(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    with TinyServer() as server:
        yield server


def read(mirror, lock, warnings=None):
    return ReleaseFiles(
        mirror=str(mirror), lock=lock, warn=[].append if warnings is None else warnings.append
    ).read(PATH)


def test_first_download_is_recorded_and_cached(server, tmp_path):
    server.answers, warnings, lock = (
        [Response(200, json.loads(ORIGINAL))],
        [],
        tmp_path / "stacks" / "operators.lock",
    )

    assert [read(f"{server.url}/", lock, warnings) for _ in range(2)] == [ORIGINAL, ORIGINAL]

    assert [request.path for request in server.requests] == [f"/{PATH}"]
    assert lock.read_text().splitlines()[1:] == [f"{hashlib.sha256(ORIGINAL).hexdigest()}  {PATH}"]
    assert ["no checksum was known" in warning for warning in warnings] == [True]


def test_changed_download_is_rejected_despite_changed_cache(server, tmp_path):
    server.answers, lock = (
        [Response(200, json.loads(ORIGINAL)), Response(200, json.loads(CHANGED))],
        tmp_path / "operators.lock",
    )
    read(server.url, lock)
    recorded = lock.read_text()
    (cached,) = (tmp_path / "cache" / "kn-lambda" / "operators").iterdir()
    cached.write_bytes(CHANGED)

    with pytest.raises(OperatorFileError, match=r"cert-manager\.yaml has changed"):
        read(server.url, lock)
    assert lock.read_text() == recorded


@pytest.mark.parametrize(
    ("response", "message"),
    [(Response(404), "404.*set operatorsMirror"), (Response(200, "<html>"), "not a YAML file")],
)
def test_failed_download_is_not_recorded(server, tmp_path, response, message):
    server.answers = [response]
    with pytest.raises(OperatorFileError, match=message):
        read(server.url, tmp_path / "operators.lock")
    assert not (tmp_path / "operators.lock").exists()


@pytest.mark.parametrize("text", ["\n<<<<<<< HEAD", f"{'a' * 64}  {PATH}\n{'b' * 64}  {PATH}"])
def test_damaged_lock_is_rejected(tmp_path, text):
    (lock := tmp_path / "operators.lock").write_text(text)
    with pytest.raises(OperatorFileError, match="line 2"):
        read(write_mirror(tmp_path / "mirror"), lock)


def test_bundle_is_a_mirror_with_its_own_lock(tmp_path):
    mirror, bundle, warnings = write_mirror(tmp_path / "mirror"), tmp_path / "bundle", []

    images = write_bundle(bundle, mirror=str(mirror), lock=tmp_path / "operators.lock")

    assert {
        "quay.example/jetstack/cert-manager-acmesolver:1",
        "gcr.example/knative/ingress:1",
        "docker.io/library/rabbitmq:4.3.9-management",
        "docker.io/envoyproxy/envoy:v1.37-latest",
    } <= set(images)
    assert any("/serving/cmd/queue@sha256:" in image for image in images)
    assert (bundle / "operators.lock").read_text() == (tmp_path / "operators.lock").read_text()
    assert (read(bundle, tmp_path / "site.lock", warnings), warnings) == ((mirror / PATH).read_bytes(), [])
    (bundle / PATH).write_bytes(CHANGED)
    with pytest.raises(OperatorFileError, match=r"bundle/operators\.lock has"):
        read(bundle, tmp_path / "other-site.lock")
