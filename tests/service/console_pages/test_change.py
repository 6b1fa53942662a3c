"""What the console changes: a plan first, then the event, with the rights of the session."""

import pytest

from automation.events.model import FunctionId
from tests.service.console_world import DELETE, HOSTILE, form_of, phase, words
from tests.service.rest_world import TOKEN

ROLLBACK = "io.knative.lambda.command.function.rollback"


async def test_a_change_is_planned_then_done_and_only_once(ann, world):
    world.function = FunctionId("acme", "hello")
    world.put(b"def handler(event):\n    return 2\n", parser="hello")
    await world.deploy()
    asked = {"type": ROLLBACK, "subject": "acme/hello", "data": '{"revision": 1}'}
    await ann.post("/console/changes", data={**asked, "type": DELETE, "data": "{}"})
    assert await phase(world, "acme/hello") == "updating"

    plan = await ann.post("/console/changes", data=asked)
    assert "kn-lambda rollback acme/hello 1" in words(plan)
    fields = form_of(plan.text, "/console/changes")
    first = await ann.post("/console/changes", data=fields)
    assert first.url.path == "/console/functions/acme/hello"
    assert "command.function.rollback rolled_back" in words(first)
    assert "You went back to revision 1, as revision 3" in words(first)
    assert words(first).count("Go back") == 1, "revision 1 runs, as revision 3"

    again = await ann.post("/console/changes", data=fields)
    assert "command.function.rollback: skipped" in words(again)
    assert words(await ann.get("/console/functions/acme/hello")).count("Go back") == 1


async def test_a_change_by_an_outdated_plan_is_refused(ann, world):
    plan = await ann.post("/console/changes", data={"type": DELETE, "subject": "acme/invoice"})
    other = await ann.post("/console/changes", data={"type": DELETE, "subject": "acme/invoice"})
    await ann.post("/console/changes", data=form_of(other.text, "/console/changes"))

    outdated = await ann.post("/console/changes", data=form_of(plan.text, "/console/changes"))

    assert "The function has changed since you looked: nothing was done" in words(outdated)


@pytest.mark.parametrize(
    ("kind", "data", "said"),
    [
        ("invoke.sync", "{}", "invoke.sync would run acme/hello, and changes nothing of it"),
        ("command.function.promote", "{}", "Nothing would change: revision 1 of lambda-acme-hello gets all"),
    ],
)
async def test_a_plan_that_changes_nothing_says_so(ann, kind, data, said):
    asked = {"type": f"io.knative.lambda.{kind}", "subject": "acme/hello", "data": data}

    assert said in words(await ann.post("/console/changes", data=asked))


async def test_changes_need_the_right_to_deploy(ann, tmp_path):
    (tmp_path / "tokens").write_text(f"{TOKEN} name=ann rights=read\n")

    assert "Delete" not in words(await ann.get("/console/functions/acme/hello"))
    refused = await ann.post("/console/changes", data={"type": DELETE, "subject": "acme/hello"})
    assert refused.status_code == 403
    assert "this token has no right to deploy" in refused.text


async def test_with_the_right_to_operate_one_builds_the_same_code_again(hello, author, tmp_path):
    (tmp_path / "tokens").write_text(f"{TOKEN} name=ann rights=operate\n")
    asked = {"type": "io.knative.lambda.command.build.retry", "subject": "acme/hello"}
    asked["data"] = '{"force": true}'

    other = await author.post("/console/changes", data={**asked, "data": '{"s3_prefix": "draft/"}'})
    plan = await author.post("/console/changes", data=asked)
    done = await author.post("/console/changes", data=form_of(plan.text, "/console/changes"))

    assert (other.status_code, "no right to deploy" in other.text) == (403, True)
    assert done.url.path.startswith("/console/builds/")


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"type": DELETE, "subject": "acme/hello", "data": "{"}, "data: malformed JSON"),
        ({"type": f"{DELETE}{HOSTILE}", "subject": "acme/hello"}, "is not known"),
        ({"type": ROLLBACK, "subject": "acme/hello", "data": '{"revision": "nine"}'}, "nine"),
    ],
)
async def test_an_invalid_change_is_refused_with_the_reason(ann, fields, said):
    response = await ann.post("/console/changes", data=fields)

    assert 400 <= response.status_code < 500
    assert said in response.text
    assert HOSTILE not in response.text
