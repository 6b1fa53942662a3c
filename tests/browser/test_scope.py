"""Follows every link and submits every form that a preview's pages have."""

import re
from collections import deque
from urllib.parse import parse_qs, urlsplit

from automation.events.model import FunctionId
from tests.browser.pages import MARKS, check_layout, fixture, serving, signed_in
from tests.service.dead_letter_helpers import running_dead_letter_service
from tests.service.rest_harness import GATES
from tests.service.shop_harness import FAILS
from tests.service.stages_harness import StagesHarness

pytestmark = MARKS

PREVIEW = "acme..pr-7"
EXITS = re.compile(r"all stages|other stages|acme/production|^production$", re.IGNORECASE)
"""The texts of the links whose purpose is to leave the stage."""
INSIDE = "a:is([href^='/console'], [href^='?']):not([aria-labelledby=outside] a, #platform a)"
"""Two sections are about the whole environment."""
VARYING = re.compile(r"[0-9a-f]{8,}|\d+|api|split")
TYPED = {"own": "document.uploaded", "name": "extra", "schedule": "0 5 * * *", "key": "KEY", "value": "text"}
LINKS = "all => all.map(link => [new URL(link.getAttribute('href'), location).href, link.textContent.trim()])"
FORMS = """all => all.map(form => [...form.querySelectorAll("button:not([type=button])")].map(
    button => `${button.getAttribute("formaction") ?? form.getAttribute("action")} ${button.textContent}`))"""
SUBMIT = """(form, [index, typed]) => {
    for (const field of form.querySelectorAll("[required]")) field.value ||= typed[field.name] ?? "1";
    if (form.elements.template) form.elements.name.value += "extra";
    form.noValidate = true;
    form.requestSubmit(form.querySelectorAll("button:not([type=button])")[index]);
}"""


@fixture
async def program(tmp_path):
    async with running_dead_letter_service(tmp_path / "letters", tmp_path / "tokens") as program:
        for tenant_id in ("acme", PREVIEW):
            for name in ("split", "ocr", "api"):
                program.store_dead_letter(
                    f"{tenant_id}-{name}", code="504", subject=f"{tenant_id}/{name}", source="console"
                )
        yield program


@fixture
async def world(tmp_path, program):
    holder = "name=Mia rights=deploy,approve"
    world = StagesHarness(tmp_path, holder=holder, gates=GATES, dead_letters_url=program.url)
    for tenant_id in ("acme", PREVIEW):
        await world.release(tenant_id, ["api", "split"], "First", hours=2)
        await world.release(tenant_id, ["split"], "Second", code=FAILS, hours=1)
        for order in (1, 2):
            world.fail_call(FunctionId(tenant_id, "split"), order, 2, order, correlation_id="c-1")
    yield world
    await world.close()


def shape_of(address):
    """Return what an address has in common with those of similar pages."""
    url = urlsplit(address)
    return re.sub(r"[0-9a-f]{8,}", "", url.path), *sorted(parse_qs(url.query))


async def test_no_link_or_form_leaves_the_preview(browser, server, world, program):
    page, _ = await signed_in(browser, server, f"/console?third_party_id={PREVIEW}")
    production = [world.describe(FunctionId("acme", name)) for name in ("api", "split")]
    links, forms, seen, actions = deque([page.url]), deque(), set(), set()

    async def inspect(origin):
        if await page.locator("stage-switcher").count():
            assert await page.locator("stage-switcher > a strong").inner_text() == "pr-7", origin
        else:
            assert "internal server error" not in await page.locator("main").inner_text(), origin
        for address, text in await page.locator(INSIDE).evaluate_all(LINKS):
            if not EXITS.search(text):
                assert PREVIEW in address, origin
                if shape_of(address) not in seen:
                    seen.add(shape_of(address))
                    links.append(address)
        for buttons in await page.locator("main form").evaluate_all(FORMS):
            for index, button in enumerate(buttons):
                if (shape := VARYING.sub("", button)) not in actions:
                    actions.add(shape)
                    forms.append((page.url, index, button))

    while links or forms:
        if links:
            await page.goto(address := links.popleft())
            await inspect(address)
            continue
        address, index, button = forms.popleft()
        await page.goto(address)
        current = await page.locator("main form").evaluate_all(FORMS)
        if numbers := [number for number, buttons in enumerate(current) if button in buttons]:
            async with page.expect_navigation():
                await page.locator("main form").nth(numbers[0]).evaluate(SUBMIT, [index, TYPED])
            await inspect(button)

    for action in ("dead-letters/purge", "dead-letters/replay", "/reject", "/retry", "/code", "/request"):
        assert any(action in shape for shape in actions), action
    assert [world.describe(FunctionId("acme", name)) for name in ("api", "split")] == production
    assert len(list(program.folder.glob("acme-*.json"))) == 3


async def test_event_cannot_leave_the_preview_and_bulk_action_names_what_it_covers(browser, world):
    async with serving(world) as server:
        page, _ = await signed_in(browser, server, f"/console?third_party_id={PREVIEW}")
        await page.get_by_role("link", name="New function").click()
        await page.get_by_label("Name").fill("acme/extra")
        await page.get_by_role("button", name="Deploy").click()
        await page.get_by_text("Name: acme/extra is outside the selected stage").wait_for()
        await page.get_by_role("link", name="Events", exact=True).click()
        assert not await page.get_by_label("Tenant").is_editable()

        await page.goto(f"{server.address}/console/dead-letters/purge?cause=timeout")
        rows = [row.split() for row in await page.locator(".covered tbody tr").all_inner_texts()]
        assert rows == [
            ["acme", stage, name, "1"] for stage in ("production", "pr-7") for name in ("api", "ocr", "split")
        ]
        await check_layout(page, "discard-all")
        await page.get_by_role("link", name="ocr").last.click()
        await page.get_by_role("button", name="Discard 1 event").click()
        await page.get_by_role("link", name="Failures").last.click()
        await page.get_by_text("2 events in the dead-letter queue").wait_for()
        await page.get_by_label("Function").select_option("split")
        await page.get_by_role("button", name="Filter").click()
        await page.get_by_text("1 event in the dead-letter queue").wait_for()
        await page.get_by_text(f"{PREVIEW}-split").wait_for()
        await check_layout(page, "failures-of-stage")
        await page.context.close()
