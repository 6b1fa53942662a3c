"""A function's pages do what they show, and recommend only what the console has."""

import json
import re

import pytest

from components.settings.approval_rules import GateSettings
from tests.browser.pages import MARKS, check_layout, fixture, page_paths, signed_in
from tests.service.console_helpers import find_foreign_advice
from tests.service.rest_harness import RestHarness, bearer, client_of, serving
from tests.service.shop_harness import set_function_response

pytestmark = MARKS

HELLO = "/console/functions/acme/hello"
APPROVER = "approver-0123456789 name=bob rights=approve"
EVERY_CHANGE = GateSettings(rules='[{"name": "review", "when": {"steps": ["create", "update"]}}]')


@fixture
async def hello(tmp_path, request):
    world = RestHarness(tmp_path, console=True, holder="name=ann rights=deploy")
    world.select_function("acme/hello")
    await world.deploy()
    world.ready()
    if gates := getattr(request, "param", None):
        world.reconfigure(gates=gates)
        world.create_app()
    yield world
    await world.close()


@fixture
async def page(browser, hello):
    async with serving(hello) as server:
        page, _ = await signed_in(browser, server, HELLO, base_url=server.address)
        yield page
        await page.context.close()


async def press(page, *names):
    for name in names:
        async with page.expect_navigation():
            await page.get_by_role("button", name=name).first.click()


async def check(page, name):
    assert find_foreign_advice(await page.content()) == [], name
    await check_layout(page, name)


async def preview(page, value, canary=""):
    await page.goto(f"{HELLO}/code")
    await page.get_by_label("parser.py").fill(f"def handler(event):\n    return {value!r}\n")
    await page.get_by_label("Canary steps").fill(canary)
    await press(page, "Preview changes")


async def deploy(page, world, value, canary=""):
    await preview(page, value, canary)
    await press(page, "Deploy revision")
    await world.finish_build()
    world.ready()


@pytest.mark.parametrize("hello", [EVERY_CHANGE], indirect=True)
async def test_draft_ends_when_its_change_is_decided(page, hello):
    async def edited_code():
        await page.goto(f"{HELLO}/code")
        return await page.get_by_label("parser.py").input_value()

    async def decide(action, **body):
        path = f"/plans/{hello.describe()['parked']['plan_id']}/{action}"
        assert (await client_of(hello, bearer(APPROVER)).post(path, json=body)).is_success

    hello.write_tokens("name=ann rights=deploy", APPROVER)
    await preview(page, "four")
    await press(page, "Request approval")
    assert "four" in await edited_code()
    await check(page, "pending-draft")
    await decide("reject", reason="not on a Friday")
    assert "four" not in await edited_code()
    await page.goto(HELLO)
    assert re.search("was rejected.*not on a Friday", await page.locator("main").inner_text())
    await check(page, "rejected")

    await preview(page, "five")
    await press(page, "Request approval")
    await decide("approve")
    await hello.finish_build()
    await preview(other_tab := await page.context.new_page(), "six")
    await press(other_tab, "Request approval")
    await decide("approve")
    await hello.finish_build()

    assert "six" in await edited_code()
    assert await page.get_by_role("button", name="Discard draft").count() == 0


async def test_editor_applies_or_rejects_a_new_file(page, hello):
    await page.goto(f"{HELLO}/code")
    await page.get_by_text("Add a file").click()
    await page.get_by_label("Path").fill(".env")
    await page.get_by_label("Content of the new file").fill("spec:\n  timeoutSeconds: 17\n")
    await press(page, "Preview changes")
    assert ".env is not deployed" in await page.get_by_role("alert").inner_text()
    await check(page, "rejected-file")

    await page.get_by_label("Path").fill("function.yaml")
    await press(page, "Preview changes")
    await check(page, "function-yaml")
    await press(page, "Deploy revision 2")
    await hello.finish_build()

    assert hello.describe()["configuration"]["timeout_seconds"] == 17


async def test_old_page_does_not_promote_another_canary(page, hello):
    await deploy(page, hello, "two", canary="10")
    old = await page.context.new_page()
    await old.clock.install()
    await old.goto(HELLO)
    await old.clock.pause_at(await old.evaluate("Date.now() / 1000 + 1"))
    await deploy(page, hello, "three", canary="10")

    await press(old, "Send all traffic to revision 2")

    assert "its newest revision is 3" in await old.locator("main").inner_text()
    assert hello.describe()["rollout"]["percent"] < 100
    await check(old, "old-page")


async def test_rejection_during_a_canary_offers_both_ways_forward(page, hello):
    await deploy(page, hello, "two", canary="10, 50")
    await page.goto(HELLO)
    await press(page, "Rebuild")
    await check(page, "rebuild-in-canary")
    assert await page.get_by_role("button", name="Roll back to revision 1").is_visible()
    await page.goto(f"{HELLO}/settings")
    await page.get_by_label("Name", exact=True).fill("A")
    await press(page, "Set variable")
    await check(page, "variable-in-canary")

    await press(page, "Send all traffic to revision 2", "Change the traffic split")

    assert hello.describe()["rollout"] is None


async def test_secret_is_taken_out_of_use_and_deleted(page, hello):
    await page.goto(f"{HELLO}/settings")
    await page.get_by_label("Key", exact=True).fill("OLD_KEY")
    await page.get_by_label("Secret value").fill("a long enough value")
    await press(page, "Set secret", "Use: OLD_KEY", "Deploy revision 2")
    hello.ready()
    await page.goto(f"{HELLO}/settings")
    await check(page, "secret-in-use")

    await press(page, "Stop using: OLD_KEY", "Deploy revision 3")
    hello.ready()
    await page.goto(f"{HELLO}/settings")
    await check(page, "secret-unused")
    await page.get_by_text("Delete", exact=True).click()
    await check(page, "secret-deletion")
    await press(page, "Delete OLD_KEY")

    assert "This function has no secrets" in await page.locator("main").inner_text()
    assert (await client_of(hello).json("/functions/acme/hello/secrets"))["keys"] == []


async def test_response_has_one_status_and_keeps_its_type(page, hello):
    async def invoke(status=200, **fields):
        set_function_response(hello, status, **fields)
        await page.goto("/console/call?function=acme/hello")
        await press(page, "Invoke")

    for value in ("123", 123, ""):
        await invoke(result={"statusCode": 200, "body": value})
        assert await page.get_by_label("Result").inner_text() == json.dumps(value)

    await invoke(result={"statusCode": 500, "body": "oops"})
    assert set(re.findall(r"status (\d+)", await page.locator("main").inner_text())) == {"500"}
    await check(page, "error-status")
    await page.get_by_role("link", name="View logs").click()
    await page.wait_for_url("**/logs")

    await invoke(500, error={"code": "RUNTIME_ERROR", "message": "no such order"})
    await page.get_by_role("link", name="View failure details").click()
    await page.wait_for_url("**/runs/**")
    assert "no such order" in await page.locator("main").inner_text()


async def test_no_page_recommends_what_the_console_lacks(browser, server, world):
    page, _ = await signed_in(browser, server, java_script_enabled=False)
    missing = ("functions/acme/nobody", "functions/acme/hello/trial", "builds/none", f"runs/{'0' * 16}")
    paths = [*page_paths(world).values(), *(f"/console/{path}" for path in (*missing, "plans/plan-000000"))]

    found = {
        path: find_foreign_advice(await (await page.request.get(server.address + path)).text())
        for path in paths
    }

    assert {path: advice for path, advice in found.items() if advice} == {}
