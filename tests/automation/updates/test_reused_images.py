"""Tests for reusing an earlier image when only the code changed.

A Job or the control plane adds the new code. Any uncertainty or error falls back to a build.
"""

from unittest.mock import Mock

import pytest

from automation.builds.unreported import overdue_result
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.events.scan_policy import Finding
from automation.functions.inputs import ImageScanned
from automation.ports import BuildObjects
from automation.source.image_layers import (
    EXIT_COMPILE_ERROR,
    EXIT_NOT_REPLACEABLE,
    NotReplaceable,
    PushedImage,
)
from components.manifests import registry_proxy
from components.settings.builds import BuildSettings
from components.settings.scan import ScanSettings
from tests.automation.conftest import CODE, DIGEST, OTHER_DIGEST
from tests.automation.factories import NOW, dry
from tests.automation.tables import cases

KANIKO, REUSES = "registry.test/kaniko:1", "the rest of the image is reused"
EDITED = {"parser.py": CODE + b"# edited"}
FIRST, SECOND = (f"registry.test/knative-lambdas@{digest}" for digest in (DIGEST, OTHER_DIGEST))


@pytest.fixture
def deployed(make_world):
    """Return a factory for a harness with one built function. Only running images are scanned."""

    def make(reuse="job", digest=DIGEST, code=None, **settings):
        scans = ScanSettings(image="registry.test/trivy:1", builds=False)
        build = BuildSettings(executor_image=KANIKO, reuse=reuse)
        world = make_world(environment="dev", build=build, scans=scans, **settings)
        world.complete(world.specify(code=code), image_digest=digest)
        return world

    return make


def change(world, number=1, **fields):
    world.put(CODE + b"#" * number, parser=fields.get("function", world.function).parser_id)
    return world.start(**fields)


def list_arguments(world):
    """Return the Job's arguments after the context, with the repository in place of the registry proxy."""
    proxied = f"{registry_proxy.ADDRESS}/{registry_proxy.IMAGE}"
    return [
        each.replace(proxied, world.settings.image_repository) for each in world.container("Job")["args"][1:]
    ]


def reused(world):
    """Return the image that the Job reuses, or None if the Job builds."""
    return None if world.container("Job")["image"] == KANIKO else list_arguments(world)[0]


async def test_code_change_reuses_image_through_job(deployed):
    world = deployed()
    summary = (await world.send(dry(world.function_deploy(code=EDITED)))).fields["summary"]
    summary_texts = {line["about"]: line["text"] for line in summary}
    assert summary_texts["build"] == "not needed: an earlier image is reused with the new code"
    reply, container = change(world), world.container("Job")
    assert REUSES in reply.message
    assert container["image"] == "registry.test/monitor:1"
    assert list_arguments(world) == [FIRST, reply.fields["image_uri"]]
    failed = {"type": "Failed", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00+00:00"}
    unreported = BuildObjects({**world.cluster.the("Job"), "status": {"conditions": [failed]}}, ())
    assert overdue_result(unreported, NOW).function == world.function
    assert world.complete(reply, image_digest=OTHER_DIGEST).fields["revision"] == 2
    log = (await world.automation.builds.find(reply.fields["build_id"], preview=True)).logs_preview
    assert log == f"Reusing image {FIRST} with the new code; no build is needed\n", "its node had no log yet"
    change(world, 2)
    assert reused(world) == FIRST


def test_image_reuse_bypasses_build_queue(deployed):
    world = deployed(slots=True, build_limit=2)  # its Job counts until Kubernetes has seen its end
    others = [change(world, function=FunctionId("tp1", parser), force=True) for parser in ("runs", "waits")]
    assert [one.status for one in (*others, change(world))] == ["started", "queued", "started"]


@cases(
    other_packages=(0, {"code": {"parser.py": CODE, "requirements.txt": b"six\n"}}, False),
    another_name=(0, {"code": {"main.py": CODE}}, False),
    forced=(0, {"force": True}, False),
    a_day_later=(24, {}, False),
    a_new_function=(0, {"function": FunctionId("tp1", "p2")}, True),
    a_new_function_a_day_later=(24, {"function": FunctionId("tp1", "p2")}, False),
    of_another_third_party=(0, {"function": FunctionId("tp2", "p2")}, False),
)
def test_reuses_image_only_for_code_changes(hours, fields, is_reused, deployed):
    (world := deployed()).clock.forward(hours=hours)
    reply = world.specify(**{"code": EDITED, **fields})
    assert (reply.status, REUSES in reply.message) == ("started", is_reused)


@cases((None, False), (DIGEST, True))
def test_no_reuse_without_digest_or_on_retry(digest, retry, deployed):
    assert change(world := deployed(digest=digest), retry=retry).status == "started"
    assert reused(world) is None


def test_vulnerable_image_is_rebuilt_once(deployed):
    (world := deployed()).ready()
    world.clock.forward(hours=1)
    vulnerability = Finding(id="CVE-1", severity="CRITICAL", package="openssl")
    world.automation.updates.process_observation(
        world.function, ImageScanned(image=FIRST, findings=(vulnerability,))
    )
    for number, image in ((1, None), (2, SECOND)):
        reply = change(world, number)
        assert reused(world) == image
        world.complete(reply, image_digest=OTHER_DIGEST)


@cases(({"reason": "registry_access"}, [SECOND]), ({"exit_code": EXIT_NOT_REPLACEABLE}, [None, None, SECOND]))
def test_failed_reuse_falls_back_to_build(failure, then, deployed):
    started = change(world := deployed())
    reply = world.fail_build(started, **failure)
    assert (reply.status, reply.fields["build_id"]) == ("started", started.fields["build_id"])
    assert reused(world) is None
    assert world.cluster.the("Job")["metadata"]["name"] == started.fields["job_name"]
    assert reply.fields["image_uri"].startswith(f"{started.fields['image_uri']}-"), "the tag may be taken"
    for number, image in enumerate(then, 2):
        world.complete(reply, image_digest=OTHER_DIGEST)
        world.clock.forward(hours=25 * (number == 3))
        reply = change(world, number)
        assert reused(world) == image


@cases("job", "service")
def test_go_change_uses_cached_compiler(reuse, deployed):
    go = b"package parser\n\nfunc Handler(event any) (any, error) { return 1, nil }\n"
    world = deployed(reuse, code={"parser.go": go})
    *_, keeper = world.cluster.the("Job")["spec"]["template"]["spec"]["initContainers"]
    started = world.specify(code={"parser.go": go + b"// changed\n"})
    assert list_arguments(world) == [FIRST, started.fields["image_uri"], keeper["args"][0]]
    assert world.fail_build(started, exit_code=EXIT_COMPILE_ERROR).status == "build_failed"
    assert "Job" not in world.cluster.kinds(), "a build would find the same error, later"


def test_control_plane_pushes_code_except_in_dry_run(deployed):
    def push(image, reused, context):
        pushed.append((image, reused, context.read(2)))
        world.destination.pushed[image] = OTHER_DIGEST
        return PushedImage(digest=OTHER_DIGEST, image_bytes=7)

    world, pushed = deployed("service"), []
    world.destination.push_code = push
    world.do(dry(world.function_deploy(code=EDITED)))
    reply, description = change(world), world.describe()
    assert pushed == [(reply.fields["image_uri"], FIRST, b"\x1f\x8b")]
    assert "Job" not in world.cluster.kinds()
    assert (description["revision"], description["revisions"][0]["image_uri"]) == (2, SECOND)
    assert (description["build"]["status"], description["build"]["image_bytes"]) == ("succeeded", 7)
    assert reply.fields["content_hash"] in world.contexts()[-1]
    assert change(world).status == "skipped"


@cases(DependencyUnavailable("no answer"), NotReplaceable("it is another"))
def test_failed_push_falls_back_to_build(error, deployed):
    (world := deployed("service")).destination.push_code = Mock(side_effect=error)
    assert (change(world).status, reused(world)) == ("started", None)
