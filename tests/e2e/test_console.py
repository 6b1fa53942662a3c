"""The console on the whole local platform: from typed code to an answer, without leaving the browser."""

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


async def deployed(page, revision):
    """Wait until a build has ended and its revision can be called."""
    await page.get_by_text(f"deployed revision {revision}").first.wait_for()
    await page.get_by_text("A build is under way").wait_for(state="detached")


async def answer(page):
    """Call the function, and return what the page shows."""
    await page.get_by_role("link", name="Call", exact=True).click()
    await page.get_by_label("Payload").fill('{"name": "Ada"}')
    await page.get_by_role("button", name="Call", exact=True).click()
    shown = await page.get_by_label("Result").or_(page.get_by_text("Why did it fail?")).inner_text()
    await page.get_by_role("link", name=FUNCTION).click()
    return shown.strip()


async def test_a_function_is_typed_called_broken_set_back_and_deleted(page):
    await page.get_by_role("link", name="New function").click()
    await page.get_by_label("Name").fill(FUNCTION)
    await page.get_by_role("button", name="Deploy").click()
    await deployed(page, 1)
    assert "Hello, Ada!" in await answer(page)

    await page.get_by_role("link", name="Code", exact=True).click()
    await page.get_by_label("parser.py").fill(BROKEN)
    await page.get_by_role("button", name="Show what it would change").click()
    await page.get_by_text("+    return event['nme']").wait_for()
    await page.locator("form .go").click()
    await page.get_by_text("Ended: succeeded").wait_for()
    await page.get_by_role("link", name=FUNCTION).click()
    await deployed(page, 2)
    assert await answer(page) == "Why did it fail?"

    # Why did it fail?
    await page.get_by_role("link", name="See the last failure").click()
    await page.get_by_role("heading", name="KeyError: 'nme'").wait_for()
    assert "return event['nme']" in await page.locator(".attention mark").inner_text()
    await page.get_by_label("Log of this call").get_by_text("about to fail").wait_for()
    assert '"name": "Ada"' in await page.get_by_label("The event's data").inner_text()

    # Back to what worked; the event that failed is answered now.
    await page.get_by_role("link", name=FUNCTION).first.click()
    await page.get_by_role("button", name="Go back to revision 1").first.click()
    await page.get_by_text("nothing has happened yet").wait_for()
    await page.locator("form .go").click()
    await page.get_by_text("went back to revision 1, as revision 3").first.wait_for()
    await page.get_by_role("link", name="Call", exact=True).wait_for()
    await page.get_by_role("button", name="Send again").click()
    await page.get_by_text("It succeeded when it was sent again").wait_for()

    await page.get_by_role("link", name=FUNCTION).first.click()
    await page.get_by_role("button", name="Delete").click()
    await page.locator("form .go").click()
    await page.get_by_text("It was deleted just now").wait_for()
