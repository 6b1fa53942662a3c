"""A search tells what each function did with a block, and lists leave out no failure."""

from automation.events.model import FunctionId
from automation.functions.waiting_outcomes import TenantOutcomes, WaitingOutcomes
from automation.runs import search
from automation.runs.record import FAILED, Entry, TriggeringEvent
from components.manifests.function import START_EVENT
from tests.browser.pages import MARKS, accessibility_violations, check_layout, fixture, serving, signed_in
from tests.service.clients import Client
from tests.service.durable_helpers import deploy_refunds, fail_and_retry
from tests.service.messages import binary
from tests.service.rest_harness import client_of
from tests.service.shop_harness import PRICES, WORKS, ShopHarness
from tests.service.test_event_status import LABELS, log_invocation
from tests.support.blocks import encode_block, generate_block

pytestmark = MARKS
ARCHIVE = FunctionId("shop", "archive")


@fixture
async def world(tmp_path):
    world = ShopHarness(tmp_path, console=True, holder="name=ann rights=deploy,operate,data")
    for function in (PRICES, LABELS, ARCHIVE):
        await world.roll_out(function, WORKS, hours=1)
    yield world
    await world.close()


async def submit_search(page, text):
    await page.get_by_role("searchbox").fill(text)
    await page.keyboard.press("Enter")
    await page.wait_for_url(f"**text={text}*")


async def test_each_function_has_one_answer_for_a_block(browser, world):
    api, block = client_of(world), generate_block(7, 2_000_000, amounts="integers")
    await fail_and_retry(api, await deploy_refunds(world))
    log_invocation(world, LABELS, "order-7", "label printed")
    await api.put(f"/functions/{ARCHIVE}/pause")
    world.automation.suspensions.run_once()
    start = binary(START_EVENT, block, id="order-7", source="network.notifi.shop", subject="archive")
    assert (await Client(world.app).post_event(start, "/start-events")).status_code == 202
    outcomes = {"shop": TenantOutcomes(count=2, age_seconds=300, error="the receiver returned 503")}
    world.automation.stored_callbacks.waiting = WaitingOutcomes(100, outcomes)

    async with serving(world) as server:
        page, errors = await signed_in(browser, server, "/console?third_party_id=shop", bypass_csp=True)
        await page.get_by_role("region", name="Callbacks of tenant shop are failing").wait_for()
        await check_layout(page, "start-with-outcomes")
        await page.goto(f"{server.address}/console/runs?third_party_id=shop")
        await submit_search(page, "order-7")

        answers = page.locator(".event-status .rows > li")
        await answers.first.wait_for()
        archive, labels, refunds = await answers.all_inner_texts()
        assert await answers.locator(".state").all_inner_texts() == ["held", "succeeded", "succeeded"]
        assert ("The function is paused" in archive, "label printed" in labels) == (True, True)
        assert ("2 attempts" in refunds, "outcome may not have arrived" in refunds) == (True, True)
        assert (await accessibility_violations(page), errors) == ([], [])
        await check_layout(page, "event-status")


async def test_lists_find_a_failure_behind_many_resolved_ones(browser, world, monkeypatch):
    event = TriggeringEvent(id="block-7", source="shop", type="block.mined")
    at, block = world.clock.ago(minutes=30), encode_block(generate_block(7, 2_000_000, amounts="integers"))
    entry = Entry(
        kind=FAILED, function=LABELS, event=event, at=at, message=f"ValueError: {block[:2000].decode()}"
    )
    world.parts.runs.add([entry], b'{"data": {"payload": %b}}' % block)
    world.parts.runs.dismiss([world.fail_call(PRICES, order, 1, 5, kept=False) for order in range(110)], "")

    async with serving(world) as server:
        page, errors = await signed_in(browser, server, "/console?third_party_id=shop")
        await page.get_by_role("link", name="Failures").first.click()
        row = page.get_by_role("row").filter(has_text="block.mined")
        await row.wait_for()
        await submit_search(page, "block-7")
        await row.wait_for()
        await check_layout(page, "failures-search")

        monkeypatch.setattr(search, "MAX_SEARCHED_RUNS", 100)
        await page.goto(f"{server.address}/console/dead-letters?third_party_id=shop")
        await check_layout(page, "failures-incomplete")
        await page.get_by_role("link", name="Search all failed runs").click()
        await page.wait_for_url("**continue=*")
        await row.wait_for()
        await check_layout(page, "runs-continued")

    assert errors == []
