"""Tests for streaming build logs in the console."""

import queue

from automation.events.model import FunctionId
from automation.ports import LiveLog
from tests.automation.memory_stores import MemoryStream
from tests.browser.pages import MARKS, signed_in
from tests.service.console_helpers import HOSTILE

pytestmark = MARKS


async def test_a_log_is_streamed_as_text(browser, server, world):
    page, complaints = await signed_in(browser, server, f"/console/builds/{world.failed_build}")

    await page.get_by_text("Finished: failed").wait_for()

    assert await page.get_by_role("log").inner_text() == f"INFO[0000] one\n{HOSTILE}\nERROR three\n"
    assert await page.locator("#injected").count() == 0
    assert "injected" not in await page.title()
    assert complaints == []


async def test_streams_log_of_running_build(browser, server, world, monkeypatch):
    written, original_open = queue.Queue(), world.logs.open
    pieces = iter(lambda: written.get(timeout=30), b"")
    live = LiveLog(MemoryStream(pieces), ended=True)
    monkeypatch.setattr(
        world.logs, "open", lambda job, *, follow: live if follow else original_open(job, follow=False)
    )
    world.function = FunctionId("acme", "another")
    world.put(parser="another")
    started = await world.send(world.build_start())
    page, _ = await signed_in(browser, server, f"/console/builds/{started.fields['build_id']}")
    log, facts = page.get_by_role("log"), page.locator("live-view")

    for line in ("one", "two"):
        written.put(f"{line}\n".encode())
        await log.get_by_text(line).wait_for()
    assert "running" in await facts.inner_text()

    world.logs.logs[started.fields["job_name"]] = b"one\ntwo\n"
    await world.send(world.build_failed(started, message="no memory"))
    written.put(b"")
    await facts.get_by_text("no memory").wait_for()
    assert await log.inner_text() == "one\ntwo\n"
