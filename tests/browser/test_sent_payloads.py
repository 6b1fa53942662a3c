"""Tests for the payload history on the invoke page."""

import json
import os
from pathlib import Path

from tests.browser.pages import MARKS, signed_in, take_screenshots
from tests.service.console_helpers import HOSTILE

pytestmark = MARKS


async def test_invokes_by_keyboard_and_offers_previous_payloads(browser, server, world):
    page, complaints = await signed_in(browser, server)
    await page.goto(f"{server.address}/console/call?function=acme/hello")

    for payload in (HOSTILE, {"order": 1}):
        await page.keyboard.press("Control+A")
        await page.keyboard.type(json.dumps(payload))
        while await page.locator("button.go:focus").count() == 0:
            await page.keyboard.press("Tab")
        await page.keyboard.press("Enter")
        await page.get_by_role("heading", name="Response").wait_for()
        await page.get_by_label("Payload").focus()

    if pictures := os.environ.get("CONSOLE_PICTURES"):
        await take_screenshots(page, Path(pictures), "called")
    await page.get_by_role("button", name=HOSTILE).click()
    assert await page.get_by_label("Payload").input_value() == json.dumps(HOSTILE)
    assert await page.locator("#injected").count() == 0
    assert [event["data"]["payload"] for _, event, _ in world.functions.called] == [HOSTILE, {"order": 1}]
    assert complaints == []
