"""The page of a function."""

import re
from dataclasses import replace

from automation.events.model import FunctionDeploy, FunctionId
from automation.events.types import NEWER
from automation.functions.state import RolloutObserved
from service.console_pages import shared_queries
from tests.automation.background.test_drift_checker import remove
from tests.automation.fakes import KNATIVE
from tests.service.console_world import words
from tests.service.shop_world import PAGE, PRICES, WORKS


async def test_a_function_has_its_deployments_and_its_events_newest_first(client):
    text = words(await client.get("/console/functions/acme/hello"))

    assert "Deployments Revision 1 was deployed 31 January" in text
    assert text.index("build.complete") < text.index("build.start")


async def test_a_deployment_that_was_rolled_back_is_shown_in_the_list_and_on_its_page(
    client, world, monkeypatch
):
    monkeypatch.setattr(shared_queries, "SECONDS", 0)
    world.function = FunctionId("acme", "hello")
    world.ready()
    world.put(b"def handler(event):\n    return 2\n", parser="hello")
    await world.deploy("sha256:" + "e" * 64)
    world.fail("exit code 3")
    world.ready()
    told = "Revision 2 was given up, revision 1 runs again"

    page = words(await client.get("/console/functions/acme/hello"))

    assert f"{told} exit code 3 It began 31 January . Change the code" in page
    assert "Revision 1 runs again, as revision 3: the one before did not work" in page
    assert "Revision 2 was deployed exit code 3" in page
    listed = words(await client.get("/console", params={"q": "hello"}))
    assert f"{told} : exit code 3" in listed


async def test_a_check_for_drift_shows_objects_that_others_changed(ann, world):
    looked = await ann.post("/console/functions/acme/hello/drift")
    assert "Its objects are as they were applied" in words(looked)

    remove(world, "ConfigMap")
    looked = await ann.post("/console/functions/acme/hello/drift")
    assert "Changed by others" in words(looked)
    assert "gone" in words(looked)


async def test_a_page_begins_with_failed_calls_and_the_revision_to_go_back_to(mia):
    text = words(await mia.get(PAGE))

    assert "3 calls failed since revision 2 KeyError: &#39;vat&#39; in parser.py, line 8" in text
    assert "with a change by Ada. Revision 1 had no such failure. Go back to revision 1" in text
    assert "3 times, last 1 min ago order 10489 , order 10467 , order 10451" in text


async def test_a_page_shows_the_functions_before_and_after_its_own(mia):
    text = words(await mia.get(PAGE)).partition("What starts it, and what it starts")[2]

    assert re.match(
        r" order\.created shop/checkout 2,\d{3} an hour rate\.changed from no function "
        r"shop/prices "
        r"price\.set shop/labels 2,\d{3} an hour audit no function takes it ",
        text,
    ), text[:400]


async def test_revisions_are_shown_with_author_and_commit(mia):
    text = words(await mia.get(PAGE))

    assert "Ada deployed revision 2 fix rounding 26 min ago , a1b2c3d , 2 files" in text
    assert "Ben deployed revision 1 prices with many items" in text


async def test_a_canary_shows_its_share_and_the_button_to_promote_it(mia, shopping):
    event = FunctionDeploy(
        meta=replace(shopping.meta(""), type=f"{NEWER}command.service.update"),
        function=PRICES,
        code={"parser.py": f"{WORKS}# 3\n".encode()},
        language="python",
        canary=(10,),
    )
    shopping.function = PRICES
    started = await shopping.send(event)
    await shopping.send(shopping.build_complete(started, image_digest=f"sha256:{'3' * 64}"))
    assert shopping.automation.apply(PRICES, RolloutObserved(number=3, ready=True, revision=f"{KNATIVE}3"))

    page = await mia.get(PAGE)
    assert "Traffic Revision 2 90 % Revision 3 10 %" in words(page)
    assert "Give revision 3 all calls" in words(page)
    assert not re.search(r" style=", page.text)
