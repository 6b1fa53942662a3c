"""Tests changes in the console: a preview first, then an event with the session's permissions."""

import html
import re
import uuid

import pytest

from automation.events.configuration import Configuration, SecretVariable
from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES
from automation.functions.inputs import ReplayTestEnded
from automation.functions.replay_verdicts import Verdict
from components import naming
from service.console.starter_code import load_starter
from tests.service.console_helpers import HOSTILE, assert_shows, form_of, page_text, signed_in
from tests.service.messages import DELETE, TYPE_PREFIX
from tests.service.rest_harness import OTHER_CODE, OTHER_DIGEST
from tests.service.shop_harness import SUBSCRIBERS, set_function_response

pytestmark = pytest.mark.virtual_clock

DEPLOY, PROMOTE, ROLLBACK = (
    f"{TYPE_PREFIX}command.function.{name}" for name in ("deploy", "promote", "rollback")
)
HELLO, EVENTS, NEW = "/console/functions/acme/hello", "/console/events", "/console/new"
EDITOR = f"{HELLO}/code"


async def plan(client, type, data="{}", subject="acme/hello"):
    return await client.post("/console/changes", data={"type": type, "subject": subject, "data": data})


async def confirm(client, page):
    """Send the first form of a page that changes something."""
    return await client.post("/console/changes", data=form_of(page, "/console/changes"))


async def test_change_applies_once_and_outdates_other_plans(author, hello):
    hello.ready()
    hello.put(OTHER_CODE, parser="hello")
    await hello.deploy(OTHER_DIGEST)
    hello.ready()
    outdated = await plan(author, DELETE)
    planned = await plan(author, ROLLBACK, '{"revision": 1}')
    assert_shows(planned, "kn-lambda rollback acme/hello 1")
    assert hello.describe()["revision"] == 2

    first, again = await confirm(author, planned), await confirm(author, planned)

    assert_shows(
        first, "command.function.rollback rolled_back", "You rolled back to revision 1 as revision 3"
    )
    assert (again.url.path, hello.describe()["revision"]) == (HELLO, 3)
    resent = form_of(planned, "/console/changes") | {"submission": "after going back"}
    assert_shows(await author.post("/console/changes", data=resent), "command.function.rollback: skipped")
    assert (first.url.path, page_text(await author.get(HELLO)).count("Roll back")) == (HELLO, 1)
    page = await confirm(author, outdated)
    assert "The function changed after your preview, so nothing was applied" in page_text(page)


async def test_reports_noop_or_invalid_change(author):
    for type, data, status, expected in [
        (f"{TYPE_PREFIX}invoke.sync", "{}", 200, "invoke.sync would invoke acme/hello without changing it"),
        (PROMOTE, "{}", 200, "No changes: revision 1 of acme/hello will receive all"),
        (
            PROMOTE,
            '{"percent": 100}',
            200,
            'formaction="/console/events?third_party_id=acme" name="as" value="fields"',
        ),
        (DELETE, "{", 400, "data: malformed JSON"),
        (DELETE + HOSTILE, "{}", 400, "unknown event type"),
        (ROLLBACK, '{"revision": "nine"}', 400, "nine"),
    ]:
        assert_shows(await plan(author, type, data), expected, status=status)


async def test_operate_permission_allows_only_rebuild(author, hello):
    offers = {"/console": 'href="/console/events?', HELLO: "Delete", EDITOR: "Preview changes"}
    assert all([offer in (await author.get(path)).text for path, offer in offers.items()])

    hello.write_tokens("name=ann rights=operate")

    assert not any([offer in (await author.get(path)).text for path, offer in offers.items()])
    retry = f"{TYPE_PREFIX}command.build.retry"
    for rejected in (await plan(author, DELETE), await plan(author, retry, '{"s3_prefix": "draft/"}')):
        assert_shows(rejected, "this token lacks the deploy permission", status=403)
    done = await confirm(author, await plan(author, retry, '{"force": true}'))
    assert done.url.path.startswith("/console/builds/")


async def test_retries_and_cancels_build(author, hello):
    hello.put(OTHER_CODE, parser="hello")
    started = await hello.send(hello.build_start())
    await hello.send(hello.build_failed(started))

    retry = await confirm(author, await author.get(f"/console/builds/{started.fields['build_id']}"))
    cancel = await confirm(author, build := await confirm(author, retry))
    await confirm(author, cancel)

    assert_shows(retry, f"kn-lambda build retry {started.fields['build_id']}")
    assert_shows(cancel, "kn-lambda build cancel")
    assert "cancelled" in page_text(await author.get(build.url.path))


async def test_shows_and_rejects_pending_plan(ann, world):
    address = f"/console/plans/{world.plan_id}"
    assert_shows(await ann.get("/console?third_party_id=globex"), 'Plans <span class="count">1<')
    assert_shows(await ann.get("/console?third_party_id=acme"), "1 plan pending approval in other stages")
    assert_shows(await ann.get("/console/plans?third_party_id=acme"), "No plans", "1 more in other stages")
    assert 'class="count"' not in (await ann.get("/console", headers={"sec-fetch-mode": "same-origin"})).text
    assert_shows(
        await ann.get("/console/plans"),
        "globex/ reports Someone wants to delete it , 31 January ",
        "deletes: the function (revision 1); cost: up to $43.12 per month less",
    )
    assert_shows(
        await ann.get(address),
        "required by gate no-deleting Deletes: the function (revision 1). Planned changes",
        "delete Service knative-lambda-local/lambda-globex-reports",
        "43.12",
        f"kn-lambda approve {world.plan_id}",
        f"kn-lambda reject {world.plan_id}",
    )

    await ann.post(f"{address}/reject", data={"reason": "still needed"})

    assert_shows(await ann.get("/console/plans"), "No plans are pending approval")
    assert "ann rejected this change to globex/reports: still needed" in (await ann.get(address)).text
    assert_shows(await ann.get("/console/functions/globex/reports"), "still needed")


async def test_other_user_approves_by_id_prefix(ann, world):
    world.select_function("acme/hello", OTHER_CODE)
    await world.deploy(OTHER_DIGEST)
    pending_approval = await confirm(ann, await plan(ann, DELETE))
    assert_shows(pending_approval, "another user must approve it")
    assert "Approve" not in page_text(pending_approval)
    assert (await ann.post(f"{pending_approval.url.path}/approve")).status_code == 403

    world.write_tokens("name=bob rights=approve")

    assert "Approve" in page_text(await ann.get(pending_approval.url.path))
    for id, name, phase in [
        (pending_approval.url.path.removeprefix("/console/plans/")[:13], "acme/hello", "deleted"),
        (world.plan_id[5:10], "globex/reports", "updating"),
        (world.plan_id[5:11], "globex/reports", "deleted"),
    ]:
        await ann.post(f"/console/plans/{id}/approve")
        assert world.describe(FunctionId(*name.split("/")))["phase"] == phase


def editor_fields(page):
    """Return the editor's fields, as a browser would send them."""
    areas = re.findall(r'<textarea name="([^"]+)"[^>]*>\n(.*?)</textarea>', page.text, re.DOTALL)
    return {
        **form_of(page, EDITOR),
        "submission": uuid.uuid4().hex,
        **{name: html.unescape(text) for name, text in areas},
    }


async def test_editor_diffs_against_current_revision(author, hello):
    mine = editor_fields(await author.get(EDITOR))
    mine["file:parser.py"] = f"# {HOSTILE}\ndef handler(event): return 3\n"
    page = await author.post(EDITOR, data=mine)
    assert_shows(page, "\N{MINUS SIGN} return event", "+ def handler(event): return 3")
    hello.put(OTHER_CODE + f"# {HOSTILE}\n".encode(), parser="hello")
    await hello.deploy()

    late = await author.post(EDITOR, data=mine | {"submission": "later"})

    assert_shows(late, "while you were editing, so your changes were not deployed", "- return 2")
    assert editor_fields(late)["file:parser.py"] == mine["file:parser.py"]
    assert_shows(planned := await author.post(EDITOR, data=editor_fields(late)), "This is a preview")
    assert (await confirm(author, planned)).url.path.startswith("/console/builds/")

    assert_shows(await author.get(EDITOR), HOSTILE)
    assert_shows(earlier := await author.get(f"{EDITOR}?revision=1"), "- return 2", "readonly")
    assert "Preview changes" not in earlier.text
    assert [await author.status(f"{EDITOR}?revision={number}") for number in "9x"] == [404, 400]


async def test_editor_opens_a_failed_build_until_its_code_expires(author, hello):
    hello.put(OTHER_CODE, parser="hello")
    await hello.send(hello.build_failed(await hello.send(hello.build_start())))
    assert_shows(await author.get(EDITOR), "This is the change that failed", "return 2")

    hello.parts.store.remove_context(hello.recorded.build.context_key)

    assert_shows(await author.get(EDITOR), "Code of revision 1", "Preview changes")


async def test_deletion_says_that_secrets_remain(author, hello):
    variable = SecretVariable(name="KEY", secret=naming.function_secret("acme", "hello"), key="KEY")
    await hello.send(hello.function_deploy(configuration=Configuration(secrets=(variable,))))

    assert_shows(await plan(author, DELETE), "Keeps its secrets")


async def test_new_function_deploys_from_template(author, hello):
    for template, language, *shown in [
        ("call", "go", "handler.go", "Hello, "),
        ("event", "typescript", "handler.ts", 'name="on" value="order.created"'),
        ("cron", "nodejs", "handler.js", 'name="schedule" value="0 * * * *"'),
        ("workflow", "go", "handler.py", "aws-durable-execution-sdk-python=="),
        ("http", "python", "handler.py", 'name="template" value="http"'),
        ("poem", "cobol", "handler.py", "Hello, "),
    ]:
        assert_shows(
            await author.get(f"{NEW}?template={template}&language={language}"), *shown, 'value="acme/"'
        )
    form = {
        "name": "acme/vat",
        "language": "python",
        "code": load_starter("call", "python").code,
        "packages": "",
    }
    form |= {"variables": "CURRENCY=CHF\nRATE = 8.1 ", "schedule": "0 2 * * *", "timeout": "20"}

    page = await author.post(NEW, data={**form, "reason": "adds VAT"})

    assert_shows(page, "The first revision is building")
    function = await hello.automation.live_status.describe(FunctionId("acme", "vat"))
    wanted = function["configuration"]
    assert (page.url.path, function["events"][0]["reason"]) == ("/console/functions/acme/vat", "adds VAT")
    assert wanted["env"] == {"CURRENCY": "CHF", "HANDLER_EVENT": "data", "RATE": "8.1"}
    assert (wanted["timeout_seconds"], wanted["schedules"][0]["schedule"]) == (20, "0 2 * * *")
    for template, setting, on in [("event", "on", "order.paid"), ("workflow", "durable", "")]:
        code = load_starter(template, "python").code
        await author.post(
            NEW, data={"name": f"acme/{template}", "template": template, "code": code, "on": on}
        )
        assert hello.describe(FunctionId("acme", template))["configuration"][setting]


async def test_rejected_new_function_keeps_form(author, hello):
    for changed, message in [
        ({"name": "acme/hello"}, "acme/hello already exists"),
        ({"name": "vat"}, "must be TENANT/NAME"),
        ({"name": "a b/c"}, "must be TENANT/NAME"),
        ({"variables": "CURRENCY"}, "'CURRENCY' has no '='"),
        ({"schedule": "at night"}, "Schedule: "),
        ({"timeout": "soon"}, "Timeout: "),
        ({"language": "cobol"}, "allowed: python, nodejs, typescript, go"),
        ({"template": "poem"}, "unknown template 'poem'"),
    ]:
        form = {"name": "acme/vat", "code": f"# {HOSTILE}\ndef handler(event): ...", **changed}
        assert_shows(
            await author.post(NEW, data=form), message, f"# {HOSTILE}", f'value="{form["name"]}"', status=400
        )

    await hello.send(hello.delete())
    form = {"name": "acme/hello", "language": "go", "code": load_starter("call", "go").code}
    assert (await confirm(author, await author.post(NEW, data=form))).url.path.startswith("/console/builds/")


async def test_invoke_form_keeps_payload(author, hello):
    async def call(payload, function="acme/hello"):
        return await author.post("/console/call", data={"function": function, "payload": payload})

    assert_shows(await author.get("/console/call?function=acme/hello"), 'name="function" value="acme/hello"')
    for function, payload, status, message in [
        ("acme/hello", "{", 400, "in double quotes: line 1 column 2"),
        ("acme/nobody", "1", 404, "there is no function acme/nobody"),
        ("", "1", 400, "Function: missing"),
    ]:
        assert_shows(await call(payload, function), message, f"\n{payload}</textarea>", status=status)

    set_function_response(hello, 200, result={"statusCode": 200, "body": {"said": HOSTILE}})
    page = await call('{"a": 1}')
    assert_shows(
        page, f'"said": "{HOSTILE}"', '{"a": 1}</textarea>', """kn-lambda invoke acme/hello '{"a": 1}'"""
    )
    assert re.search(r"Response after [\d.]+ ms", page_text(page))
    ((_, event, _),) = hello.functions.called
    assert (event["type"], event["data"]["payload"]) == (f"{TYPE_PREFIX}invoke.sync", {"a": 1})

    set_function_response(
        hello, 422, error={"code": "RUNTIME_ERROR", "message": "no such order", "stack": "line 3"}
    )
    text = page_text(page := await call(""))
    assert re.search('href="/console/runs/[0-9a-f]{16}[?]', page.text)
    assert re.search(r"no such order The function returned status 422 after [\d.]+ ms\. View failure", text)
    assert "Stack trace line 3" in text


async def test_only_accepted_types_have_forms(author):
    types = re.findall(r'href="/console/events\?type=([^"]+)"', (await author.get(EVENTS)).text)

    assert (sorted(types), types[0]) == (sorted(ACCEPTED_TYPES), DEPLOY)
    for type in types:
        assert f'name="type" value="{type}"' in (await author.get(EVENTS, params={"type": type})).text
    for type in ("a.b", f"{TYPE_PREFIX}lifecycle.function.ready"):
        assert await author.status(f"{EVENTS}?type={type}") == 404


INLINE = {"type": DEPLOY, ".spec.source.type": "inline", ".spec.runtime.language": "python"}
INLINE[".spec.source.inline.code"] = f"def handler(event):\n    return 2 < 3  # {HOSTILE}\n"


async def test_event_form_previews_or_shows_errors(author):
    soon = INLINE | {".spec.timeoutSeconds": "soon"}
    for typed, status, *texts in [
        (INLINE | {".spec.timeoutSeconds": "30"}, 200, "No changes have been made", '"timeoutSeconds": 30'),
        (soon, 400, HOSTILE, "<option selected>inline</option>", 'value="soon"', 'aria-invalid="true"'),
        (soon, 400, '<a href="#field-.spec.timeoutSeconds">spec.timeoutSeconds: "soon" is not'),
        (INLINE | {".spec.schedules": "[1,"}, 400, "[1,</textarea>", "spec.schedules: malformed JSON"),
        ({"subject": "", ".percent": "50"}, 400, '<a href="#field-subject">Function: missing', 'value="50"'),
        ({"data": "{ }}"}, 400, "{ }}</textarea>", "Data: malformed JSON"),
        ({".percent": "50", "as": "json"}, 200, '{\n  "percent": 50\n}</textarea>'),
        ({"data": '{"percent": 60}', "as": "fields"}, 200, 'name=".percent"', 'value="60"'),
    ]:
        page = await author.post(EVENTS, data={"type": PROMOTE, "subject": "acme/hello", **typed})
        assert_shows(page, *texts, status=status)

    for data, message in {
        '{"percent": 60, "more": 1}': "the form cannot show",
        "{": "malformed JSON",
    }.items():
        page = await author.get(EVENTS, params={"type": PROMOTE, "data": data})
        assert_shows(page, f"{data}</textarea>", message, status=page.status_code)


async def test_custom_event_lists_subscribers(reader, empty):
    empty.write_tokens("rights=deploy")
    empty.automation.subscribers.replace(SUBSCRIBERS)
    for typed, status, expected in [
        (
            {},
            200,
            "Event sent The event triggers shop/prices . See what happened to it , or view its logs:",
        ),
        ({"own": "order.craeted"}, 400, "(did you mean order.created?)"),
        ({"own": PROMOTE}, 400, "this is a platform event type"),
        ({"own": ""}, 400, "type"),
        ({"team": "crm"}, 400, "order.created"),
        ({"data": "{"}, 400, "Data: malformed JSON"),
    ]:
        page = await reader.post(EVENTS, data={"own": "order.created", "team": "shop", "data": "{}", **typed})
        assert_shows(page, expected, status=status)
        assert ("Event sent" in page.text) == (status == 200)


async def test_editor_opens_the_change_that_its_replay_test_blocks(make):
    await (world := make(console=True)).deploy()
    world.ready()
    event = world.function_deploy(code={"parser.py": b"def handler(event):\n    return 'new'\n"}, tries=True)
    await world.send(world.build_complete(await world.send(event), image_digest="sha256:" + "b" * 64))
    ended = ReplayTestEnded(id=world.describe()["trial"]["id"], verdict=Verdict(failure="it does not start"))
    world.automation.updates.process_observation(world.function, ended)

    page = await (await signed_in(world)).get(f"/console/functions/{world.function}/code")

    assert_shows(page, "failed its replay test", "return 'new'")


@pytest.mark.parametrize(
    ("path", "fields", "name"),
    [
        ("events", {"own": "order.paid", "team": "shpo"}, "team"),
        ("call", {"function": "shop..pr-8/prices"}, "function"),
        ("new", {"name": "shop..pr-8/vat", "code": ""}, "name"),
    ],
)
async def test_mistyped_stage_can_be_corrected(make, path, fields, name):
    page = await (await signed_in(make(console=True), "rights=deploy")).post(f"/console/{path}", data=fields)

    assert f'<input name="{name}" value="{fields[name]}"' in page.text.replace(f'id="{name}" ', "")
    assert ("readonly" in page.text, f'action="/console/{path}"' in page.text) == (False, True)
