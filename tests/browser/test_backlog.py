"""Tests that a function's page shows its backlog."""

from unittest.mock import Mock

from automation.functions.backlog import Backlog
from automation.status.backlogs import DeliveryReport
from tests.browser.pages import MARKS, accessibility_violations, check_layout, serving, signed_in
from tests.service.rest_harness import RestHarness

pytestmark = MARKS


async def test_function_page_shows_size_and_age(browser, tmp_path):
    report = DeliveryReport(backlogs={"lambda-tp1-p1": Backlog(events=1240, age_seconds=200, full=True)})
    world = RestHarness(tmp_path, console=True, parts={"delivery_reports": Mock(read=lambda: report)})
    await world.deploy()
    async with serving(world) as server:
        page, complaints = await signed_in(browser, server, "/console/functions/tp1/p1", bypass_csp=True)
        await page.get_by_text("Backlog: 1,240 events, oldest 3m, full").wait_for()
        await (
            page.get_by_role("region", name="The backlog is full").get_by_text("Purge the backlog").wait_for()
        )
        violations = await accessibility_violations(page)
        await check_layout(page, "backlog")
    await world.close()

    assert (violations, complaints) == ([], [])
