"""A function whose code alone has changed gets an earlier image with that code: by a Job, or by the service.

Any doubt and any error lead to a build.
"""

import datetime

import pytest

from automation.builds.unreported import finding
from automation.errors import DependencyUnavailable
from automation.events.scan_policy import Finding
from automation.functions import record
from automation.functions.state import ImageScanned
from automation.ports import BuildObjects, Destination
from automation.source.image_layers import NOT_COMPILED, NOT_REPLACEABLE, NotReplaceable, Pushed
from components.settings.builds import BuildSettings
from components.settings.scan import ScanSettings
from tests.automation.conftest import CODE, DIGEST, World, with_function

REUSED = f"registry.test/knative-lambdas@{DIGEST}"
OTHER = "sha256:" + "e" * 64
KANIKO = "registry.test/kaniko:1"


class Registry(Destination):
    """Takes images of the service, unless it has an error."""

    def __init__(self, error=None):
        self.error, self.pushed = error, []

    def push_code(self, image, reused, context):
        if self.error:
            raise self.error
        self.pushed.append((image, reused, context.read(2)))
        return Pushed(digest=OTHER, image_bytes=7)


class Limited(World):
    """Runs two builds at a time."""

    slots = True

    def __init__(self, folder, **values):
        super().__init__(folder, build_limit=2, **values)


def in_dev(folder, made=World, **build):
    settings = BuildSettings(executor_image=KANIKO, **{"reuse": "job", **build})
    # As by default: images that run are scanned, and builds are not.
    scans = ScanSettings(image="registry.test/trivy:1", builds=False)
    world = made(folder, environment="dev", build=settings, scans=scans)
    world.put()
    return world


@pytest.fixture
async def world(tmp_path):
    world = in_dev(tmp_path)
    yield world
    await world.automation.close(5)


async def change(world, number=1, **fields):
    """Change the code and send it."""
    world.put(CODE + b"# changed\n" * number)
    return await world.send(world.build_start(**fields))


def builds(world):
    """Return the image and arguments of the Job's first container."""
    container = world.cluster.the("Job")["spec"]["template"]["spec"]["containers"][0]
    return container["image"], container["args"]


async def test_changed_code_reuses_the_image_that_was_built(world):
    await world.deploy()

    reply = await change(world)

    image, arguments = builds(world)
    assert image == "registry.test/monitor:1"
    assert arguments[1:] == [REUSED, reply.fields["image_uri"]]
    assert "the rest of its image is reused" in reply.message
    done = await world.send(world.build_complete(reply, image_digest=OTHER))
    assert (done.status, done.fields["revision"]) == ("service_created", 2)
    await change(world, 2)
    assert builds(world)[1][1] == REUSED, "it is always the built one, so that images have one origin"


async def test_changed_code_passes_the_builds_that_wait(tmp_path):
    world = in_dev(tmp_path, Limited)
    await world.deploy()  # its Job counts until Kubernetes has seen its end

    def built(parser):
        world.put(parser=parser)
        return world.send(with_function(world.build_start(force=True), "tp1", parser))

    assert [(await built(parser)).status for parser in ("runs", "waits")] == ["started", "queued"]
    assert (await change(world)).status == "started"
    await world.automation.close(5)


async def dependencies(world):
    world.put(b"greeting==1.0\n", "requirements.txt")
    return await change(world)


async def a_day_later(world):
    world.clock.forward(hours=24)
    return await change(world)


async def forced(world):
    return await change(world, force=True)


async def another_name(world):
    world.store.objects.clear()
    world.put(CODE, "main.py")
    return await world.send(world.build_start())


@pytest.mark.parametrize("how", [dependencies, a_day_later, forced, another_name])
async def test_an_image_is_built_when_more_than_the_code_may_differ(world, how):
    await world.deploy()

    reply = await how(world)

    assert builds(world)[0] == KANIKO
    assert "reused" not in reply.message


async def first_of(world, third_party, hours=0):
    """Deploy another function with the same packages for the first time."""
    world.clock.forward(hours=hours)
    world.put(CODE + b"# another\n", parser="p2")
    return await world.send(with_function(world.build_start(), third_party, "p2"))


async def test_a_new_function_is_made_of_another_ones_image_with_equal_packages(world):
    await world.deploy()

    reply = await first_of(world, "tp1")

    assert "the rest of its image is reused" in reply.message


@pytest.mark.parametrize(("third_party", "hours"), [("tp2", 0), ("tp1", 24)])
async def test_images_of_other_third_parties_and_of_yesterday_are_not_reused(world, third_party, hours):
    await world.deploy()

    reply = await first_of(world, third_party, hours)

    assert "reused" not in reply.message


async def test_an_image_with_new_vulnerabilities_is_built_once(world):
    await world.deploy()
    world.ready()
    world.clock.forward(hours=1)
    finding = Finding(id="CVE-1", severity="CRITICAL", package="openssl", installed="1", fixed="")
    assert world.automation.apply(world.function, ImageScanned(image=REUSED, findings=(finding,)))

    reply = await change(world)
    assert builds(world)[0] == KANIKO

    await world.send(world.build_complete(reply, image_digest=OTHER))
    await change(world, 2)
    assert builds(world)[0] != KANIKO


async def test_an_image_without_a_known_digest_is_not_reused(world):
    started = await world.send(world.build_start())
    await world.send(world.build_complete(started, image_digest=None))

    await change(world)

    assert builds(world)[0] == KANIKO


async def test_an_image_is_built_after_a_failed_reuse_under_the_same_name(world):
    await world.deploy()
    started = await change(world)

    reply = await world.send(world.build_failed(started, reason="registry_access", message="no answer"))

    job = world.cluster.the("Job")
    assert reply.status == "started"
    assert reply.fields["build_id"] == started.fields["build_id"]
    assert job["metadata"]["name"] == started.fields["job_name"]
    assert builds(world)[0] == KANIKO
    assert reply.fields["image_uri"].startswith(f"{started.fields['image_uri']}-"), "the tag may be taken"
    await world.send(world.build_complete(reply, image_digest=OTHER))
    await change(world, 2)
    assert builds(world)[1][1] == f"registry.test/knative-lambdas@{OTHER}"


GO = b"package parser\n\nfunc Handler(event any) (any, error) { return 1, nil }\n"


@pytest.mark.parametrize("reuse", ["job", "service"])
async def test_changed_go_is_compiled_with_the_compiler_that_the_build_has_kept(tmp_path, reuse):
    world = in_dev(tmp_path, reuse=reuse)
    world.store.objects.clear()
    world.put(GO, "parser.go")
    await world.deploy()
    (keeper,) = world.cluster.the("Job")["spec"]["template"]["spec"]["initContainers"]

    world.put(GO + b"// changed\n", "parser.go")
    started = await world.send(world.build_start())

    assert builds(world)[1][1:] == [REUSED, started.fields["image_uri"], keeper["args"][0]]
    wrong = world.build_failed(started, exit_code=NOT_COMPILED, message="parser.go:3:1: syntax error")
    assert (await world.send(wrong)).status == "build_failed"
    assert "Job" not in world.cluster.kinds(), "a build would find the same error, later"
    await world.automation.close(5)


async def test_an_image_whose_last_layer_is_another_is_tried_once_a_day(world):
    await world.deploy()
    started = await change(world)
    built = await world.send(world.build_failed(started, exit_code=NOT_REPLACEABLE))
    await world.send(world.build_complete(built, image_digest=OTHER))

    await world.send(world.build_complete(await change(world, 2), image_digest=DIGEST))
    assert builds(world)[0] == KANIKO

    world.clock.forward(hours=25)
    await world.send(world.build_complete(await change(world, 3), image_digest=DIGEST))
    await change(world, 4)
    assert builds(world)[0] != KANIKO


async def test_an_unreported_job_is_found_like_that_of_a_build(world):
    await world.deploy()
    await change(world)
    failed = {"type": "Failed", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00+00:00"}
    job = {**world.cluster.the("Job"), "status": {"conditions": [failed]}}
    job["metadata"] = {**job["metadata"], "uid": "u1"}

    found = finding(BuildObjects(job, ()), datetime.datetime.now(datetime.UTC))

    assert found
    assert found.function == world.function


async def test_a_record_of_a_reuse_is_read_as_it_was_written(world):
    await world.deploy()
    await change(world)
    state = world.automation.state(world.function)

    assert state.reuse
    assert state.built
    assert record.loads(record.dumps(state)) == state


async def test_a_plan_of_a_reuse_has_no_build(world):
    await world.deploy()
    world.put(CODE + b"# changed\n")
    event = world.build_start()
    object.__setattr__(event.meta, "dry_run", True)

    plan = await world.send(event)

    told = {line["about"]: line["text"] for line in plan.fields["summary"]}
    assert told["build"] == "none: the image is an earlier one with other code"


@pytest.fixture
async def pushing(tmp_path):
    """A service that may push images."""
    world = in_dev(tmp_path, reuse="service")
    world.destination = Registry()
    world.restart()
    yield world
    await world.automation.close(5)


async def test_a_service_that_may_push_rolls_changed_code_out_at_once(pushing):
    await pushing.deploy()

    reply = await change(pushing)

    ((image, reused, magic),) = pushing.destination.pushed
    assert (image, reused, magic) == (reply.fields["image_uri"], REUSED, b"\x1f\x8b")
    assert "Job" not in pushing.cluster.kinds()
    told = await pushing.automation.describe(pushing.function)
    assert told["revision"] == 2
    assert told["revisions"][0]["image_uri"] == f"registry.test/knative-lambdas@{OTHER}"
    assert (told["build"]["status"], told["build"]["image_bytes"]) == ("succeeded", 7)
    assert pushing.contexts()[-1].split("/")[3] == reply.fields["content_hash"]
    again = await pushing.send(pushing.build_start())
    assert again.status == "skipped"


@pytest.mark.parametrize("error", [DependencyUnavailable("no answer"), NotReplaceable("it is another")])
async def test_a_service_that_cannot_push_has_the_code_built(pushing, error):
    await pushing.deploy()
    pushing.destination.error = error

    reply = await change(pushing)

    assert reply.status == "started"
    assert builds(pushing)[0] == KANIKO


async def test_a_plan_pushes_no_image(pushing):
    await pushing.deploy()
    pushing.put(CODE + b"# changed\n")
    event = pushing.build_start()
    object.__setattr__(event.meta, "dry_run", True)

    await pushing.send(event)

    assert pushing.destination.pushed == []
