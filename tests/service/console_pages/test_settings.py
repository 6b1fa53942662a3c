"""Restarts, secrets, variables, schedules and HTTP requests in the console."""

import html
import re

import pytest

from automation.events.model import FunctionId
from automation.invocations.responses import FunctionResponse
from automation.invocations.statistics import History
from components import naming
from service.console_pages.code import sort_files
from tests.service.console_helpers import HOSTILE, assert_shows, follow, form_of, page_text, signed_in
from tests.service.rest_harness import client_of
from tests.service.stages_harness import StagesHarness, StageStatistics
from tests.service.tenant_harness import ACME, client_for
from tests.service.test_secret_rotation import GATED, Platform

pytestmark = pytest.mark.virtual_clock

API, NIGHTLY = FunctionId("acme", "api"), FunctionId("acme", "nightly")
PAGE, REQUEST = f"/console/functions/{NIGHTLY}", f"/console/functions/{API}/request"
SHARED = "/console/tenants/acme/secrets"


@pytest.fixture
async def world(make):
    world = make(StagesHarness, holder="name=Mia rights=deploy")
    await world.release("acme", ["api", "nightly"], "First version", hours=3)
    return world


@pytest.fixture
async def mia(world):
    return await signed_in(world)


async def confirm(client, plan):
    assert_shows(plan, "No changes have been made")
    action = re.search(r'<form class="sheet" method="post" action="(.*?)"', plan.text)[1]
    return await client.post(html.unescape(action), data=form_of(plan, action) | {"do": "send"})


async def test_restart_shows_its_plan_first(mia, world):
    plan = await mia.post("/console/changes", data=form_of(await mia.get(PAGE), "/console/changes"))

    assert_shows(plan, "Restart acme/nightly?", "kn-lambda restart acme/nightly")
    assert world.describe(NIGHTLY)["revision"] == 1
    assert_shows(await confirm(mia, plan), "You restarted")
    assert world.describe(NIGHTLY)["revisions"][0]["restarted"] == 1


async def test_changing_a_variable_keeps_the_others_and_the_secrets(mia, world):
    for fields in ({"name": "MODE", "value": HOSTILE}, {"name": "BUCKET", "do": "remove"}):
        await confirm(mia, await mia.post(f"{PAGE}/variables", data=fields))

    configuration = world.describe(NIGHTLY)["configuration"]
    assert_shows(page := await mia.get(f"{PAGE}/settings"), "LOG_LEVEL info", HOSTILE)
    assert ("BUCKET" in page.text, len(configuration["secrets"]), len(configuration["schedules"])) == (
        False,
        1,
        2,
    )
    assert_shows(await mia.post(f"{PAGE}/variables", data={"name": "a b"}), "is not allowed", status=400)


async def test_changing_a_schedule_keeps_its_payload_and_time_zone(mia, world):
    for fields in ({"name": "cleanup", "schedule": "0 5 * * *"}, {"name": "digest", "do": "remove"}):
        await confirm(mia, await mia.post(f"{PAGE}/schedules", data=fields))

    expected = {"name": "cleanup", "schedule": "0 5 * * *", "payload": {"days": 30}}
    expected["time_zone"] = "Europe/Berlin"
    assert world.describe(NIGHTLY)["configuration"]["schedules"] == [expected]
    invalid = await mia.post(f"{PAGE}/schedules", data={"name": "x", "schedule": "often"})
    assert_shows(invalid, "a cron schedule such as", status=400)


async def test_schedule_plan_does_not_overwrite_a_concurrent_change(mia, world):
    stale = await mia.post(f"{PAGE}/schedules", data={"name": "digest", "do": "remove"})
    await confirm(mia, await mia.post(f"{PAGE}/schedules", data={"name": "noon", "schedule": "0 12 * * *"}))

    refreshed = await confirm(mia, stale)
    assert_shows(refreshed, "The function changed after your preview")
    assert len(world.describe(NIGHTLY)["configuration"]["schedules"]) == 3

    first, second = await confirm(mia, refreshed), await confirm(mia, refreshed)
    schedules = world.describe(NIGHTLY)["configuration"]["schedules"]
    assert [entry["name"] for entry in schedules] == ["cleanup", "noon"]
    assert first.url.path == PAGE
    assert second.url.path == PAGE


async def test_schedule_shows_its_next_and_its_own_last_run(mia, world):
    for minutes_ago in (50, 20):
        world.record_schedule(NIGHTLY, "cleanup", minutes_ago)
    world.record(NIGHTLY, "by hand", 1)

    text = page_text(await mia.get(PAGE))

    assert re.search(r"cleanup .*Berlin\) Next run (in|on) .* Last run succeeded 20 min ago", text)
    assert re.search(r"digest .* Next run (in|on) .* Last run none recorded", text)


async def test_schedule_runs_on_demand(mia, world):
    page = await mia.post(f"{PAGE}/schedules", data={"name": "cleanup", "do": "run"})

    assert_shows(page, "A run was requested")
    (event,) = (event for event in world.parts.broker.sent if event.get("subject") == "nightly")
    assert (event["data"], "schedules/cleanup" in event["invocation"]) == ({"days": 30}, True)
    unknown = await mia.post(f"{PAGE}/schedules", data={"name": "other", "do": "run"})
    assert_shows(unknown, "has no schedule", status=400)


async def test_p95_is_exact_if_the_history_has_every_invocation(mia, world, monkeypatch):
    history = History(calls=[2], errors=[0], median=[0.1], slow=[0.238], instances=[1])
    monkeypatch.setattr(StageStatistics, "history", lambda *_: history)
    world.record(NIGHTLY, "a", 1, ms=218)
    assert_shows(await mia.get(PAGE), "p95 latency about 238 ms")

    world.record(NIGHTLY, "b", 2, ms=117)
    assert_shows(await mia.get(PAGE), "p95 latency 218 ms")


async def test_own_secret_is_stored_and_then_used(mia, world):
    page = await mia.post(f"{PAGE}/secrets", data={"key": "PEM", "value": "s3cret\r\nline"})

    assert_shows(page, "The secret PEM is stored. No function uses it yet.", "PEM stored, but not used")
    assert world.secret_storage.read_user_values(naming.function_secret("acme", "nightly")) == {
        "PEM": b"s3cret\nline"
    }
    await confirm(mia, await mia.post(f"{PAGE}/variables", data={"name": "PEM", "do": "use-secret"}))
    assert_shows(await mia.get(f"{PAGE}/settings"), "PEM the secret PEM")
    assert_shows(await mia.get(SHARED), "DATABASE_URL not set api , nightly")


@pytest.mark.parametrize(("value", "is_short"), [("1234567", True), ("12345678", False)])
async def test_short_secret_gets_a_warning(mia, value, is_short):
    for path in (SHARED, f"{PAGE}/secrets"):
        page = await mia.post(path, data={"key": "PIN", "value": value})

        assert_shows(page, "The secret PIN is stored.")
        assert ("the value of PIN is too short to redact" in page.text) == is_short


@pytest.mark.parametrize(("typed", "stored"), [("s3cret\r\n", b"s3cret"), ("a\r\nb\r\n", b"a\nb\n")])
async def test_only_a_multiline_secret_keeps_its_last_line_break(mia, world, typed, stored):
    await mia.post(f"{PAGE}/secrets", data={"key": "KEY", "value": typed})

    assert world.secret_storage.read_user_values(naming.function_secret("acme", "nightly")) == {"KEY": stored}


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"key": "a b", "value": "s3cret"}, "Key: "),
        ({"key": "PORT", "value": "s3cret"}, "PORT is reserved"),
        ({"key": "A", "value": "s3cret\0"}, "NUL"),
        ({"key": "A"}, "empty"),
    ],
)
async def test_invalid_secret_is_not_repeated(mia, world, fields, problem):
    for path in (SHARED, f"{PAGE}/secrets"):
        assert_shows(page := await mia.post(path, data=fields), problem, status=400)
        assert ("s3cret" in page.text, world.secret_storage.values) == (False, {})


async def test_reserved_key_that_a_variable_reads_can_be_restored_and_rotated(mia, world):
    restored = await client_of(world).put(f"/functions/{NIGHTLY}/secrets/PORT", content=b"5432")
    await mia.post(f"{PAGE}/secrets", data={"key": "PORT", "value": "6432"})

    assert restored.status_code == 200
    assert world.secret_storage.read_user_values(naming.function_secret("acme", "nightly")) == {
        "PORT": b"6432"
    }


async def test_shared_secret_restarts_its_functions_and_leaves_no_trace(make, logged):
    client = client_for(world := make(Platform), ACME)
    client.follow_redirects = True

    started = await client.post(SHARED, data={"key": "KEY", "value": "s3cret"})
    await world.settle()
    finished = await client.get(str(started.url))

    assert_shows(started, "Its functions are restarting", 'every="2"')
    assert_shows(finished, "acme/left : restarted acme/right : restarted", 'every="0"')
    assert (world.values["KEY"], world.revisions()) == (b"s3cret", [2, 2])
    assert [(entry["action"], entry["details"]["keys"]) for entry in world.audit()] == [
        ("secret.set", ["KEY"])
    ]
    assert "s3cret" not in f"{started.url} {started.text} {finished.text} {world.events.events} {logged()}"


async def test_failed_restart_restores_the_secret(make):
    client = client_for(world := make(Platform), ACME)

    response = await client.post(SHARED, data={"key": "KEY", "value": "bad"})
    await world.settle()

    assert_shows(await client.get(response.headers["location"]), "was not kept")
    assert world.values["KEY"] == b"old"


async def test_gate_holds_a_secret(make):
    client = client_for(world := make(Platform, gates=GATED), ACME)

    response = await client.post(SHARED, data={"key": "KEY", "value": "s3cret"})

    assert_shows(
        await client.get(response.headers["location"]), "four-eyes", "the secret KEY", "too short to redact"
    )
    assert (world.values["KEY"], world.revisions()) == (b"old", [1, 1])


async def test_changes_need_the_permission_the_origin_and_a_temporary_stage(mia, world):
    paths = (SHARED, REQUEST, *(f"{PAGE}/{section}" for section in ("secrets", "variables", "schedules")))
    fields = {"key": "KEY", "value": "new", "name": "KEY"}
    world.write_tokens("name=Mia rights=deploy,tokens")
    await world.release("acme..staging", ["api"], "Permanent")
    token = {"name": "ci", "rights": ["deploy"], "tenant": "acme..*", "temporary_only": True}
    limited = client_for(world, (await client_of(world).post("/tokens", json=token)).json()["token"])

    for path in (SHARED, f"/console/functions/{API}/secrets"):
        rejected = await limited.post(path.replace("acme", "acme..staging"), data=fields)
        assert_shows(rejected, "limited to temporary stages", status=403)
    for path in paths:
        assert (
            await mia.post(path, data=fields, headers={"sec-fetch-site": "cross-site"})
        ).status_code == 403
    world.write_tokens("name=Mia rights=operate")
    for path in paths:
        assert (await mia.post(path, data=fields)).status_code == 403
    for path in (SHARED, f"{PAGE}/settings"):
        assert "<form" not in (await mia.get(path)).text.partition("<main")[2].partition("</main")[0]
    assert (world.secret_storage.values, world.functions.requested) == ({}, [])


async def test_web_function_is_invoked_with_an_http_request(mia, world):
    world.functions.answer = FunctionResponse(
        status=418, headers={}, header_lines=[("x-note", HOSTILE)], body=HOSTILE.encode()
    )
    assert (await follow(mia, f"/console/functions/{API}", "Invoke")).url.path == REQUEST
    assert (await follow(mia, PAGE, "Invoke")).url.path == "/console/call"

    fields = {"method": "PUT", "path": "/orders?id=1", "headers": "X-Customer: 17\r\n\r\n", "body": "{}"}
    page = await mia.post(REQUEST, data=fields)

    ((name, request),) = world.functions.requested
    assert (name, request.method, request.path, request.body) == (API.name, "PUT", "/orders?id=1", b"{}")
    assert request.headers == [("x-customer", "17"), ("content-type", "application/json")]
    assert_shows(page, "418 after", HOSTILE, "curl -X PUT")
    assert "x-note" not in page.headers
    world.functions.answer = None
    assert "did not respond within" in page_text(await mia.post(REQUEST, data=fields))


@pytest.mark.parametrize(("depth", "is_indented"), [(3, True), (90, False)])
async def test_deeply_nested_response_is_not_indented(mia, world, depth, is_indented):
    body = "[" * depth + "1,2" + "]" * depth
    world.functions.answer = FunctionResponse(status=200, headers={}, body=body.encode())

    page = await mia.post(REQUEST, data={"path": "/"})

    assert (page.status_code, body not in page.text) == (200, is_indented)


async def test_http_request_cannot_choose_its_destination_or_be_an_event(mia, world):
    headers = ("Host", "K-Original-Host", "Knative-Serving-Revision", "X-Forwarded-For", "Ce-Type", "ce_type")
    for fields in (
        *({"headers": f"{name}: x"} for name in (*headers, "Transfer-Encoding", "L5d-Dst-Override")),
        {"headers": "Content-Type: application/cloudevents+json"},
        {"headers": "no colon"},
        {"headers": "X-Name: ö"},
        {"path": "@example.test/"},
        {"path": "/a b"},
        {"path": "/_knative-lambda/metrics"},
        {"path": "/a/../%5Fknative-lambda/metrics"},
        {"method": "CONNECT"},
    ):
        assert_shows(
            await mia.post(REQUEST, data=fields), f'role="alert"><p>{next(iter(fields)).title()}', status=400
        )
    assert world.functions.requested == []


@pytest.mark.parametrize("handler", ["web:main.app", "web:main:app", "main.handler"])
def test_code_page_lists_the_handler_first_and_hidden_files_last(handler):
    paths = ["api/main.py", "api/a.py", "_shared/main.py", ".funcfolder"]

    assert list(sort_files(dict.fromkeys(sorted(paths), "api\n"), handler)) == paths
