"""The editor and a function's buttons do what they show."""

import pytest

from tests.service.console_helpers import assert_shows, page_text
from tests.service.console_pages.test_changes import (
    EDITOR,
    HELLO,
    PROMOTE,
    ROLLBACK,
    confirm,
    editor_fields,
    plan,
)
from tests.service.rest_harness import OTHER_CODE
from tests.service.shop_harness import set_function_response

pytestmark = pytest.mark.virtual_clock

YAML = "spec:\n  timeoutSeconds: 17\n  env: {MODE: fast}\n"


async def preview(client, **fields):
    return await client.post(EDITOR, data=editor_fields(await client.get(EDITOR)) | fields)


def code(value):
    return {"file:parser.py": f"def handler(event):\n    return {value}\n"}


async def deploy(client, world, **fields):
    await confirm(client, await preview(client, **fields))
    await world.finish_build()
    world.ready()


@pytest.fixture
def running(hello):
    hello.ready()
    return hello


async def test_function_yaml_is_a_layer_below_the_variables_of_the_console(author, running):
    assert_shows(await preview(author, new="function.yaml", text=YAML), "MODE is added", "17")
    await deploy(author, running, new="function.yaml", text=YAML)
    await confirm(author, await author.post(f"{HELLO}/variables", data={"name": "MODE", "value": "mine"}))
    assert running.describe()["configuration"]["timeout_seconds"] == 17

    assert "not applied" not in page_text(await preview(author, **code(2)))
    changed = {"file:function.yaml": "spec:\n  env: {MODE: slow, NEW: x}\n"}
    assert_shows(
        await preview(author, **changed), "overrides the value in the file", "timeoutSeconds is removed"
    )
    await deploy(author, running, **changed)

    configuration = running.describe()["configuration"]
    assert "timeout_seconds" not in configuration
    assert configuration["env"] == {"HANDLER_EVENT": "data", "MODE": "mine", "NEW": "x"}


async def test_function_yaml_of_a_failed_build_applies_with_the_fix(author, running):
    await confirm(author, await preview(author, new="function.yaml", text=YAML))
    await running.finish_build(fails=True)

    await deploy(author, running, **code(2))

    assert running.describe()["configuration"]["timeout_seconds"] == 17


async def test_function_yaml_that_its_sender_did_not_apply_stays_unapplied(author, running):
    files = {"parser.py": OTHER_CODE, "function.yaml": YAML.encode()}
    await running.send(running.function_deploy(code=files))
    await running.finish_build()

    await deploy(author, running, **code(3))

    assert "timeout_seconds" not in running.describe()["configuration"]


async def test_what_would_have_no_effect_is_rejected_and_kept(author, running):
    foreign = "spec:\n  env: [{name: A, valueFrom: {secretKeyRef: {name: other, key: A}}}]\n"
    for fields, reason in [
        ({"new": ".env", "text": "A=1"}, "set variables and secrets under Settings"),
        ({"new": "a/.DS_Store", "text": "x"}, "belongs to a tool"),
        ({"new": "a/function.yaml", "text": YAML}, "settings come from function.yaml"),
        (
            {"new": "function.yaml", "text": "spec:\n  timeoutSeconds: soon"},
            "function.yaml:2: spec.timeoutSeconds",
        ),
        ({"new": "function.yaml", "text": "spec:\n  timeout: 3"}, "timeout"),
        ({"new": "function.yaml", "text": "spec: ["}, "is not valid YAML"),
        ({"new": "function.yaml", "text": foreign}, "other"),
        ({"canary": "50, 10"}, "these values do not increase"),
        ({"canary": "half"}, "Canary steps: "),
    ]:
        page = await preview(author, **fields)
        assert_shows(page, reason, *fields.values(), status=400)
        assert (reason in page_text(page), "layers" in page_text(page)) == (True, False)


async def test_plan_without_changes_offers_nothing(author, running):
    page = await preview(author)

    assert_shows(page, "Nothing to change", "is already up to date.")
    assert ('value="send"' in page.text, "immediately" in page.text) == (False, False)


async def test_edit_of_a_failed_build_is_not_applied_to_a_later_one(author, running):
    await confirm(author, await preview(author, **code(2)))
    await running.finish_build(fails=True)
    mine = editor_fields(await author.get(EDITOR))
    await confirm(author, await preview(author, new="theirs.py", text="A = 1"))
    await running.finish_build(fails=True)

    assert_shows(await author.post(EDITOR, data=mine), "changed while you were editing")


async def test_rollback_keeps_the_number_that_the_page_shows(author, running):
    await deploy(author, running, **code(2))
    await confirm(author, await plan(author, ROLLBACK, '{"revision": 1}'))
    running.ready()
    await deploy(author, running, canary="10%", **code(4))

    page = await author.get(HELLO)
    assert_shows(page, "Revision 3 90%", "Send all traffic to revision 4 Roll back to revision 3")
    assert_shows(
        await plan(author, ROLLBACK, '{"revision": 3}'),
        "Roll back to revision 3 of acme/hello?",
        "revision 3 is a copy of revision 1",
    )


async def test_promotion_follows_a_restart_of_its_revision(author, running):
    await deploy(author, running, canary="10", **code(2))
    restart = '{"restart": true, "metadata": {"namespace": "acme", "name": "hello"}}'
    await confirm(author, await plan(author, PROMOTE.replace("promote", "deploy"), restart))

    page = await plan(author, PROMOTE, '{"revision": 2, "percent": 100}')

    assert_shows(page, "revision 3 receives", "kn-lambda promote acme/hello 100")


async def test_failed_build_keeps_its_reason_after_a_rollback(author, running):
    await deploy(author, running, **code(2))
    build = await confirm(author, await preview(author, **code(3)))
    await running.finish_build(fails=True)
    await confirm(author, await plan(author, ROLLBACK))

    assert_shows(await author.get(build.url.path), "SyntaxError")


@pytest.mark.parametrize("is_first", [True, False])
async def test_revision_that_did_not_start_keeps_its_reason(author, hello, is_first):
    if not is_first:
        hello.ready()
        await confirm(author, await preview(author, **code("(")))
        await hello.finish_build()
    build_id = hello.latest_build().build_id
    hello.fail("SyntaxError: '(' was never closed")

    await deploy(author, hello, **code(3))

    assert_shows(await author.get(f"/console/builds/{build_id}"), "failed, and was replaced", "never closed")
    assert hello.describe()["given_up"] is None


async def test_response_shows_its_one_status(author, running):
    for result, shown in [
        ({"statusCode": 201, "body": ""}, "status 201 after"),
        ({"statusCode": 200, "body": {"statusCode": 404, "error": "no"}}, "The function returned status 404"),
    ]:
        set_function_response(running, 200, result=result)
        page = await author.post("/console/call", data={"function": "acme/hello"})
        assert_shows(page, shown)
        assert ("status 200" in page.text, "/console/runs/" in page.text) == (False, False)
