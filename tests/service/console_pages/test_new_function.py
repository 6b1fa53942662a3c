"""A new function by the console's editor: one button, and nothing typed is lost."""

import re

import pytest

from automation.events.model import FunctionId
from console.starter_code import starter
from tests.service.console_world import HOSTILE, words
from tests.service.rest_world import TOKEN

PATH = "/console/new"


@pytest.mark.parametrize(
    ("template", "language", "file", "shown"),
    [
        ("call", "go", "parser.go", "Hello, "),
        ("event", "typescript", "parser.ts", 'name="on" value="order.created"'),
        ("clock", "nodejs", "parser.js", 'name="schedule" value="0 * * * *"'),
        ("steps", "go", "parser.py", "aws-durable-execution-sdk-python=="),
        ("poem", "cobol", "parser.py", "Hello, "),
    ],
)
async def test_the_editor_has_a_function_to_start_from(author, template, language, file, shown):
    page = await author.get(PATH, params={"template": template, "language": language})

    assert file in words(page)
    assert shown in page.text
    assert 'value="acme/"' in page.text


async def test_a_function_is_deployed_at_once_and_its_page_opens(author, hello):
    given = {
        "name": "acme/vat",
        "language": "python",
        "code": starter("call", "python").code,
        "packages": "",
        "variables": "CURRENCY=CHF\nRATE = 8.1 ",
        "schedule": "0 2 * * *",
        "timeout": "20",
        "reason": "adds VAT",
    }
    page = await author.post(PATH, data=given)

    assert page.url.path == "/console/functions/acme/vat"
    assert "Its first revision is being built" in words(page)
    found = await hello.automation.describe(FunctionId("acme", "vat"))
    assert found["configuration"]["env"] == {"CURRENCY": "CHF", "HANDLER_EVENT": "data", "RATE": "8.1"}
    assert found["configuration"]["timeout_seconds"] == 20
    assert found["configuration"]["schedules"][0]["schedule"] == "0 2 * * *"
    assert found["events"][0]["reason"] == "adds VAT"


@pytest.mark.parametrize(
    ("changed", "why"),
    [
        ({"name": "acme/hello"}, "acme/hello exists already"),
        ({"name": "vat"}, "write TEAM/NAME"),
        ({"name": "a b/c"}, "write TEAM/NAME"),
        ({"variables": "CURRENCY"}, "'CURRENCY' has no '='"),
        ({"schedule": "at night"}, "spec.schedules"),
        ({"timeout": "soon"}, "spec.timeoutSeconds"),
        ({"language": "cobol"}, "allowed: python, nodejs, typescript, go"),
        ({"template": "poem"}, "there is no template 'poem'"),
    ],
)
async def test_a_refused_function_keeps_the_values_of_its_form(author, changed, why):
    given = {
        "name": "acme/vat",
        "language": "python",
        "code": f"# {HOSTILE}\ndef handler(event): ...",
        "variables": "",
        **changed,
    }
    page = await author.post(PATH, data=given)

    assert page.status_code == 400
    assert why in words(page).replace("&#39;", "'")
    assert HOSTILE not in page.text
    assert "# &lt;b id=injected&gt;" in page.text
    assert f'value="{given["name"]}"' in page.text


@pytest.mark.parametrize(("template", "setting"), [("event", "on"), ("steps", "durable")])
async def test_a_function_gets_the_settings_of_its_template(author, hello, template, setting):
    code, on = starter(template, "python").code, "order.paid" if template == "event" else ""

    await author.post(PATH, data={"name": "acme/new", "template": template, "code": code, "on": on})

    assert (await hello.automation.describe(FunctionId("acme", "new")))["configuration"][setting]


async def test_a_name_is_free_again_after_its_function_was_deleted(author, hello):
    await hello.send(hello.delete())
    page = await author.post(
        PATH, data={"name": "acme/hello", "language": "go", "code": starter("call", "go").code}
    )

    assert page.url.path == "/console/functions/acme/hello"


async def test_a_new_function_needs_the_right_to_deploy(author, tmp_path):
    (tmp_path / "tokens").write_text(f"{TOKEN} rights=read\n")

    assert (await author.get(PATH)).status_code == 403
    assert (await author.post(PATH, data={"name": "acme/vat"})).status_code == 403


async def test_the_form_of_the_deploy_event_is_served(author):
    page = await author.get("/console/events?type=io.knative.lambda.command.function.deploy")

    assert re.search(r'name="\.spec\.source\.type"', page.text)
