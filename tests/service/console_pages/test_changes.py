"""What the console changes: a plan first, then the event, with the rights of the session."""

import html
import re

from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES
from console.starter_code import load_starter
from tests.service.console_world import HOSTILE, form_of, shows, words
from tests.service.messages import DELETE, NEWER
from tests.service.rest_world import OTHER_CODE, OTHER_DIGEST
from tests.service.shop_world import SUBSCRIBERS, answering

DEPLOY, PROMOTE, ROLLBACK = (f"{NEWER}command.function.{name}" for name in ("deploy", "promote", "rollback"))
HELLO, EVENTS, NEW = "/console/functions/acme/hello", "/console/events", "/console/new"
EDITOR = f"{HELLO}/code"


async def plan(client, type, data="{}", subject="acme/hello"):
    return await client.post("/console/changes", data={"type": type, "subject": subject, "data": data})


async def confirm(client, page):
    """Send the first form of a page that changes something."""
    return await client.post("/console/changes", data=form_of(page, "/console/changes"))


async def test_a_change_is_planned_then_done_once_and_outdates_other_plans(author, hello):
    hello.put(OTHER_CODE, parser="hello")
    await hello.deploy(OTHER_DIGEST)
    outdated = await plan(author, DELETE)
    planned = await plan(author, ROLLBACK, '{"revision": 1}')
    shows(planned, "kn-lambda rollback acme/hello 1")
    assert hello.describe()["phase"] == "updating"

    first, again = await confirm(author, planned), await confirm(author, planned)

    shows(first, "command.function.rollback rolled_back", "You rolled back to revision 1 as revision 3")
    shows(again, "command.function.rollback: skipped")
    assert (first.url.path, words(await author.get(HELLO)).count("Roll back")) == (HELLO, 1)
    page = await confirm(author, outdated)
    assert "The function changed after your preview, so nothing was applied" in words(page)


async def test_a_change_that_is_none_or_is_invalid_says_so(author):
    for type, data, status, said in [
        (f"{NEWER}invoke.sync", "{}", 200, "invoke.sync would invoke acme/hello without changing it"),
        (PROMOTE, "{}", 200, "No changes: revision 1 of lambda-acme-hello will receive all"),
        (PROMOTE, '{"percent": 100}', 200, 'formaction="/console/events" name="as" value="fields"'),
        (DELETE, "{", 400, "data: malformed JSON"),
        (DELETE + HOSTILE, "{}", 400, "unknown event type"),
        (ROLLBACK, '{"revision": "nine"}', 400, "nine"),
    ]:
        shows(await plan(author, type, data), said, status=status)


async def test_with_the_right_to_operate_one_builds_the_same_code_again_and_no_more(author, hello):
    offers = {"/console": 'href="/console/events"', HELLO: "Delete", EDITOR: "Preview changes"}
    assert all([offer in (await author.get(path)).text for path, offer in offers.items()])

    hello.give("name=ann rights=operate")

    assert not any([offer in (await author.get(path)).text for path, offer in offers.items()])
    retry = f"{NEWER}command.build.retry"
    for refused in (await plan(author, DELETE), await plan(author, retry, '{"s3_prefix": "draft/"}')):
        shows(refused, "this token lacks the deploy permission", status=403)
    done = await confirm(author, await plan(author, retry, '{"force": true}'))
    assert done.url.path.startswith("/console/builds/")


async def test_a_failed_build_is_retried_and_the_new_build_is_cancelled(author, hello):
    hello.put(OTHER_CODE, parser="hello")
    started = await hello.send(hello.build_start())
    await hello.send(hello.build_failed(started))

    retry = await confirm(author, await author.get(f"/console/builds/{started.fields['build_id']}"))
    cancel = await confirm(author, build := await confirm(author, retry))
    await confirm(author, cancel)

    shows(retry, "kn-lambda build retry acme/hello")
    shows(cancel, "kn-lambda build cancel")
    assert "cancelled" in words(await author.get(build.url.path))


async def test_a_waiting_plan_is_shown_with_its_steps_and_rejected_with_a_reason(ann, world):
    address = f"/console/plans/{world.plan_id}"
    shows(await ann.get("/console"), 'Plans <span class="count">1<')
    assert 'class="count"' not in (await ann.get("/console", headers={"sec-fetch-mode": "same-origin"})).text
    shows(
        await ann.get("/console/plans"),
        "globex/ reports Someone wants to delete it , 31 January "
        "deletes: the function (revision 1); cost: up to $33.67 per month less",
    )
    shows(
        await ann.get(address),
        "required by gate no-deleting Deletes: the function (revision 1). Planned changes",
        "delete Service knative-lambda-local/lambda-globex-reports",
        "33.67",
        f"kn-lambda approve {world.plan_id}",
        f"kn-lambda reject {world.plan_id}",
    )

    await ann.post(f"{address}/reject", data={"reason": "still needed"})

    shows(await ann.get("/console/plans"), "No plans are pending approval")
    assert "ann rejected this change to globex/reports: still needed" in (await ann.get(address)).text
    shows(await ann.get("/console/functions/globex/reports"), "still needed")


async def test_a_plan_is_approved_by_another_person_and_by_six_digits_of_its_id(ann, world):
    world.turn_to("acme/hello", OTHER_CODE)
    await world.deploy(OTHER_DIGEST)
    parked = await confirm(ann, await plan(ann, DELETE))
    shows(parked, "another user must approve it")
    assert "Approve" not in words(parked)
    assert (await ann.post(f"{parked.url.path}/approve")).status_code == 403

    world.give("name=bob rights=approve")

    assert "Approve" in words(await ann.get(parked.url.path))
    for id, name, phase in [
        (parked.url.path.removeprefix("/console/plans/")[:13], "acme/hello", "deleted"),
        (world.plan_id[5:10], "globex/reports", "updating"),
        (world.plan_id[5:11], "globex/reports", "deleted"),
    ]:
        await ann.post(f"/console/plans/{id}/approve")
        assert world.describe(FunctionId(*name.split("/")))["phase"] == phase


def typed(page):
    """Return the editor's fields, as a browser would send them."""
    areas = re.findall(r'<textarea name="([^"]+)"[^>]*>\n(.*?)</textarea>', page.text, re.DOTALL)
    return {**form_of(page, EDITOR), **{name: html.unescape(text) for name, text in areas}}


async def test_edited_code_and_earlier_revisions_are_compared_with_what_runs_by_now(author, hello):
    mine = typed(await author.get(EDITOR))
    mine["file:parser.py"] = f"# {HOSTILE}\ndef handler(event): return 3\n"
    page = await author.post(EDITOR, data=mine)
    shows(page, "\N{MINUS SIGN} return event", "+ def handler(event): return 3")
    hello.put(OTHER_CODE + f"# {HOSTILE}\n".encode(), parser="hello")
    await hello.deploy()

    late = await author.post(EDITOR, data=mine)

    shows(late, "while you were editing, so your changes were not deployed", "- return 2")
    assert typed(late)["file:parser.py"] == mine["file:parser.py"]
    shows(planned := await author.post(EDITOR, data=typed(late)), "This is a preview")
    assert (await confirm(author, planned)).url.path.startswith("/console/builds/")

    shows(await author.get(EDITOR), HOSTILE)
    shows(earlier := await author.get(f"{EDITOR}?revision=1"), "- return 2", "readonly")
    assert "Preview changes" not in earlier.text
    assert [await author.status(f"{EDITOR}?revision={number}") for number in "9x"] == [404, 400]


async def test_a_new_function_begins_with_code_that_answers_and_is_deployed_at_once(author, hello):
    for template, language, *shown in [
        ("call", "go", "parser.go", "Hello, "),
        ("event", "typescript", "parser.ts", 'name="on" value="order.created"'),
        ("cron", "nodejs", "parser.js", 'name="schedule" value="0 * * * *"'),
        ("workflow", "go", "parser.py", "aws-durable-execution-sdk-python=="),
        ("request", "python", "parser.py", 'name="template" value="http"'),
        ("poem", "cobol", "parser.py", "Hello, "),
    ]:
        shows(await author.get(f"{NEW}?template={template}&language={language}"), *shown, 'value="acme/"')
    given = {
        "name": "acme/vat",
        "language": "python",
        "code": load_starter("call", "python").code,
        "packages": "",
    }
    given |= {"variables": "CURRENCY=CHF\nRATE = 8.1 ", "schedule": "0 2 * * *", "timeout": "20"}

    page = await author.post(NEW, data={**given, "reason": "adds VAT"})

    shows(page, "The first revision is building")
    found = await hello.automation.describe(FunctionId("acme", "vat"))
    wanted = found["configuration"]
    assert (page.url.path, found["events"][0]["reason"]) == ("/console/functions/acme/vat", "adds VAT")
    assert wanted["env"] == {"CURRENCY": "CHF", "HANDLER_EVENT": "data", "RATE": "8.1"}
    assert (wanted["timeout_seconds"], wanted["schedules"][0]["schedule"]) == (20, "0 2 * * *")
    for template, setting, on in [("event", "on", "order.paid"), ("workflow", "durable", "")]:
        code = load_starter(template, "python").code
        await author.post(
            NEW, data={"name": f"acme/{template}", "template": template, "code": code, "on": on}
        )
        assert hello.describe(FunctionId("acme", template))["configuration"][setting]


async def test_a_refused_function_keeps_its_form_and_a_deleted_one_frees_its_name(author, hello):
    for changed, why in [
        ({"name": "acme/hello"}, "acme/hello already exists"),
        ({"name": "vat"}, "must be TENANT/NAME"),
        ({"name": "a b/c"}, "must be TENANT/NAME"),
        ({"variables": "CURRENCY"}, "'CURRENCY' has no '='"),
        ({"schedule": "at night"}, "spec.schedules"),
        ({"timeout": "soon"}, "spec.timeoutSeconds"),
        ({"language": "cobol"}, "allowed: python, nodejs, typescript, go"),
        ({"template": "poem"}, "unknown template 'poem'"),
    ]:
        given = {"name": "acme/vat", "code": f"# {HOSTILE}\ndef handler(event): ...", **changed}
        shows(await author.post(NEW, data=given), why, f"# {HOSTILE}", f'value="{given["name"]}"', status=400)

    await hello.send(hello.delete())
    given = {"name": "acme/hello", "language": "go", "code": load_starter("call", "go").code}
    assert (await author.post(NEW, data=given)).url.path == HELLO


async def test_a_function_is_called_with_a_payload_that_stays_in_the_form(author, hello):
    async def call(payload, function="acme/hello"):
        return await author.post("/console/call", data={"function": function, "payload": payload})

    shows(await author.get("/console/call?function=acme/hello"), 'name="function" value="acme/hello"')
    for function, payload, status, why in [
        ("acme/hello", "{", 400, "payload: malformed JSON at line 1 column 2"),
        ("acme/nobody", "1", 404, "there is no function acme/nobody"),
        ("", "1", 400, "namespace: missing"),
    ]:
        shows(await call(payload, function), why, f"\n{payload}</textarea>", status=status)

    answering(hello, 200, result={"statusCode": 200, "body": {"said": HOSTILE}})
    page = await call('{"a": 1}')
    shows(page, f'"said": "{HOSTILE}"', '{"a": 1}</textarea>', """kn-lambda invoke acme/hello '{"a": 1}'""")
    assert re.search(r"Response after [\d.]+ ms", words(page))
    ((_, event, _),) = hello.functions.called
    assert (event["type"], event["data"]["payload"]) == (f"{NEWER}invoke.sync", {"a": 1})

    answering(hello, 422, error={"code": "RUNTIME_ERROR", "message": "no such order", "stack": "line 3"})
    text = words(page := await call(""))
    assert re.search('href="/console/runs/[0-9a-f]{16}"', page.text)
    assert re.search(r"no such order The function returned status 422 after [\d.]+ ms\. View failure", text)
    assert "Stack trace line 3" in text


async def test_every_served_type_and_no_other_has_a_form(author):
    types = re.findall(r'href="/console/events\?type=([^"]+)"', (await author.get(EVENTS)).text)

    assert (sorted(types), types[0]) == (sorted(ACCEPTED_TYPES), DEPLOY)
    for type in types:
        assert f'name="type" value="{type}"' in (await author.get(EVENTS, params={"type": type})).text
    for type in ("a.b", f"{NEWER}lifecycle.function.ready"):
        assert await author.status(f"{EVENTS}?type={type}") == 404


INLINE = {"type": DEPLOY, ".spec.source.type": "inline", ".spec.runtime.language": "python"}
INLINE[".spec.source.inline.code"] = f"def handler(event):\n    return 2 < 3  # {HOSTILE}\n"


async def test_a_form_is_planned_or_keeps_its_values_beside_their_errors_as_fields_or_as_json(author):
    soon = INLINE | {".spec.timeoutSeconds": "soon"}
    for typed, status, *texts in [
        (INLINE | {".spec.timeoutSeconds": "30"}, 200, "No changes have been made", '"timeoutSeconds": 30'),
        (soon, 400, HOSTILE, "<option selected>inline</option>", 'value="soon"', 'aria-invalid="true"'),
        (soon, 400, '<a href="#field-.spec.timeoutSeconds">spec.timeoutSeconds: "soon" is not'),
        (INLINE | {".spec.schedules": "[1,"}, 400, "[1,</textarea>", "spec.schedules: malformed JSON"),
        ({"subject": "", ".percent": "50"}, 400, '<a href="#field-subject">namespace: missing', 'value="50"'),
        ({"data": "{ }}"}, 400, "{ }}</textarea>", "data: malformed JSON"),
        ({".percent": "50", "as": "json"}, 200, '{\n  "percent": 50\n}</textarea>'),
        ({"data": '{"percent": 60}', "as": "fields"}, 200, 'name=".percent"', 'value="60"'),
    ]:
        page = await author.post(EVENTS, data={"type": PROMOTE, "subject": "acme/hello", **typed})
        shows(page, *texts, status=status)

    for data, why in {'{"percent": 60, "more": 1}': "the form cannot show", "{": "malformed JSON"}.items():
        page = await author.get(EVENTS, params={"type": PROMOTE, "data": data})
        shows(page, f"{data}</textarea>", why, status=page.status_code)


async def test_an_event_of_ones_own_is_sent_and_its_takers_are_named(reader, empty):
    empty.give("rights=deploy")
    empty.automation.subscribers.replace(SUBSCRIBERS)
    for typed, status, told in [
        (
            {},
            200,
            "Event sent The event triggers shop/prices . To view the logs: kn-lambda logs --correlation ",
        ),
        ({"own": "order.craeted"}, 400, "(did you mean order.created?)"),
        ({"own": PROMOTE}, 400, "this is a platform event type"),
        ({"own": ""}, 400, "type"),
        ({"team": "crm"}, 400, "order.created"),
        ({"data": "{"}, 400, "data: malformed JSON"),
    ]:
        page = await reader.post(EVENTS, data={"own": "order.created", "team": "shop", "data": "{}", **typed})
        shows(page, told, "price.* triggers shop/labels", status=status)
        assert ("Event sent" in page.text) == (status == 200)
