"""Tests that every page is accessible, fits a phone and works without scripts."""

from tests.browser.pages import MARKS, PHONE, accessibility_violations, check_layout, page_paths, signed_in

pytestmark = MARKS


async def test_pages_are_accessible_and_fit_phone(browser, server, world):
    page, _ = await signed_in(browser, server, bypass_csp=True)
    wide, violations = page.viewport_size, {}

    for name, path in page_paths(world).items():
        await page.goto(server.address + path)
        violations[name] = await accessibility_violations(page)
        await check_layout(page, name)
        await page.set_viewport_size(wide)
    await page.goto(f"{server.address}/console/functions/acme/hello")
    await page.get_by_role("button", name="Delete").click()
    await page.get_by_role("button", name="Request approval").wait_for()
    violations["change"] = await accessibility_violations(page)

    assert {name: problems for name, problems in violations.items() if problems} == {}


async def test_pages_fit_a_phone_without_scripts(browser, server, world):
    page, _ = await signed_in(browser, server, viewport=PHONE, java_script_enabled=False)
    for name, path in page_paths(world).items():
        await page.goto(server.address + path)
        await check_layout(page, f"{name}-without-scripts")
