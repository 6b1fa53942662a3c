"""Where code alone has changed, a Job or the service makes the image that a build would give."""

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

from tests.cluster.server import eventually
from tests.node.conftest import REAL_EXECUTOR, REGISTRY, Make
from tests.node.environment import Environment

pytestmark = pytest.mark.timeout(450)

TOLD = "with the new code; no build is needed"


@pytest.mark.skipif(not REAL_EXECUTOR, reason="layers are compared with Kaniko's: name one in KANIKO_IMAGE")
def test_changed_code_gets_the_files_and_settings_of_a_build(make: Make) -> None:
    name = "reused"
    with make(buildReuse="job") as environment:
        deployed(environment, name, 1)

        reused = deployed(environment, name, 2)
        built = deployed(environment, name, 2, force=True)

        assert TOLD in environment.log(reused["build_id"])
        assert TOLD not in environment.log(built["build_id"])
        assert contents(environment, reused) == contents(environment, built)


@pytest.fixture(scope="module")
def pushing(make: Make) -> Iterator[Environment]:
    """An environment whose service may push images."""
    with make(buildReuse="service") as environment:
        yield environment


def test_a_service_that_may_push_needs_no_job(pushing: Environment) -> None:
    deployed(pushing, "pushed", 1)

    reused = deployed(pushing, "pushed", 2)

    assert not pushing.exists(f"/apis/batch/v1/namespaces/{{}}/jobs/{reused['job_name']}")
    assert TOLD in pushing.log(reused["build_id"])


@pytest.mark.skipif(not shutil.which("go"), reason="go is not on the PATH")
def test_changed_go_is_compiled_by_a_job_without_a_build(pushing: Environment) -> None:
    name, environment = "compiled", pushing
    first = deployed(environment, name, 1, language="go", force=True)
    job = f"/apis/batch/v1/namespaces/{{}}/jobs/{first['job_name']}"
    eventually(lambda: environment.get(job)["status"].get("succeeded"), seconds=60)  # its compiler is kept

    changed = deployed(environment, name, 2, language="go")
    built = deployed(environment, name, 2, language="go", force=True)

    assert "with the new code; only the code is compiled" in environment.log(changed["build_id"])
    assert "Reusing image" not in environment.log(built["build_id"])
    program = "app/knative_lambda"
    assert contents(environment, changed)[0][program] == contents(environment, built)[0][program]
    assert contents(environment, changed)[0][program] != contents(environment, first)[0][program]
    wrong = deployed(environment, name, "x", language="go", status="failed")
    assert "parser.go:3:47: undefined: x" in wrong["message"]


CODE = {
    "python": "def handler(event):\n    return {}\n",
    "go": "package parser\n\nfunc Handler(event any) (any, error) {{ return {}, nil }}\n",
}


def deployed(
    environment: Environment,
    name: str,
    number: object,
    *,
    language: str = "python",
    force: bool = False,
    status: str = "succeeded",
) -> dict:
    """Deploy code; return the answer to that once its build has ended."""
    source = {"type": "inline", "inline": {"code": CODE[language].format(number)}}
    spec = {"source": source, "runtime": {"language": language}, "build": {"forceRebuild": force}}
    started = environment.command("command.function.deploy", name, {"spec": spec})
    ended = eventually(lambda: ending(environment, started["build_id"]), seconds=180)
    assert ended["status"] == status, ended
    return {**started, **ended}


def ending(environment: Environment, build_id: str) -> dict | None:
    found = environment.read(f"/builds/{build_id}")
    return found if found["status"] in ("succeeded", "failed") else None


def contents(environment: Environment, build: dict) -> tuple:
    """Return an image's files with their modes and owners, and how it starts."""
    repository, _, digest = build["image_uri"].partition("/")[2].partition("@")
    manifest = json.loads(fetched(f"{repository}/manifests/{digest}"))
    config = json.loads(fetched(f"{repository}/blobs/{manifest['config']['digest']}"))
    files = {}
    for layer in manifest["layers"]:
        files |= files_of(f"{repository}/blobs/{layer['digest']}")
    return files, config["config"]


@functools.cache  # all images have the same base
def files_of(layer: str) -> dict[str, tuple]:
    files = {}
    with tarfile.open(fileobj=io.BytesIO(gzip.decompress(fetched(layer)))) as members:
        for member in members:
            told = member.linkname
            if member.isfile():
                told = hashlib.file_digest(members.extractfile(member), "sha256").hexdigest()
            files[member.name.strip("/")] = member.type, member.mode, member.uid, member.gid, told
    return files


def fetched(path: str) -> bytes:
    wanted = "application/vnd.oci.image.manifest.v1+json"
    request = urllib.request.Request(f"http://{REGISTRY}/v2/{path}", headers={"Accept": wanted})
    with urllib.request.urlopen(request, timeout=30) as response:
        return response.read()
