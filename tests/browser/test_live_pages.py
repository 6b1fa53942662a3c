"""Tests for automatic page refresh and session expiry."""

import asyncio
import re

import pytest

from automation.events.model import FunctionId
from service.console_pages.responses import CACHE_SECONDS
from tests.browser.pages import MARKS, signed_in
from tests.support.waiting import eventually_async

pytestmark = MARKS

START_PAGE = re.compile(r"/console\?")


async def test_list_refreshes_and_keeps_focus(browser, server, world):
    page, complaints = await signed_in(browser, server, clock=True)
    link = page.get_by_role("link", name="resize")
    await link.focus()

    world.put(parser="another")
    await world.send(world.build_start(function=FunctionId("acme", "another")))
    await asyncio.sleep(CACHE_SECONDS)  # the virtual clock does not wait for a browser
    await page.clock.fast_forward(5000)

    await page.get_by_role("link", name="another").wait_for()
    assert await link.evaluate("link => link === document.activeElement")
    assert "Updated" in await page.locator("#seen").inner_text()
    assert complaints == []


async def test_reports_outage_and_expired_session(browser, server, world, tmp_path):
    page, _ = await signed_in(browser, server, clock=True)
    await page.route(START_PAGE, lambda route: route.abort())
    await page.clock.fast_forward(5000)
    await page.get_by_text("The control plane is not responding").wait_for()
    assert await page.locator("live-view.old").count() == 1

    await page.unroute(START_PAGE)
    (tmp_path / "tokens").write_text("another-0123456789abcdef\n")
    await page.clock.fast_forward(10_000)
    await page.get_by_text("Your session has expired").wait_for()
    assert await page.locator("#seen").get_by_role("link", name="Sign in").count() == 1


PROXIES = {
    "a page": {"status": 403, "body": "<h1>Sign in</h1>", "content_type": "text/html"},
    "a redirect": {"status": 302, "headers": {"location": "https://accounts.example.com/"}},
    "a status": {"status": 401, "body": "{}"},
}
"""Responses of authenticating proxies after their session expires."""
CALLS = re.compile("/console/(call|static)")


@pytest.mark.parametrize("reported", PROXIES.values(), ids=PROXIES)
async def test_reports_expired_proxy_session(browser, server, world, reported):
    page, _ = await signed_in(browser, server, clock=True)
    await page.route(START_PAGE, lambda route: route.fulfill(**reported))
    await page.clock.fast_forward(5000)
    await page.get_by_text("Your session has expired").wait_for()
    assert await page.locator("#seen").get_by_role("link", name="Sign in").count() == 1
    await page.unroute(START_PAGE)

    await page.goto(f"{server.address}/console/call?function=acme/hello")
    await page.route(CALLS, lambda route: route.fulfill(**reported))
    await page.locator("button.go").click()
    await page.get_by_role("alert").get_by_text("the form was not submitted").wait_for()
    assert world.functions.called == []

    await page.unroute(CALLS)
    await page.locator("button.go").dblclick()
    await page.get_by_role("heading", name="Response").wait_for()
    assert len(world.functions.called) == 1


async def test_hidden_tab_does_not_poll(browser, server):
    page, _ = await signed_in(browser, server, clock=True)
    await page.evaluate(
        "() => { window.asked = 0; const real = fetch; fetch = (...given) => (asked++, real(...given)); }"
    )

    async def hide(hidden):
        await page.evaluate(
            """hidden => {
                Object.defineProperty(document, "hidden", {value: hidden, configurable: true});
                document.dispatchEvent(new Event("visibilitychange"));
                window.asked = hidden ? 0 : asked;
            }""",
            hidden,
        )

    await hide(True)
    await page.clock.fast_forward(60_000)
    assert await page.evaluate("asked") == 0
    await hide(False)

    async def count_requests_after_next_poll():
        await page.clock.fast_forward(5000)
        return await page.evaluate("asked")

    await eventually_async(count_requests_after_next_poll, until=lambda count: count >= 3)


async def test_shortcut_focuses_search(browser, server):
    page, _ = await signed_in(browser, server, "/console/platform")

    await page.keyboard.press("Control+k")
    await page.locator("#search:focus").blur()
    await page.wait_for_load_state()
    await page.keyboard.type("/acme/he")

    assert await page.get_by_label("Search functions").input_value() == "acme/he"
