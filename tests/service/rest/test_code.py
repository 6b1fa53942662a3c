"""Tests uploading code, deploying it by location and downloading it by revision."""

import hashlib
import io
import tarfile
import zipfile
from types import SimpleNamespace

import pytest

from components.settings.builds import BuildSettings
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.messages import TYPE_PREFIX, binary

CODE = b"def handler(event):\n    return {'answer': 42}\n"
PATH = "/functions/tp1/p1/code/"


def tar_archive(mode="w:gz", **more):
    """Return an archive of a folder `mine` with a parser and these files."""
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode=mode) as tar:
        for name, content in {"parser": CODE, **more}.items():
            member = tarfile.TarInfo(f"mine/{name}.py")
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    return archive.getvalue()


def zipped():
    with zipfile.ZipFile(archive := io.BytesIO(), "w") as file:
        file.writestr("parser.py", CODE)
    return archive.getvalue()


def path_of(archive):
    return PATH + hashlib.sha256(archive).hexdigest()


@pytest.fixture
def world(make):
    build = BuildSettings(executor_image="registry.test/kaniko:1", max_files=2)
    limits = {"source_max_file_bytes": 100_000, "source_max_total_bytes": 180_000}
    return make(settings={"build": build, **limits}, holder="name=ann rights=deploy")


async def deploy(client, location):
    data = {"spec": {"source": {"type": "s3", "s3": {"bucket": location["bucket"], "key": location["key"]}}}}
    return await client.post_event(binary(f"{TYPE_PREFIX}command.function.deploy", data, subject="tp1/p1"))


@cases(
    tar_gz=(tar_archive(), {}),
    zip=(zipped(), {}),
    longer_than_a_file=(tar_archive("w", model=b"#" * 99_000), {"model.py": b"#" * 99_000}),
)
async def test_uploaded_code_lifecycle(archive, more, client, world):
    path = path_of(archive)

    before, first, second = await client.head(path), *[await client.put(path, content=archive) for _ in "12"]

    location, after = first.json(), await client.head(path)
    assert [response.status_code for response in (before, first, second, after)] == [404, 201, 200, 200]
    assert (PATH + location["sha256"], location["size_bytes"]) == (path, len(archive))
    assert all(after.headers[f"knative-lambda-{name}"] == location[name] for name in ("bucket", "key"))
    await world.send(world.build_complete(SimpleNamespace(fields=(await deploy(client, location)).json())))
    code = await client.get("/functions/tp1/p1/revisions/1/code")
    assert code.headers["content-type"] == "application/gzip"
    with tarfile.open(fileobj=io.BytesIO(code.content)) as tar:
        assert {member.name: tar.extractfile(member).read() for member in tar} == {"parser.py": CODE, **more}
    await world.send(world.delete())
    assert (await client.head(path)).status_code == 404


async def test_invalid_uploads_are_not_stored(client, world):
    long, before = tar_archive("w", model=bytes(200_000)), dict(world.store.objects)
    for path, content, status, expected in [
        (PATH + "0" * 64, tar_archive(), 400, "not match the digest in the path"),
        (PATH + "XYZ", tar_archive(), 400, "64 lower-case hex digits"),
        (path_of(CODE), CODE, 400, "not a tar, tar.gz or zip"),
        (path_of(b""), b"", 400, "not a tar, tar.gz or zip"),
        (path_of(long), long, 413, "195360 bytes"),
        (f"/functions/a b/p1/code/{'0' * 64}", tar_archive(), 404, "is not a valid function name"),
    ]:
        assert expected in error_text(await client.put(path, content=content), status)

    assert world.store.objects == before


async def test_rejects_oversized_file_in_archive(client):
    archive = tar_archive(model=bytes(100_001))
    location = (await client.put(path_of(archive), content=archive)).json()

    assert "model.py has 100001 bytes; the limit is 100000" in error_text(await deploy(client, location), 400)


async def test_missing_code_returns_404_with_reason(client, world):
    await world.deploy()
    world.store.remove_contexts("")

    for revision, reason in [("1", "no longer stored"), ("7", "has no revision 7"), ("x", "numbered from 1")]:
        assert reason in error_text(await client.get(f"/functions/tp1/p1/revisions/{revision}/code"), 404)
