"""Tests that a form acts once, keeps what was typed, and always leads somewhere."""

import asyncio
import json
import threading
from dataclasses import replace
from types import SimpleNamespace

from automation.events.model import FunctionId
from automation.invocations.responses import FunctionResponse
from tests.automation.fakes import RESPONSE_HEADERS
from tests.browser.pages import MARKS, accessibility_violations, check_layout, fixture, serving, signed_in
from tests.service.durable_helpers import deploy_refunds, start_waiting_run, wait_for_state
from tests.service.rest_harness import GATES, OTHER, TOKEN, client_of
from tests.service.shop_harness import PAGE, PRICES, WORKS, orders, set_function_response, shop
from tests.support.waiting import eventually_async

pytestmark = MARKS

SUBMIT = """async (form) => {
    const body = new URLSearchParams(new FormData(form));
    return (await fetch(form.action, { method: "POST", body })).text();
}"""
MIA, BOB = "name=Mia rights=deploy,approve", f"{OTHER} name=Bob rights=deploy,approve"


@fixture
async def world(tmp_path):
    world = await shop(tmp_path, others=0, gates=GATES, settings={"call_seconds": 1})
    world.write_tokens(MIA, BOB)
    yield world
    await world.close()


@fixture
async def page(browser, world):
    async with serving(world) as server:
        page, _ = await signed_in(browser, server, base_url=server.address, bypass_csp=True)
        yield page
        await page.context.close()


async def click(page, name):
    """Click a button, and wait for the next page and its scripts."""
    async with page.expect_navigation():
        await page.get_by_role("button", name=name, exact=True).first.click()


async def sign_in(page, token):
    await page.get_by_label("Token").fill(token)
    await click(page, "Sign in")


async def check_page(page, name):
    wide = page.viewport_size
    assert await accessibility_violations(page) == []
    await check_layout(page, name)
    await page.set_viewport_size(wide)


async def test_action_happens_once(page, world):
    await page.goto("/console/events?third_party_id=shop&own=order.created")
    await click(page, "Send")
    await check_page(page, "event-sent")
    await page.reload()
    await page.go_back()
    await page.go_forward()
    await page.get_by_role("heading", name="Event sent").wait_for()
    assert [event["type"] for event in world.parts.broker.sent].count("order.created") == 1

    # The second click arrives while the handler runs, and the second tab after it has succeeded.
    set_function_response(world, 200, result={"statusCode": 200, "body": 1})
    other_tab, world.functions.held = await page.context.new_page(), threading.Event()
    for tab in (page, other_tab):
        await tab.goto(f"/console/runs/{world.failed}")
    first = asyncio.ensure_future(page.locator("form[action*=retry]").evaluate(SUBMIT))
    await eventually_async(lambda: world.functions.called)
    assert "is processed only once" in await page.locator("form[action*=retry]").evaluate(SUBMIT)
    world.functions.held.set()
    assert "A retry succeeded" in await first
    await click(other_tab, "Retry on revision 2")
    await other_tab.get_by_text("a retry of this run has succeeded; nothing was repeated").wait_for()
    assert orders(world) == [10451]

    await deploy_refunds(world)
    run = await start_waiting_run(client_of(world))
    await page.goto(f"/console/runs/{run}")
    await page.get_by_text("Cancel run").click()
    await page.get_by_text("Finished steps are not undone").wait_for()
    await check_page(page, "cancel-run")
    await click(page, "End the run")
    await wait_for_state(client_of(world), run, "cancelled")


async def test_browser_ignores_a_second_click(page):
    await page.goto(f"/console/call?function={PRICES}")
    posts = []

    async def stay_on_page(route):
        posts.append(route.request.method)
        await route.fulfill(status=204)

    await page.route("**/console/call?third_party_id=shop", stay_on_page)
    async with page.expect_response("**/console/call?third_party_id=shop"):
        await page.locator("form .go").evaluate("(button) => button.click()")
    # A form that is submitted first checks the session, and does so at once.
    checks = await page.locator("form .go").evaluate(
        "(button) => { let count = 0; window.fetch = () => count++; button.click(); return count; }"
    )
    assert (posts, checks) == (["POST"], 0)


async def test_pages_show_the_real_status(page, world):
    await page.goto(f"{PAGE}/code")
    await page.get_by_label("parser.py").fill("def handler(event)\n")
    await click(page, "Preview changes")
    await click(page, "Deploy revision 3")
    await finish_build(world, world.complete)
    await asyncio.to_thread(world.fail, "SyntaxError: expected ':'")
    await page.reload()
    await page.get_by_role("heading", name="Revision 3 was aborted and rolled back").wait_for()
    assert await page.locator("live-view .succeeded, live-view .done").count() == 0
    await check_page(page, "failed-deployment")
    await page.get_by_role("link", name="Edit the code").click()
    assert await page.get_by_label("parser.py").input_value() == "def handler(event)\n"
    await check_page(page, "failed-code")

    await world.send(replace(world.delete(), skips_gates=True))
    await world.roll_out(PRICES, "# new\n" * 7 + WORKS, "Ben", seconds=0)
    await page.goto(PAGE)
    assert "KeyError" not in await page.locator("main").inner_text()
    (listed,) = (await client_of(world).json("/functions"))["functions"]
    assert (listed["failed_calls"], listed["status"]["conditions"]) == (0, [])
    assert world.parts.runs.find(world.failed) is None

    await deploy_refunds(world)
    await page.goto("/console/call?function=shop/refunds")
    await click(page, "Invoke")
    await check_page(page, "continues-as-run")
    await page.get_by_role("link", name="View the run").click()
    await page.get_by_text("Waiting for a callback").wait_for()


async def finish_build(world, finish, function=PRICES, **fields):
    world.function = function
    started = SimpleNamespace(fields=world.describe(function)["build"])
    await asyncio.to_thread(finish, started, **fields)


async def test_response_is_shown_as_it_was_sent(page, world):
    numbers = '{"price":19.90,"sum":12345678901234567.89,"huge":1e400,"name":"Zürich"}'
    shown = '{\n  "price": 19.90,\n  "sum": 12345678901234567.89,\n  "huge": 1e400,\n  "name": "Zürich"\n}'
    lines = [("Content-Type", "text/plain; charset=ISO-8859-1"), ("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")]
    headers = {name.lower(): value for name, value in lines}
    world.functions.answer = FunctionResponse(
        status=200, headers=headers, header_lines=lines, body=numbers.encode("latin-1")
    )
    await page.goto(f"{PAGE}/request")
    await page.get_by_label("Headers").fill("X-Tag: 1\nX-Tag: 2")
    await click(page, "Send request")

    assert await page.get_by_label("Response body").inner_text() == shown
    assert await page.locator(".pairs dd").all_inner_texts() == [value for _, value in lines]
    assert world.functions.requested[0][1].headers == [("x-tag", "1"), ("x-tag", "2")]
    await check_page(page, "web-response")

    body = f'{{"result":{{"statusCode":200,"body":{numbers}}}}}'.encode()
    world.functions.answer = FunctionResponse(status=200, headers=RESPONSE_HEADERS, body=body)
    await page.goto(f"/console/call?function={PRICES}")
    await page.get_by_label("Payload").fill("[19.90]")
    await click(page, "Invoke")
    assert await page.get_by_label("Result").inner_text() == shown
    assert "19.90" in await page.get_by_label("CloudEvent", exact=True).inner_text()


async def test_typed_work_is_kept_for_its_user_only(page, world):
    await page.goto(f"{PAGE}/code")
    await page.get_by_label("parser.py").fill("")
    await page.get_by_text("Add a file").click()
    await page.get_by_label("Content of the new file").fill(WORKS)
    for path in ("", "../up.py"):
        await page.get_by_label("Path").fill(path)
        await click(page, "Preview changes")
        assert (await page.get_by_role("alert").inner_text()).startswith("Path: ")
        assert await page.get_by_label("Content of the new file").input_value() == WORKS
    await check_page(page, "bad-path")

    await page.goto(f"{PAGE}/settings")
    for label, wrong, right in [
        ("Schedule name", "A b", "noon"),
        ("Cron", "often", "@daily"),
        ("Time zone", "Mars", ""),
    ]:
        await page.get_by_label("Schedule name").fill("noon")
        await page.get_by_label("Cron").fill("@daily")
        await page.get_by_label(label).fill(wrong)
        await click(page, "Set schedule")
        assert (await page.get_by_role("alert").inner_text()).startswith(f"{label}: ")
        assert await page.get_by_label(label).input_value() == wrong
        await page.get_by_label(label).fill(right)
    await page.get_by_label("Name", exact=True).fill("a b")
    await click(page, "Set variable")
    assert (await page.get_by_role("alert").inner_text()).startswith("Name: ")
    await check_page(page, "bad-variable")
    await page.get_by_label("Name", exact=True).fill("MODE")
    await click(page, "Set variable")
    await click(page, "Deploy revision 3")

    await page.goto(f"{PAGE}/code")
    assert await page.get_by_label("parser.py").input_value() == ""
    await page.get_by_label("Path").fill("handler.py ")
    await click(page, "Preview changes")
    for title in ("Code", "Code, compared with the stable revision 2"):  # Revision 3 is still starting.
        captions = page.get_by_role("region", name=title, exact=True).locator("figcaption")
        names = [text.partition(",")[0] for text in await captions.all_inner_texts()]
        assert names == ["handler.py", "parser.py"]

    await page.goto("/console/new")
    await page.get_by_label("Name").fill("shop/vat")
    await page.get_by_text("More: packages").click()
    await page.get_by_label("Environment variables").fill("PASSWORD=hunter2")
    await page.get_by_role("link", name="Cron").click()
    await page.get_by_text("Your unsaved draft was restored").wait_for()
    assert await page.get_by_label("Name").input_value() == "shop/vat"
    await page.get_by_label("Schedule").fill("often")
    await click(page, "Deploy")
    result = page.url
    await page.get_by_label("Schedule").fill("@daily")
    await click(page, "Deploy")
    assert "hunter2" not in await page.evaluate("JSON.stringify(sessionStorage)")

    await page.context.clear_cookies()
    await page.goto(result)
    await sign_in(page, OTHER)
    await page.get_by_text("belongs to another user").wait_for()
    assert list(json.loads(await page.evaluate("JSON.stringify(sessionStorage)"))) == ["user"]
    await click(page, "Sign out")
    assert await page.evaluate("sessionStorage.length") == 0


async def test_every_state_has_a_way_forward(page, world):
    await page.goto("/console/new")
    await page.get_by_label("Name").fill("shop/vat")
    await page.get_by_text("More: packages").click()
    await page.get_by_label("requirements.txt").fill("flask=3.1.3")
    await click(page, "Deploy")
    await finish_build(world, world.fail_build, FunctionId("shop", "vat"))
    await page.reload()
    await page.get_by_role("link", name="Edit the code").click()
    assert await page.get_by_label("requirements.txt").input_value() == "flask=3.1.3"
    await check_page(page, "code-of-failed-build")
    await page.get_by_label("requirements.txt").fill("flask==3.1.3")
    await click(page, "Preview changes")

    await page.context.clear_cookies()
    await click(page, "Deploy revision 1")
    await page.get_by_text("Your session has expired, so nothing was changed").wait_for()
    await sign_in(page, TOKEN)
    await click(page, "Deploy revision 1")
    await page.get_by_role("heading", name="Build of shop/vat").wait_for()

    for reason in ("still needed", ""):
        await page.goto(PAGE)
        await click(page, "Delete")
        await click(page, "Request approval")
        plan = page.url
        if reason:
            await page.get_by_text("Reject", exact=True).click()
            await page.get_by_label("Reason for rejection").fill(reason)
            await check_page(page, "reject")
            await click(page, "Reject the change")
            await page.get_by_text("Mia rejected this change to shop/prices: still needed").wait_for()
    await click(page, "Sign out")
    await sign_in(page, OTHER)
    await page.goto(plan)
    await click(page, "Approve")
    await page.goto(plan)
    await page.get_by_text("This change to shop/prices is already approved").wait_for()
    await check_page(page, "approved")
