"""What every page has to be: usable by everybody, on a phone and without scripts."""

from tests.browser.pages import MARKS, PHONE, faults, pages_of, show, signed_in

pytestmark = MARKS


async def test_axe_finds_nothing_on_any_page_and_none_is_wider_than_a_phone(browser, server, world):
    page, _ = await signed_in(browser, server, bypass_csp=True)
    wide, found = page.viewport_size, {}

    for name, path in pages_of(world).items():
        await page.goto(server.address + path)
        found[name] = await faults(page)
        await show(page, name)
        await page.set_viewport_size(wide)
    await page.goto(f"{server.address}/console/functions/acme/hello")
    await page.get_by_role("button", name="Delete").click()
    await page.get_by_role("button", name="Request approval").wait_for()
    found["change"] = await faults(page)

    assert {name: problems for name, problems in found.items() if problems} == {}


async def test_pages_fit_a_phone_without_scripts(browser, server, world):
    page, _ = await signed_in(browser, server, viewport=PHONE, java_script_enabled=False)
    for name, path in pages_of(world).items():
        await page.goto(server.address + path)
        await show(page, f"{name}-without-scripts")
