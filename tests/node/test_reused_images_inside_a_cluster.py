"""Tests that a code-only build gives the same image as a full build."""

import functools
import gzip
import hashlib
import io
import json
import shutil
import tarfile
import urllib.request
from collections.abc import Iterator

import pytest

from tests.node.conftest import REAL_EXECUTOR, REGISTRY, Make
from tests.node.environment import Environment
from tests.support.waiting import eventually

REUSE_MESSAGE = "with the new code; no build is needed"


@pytest.mark.skipif(not REAL_EXECUTOR, reason="KANIKO_IMAGE is not set")
def test_code_only_image_equals_full_build(make: Make) -> None:
    name = "reused"
    with make(buildReuse="job") as environment:
        deploy_and_wait(environment, name, 1)

        reused = deploy_and_wait(environment, name, 2)
        built = deploy_and_wait(environment, name, 2, force=True)

        assert REUSE_MESSAGE in environment.log(reused["build_id"])
        assert REUSE_MESSAGE not in environment.log(built["build_id"])
        assert contents(environment, reused) == contents(environment, built)


@pytest.fixture(scope="module")
def pushing(make: Make) -> Iterator[Environment]:
    """An environment whose service may push images."""
    with make(buildReuse="service") as environment:
        yield environment


def test_service_pushes_without_job(pushing: Environment) -> None:
    deploy_and_wait(pushing, "pushed", 1)

    reused = deploy_and_wait(pushing, "pushed", 2)

    assert not pushing.exists(f"/apis/batch/v1/namespaces/{{}}/jobs/{reused['job_name']}")
    assert REUSE_MESSAGE in pushing.log(reused["build_id"])


@pytest.mark.skipif(not shutil.which("go"), reason="go is not on the PATH")
def test_go_change_compiles_without_full_build(pushing: Environment) -> None:
    name, environment = "compiled", pushing
    first = deploy_and_wait(environment, name, 1, language="go", force=True)
    job = f"/apis/batch/v1/namespaces/{{}}/jobs/{first['job_name']}"
    eventually(lambda: environment.get(job)["status"].get("succeeded"))  # its compiler is cached

    changed = deploy_and_wait(environment, name, 2, language="go")
    built = deploy_and_wait(environment, name, 2, language="go", force=True)

    assert "with the new code; only the code is compiled" in environment.log(changed["build_id"])
    assert "Reusing image" not in environment.log(built["build_id"])
    program = "app/knative_lambda"
    assert contents(environment, changed)[0][program] == contents(environment, built)[0][program]
    assert contents(environment, changed)[0][program] != contents(environment, first)[0][program]
    wrong = deploy_and_wait(environment, name, "x", language="go", status="failed")
    assert "parser.go:3:47: undefined: x" in wrong["message"]


CODE = {
    "python": "def handler(event):\n    return {}\n",
    "go": "package parser\n\nfunc Handler(event any) (any, error) {{ return {}, nil }}\n",
}


def deploy_and_wait(
    environment: Environment,
    name: str,
    number: object,
    *,
    language: str = "python",
    force: bool = False,
    status: str = "succeeded",
) -> dict:
    """Deploy code, and return the response merged with the finished build."""
    source = {"type": "inline", "inline": {"code": CODE[language].format(number)}}
    spec = {"source": source, "runtime": {"language": language}, "build": {"forceRebuild": force}}
    started = environment.command("command.function.deploy", name, {"spec": spec})
    build = eventually(lambda: finished_build(environment, started["build_id"]), seconds=180)
    assert build["status"] == status, build
    return {**started, **build}


def finished_build(environment: Environment, build_id: str) -> dict | None:
    build = environment.read(f"/builds/{build_id}")
    return build if build["status"] in ("succeeded", "failed") else None


def contents(environment: Environment, build: dict) -> tuple:
    """Return an image's files with their modes and owners, and how it starts."""
    repository, _, digest = build["image_uri"].partition("/")[2].partition("@")
    manifest = json.loads(fetch(f"{repository}/manifests/{digest}"))
    config = json.loads(fetch(f"{repository}/blobs/{manifest['config']['digest']}"))
    files = {}
    for layer in manifest["layers"]:
        files |= files_of(f"{repository}/blobs/{layer['digest']}")
    return files, config["config"]


@functools.cache  # all images have the same base
def files_of(layer: str) -> dict[str, tuple]:
    files = {}
    with tarfile.open(fileobj=io.BytesIO(gzip.decompress(fetch(layer)))) as members:
        for member in members:
            content = member.linkname
            if member.isfile():
                content = hashlib.file_digest(members.extractfile(member), "sha256").hexdigest()
            files[member.name.strip("/")] = member.type, member.mode, member.uid, member.gid, content
    return files


def fetch(path: str) -> bytes:
    wanted = "application/vnd.oci.image.manifest.v1+json"
    request = urllib.request.Request(f"http://{REGISTRY}/v2/{path}", headers={"Accept": wanted})
    with urllib.request.urlopen(request, timeout=30) as response:
        return response.read()
