"""The code of a revision is kept for as long as the revision can run again."""

import dataclasses
import tarfile

import pytest

from automation.builds.kept_code import CodeArchive
from automation.errors import DependencyUnavailable, RevisionNotFound
from automation.events.configuration import Configuration
from automation.events.model import FunctionDeploy
from automation.functions import rollouts
from automation.ports import Destination
from components.settings.storage import StorageSettings
from tests.automation.conftest import CODE
from tests.automation.environments import settings
from tests.automation.worlds import dry


def hashes(world):
    """Return the hashes of the code of all revisions that can run again."""
    return set(world.automation.state(world.function).content_hashes)


def expire_contexts(world):
    """Remove contexts as the lifecycle rule of the bucket does after some days."""
    for key in world.contexts():
        del world.store.objects[world.settings.context_bucket, key]


async def code_of(world, number):
    archive = CodeArchive(world.store, world.automation.state, world.settings)
    try:
        with await archive.of_revision(world.function, number) as made, tarfile.open(fileobj=made) as files:
            return files.extractfile("parser.py").read()
    finally:
        archive.close()


async def test_code_outlives_its_build_context(world):
    await world.deploy()
    world.put(CODE + b"# newer\n")
    await world.deploy(digest="sha256:" + "e" * 64)
    expire_contexts(world)

    assert world.kept_code() == hashes(world)
    assert len(world.kept_code()) == 2
    assert await code_of(world, 1) == CODE
    assert await code_of(world, 2) == CODE + b"# newer\n"


async def test_code_that_no_revision_refers_to_any_more_is_removed(world):
    for number in range(rollouts.KEPT + 3):
        world.put(CODE + f"# {number}\n".encode())
        await world.deploy(digest=f"sha256:{number:064}")

    assert world.kept_code() == hashes(world)
    assert len(world.kept_code()) == rollouts.KEPT + 1


async def test_equal_code_is_kept_once_and_the_code_of_a_failed_build_is_not(world):
    await world.deploy()
    await world.send(world.build_complete(await world.send(world.build_start(force=True))))
    world.put(CODE + b"# broken\n")
    await world.send(world.build_failed(await world.send(world.build_start())))

    assert len(world.kept_code()) == 1


async def test_code_of_a_deleted_function_stays_for_a_day(world):
    await world.deploy()
    await world.send(world.delete())

    world.clock.forward(hours=23)
    world.cleanup.round()
    assert len(world.kept_code()) == 1

    world.clock.forward(hours=2)
    world.cleanup.round()
    assert world.kept_code() == set()
    assert [one.name for one in world.engine.listed()] == []


async def test_code_of_earlier_functions_is_kept_by_the_sweep_while_it_exists(world):
    await world.deploy()
    for digest in world.kept_code():
        del world.store.objects[world.settings.context_bucket, f"code/fn-tp1-p1/{digest}.tar.gz"]

    assert world.cleanup.round() == 0
    assert world.kept_code() == hashes(world)

    world.restart()
    for digest in world.kept_code():
        del world.store.objects[world.settings.context_bucket, f"code/fn-tp1-p1/{digest}.tar.gz"]
    expire_contexts(world)
    world.cleanup.round()
    with pytest.raises(RevisionNotFound, match="the code of revision 1 of tp1/p1 is kept no more"):
        await code_of(world, 1)


async def test_code_that_was_kept_since_the_state_was_read_is_not_removed(world):
    await world.deploy()
    before = world.automation.state(world.function)
    listed = world.parts.kept_code.hashes("fn-tp1-p1")
    world.put(CODE + b"# newer\n")
    await world.deploy(digest="sha256:" + "e" * 64)

    world.parts.kept_code.settle(before, listed, forgotten=False)

    assert world.kept_code() == hashes(world)


async def test_code_that_cannot_be_kept_yet_does_not_stop_a_rollout(world, monkeypatch):
    def away(source, target):
        raise DependencyUnavailable("storage is away")

    with monkeypatch.context() as patched:
        patched.setattr(world.store, "copy", away)
        _, reply = await world.deploy()
    assert reply.status == "service_created"
    assert world.kept_code() == set()

    world.cleanup.round()
    assert world.kept_code() == hashes(world)


@pytest.mark.parametrize(
    ("backend", "storage", "place"),
    [
        ("s3://states?region=eu-west-1", "", ("states", "")),
        ("s3://states/team/a/?region=eu-west-1", "", ("states", "team/a/")),
        (
            "s3://states?endpoint=http%3A%2F%2Fminio%3A9000&s3ForcePathStyle=true",
            "http://minio:9000/",
            ("states", ""),
        ),
        ("s3://states?endpoint=minio:9000&disableSSL=true", "http://minio:9000", ("states", "")),
        ("s3://states?region=eu-west-1", "http://minio:9000", ("contexts", "")),
        ("file:///states", "", ("contexts", "")),
        ("/states", "http://minio:9000", ("contexts", "")),
    ],
)
def test_code_is_kept_beside_the_stacks_if_that_is_in_the_same_storage(backend, storage, place):
    made = settings(backend_url=backend, storage=StorageSettings(endpoint=storage), context_bucket="contexts")

    assert made.protected_place == place


class Registry(Destination):
    """A registry that has lost some images."""

    def __init__(self, *lost):
        self.lost = lost

    def has(self, image):
        return image not in self.lost


async def test_a_rollback_to_a_revision_without_its_image_builds_it_again(world):
    await world.deploy()
    world.ready()
    meta = dataclasses.replace(world.meta("", "s"), type="io.knative.lambda.command.service.update")
    settings = Configuration(env=(("MODE", "new"),))
    update = {"configuration": settings, "said": frozenset({"env"}), "has_source": True}
    world.put(CODE + b"# newer\n")
    started = await world.send(FunctionDeploy(meta=meta, function=world.function, **update))
    await world.send(world.build_complete(started, image_digest="sha256:" + "e" * 64))
    first = world.automation.state(world.function).numbered(1)
    expire_contexts(world)
    world.destination = Registry(first.image)
    world.restart()

    planned = await world.send(dry(world.rollback(id="plan")))
    started = await world.send(world.rollback(id="back"))
    repeated = await world.send(world.rollback(id="back"))
    done = await world.send(world.build_complete(started, image_digest="sha256:" + "f" * 64))

    assert [step["type"].rpartition(":")[2] for step in planned.fields["steps"]][:1] == ["Job"]
    assert (started.status, repeated.status, done.status) == ("started", "skipped", "service_created")
    now = world.automation.state(world.function).deployment
    assert (now.number, now.content_hash, now.configuration) == (3, first.content_hash, first.configuration)
