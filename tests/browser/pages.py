"""Pages of the console in Debian's chromium."""

import os
import shutil
from pathlib import Path

import axe_playwright_python
import pytest

from tests.service.console_world import populated
from tests.service.rest_world import TOKEN, serving

CHROMIUM = shutil.which("chromium")
AXE = (Path(axe_playwright_python.__file__).parent / "axe.min.js").read_text()
MARKS = [
    pytest.mark.browser,
    pytest.mark.skipif(CHROMIUM is None, reason="needs a browser: apt-get install chromium"),
]


async def signed_in(browser, server, path="/console", **context):
    """Return a page after its sign-in, and what the browser complains about from then on."""
    page = await (await browser.new_context(**context)).new_page()
    page.set_default_timeout(20_000)
    complaints = []
    await page.goto(server.address + path)
    await page.get_by_label("Token").fill(TOKEN)
    await page.keyboard.press("Enter")
    page.on("console", lambda said: complaints.append(said.text) if said.type == "error" else None)
    page.on("pageerror", lambda error: complaints.append(str(error)))
    await page.wait_for_selector("live-view")
    return page, complaints


def pages_of(world):
    """Return the address of every page, by a name for its picture."""
    return {
        "functions": "/console",
        "function": "/console/functions/acme/hello",
        "failed": "/console/functions/acme/resize",
        "code": "/console/functions/acme/hello/code",
        "build": f"/console/builds/{world.failed_build}",
        "plans": "/console/plans",
        "plan": f"/console/plans/{world.plan_id}",
        "platform": "/console/platform",
        "events": "/console/events",
        "event": "/console/events?type=io.knative.lambda.command.function.deploy&subject=acme/hello",
        "call": "/console/call?function=acme/hello",
        "new": "/console/new",
    }


async def show(page, name):
    """Take pictures where they are asked for; nothing is wider than the window, or markup of a user."""
    if pictures := os.environ.get("CONSOLE_PICTURES"):
        await picture(page, Path(pictures), name)
    assert await page.locator("main").evaluate("main => main.scrollWidth") <= 390, name
    assert await page.locator("#injected").count() == 0


async def picture(page, folder, name):
    await page.screenshot(path=folder / f"{name}-phone.png", full_page=True)
    await page.set_viewport_size({"width": 1200, "height": 800})
    for scheme in ("light", "dark"):
        await page.emulate_media(color_scheme=scheme)
        await page.screenshot(path=folder / f"{name}-{scheme}.png", full_page=True)
    await page.emulate_media(color_scheme="light")
    await page.set_viewport_size({"width": 390, "height": 844})


@pytest.fixture
async def world(tmp_path):
    world = await populated(tmp_path)
    yield world
    await world.close()


@pytest.fixture
async def server(world):
    async with serving(world) as server:
        yield server


@pytest.fixture
async def browser():
    from playwright.async_api import async_playwright

    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        yield browser
        await browser.close()
