"""Helpers for testing console pages in Debian's Chromium."""

import os
import shutil
from functools import partial
from pathlib import Path

import axe_playwright_python
import pytest
import pytest_asyncio

from tests.service.console_helpers import populated_platform
from tests.service.rest_harness import TOKEN, serving

CHROMIUM = shutil.which("chromium")
_NEEDLESS = (
    # Browser UI pages and spare processes and frames use half of the CPU time.
    "WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,InitialWebUI,WebUIReloadButton",
    "SpareRendererForSitePerProcess,RenderDocument,BackForwardCache",
    # This list replaces Playwright's default list.
    "AvoidUnnecessaryBeforeUnloadCheckSync,DestroyProfileOnBrowserClose,HttpsUpgrades,LensOverlay,MediaRouter",
    "PaintHolding,OptimizationHints,NetworkTimeServiceQuerying,AimEnabled,PreconnectToSearch",
)
FLAGS = ["--no-sandbox", "--disable-gpu", f"--disable-features={','.join(_NEEDLESS)}"]
AXE = (Path(axe_playwright_python.__file__).parent / "axe.min.js").read_text()
MARKS = [
    pytest.mark.browser,
    pytest.mark.skipif(CHROMIUM is None, reason="needs a browser: apt-get install chromium"),
    pytest.mark.asyncio(loop_scope="session"),  # that of the one browser
]
PHONE = {"width": 390, "height": 844}
FAULTS = """async (runOnly) => {
    const found = await axe.run({ ...(runOnly && { runOnly }), resultTypes: ["violations"] });
    if (!found.passes.length) return ["axe has checked nothing"];
    return found.violations.flatMap((one) => one.nodes.map((node) => [one.help, node.html]));
}"""
fixture = partial(pytest_asyncio.fixture, loop_scope="session")


async def signed_in(browser, server, path="/console", clock=False, **context):
    """Return a signed-in page and a list that collects later browser errors.

    With `clock`, the test can advance the page's time.
    """
    page = await (await browser.new_context(**context)).new_page()
    page.set_default_timeout(20_000)
    errors = []
    if clock:
        await page.clock.install()
    await page.goto(server.address + path)
    await page.get_by_label("Token").fill(TOKEN)
    await page.keyboard.press("Enter")
    page.on("console", lambda reported: errors.append(reported.text) if reported.type == "error" else None)
    page.on("pageerror", lambda error: errors.append(str(error)))
    await page.wait_for_selector("live-view")
    await page.wait_for_load_state()  # Elements appear before the scripts run.
    return page, errors


def page_paths(world):
    """Return the path of every page, keyed by screenshot name."""
    return {
        "functions": "/console",
        "function": "/console/functions/acme/hello",
        "failed": "/console/functions/acme/resize",
        "code": "/console/functions/acme/hello/code",
        "logs": "/console/functions/acme/hello/logs",
        "settings": "/console/functions/acme/hello/settings",
        "request": "/console/functions/acme/hello/request",
        "secrets": "/console/tenants/acme/secrets",
        "stages": "/console/stages",
        "build": f"/console/builds/{world.failed_build}",
        "runs": "/console/runs?all=true",
        "plans": "/console/plans",
        "plan": f"/console/plans/{world.plan_id}",
        "failures": "/console/dead-letters",
        "tenants": "/console/tenants",
        "suspend": "/console/tenants/acme/suspend",
        "platform": "/console/platform",
        "events": "/console/events",
        "event": "/console/events?type=io.knative.lambda.command.function.deploy&subject=acme/hello",
        "call": "/console/call?function=acme/hello",
        "new": "/console/new",
    }


async def check_layout(page, name):
    """Assert that the page fits a phone and contains no injected markup.

    Take screenshots if CONSOLE_PICTURES is set to a directory.
    """
    await page.set_viewport_size(PHONE)
    if pictures := os.environ.get("CONSOLE_PICTURES"):
        await take_screenshots(page, Path(pictures), name)
    widths = await page.locator("html, main").evaluate_all("all => all.map(one => one.scrollWidth)")
    assert (max(widths) <= PHONE["width"], await page.locator("#injected").count()) == (True, 0), name


async def accessibility_violations(page):
    """Return axe violations. Requires `bypass_csp`. Dark mode runs only the color rules."""
    if not await page.evaluate("'axe' in window"):
        await page.add_script_tag(content=AXE)
    violations = []
    for scheme, rules in (("dark", ["color-contrast", "link-in-text-block"]), ("light", None)):
        await page.emulate_media(color_scheme=scheme)
        violations += await page.evaluate(FAULTS, rules)
    return violations


async def take_screenshots(page, folder, name):
    await page.screenshot(path=folder / f"{name}-phone.png", full_page=True)
    await page.set_viewport_size({"width": 1200, "height": 800})
    for scheme in ("dark", "light"):
        await page.emulate_media(color_scheme=scheme)
        await page.screenshot(path=folder / f"{name}-{scheme}.png", full_page=True)
    await page.set_viewport_size(PHONE)


@fixture
async def world(tmp_path):
    world = await populated_platform(tmp_path, holder="name=ann rights=deploy,approve")
    yield world
    await world.close()


@fixture
async def server(world):
    async with serving(world) as server:
        yield server


@fixture(scope="session")
async def chromium():
    from playwright.async_api import async_playwright

    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        yield browser
        await browser.close()


@fixture
async def browser(chromium):
    """Yield the browser and close its contexts afterward."""
    yield chromium
    for context in chromium.contexts:
        await context.close()
