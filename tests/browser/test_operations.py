"""What a page advises can be done there."""

import threading
import time
from unittest.mock import AsyncMock

from automation.status.backlogs import Purged
from tests.browser.pages import MARKS, accessibility_violations, check_layout, serving, signed_in
from tests.service.console_pages.test_operations import block, set_waiting
from tests.service.shop_harness import PAGE, PRICES, orders, shop
from tests.service.test_tenant_management import Platform

pytestmark = MARKS


async def test_operator_follows_the_advice_of_each_page(browser, tmp_path):
    world = Platform(tmp_path, console=True)
    await world.create("acme/app")
    block(world)
    set_waiting(world, acme=1000, globex=2)
    purge = world.automation.backlogs.purge = AsyncMock(return_value=Purged(3, 0, complete=True))
    async with serving(world) as server:
        page, complaints = await signed_in(browser, server, "/console/functions/acme/app", bypass_csp=True)

        async def act(path, link, button, result):
            await page.goto(f"{server.address}/console/{path}")
            await check_layout(page, f"{link} 1")
            await page.get_by_role("link", name=link, exact=True).first.click()
            await page.get_by_role("button", name=button).wait_for()
            await check_layout(page, f"{link} 2")
            await page.get_by_role("button", name=button).dblclick()
            await page.get_by_role("heading", name=result).wait_for()
            await check_layout(page, f"{link} 3")
            return await world.settle()

        await act("functions/acme/app", "Purge the backlog", "Purge", "3 events deleted")
        await act("functions/acme/app", "Pause", "Pause acme/app", "acme/app is paused")
        assert await act("tenants", "Suspend", "Suspend tenant acme", "is suspended") == "suspended"
        await page.goto(f"{server.address}/console/tenants")
        assert await accessibility_violations(page) == []
        assert (
            await act("functions/acme/app", "Resume the tenant in all stages", "Resume", "is resumed")
            == "active"
        )
        await act("tenants", "Resume the function", "Resume acme/app", "acme/app is resumed")
        await act("platform", "Purge the tenant's outcomes", "Purge", "outcomes are deleted")
        await page.context.close()
    await world.close()

    assert (purge.call_count, list(world.parts.tenants.get("acme").paused), complaints) == (1, [], [])


async def test_retry_all_runs_to_its_end_despite_a_reload(browser, tmp_path, monkeypatch):
    monkeypatch.setattr("service.console_pages.retries.STEP_SECONDS", 0.3)  # real time: a browser
    world = await shop(tmp_path, others=0, holder="name=Mia rights=operate")
    for order in range(3):
        world.fail_call(PRICES, order, 2, 30)
    call, reloaded = world.functions.call, threading.Event()

    def call_slowly(*args, **options):
        time.sleep(0.3)
        assert not orders(world) or reloaded.wait(20)
        return call(*args, **options)

    world.functions.call = call_slowly
    async with serving(world) as server:
        page, complaints = await signed_in(browser, server, PAGE)
        await page.get_by_role("link", name="Retry all").click()
        async with page.expect_request(lambda request: "&done=" in (request.post_data or "")):
            await page.get_by_role("button", name="Retry 6 failures").click(no_wait_after=True)
        async with page.expect_request(lambda request: "&done=" in (request.post_data or "")):
            await page.goto(page.url, wait_until="commit")  # The second step is still running.
        reloaded.set()

        await page.get_by_role("heading", name="6 failures retried", exact=True).wait_for()
        await page.context.close()
    await world.close()

    assert (sorted(orders(world)), complaints) == ([0, 1, 2, 10451, 10467, 10489], [])


async def test_retry_all_shows_its_progress_without_scripts(browser, tmp_path, monkeypatch):
    monkeypatch.setattr("service.console_pages.retries.STEP_SECONDS", 0.3)  # real time: a browser
    world = await shop(tmp_path, others=0, holder="name=Mia rights=operate")
    call = world.functions.call
    world.functions.call = lambda *args, **options: time.sleep(0.3) or call(*args, **options)
    async with serving(world) as server:
        page, _ = await signed_in(browser, server, PAGE, java_script_enabled=False)
        await page.get_by_role("link", name="Retry all").click()
        await page.get_by_role("button", name="Retry 3 failures").click()
        await page.get_by_text("2 remaining").wait_for()
        await check_layout(page, "retry-progress")
        await page.get_by_role("button", name="Continue").click()
        await page.get_by_role("heading", name="2 failures retried so far").wait_for()
    await world.close()
