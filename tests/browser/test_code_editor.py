"""Tests for the console's code editor."""

from tests.browser.pages import MARKS, signed_in
from tests.service.console_helpers import HOSTILE

pytestmark = MARKS


async def test_draft_survives_preview(browser, server, world):
    code = "/console/functions/acme/hello/code"
    page, complaints = await signed_in(browser, server)
    await page.goto(server.address + code)
    await page.get_by_label("parser.py").fill("def handler(event):\n    return 42\n")
    await page.get_by_role("button", name="Preview changes").click()
    await page.get_by_text("return 42").wait_for()

    await page.goto(server.address + code)
    assert "return 42" in await page.get_by_label("parser.py").input_value()
    await page.get_by_role("button", name="Discard draft").click()
    assert "return event" in await page.get_by_label("parser.py").input_value()
    assert complaints == []


async def test_highlights_and_escapes_code(browser, server, world):
    page, complaints = await signed_in(browser, server)
    await page.goto(f"{server.address}/console/new")
    code = f'def iffy(e):  # if "no"\n    return e.type // 2, "#1"\n{HOSTILE}'

    await page.get_by_label("handler.py").fill(code)

    assert await page.locator(".colours span").all_inner_texts() == [
        "def",
        '# if "no"',
        "return",
        '"#1"',
        "'injected'",
    ]
    assert (await page.locator(".colours").text_content(), complaints) == (code, [])
