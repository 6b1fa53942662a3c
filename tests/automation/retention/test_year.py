"""A year of use, in jumps, with all periodic tasks."""

import gzip
import logging
from collections import Counter

import pytest

from automation.events.model import BuildStart, FunctionId
from automation.repair.restoration import Action
from components import naming
from components.settings.tenants import TenantSettings
from tests.automation.retention.conftest import SBOM
from tests.lifecycle.events import FUNCTIONS
from tests.support.retention_rules import PERMANENT, require_rule

pytestmark = pytest.mark.long
JUMP_DAYS = 5


def measure(world, state_folder):
    """Return the objects and the bytes by top-level prefix, without the permanent records."""
    stacks = {str(path.relative_to(state_folder)): path for path in state_folder.rglob("*") if path.is_file()}
    objects, sizes = Counter(), Counter()
    for key, path in (world.files() | stacks).items():
        require_rule(key)
        if not key.startswith(PERMANENT):
            objects[key.split("/")[0]] += 1
            data = path.read_bytes()
            # How well a short log compresses depends on its timestamps and its random lines.
            sizes[key.split("/")[0]] += len(gzip.decompress(data) if key.startswith("logs/_lines/") else data)
    return objects, sizes


async def test_storage_is_bounded_and_the_first_function_still_works(world, tmp_path, caplog, monkeypatch):
    world.reconfigure(tenants=TenantSettings(logs_mib=2560))
    first = world.run("deploy v1")
    world.run("deploy v2")
    first_image, measurements = world.recorded.previous[0].image, {}
    for day in range(JUMP_DAYS, 366, JUMP_DAYS):
        world.clock.forward(days=JUMP_DAYS)
        for number in range(4):
            world.run(f"deploy v{day:03}{number} @other")
        monkeypatch.setitem(FUNCTIONS, "preview", preview := FunctionId(f"tp1..pr-{day:03}", "p1"))
        world.run("deploy v1 @preview")
        for function in (world.function, FUNCTIONS["other"], preview):
            await world.invoke(function, failures=2, lines=5)
        await world.store_traffic()
        await world.run_tasks()
        measurements[day] = measure(world, tmp_path)

    (objects, sizes), (last_objects, last_sizes) = measurements[60], measurements[365]
    assert {prefix.strip("/") for prefix in naming.EXPIRING} <= last_objects.keys()
    assert last_objects == objects
    assert last_sizes == pytest.approx(sizes, rel=0.02)  # Numbers get more digits, and compression varies.
    assert not [vars(record) for record in caplog.records if record.levelno >= logging.WARNING]

    world.run("rollback")
    assert world.recorded.serving.image == first_image
    assert await world.evidence.sbom(await world.automation.builds.find(first.fields["build_id"])) == SBOM
    world.run("deploy v1 @staging --from-stage source:revision=3")
    assert world.parts.state(FUNCTIONS["staging"]).serving.image == first_image
    world.run("delete")
    world.run("restore")
    assert world.recorded.serving.image == first_image

    world.cluster.objects.clear()
    world.destination.gone.add(first_image)
    lost = world.automation.restorer.restore(world.function)
    assert lost.action is Action.BUILD
    rebuild = BuildStart.rebuild(world.meta("build.start"), world.function, lost.revision, lost.why)
    world.finish(world.do(rebuild), world.function)
    assert world.container()["image"] == world.recorded.serving.image != first_image
    assert world.recorded.serving.content_hash == first.fields["content_hash"]
