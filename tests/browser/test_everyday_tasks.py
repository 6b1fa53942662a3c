"""Tests for common console tasks, on a phone and by keyboard."""

import time

from automation.events.model import FunctionId
from service.auth.sign_in_links import create_link
from tests.browser.pages import MARKS, PHONE, accessibility_violations, fixture, serving, signed_in
from tests.service.durable_helpers import QUESTION, REFUNDS, deploy_refunds, start_waiting_run, wait_for_state
from tests.service.rest_harness import TOKEN, client_of
from tests.service.shop_harness import PRICES, shop

pytestmark = MARKS


@fixture
async def world(tmp_path):
    world = await shop(tmp_path, others=3, holder="name=Mia rights=deploy,approve")
    yield world
    await world.close()


@fixture
async def page(browser, world):
    async with serving(world) as server:
        page, complaints = await signed_in(
            browser, server, "/console?third_party_id=*", viewport=PHONE, bypass_csp=True
        )
        page.home = f"{server.address}/console"
        yield page
        # Pages poll. No connection may arrive while the server shuts down.
        await page.context.close()
        assert complaints == []


async def check_page(page):
    """Assert that the page fits a phone and has no axe violations."""
    assert await page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]
    assert await accessibility_violations(page) == []


async def test_finds_failing_function_and_error(page):
    row = page.locator("tr", has_text="prices")
    await row.get_by_role("img", name="invocations, 3 failed").wait_for()
    assert (await row.locator(".fails").bounding_box())["height"] > 0
    await check_page(page)
    await page.get_by_role("link", name="3 invocations failed").press("Enter")

    await page.get_by_role("heading", name="KeyError: 'vat'").wait_for()
    assert 'order["vat"]' in await page.locator("mark").inner_text()
    assert '"country": "CH"' in await page.get_by_label("Event data").inner_text()
    await page.get_by_text("Stack trace").click()
    assert "Traceback" in await page.get_by_label("Error", exact=True).inner_text()
    await check_page(page)


async def test_retries_failed_invocations(page, world):
    await page.goto(f"{page.home}/functions/{PRICES}")
    await page.get_by_role("link", name="Retry all").press("Enter")
    await page.get_by_role("heading", name="Retry 3 failures").wait_for()
    await check_page(page)
    await page.get_by_role("button", name="Retry 3 failures").press("Enter")

    await page.get_by_role("status").get_by_text("3 failures retried").wait_for()
    assert len(world.functions.called) == 3
    await check_page(page)


async def test_traces_event_across_functions(page, world):
    world.log(FunctionId("shop", "checkout"), "order-17 came", 30, revision=7)
    run = world.fail_call(PRICES, 17, 2, 0, correlation_id="order-17")
    await page.goto(f"{page.home}/runs/{run}")
    await page.get_by_role("link", name="Trace across functions").press("Enter")

    await page.get_by_text("order-17 came").wait_for()
    assert await page.get_by_role("link", name="shop/checkout").is_visible()
    await check_page(page)


async def test_shows_who_deployed_revision(page):
    await page.get_by_role("searchbox").fill("ada")
    await page.keyboard.press("Enter")
    await page.wait_for_url("**q=ada**")
    await page.get_by_role("link", name="crm/greeting").click()

    await page.get_by_text("Ada deployed revision 1").first.wait_for()
    await page.goto(f"{page.home}/functions/{PRICES}")
    last = page.locator(".deeds li").first
    assert (await last.inner_text()).split("\n\n") == [
        "Ada deployed revision 2",
        "fix rounding",
        "26 min ago, a1b2c3d, 2 files",
    ]
    await last.get_by_role("link").click()
    await page.get_by_role("heading", name="Code of revision 2").wait_for()
    await check_page(page)


async def test_rolls_back_to_previous_revision(page, world):
    await page.goto(f"{page.home}/functions/{PRICES}")
    await page.get_by_role("button", name="Roll back to revision 1").first.press("Enter")
    await page.get_by_text("No changes have been made").wait_for()
    await page.get_by_role("button", name="Roll back to revision 1").press("Enter")

    await page.get_by_text("You rolled back to revision 1 as revision 3, just now.").wait_for()
    await page.get_by_role("heading", name="Revision 3 is not ready yet").wait_for()
    assert await page.locator(".attention").count() == 0
    await check_page(page)


async def test_expanded_sections_survive_refresh(page):
    await page.goto(f"{page.home}/functions/{PRICES}")
    await page.get_by_text("Events and commands").click()
    async with page.expect_response("**/prices"):
        await page.evaluate("document.querySelector('live-view').refresh()")
    await page.get_by_text("Updated").wait_for()

    assert await page.locator("#events").get_attribute("open") is not None


async def test_responds_to_pending_callback(page, world):
    await deploy_refunds(world)
    async with client_of(world) as rest:
        run = await start_waiting_run(rest)

        await page.goto(f"{page.home}/functions/{REFUNDS}")
        await check_page(page)
        await page.get_by_role("link", name="All runs").click()
        await page.get_by_role("heading", name="Runs", exact=True).wait_for()
        await check_page(page)
        await page.get_by_role("link", name="invocation at").click()
        question = page.get_by_role("region", name="Waiting for a callback: finance")
        assert QUESTION in await question.inner_text()
        await question.get_by_text("Custom response").click()
        typed = question.get_by_label("JSON or plain text")
        await typed.fill('{"yes": 1}')
        await check_page(page)
        async with page.expect_response(lambda answer: answer.request.method == "GET" and run in answer.url):
            await page.evaluate("document.querySelector('live-view').refresh()")
        assert await typed.input_value() == '{"yes": 1}'

        await question.get_by_role("button", name="Send response").click()
        assert (await wait_for_state(rest, run, "succeeded"))["result"] == {"yes": 1}
        await page.get_by_text("Return value").wait_for()
        await check_page(page)


async def test_creates_function_and_keeps_draft(page):
    await page.get_by_role("link", name="New function").click()
    await page.locator("kept-draft:defined").wait_for(state="attached")  # Its script saves the draft.
    await page.get_by_label("Name").fill("shop/vat")
    await page.get_by_label("handler.py").fill("def handler(event):\n    return 8.1\n\n\n# VAT\n")
    assert await page.locator("numbered-lines pre").inner_text() == "1\n2\n3\n4\n5\n6"
    await check_page(page)
    await page.get_by_role("link", name="JavaScript").click()
    await page.get_by_label("handler.js").wait_for()
    await page.get_by_role("link", name="Python").click()
    await page.get_by_text("Your unsaved draft was restored").wait_for()
    assert "return 8.1" in await page.get_by_label("handler.py").input_value()

    await page.get_by_role("button", name="Deploy").click()
    await page.get_by_role("heading", name="shop/vat").wait_for()
    await page.get_by_text("A build is in progress").wait_for()
    await check_page(page)


async def test_sign_in_link_is_removed_from_history(browser, world):
    async with serving(world) as server, await browser.new_context() as context:
        page, plans = await context.new_page(), f"{server.address}/console/plans"

        await page.goto(create_link(plans, TOKEN, time.time()))

        await page.get_by_role("button", name="Sign out").first.wait_for()
        assert page.url == plans
        await page.go_back()
        assert "ticket" not in page.url
