"""The list of functions: its order, its search, its pages."""

import datetime
import html
import re

import pytest

from automation.function_stacks.function_list import summary
from automation.functions.status import Condition, Reason
from service.console_pages.functions import Listed
from tests.automation.functions.test_rollouts import sound
from tests.service.console_world import words
from tests.service.rest_world import TOKEN


async def test_the_list_has_the_state_of_each_function(client):
    text = words(await client.get("/console"))

    assert re.search(
        r"2 need attention .* acme/ resize The last build failed : <b id=injected>", html.unescape(text)
    )
    assert "globex/ reports A change waits for approval : " in text
    assert re.search(r"2 run well .* acme/ hello Revision 1, .* acme/ invoice a build is under way", text)


async def test_the_list_is_filtered_by_text_and_phase(client):
    assert "resize" not in words(await client.get("/console?q=HELLO&phase="))
    text = words(await client.get("/console?q=&phase=failed"))
    assert "resize" in text
    assert "hello" not in text
    assert "No function is like that" in words(await client.get("/console?q=nobody"))


async def test_pages_of_the_list_lead_to_each_other_and_keep_the_filter(client):
    found, address = [], "/console?q=acme&limit=2"
    while address:
        page = (await client.get(address)).text
        found += re.findall(r'<tr id="([^"]+)"', page)
        following = re.search(r'href="([^"]+)" rel="next"', page)
        address = following and following[1].replace("&amp;", "&")

    assert sorted(found) == ["acme/hello", "acme/invoice", "acme/resize"]


async def test_an_empty_list_says_how_to_deploy_the_first_function(reader, tmp_path):
    assert "kn-lambda deploy hello" in words(await reader.get("/console"))
    assert 'href="/console/new"' not in (await reader.get("/console")).text

    (tmp_path / "tokens").write_text(f"{TOKEN} rights=deploy\n")
    assert "Write the first one" in words(await reader.get("/console"))


NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)


def listed(count, **asked):
    summaries = [{**summary(sound()), "parser_id": f"p{number:02}"} for number in range(count)]
    failing = Condition(reason=Reason.CALLS_FAILED, title="2 calls failed", cause="KeyError: 'vat'")
    summaries[3]["status"] = {"state": "failing", "conditions": [failing.as_json()]}
    summaries[4] |= {"deployed": {"at": NOW.isoformat(), "by": "Ada", "change": "fix rounding"}}
    return Listed.of(summaries, **{"limit": 100, **asked})


def test_the_list_has_what_needs_a_person_on_its_first_page_whatever_the_others_are():
    first = listed(30, limit=10)
    second = listed(30, limit=10, after=first.after)

    assert [row.name for row in first.wrong] == ["tp1/p03"]
    assert first.wrong[0].why["title"] == "2 calls failed"
    assert (len(first.fine), first.others, first.after, second.wrong) == (10, 29, "tp1/p10", ())
    assert second.fine[0].name == "tp1/p11"


@pytest.mark.parametrize("text", ["ADA", "rounding", "p04"])
def test_the_list_is_searched_by_person_change_and_name(text):
    assert [row.name for row in listed(30, text=text).fine] == ["tp1/p04"]


def test_the_list_is_searched_by_error():
    found = listed(30, text="keyerror")

    assert ([row.name for row in found.wrong], found.fine) == (["tp1/p03"], [])
