"""Events sent by a form of the console: forms, plans and errors."""

import re

import pytest

from automation.events.parser import SERVED
from tests.service.console_world import HOSTILE, words
from tests.service.rest_world import TOKEN

NEWER = "io.knative.lambda."
DEPLOY = f"{NEWER}command.function.deploy"
PROMOTE = f"{NEWER}command.function.promote"
CODE = "def handler(event):\n    return 2 < 3\n"


async def test_every_type_is_in_the_list_and_has_a_form(author):
    page = (await author.get("/console/events")).text
    listed = re.findall(r'href="/console/events\?type=([^"]+)"', page)

    assert sorted(listed) == sorted(SERVED)
    assert listed[0] == DEPLOY
    for event_type in listed:
        form = await author.get("/console/events", params={"type": event_type})
        assert form.status_code == 200, event_type
        assert f'name="type" value="{event_type}"' in form.text


async def test_fields_of_a_form_are_planned_as_data_of_their_types(author):
    plan = await author.post(
        "/console/events",
        data={
            "type": DEPLOY,
            "subject": "acme/hello",
            ".spec.source.type": "inline",
            ".spec.source.inline.code": CODE,
            ".spec.runtime.language": "python",
            ".spec.runtime.handler": "",
            ".spec.timeoutSeconds": "30",
            ".spec.env": '{"MODE": "fast"}',
            ".spec.build.force": "true",
        },
    )

    assert plan.status_code == 200
    assert "nothing has happened yet" in words(plan)
    said = re.search(r'name="data" value="([^"]+)"', plan.text)[1].replace("&#34;", '"')
    assert '"timeoutSeconds": 30' in said
    assert '"env": {"MODE": "fast"}' in said
    assert '"force": true' in said
    assert "handler" not in said.replace("def handler", "")


async def test_errors_are_shown_at_their_fields_and_the_form_keeps_its_values(author):
    typed = {
        "type": DEPLOY,
        "subject": "acme/hello",
        ".spec.source.type": "inline",
        ".spec.source.inline.code": f"{HOSTILE}\n",
        ".spec.runtime.language": "python",
        ".spec.timeoutSeconds": "soon",
    }
    page = await author.post("/console/events", data=typed)

    assert page.status_code == 400
    assert HOSTILE not in page.text
    assert "&lt;b id=injected&gt;" in page.text
    assert "<option selected>inline</option>" in page.text
    assert re.search(r'name="\.spec\.timeoutSeconds"[^>]* aria-invalid="true"[^>]* value="soon"', page.text)
    assert '<a href="#field-.spec.timeoutSeconds">spec.timeoutSeconds: &#34;soon&#34; is not' in page.text

    page = await author.post("/console/events", data={**typed, ".spec.schedules": "[1,"})
    assert "[1,</textarea>" in page.text
    assert "spec.schedules: malformed JSON at line 1 column 4" in words(page)


async def test_a_missing_subject_is_an_error_at_its_field(author):
    page = await author.post("/console/events", data={"type": PROMOTE, ".percent": "50"})

    assert '<a href="#field-subject">namespace: missing' in page.text
    assert 'value="50"' in page.text


async def test_data_can_be_written_as_json_and_in_fields_by_turns(author):
    asked = {"type": PROMOTE, "subject": "acme/hello"}
    page = await author.post("/console/events", data={**asked, ".percent": "50", "as": "json"})
    assert "{\n  &#34;percent&#34;: 50\n}</textarea>" in page.text

    page = await author.post("/console/events", data={**asked, "data": '{"percent": 60}', "as": "fields"})
    assert re.search(r'name="\.percent"[^>]* value="60"', page.text)

    for data, why in {'{"percent": 60, "more": 1}': "it holds what no field", "{": "malformed JSON"}.items():
        page = await author.get("/console/events", params={**asked, "data": data})
        assert f"{data}</textarea>".replace('"', "&#34;") in page.text
        assert why in words(page)


async def test_a_plan_links_back_to_the_form_of_its_event(author):
    asked = {"type": PROMOTE, "subject": "acme/hello", "data": '{"percent": 100}'}
    plan = await author.post("/console/changes", data=asked)
    assert 'formaction="/console/events" name="as" value="fields"' in plan.text

    page = await author.post("/console/events", data={**asked, "as": "fields"})
    assert re.search(r'name="\.percent"[^>]* value="100"', page.text)


async def test_malformed_json_stays_in_the_form(author):
    page = await author.post(
        "/console/events", data={"type": PROMOTE, "subject": "acme/hello", "data": "{ }}"}
    )

    assert page.status_code == 400
    assert "{ }}</textarea>" in page.text
    assert "data: malformed JSON" in words(page)


async def test_an_unknown_type_has_no_form(author):
    for path in ("/console/events?type=a.b", f"/console/events?type={NEWER}lifecycle.function.ready"):
        assert (await author.get(path)).status_code == 404


async def test_events_and_calls_need_the_right_to_deploy(author, tmp_path):
    assert 'href="/console/events"' in (await author.get("/console")).text

    (tmp_path / "tokens").write_text(f"{TOKEN} name=ann rights=operate\n")

    assert 'href="/console/events"' not in (await author.get("/console")).text
    for path in ("/console/events", "/console/call?function=acme/hello"):
        assert (await author.get(path)).status_code == 403
        assert (await author.post(path, data={"function": "acme/hello", "type": PROMOTE})).status_code == 403


@pytest.mark.parametrize(
    ("typed", "status", "told"),
    [
        ({}, 200, "It was sent It starts shop/prices . To follow it: kn-lambda logs --correlation "),
        ({"own": "order.craeted"}, 400, "(did you mean order.created?)"),
        ({"own": PROMOTE}, 400, "this is a type of the platform"),
        ({"own": ""}, 400, "type"),
        ({"team": "crm"}, 400, "order.created"),
        ({"data": "{"}, 400, "data: malformed JSON"),
    ],
)
async def test_an_event_of_ones_own_is_sent_and_its_takers_are_named(mia, typed, status, told):
    page = await mia.post(
        "/console/events", data={"own": "order.created", "team": "shop", "data": "{}", **typed}
    )

    assert (page.status_code, told in words(page), "It was sent" in page.text) == (
        status,
        True,
        status == 200,
    )
    assert "price.* starts shop/labels" in words(page)
