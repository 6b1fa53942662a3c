"""Tests for keyboard access to dead letters."""

import base64

from tests.browser.pages import MARKS, check_layout, serving, signed_in
from tests.service.console_helpers import HOSTILE
from tests.service.dead_letter_helpers import running_dead_letter_service
from tests.service.rest_harness import RestHarness

pytestmark = MARKS


async def test_retries_dead_letters_by_keyboard_on_phone(browser, tmp_path):
    async with running_dead_letter_service(tmp_path / "letters", tmp_path / "tokens") as program:
        program.store_dead_letter("e-1", knativeerrordata=base64.b64encode(HOSTILE.encode()).decode())
        program.store_dead_letter(
            "e-2", code="504", subject="acme/a-function-with-quite-a-long-name", type="t" * 99
        )
        world = RestHarness(tmp_path, console=True, dead_letters_url=program.url)
        async with serving(world) as server:
            page, complaints = await signed_in(browser, server, viewport={"width": 390, "height": 844})
            for number, link in enumerate(
                ["Failures", "dependency of the subscriber", "invocation", "Retry"]
            ):
                await page.get_by_role("link", name=link).first.press("Enter")
                await page.wait_for_url(f"**/dead-letters{['', '?*', '/*', '/replay?*'][number]}")
                await check_layout(page, f"dead-letters-{number}")
            await page.get_by_role("button", name="Retry 1 event").press("Enter")
            await page.get_by_role("status").get_by_text("1 event retried").wait_for()
            await check_layout(page, "dead-letters-done")
        await world.close()

    assert [event["id"] for event in program.sent] == ["e-1"]
    assert complaints == []
