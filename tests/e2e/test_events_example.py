"""Tests the main job with examples/events: upload, `build.start`, `parser.start` and `service.delete`."""

import asyncio
import io
import re
import shutil
import subprocess
import sys

import pytest
from rich.console import Console

from local import events_example
from local.client import JOBS, SERVICES, TENANT, TRIGGERS
from local.emulator.addresses import SOURCE_BUCKET
from tests.docs.pages import ROOT, blocks
from tests.e2e.conftest import objects
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.asyncio(loop_scope="session")

EXAMPLE = ROOT / "examples" / "events"
PARSER_ID = re.compile(r"transfers-\w+")


@pytest.fixture
def checkout(session, tmp_path):
    """A folder with a copy of the example, and with the platform's state where `make run` has it."""
    shutil.copytree(EXAMPLE, tmp_path / "examples" / "events")
    (tmp_path / ".local").symlink_to(session.data.parent)
    return tmp_path


async def run_example(checkout):
    command = [sys.executable, events_example.SCRIPT]
    return await asyncio.to_thread(subprocess.run, command, cwd=checkout, capture_output=True, text=True)


async def assert_parser_is_deleted(client, output):
    parser_id = PARSER_ID.search(output)[0]

    async def list_objects():
        return [
            item for path in (SERVICES, TRIGGERS, JOBS) for item in await objects(client, path, parser_id)
        ]

    assert (await client.function(TENANT, parser_id))["phase"] == "deleted"
    assert not (client.addresses.buckets / SOURCE_BUCKET / f"global/parser/{parser_id}/parser.py").exists()
    await eventually_async(list_objects, until=lambda remaining: not remaining)


async def test_example_prints_what_its_readme_shows(checkout, client):
    (transcript,) = blocks((EXAMPLE / "README.md").read_text(), "console")

    done = await run_example(checkout)

    assert (done.returncode, done.stderr) == (0, "")
    assert PARSER_ID.sub("ID", done.stdout).splitlines() == PARSER_ID.sub("ID", transcript).splitlines()[1:]
    await assert_parser_is_deleted(client, done.stdout)


async def test_broken_parser_is_reported_and_deleted(checkout, client):
    (checkout / "examples/events/parser.py").write_text("def handler(:\n")

    done = await run_example(checkout)

    assert done.returncode == 1
    assert done.stderr.startswith("error: revision 1 failed: SyntaxError")
    await assert_parser_is_deleted(client, done.stdout)


async def test_missing_platform_fails_the_demo_step_with_a_remedy(tmp_path):
    output = io.StringIO()

    assert not await events_example.run(tmp_path, Console(file=output))
    assert "Start it with `make run`" in output.getvalue()
