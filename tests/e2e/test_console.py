"""Tests the console on the local platform, from entering code to invoking it."""

import pytest_asyncio
from playwright.async_api import async_playwright

from tests.browser.pages import CHROMIUM, FLAGS, MARKS

pytestmark = MARKS

BROKEN = "def handler(event):\n    print('about to fail')\n    return event['nme']\n"
FUNCTION = "browser/typed"


@pytest_asyncio.fixture(loop_scope="session")
async def page(session):
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        page = await browser.new_page()
        page.set_default_timeout(60_000)
        await page.goto(f"{session.addresses.service}/console")
        await page.get_by_label("Token").fill((session.data / "api-token").read_text().strip())
        await page.get_by_role("button", name="Sign in").click()
        yield page
        await browser.close()


async def wait_until_deployed(page, revision):
    """Wait until a build has ended and its revision can be called."""
    await page.get_by_text(f"deployed revision {revision}").first.wait_for()
    await page.get_by_text("A build is in progress").wait_for(state="detached")


async def invoke(page):
    """Call the function, and return what the page shows."""
    await page.get_by_role("link", name="Invoke", exact=True).click()
    await page.get_by_label("Payload").fill('{"name": "Ada"}')
    await page.get_by_role("button", name="Invoke", exact=True).click()
    shown = await page.get_by_label("Result").or_(page.get_by_text("View failure details")).inner_text()
    await page.get_by_role("link", name=FUNCTION).click()
    return shown.strip()


async def test_create_invoke_break_roll_back_and_delete(page):
    await page.get_by_role("link", name="New function").click()
    await page.get_by_label("Name").fill(FUNCTION)
    await page.get_by_role("button", name="Deploy").click()
    await wait_until_deployed(page, 1)
    assert "Hello, Ada!" in await invoke(page)

    await page.goto(f"{page.url}/request")
    await page.get_by_label("Method").select_option("POST")
    await page.get_by_label("Body (JSON").fill('{"name": "Ben"}')
    await page.get_by_role("button", name="Send request").click()
    assert "Hello, Ben!" in await page.get_by_label("Response body").inner_text()

    await page.get_by_role("link", name="Code", exact=True).click()
    await page.get_by_label("handler.py").fill(BROKEN)
    await page.get_by_role("button", name="Preview changes").click()
    await page.get_by_text("+    return event['nme']").wait_for()
    await page.locator("form .go").click()
    await page.get_by_text("Finished: image built").wait_for()
    await page.get_by_role("link", name=FUNCTION).click()
    await wait_until_deployed(page, 2)
    assert await invoke(page) == "View failure details"

    # View failure details
    await page.get_by_role("link", name="View the last failure").click()
    await page.get_by_role("heading", name="KeyError: 'nme'").wait_for()
    assert "return event['nme']" in await page.locator(".attention mark").inner_text()
    await page.get_by_label("Invocation log").get_by_text("about to fail").wait_for()
    assert '"name": "Ada"' in await page.get_by_label("Event data").inner_text()

    # Roll back. The failed event then succeeds on retry.
    await page.get_by_role("link", name=FUNCTION).first.click()
    await page.get_by_role("button", name="Roll back to revision 1").first.click()
    await page.get_by_text("No changes have been made").wait_for()
    await page.locator("form .go").click()
    await page.get_by_text("rolled back to revision 1 as revision 3").first.wait_for()
    await page.get_by_role("link", name="Invoke", exact=True).wait_for()
    await page.get_by_role("button", name="Retry").click()
    await page.get_by_text("A retry succeeded").wait_for()

    await page.get_by_role("link", name=FUNCTION).first.click()
    await page.get_by_role("button", name="Delete").click()
    await page.locator("form .go").click()
    await page.get_by_text("Deleted just now").wait_for()
