"""Code that is uploaded over HTTP, deployed by its place, and read again by revision."""

import hashlib
import io
import tarfile
import zipfile
from types import SimpleNamespace

import pytest

from components.settings.builds import BuildSettings
from tests.automation.tables import cases
from tests.service.clients import refusal
from tests.service.messages import NEWER, binary

CODE = b"def handler(event):\n    return {'answer': 42}\n"
PATH = "/functions/tp1/p1/code/"


def packed(mode="w:gz", **more):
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


async def deploy(client, place):
    data = {"spec": {"source": {"type": "s3", "s3": {"bucket": place["bucket"], "key": place["key"]}}}}
    return await client.tell(binary(f"{NEWER}command.function.deploy", data, subject="tp1/p1"))


@cases(
    tar_gz=(packed(), {}),
    zip=(zipped(), {}),
    longer_than_a_file=(packed("w", model=b"#" * 99_000), {"model.py": b"#" * 99_000}),
)
async def test_uploaded_code_is_deployed_read_and_deleted_with_its_function(archive, more, client, world):
    path = path_of(archive)

    before, first, second = await client.head(path), *[await client.put(path, content=archive) for _ in "12"]

    place, there = first.json(), await client.head(path)
    assert [answer.status_code for answer in (before, first, second, there)] == [404, 201, 200, 200]
    assert (PATH + place["sha256"], place["size_bytes"]) == (path, len(archive))
    assert all(there.headers[f"knative-lambda-{name}"] == place[name] for name in ("bucket", "key"))
    await world.send(world.build_complete(SimpleNamespace(fields=(await deploy(client, place)).json())))
    code = await client.get("/functions/tp1/p1/revisions/1/code")
    assert code.headers["content-type"] == "application/gzip"
    with tarfile.open(fileobj=io.BytesIO(code.content)) as tar:
        assert {member.name: tar.extractfile(member).read() for member in tar} == {"parser.py": CODE, **more}
    await world.send(world.delete())
    assert (await client.head(path)).status_code == 404


async def test_wrong_uploads_are_refused_and_not_kept(client, world):
    long, before = packed("w", model=bytes(200_000)), dict(world.store.objects)
    for path, content, status, said in [
        (PATH + "0" * 64, packed(), 400, "not match the digest in the path"),
        (PATH + "XYZ", packed(), 400, "64 lower-case hex digits"),
        (path_of(CODE), CODE, 400, "not a tar, tar.gz or zip"),
        (path_of(b""), b"", 400, "not a tar, tar.gz or zip"),
        (path_of(long), long, 413, "195360 bytes"),
        (f"/functions/a b/p1/code/{'0' * 64}", packed(), 404, "is not a valid function name"),
    ]:
        assert said in refusal(await client.put(path, content=content), status)

    assert world.store.objects == before


async def test_a_file_above_the_limit_is_refused_in_an_archive(client):
    archive = packed(model=bytes(100_001))
    place = (await client.put(path_of(archive), content=archive)).json()

    assert "model.py has 100001 bytes; the limit is 100000" in refusal(await deploy(client, place), 400)


async def test_code_of_a_revision_that_is_gone_is_404_with_the_reason(client, world):
    await world.deploy()
    world.store.remove_contexts("")

    for revision, why in [("1", "no longer stored"), ("7", "has no revision 7"), ("x", "numbered from 1")]:
        assert why in refusal(await client.get(f"/functions/tp1/p1/revisions/{revision}/code"), 404)
