"""Tests the requests, output and exit status of function, build, plan and log commands."""

import json

from automation.functions.description import describe
from components.manifests.function import WEB
from kn_lambda.errors import Exit
from tests.automation import factories
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import (
    CALL,
    Like,
    archive,
    containing,
    ctrl_c,
    json_response,
    page,
    stream,
    with_status,
)

AT, LATER = "2026-01-01T00:00:01Z", "2026-01-01T00:00:02Z"
COMMAND = "io.knative.lambda.command."
HELLO = {"third_party_id": "shop", "parser_id": "hello"}
DONE, NONE = (
    json_response(status="done", message="it is done", run_id="f00"),
    json_response(404, error="there is none"),
)
LATEST, CANARY = (
    json_response(build={"build_id": "build-7"}),
    json_response(rollout={"percent": 10, "steps": [50, 80]}),
)
GROWN = with_status(describe(factories.with_three_revisions()))
PROMOTION = {"type": f"{COMMAND}function.promote", "subject": "shop/hello"}


@cases(
    ("approve plan-1", [], "/plans/plan-1/approve", {}),
    ("reject plan-1 --reason 'too dear'", [], "/plans/plan-1/reject", {"reason": "too dear"}),
    ("build cancel hello", [LATEST], "/builds/build-7/cancel", {}),
    ("build retry hello", [LATEST], "/builds/build-7/retry", {}),
    ("promote hello", [CANARY], "/events", PROMOTION | {"data": {"percent": 50}}),
    (
        "promote hello",
        [json_response(rollout={"percent": 10, "steps": []})],
        "/events",
        {"data": {"percent": 100}},
    ),
    (
        "promote 50",
        [json_response(rollout=None)],
        "/events",
        {"subject": "shop/50", "data": {"percent": 100}},
    ),
    ("promote hello --all", [CANARY], "/events", {"data": {"percent": 100}}),
    ("promote hello 30", [CANARY], "/events", {"data": {"percent": 30}}),
    ("promote hello 5 --reason slow", [CANARY], "/events", {"data": {"percent": 5, "reason": "slow"}}),
    ("promote hello --id e-1 --plan-id plan-1", [CANARY], "/events", {"id": "e-1", "planid": "plan-1"}),
    ("send order.paid --subject 17 {} --source till", [], "/events", {"subject": "17", "source": "till"}),
    ("send order.paid {}", [], "/events", {"thirdpartyid": "shop"}),
    ("invoke hello --job", [], "/events", {"data": HELLO | {"payload": {}, "job": {}}}),
    ("invoke hello [1] --job", [], "/events", {"data": HELLO | {"payload": [1], "job": {}}}),
    ("rollback hello", [json_response()], "/events", {"data": {}}),
    ("rollback hello 3", [json_response()], "/events", {"data": {"revision": "3"}}),
    ("rollback hello --event e-1", [json_response()], "/events", {"data": {"revision": "e-1"}}),
)
def test_change_sends_one_request(line, before, path, fields, cli, server):
    assert cli(line, *before, DONE)[:2] == (0, "it is done\n")
    (sent,) = server.asked("POST")
    assert (sent.target, {name: sent.json()[name] for name in fields}) == (path, fields)


PENDING = HELLO | {"plan_id": "plan-1", "gates": ["cost"], "type": "t", "parked_by": "Ben", "parked_at": AT}
PLANS = json_response(plans=[PENDING | {"summary": ["2 more instances"]}])
BUILD = HELLO | {"build_id": "build-1", "status": "failed", "duration": 12.4, "requested_at": AT}
BUILDS = json_response(builds=[BUILD | {"message": "no module tea"}])
SUPERSEDED = json_response(builds=[BUILD | {"reason": "superseded", "message": None}])
EVENT = {"source": "ci", "id": "e-1", "type": f"{COMMAND}service.update", "status": "done", "reason": ""}
RUN = {"id": "f00", "event": {"source": "shop", "id": "e-2", "type": "order.paid"}, "state": "failed"}
EVENTS = [json_response(events=[EVENT | {"handled_at": LATER}])]
EVENTS += [json_response(runs=[RUN | {"error": {"message": "KeyError: 'vat'\nmore"}, "ended_at": AT}])]
PROVENANCE = json_response(event={"id": "e-1", "source": "ci"}, build=None)
ORIGIN = [json_response(revisions=[{"revision": 4, "by": "Ada"}]), PROVENANCE]
CHANGED = {"change": "changed", "kind": "Service", "name": "hello"}
DRIFT = {"resources": [CHANGED | {"properties": [{"path": "spec.replicas", "recorded": 1, "found": 5}]}]}
HELLO_QUERY, FAILED = "third_party_id=shop&parser_id=hello", f"failed  12s       {AT}  no module tea"
ORIGIN_OUTPUT = "by            Ada\nevent.id      e-1\nevent.source  ci\n"
REVISIONS = [{"revision": n, "image_uri": "i", "handler": "h", "configuration": {"N": n}} for n in (2, 1)]
COMPARED = [
    json_response(revisions=REVISIONS),
    *(archive({"a.py": f"same\n{word}\n"}) for word in ("old", "new")),
]
DIFFERENCE = '--- a.py (revision 1)\n…\n same\n-old\n+new\n…\n-  "N": 1\n+  "N": 2\n…'


@cases(
    ("approve", [PLANS], "/plans", f"…\nplan-1  shop/hello  cost   Ben  {AT}  2 more instances\n"),
    ("build ls hello", [SUPERSEDED], f"/builds?{HELLO_QUERY}&limit=20", "…shop/hello  superseded  12s…"),
    ("build ls hello", [BUILDS], f"/builds?{HELLO_QUERY}&limit=20", f"…\nbuild-1  shop/hello  {FAILED}\n"),
    ("events hello", EVENTS, f"/runs?{HELLO_QUERY}", f"{AT}  failed…e-2  (KeyError: 'vat')\n{LATER}…e-1\n"),
    ("runs ls -A --grep vat", [page("runs", [])], "/runs?…text=vat…", ""),
    ("why hello@4", ORIGIN, "/functions/shop/hello/revisions/4/provenance", ORIGIN_OUTPUT),
    ("diff hello", COMPARED, "…/2/code", DIFFERENCE),
    (
        "history hello",
        [json_response(**GROWN)],
        "…",
        f"REVISION … STATE\n…{GROWN['revisions'][0]['build_id']}…",
    ),
    (
        "diff hello --drift",
        [json_response(drift=DRIFT)],
        "…",
        "changed Service hello\n    spec.replicas: 1 → 5\n",
    ),
    ("console hello", [(401, {}, b"<!doctype html>")], "…", "http://…/console/functions/shop/hello\n"),
)
def test_read_command_requests_and_prints(line, answers, target, printed, cli, server, monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "secret")
    status, out, err = cli(line, *answers)
    assert (status, server.seen[-1].target, out) == (0, Like(target), Like(printed))
    assert "ticket" not in out + err, "a script's log gets no link that signs in"


def test_console_opens_sign_in_link_on_terminal(cli, monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "secret")
    monkeypatch.setattr("webbrowser.open", (opened := []).append)
    err = cli("console", (401, {}, b"<!doctype html>"), typed="").err
    assert (opened, err) == ([containing("ticket")], containing(f"single-use sign-in link…: {opened[0]}"))


def test_console_opens_the_selected_stage(cli):
    out = cli("console --tenant acme --stage pr-7", (401, {}, b"<!doctype html>")).out
    assert out.endswith("/console?third_party_id=acme..pr-7\n")


@cases(("describe hello --watch", "function ", 2), ("events hello --follow", "e-1", 1))
def test_watch_sends_last_seen_etag(line, text, count, cli, server, clock):
    function = GROWN | {"events": [EVENT | {"handled_at": LATER}]}
    first, second = (json_response(200, {"etag": tag}, **function) for tag in "12")
    versions = [first, (304, {}, b""), second, None]
    server.handler = lambda request: json_response(runs=[]) if "/runs" in request.target else versions.pop(0)
    clock.events[0] = ctrl_c
    assert cli(line).out.count(text) == count
    assert [sent.headers.get("If-None-Match") for sent in server.seen[-3:]] == ["1", "1", "2"]


@cases(
    ({}, "succeeded", "kind … a handler: JSON sent to POST / is an event; GET, forms and other paths"),
    ({"configuration": {"http": {}}}, "succeeded", "kind … a handler for HTTP requests and events"),
    ({"configuration": {"durable": {}}}, "succeeded", "kind … a durable event handler: it rejects"),
    ({"handler": f"{WEB}app.app"}, "succeeded", "kind … a web application"),
    ({"handler": "Dockerfile"}, "succeeded", "kind … a custom server"),
    ({"build_id": "build-older"}, "succeeded", "build … build-older succeeded"),
    ({}, "running", "build … build-7 running"),
)
def test_describe_shows_kind_and_relevant_build(newest, status, told, cli):
    function = with_status(describe(factories.with_three_revisions()))
    function["revisions"][0] |= {"handler": "parser.handler", "configuration": {}} | newest
    function["build"] |= {"build_id": "build-7", "status": status}
    assert cli("describe hello", json_response(**function)).out == containing(f"\n{told}")
    assert "build_id: build-7" in cli("describe hello -o yaml", json_response(**function)).out


def test_describe_shows_cold_starts(cli, server):
    summary = {"cold": 0, "warm": 4, "unknown": 0, "median": None, "median_revision": None}
    described = cli("describe hello", json_response(**GROWN, cold_starts=summary)).out
    assert described == containing("cold starts … 0 of 4 recent invocations (0%)")
    assert server.seen[-1].target.endswith("?cold_starts=true")
    assert "cold starts" not in cli("describe hello", json_response(**GROWN)).out


LOCAL_URL, PUBLIC_URL = "http://shop-hello.functions.svc.cluster.local", "https://shop-hello.example.org"


@cases(
    ({"url": LOCAL_URL}, LOCAL_URL),
    ({"url": LOCAL_URL, "public_url": PUBLIC_URL}, PUBLIC_URL),
    ({"url": LOCAL_URL, "phase": "failed"}, LOCAL_URL),
)
def test_describe_prints_only_url(fields, url, cli):
    response = json_response(**GROWN | fields)

    result = cli("describe hello --url", response)

    assert (result.status, result.out) == (Exit.DONE, f"{url}\n")
    assert json.loads(cli("describe hello --url -o json", response).out) == {"name": "shop/hello", "url": url}


def test_describe_url_fails_without_revision(cli):
    result = cli("describe hello --url", json_response(**GROWN | {"url": None}))

    assert (result.status, result.out) == (Exit.FAILED, "")
    assert result.err == containing("has no URL…kn-lambda events shop/hello")


def test_describe_url_rejects_watch(cli):
    assert cli("describe hello --url --watch").status == Exit.USAGE_ERROR


KNOWN = HELLO | {"revision": 3, "build_status": "succeeded", "desired_at": "", "status": {"conditions": []}}
FUNCTIONS = [KNOWN | {"parser_id": one, "phase": one} for one in ("deleted", "ready")]
PAGES = [page("functions", FUNCTIONS, "2"), page("functions", FUNCTIONS)]
LINES = [("code", "2 lines differ", False), ("cost", "$3 more a month", True), ("cost", "of 5 pods", False)]
SUMMARY = [{"about": about, "text": text, "attention": attention} for about, text, attention in LINES]
PLAN = {"plan_id": "plan-1", "message": "m", "summary": SUMMARY, "status": "planned", "effect": "function"}
PLAN_OUTPUT = "code  2 lines differ\ncost  $3 more a month\n      of 5 pods\n"
UPGRADE = json_response(**PLAN, upgrade_only=True)
NO_CHANGES = json_response(**PLAN | {"summary": [], "effect": "none"})
PENDING_APPROVAL = json_response(**PLAN | {"status": "parked", "gates": ["cost"]})
FULL = {"functionName": "f", "error": {"code": "SYSTEM_ERROR", "message": "full"}}
FUNCTION_ERROR = json_response(
    429, {"ce-type": "io.knative.lambda.response.error", "retry-after": "0"}, **FULL
)
UNKNOWN = json_response(404, error="there is no function a/f", error_type="not_found")


def build_log(status):
    return stream(message="COPY code", end={"status": status, "message": "", "reason": "no space"})


def missing(name):
    unknown = json_response(
        404, error=f"there is no function shop/{name}; GET /functions lists all", function=f"shop/{name}"
    )
    return [unknown, json_response(functions=[HELLO])]


@cases(
    ("ls -o name --limit 2", PAGES, Exit.DONE, "shop/ready\nshop/ready\n", ""),
    ("ls -o name --limit 1", PAGES, Exit.DONE, "shop/ready\n", "truncated at 1;"),
    ("help up", [], Exit.DONE, "usage: kn-lambda deploy…", ""),
    ("send a.b --show-curl {}", [], Exit.DONE, 'curl…"data": {}…', "…"),
    ("build logs build-1", [build_log("succeeded")], Exit.DONE, "COPY code\n", ""),
    ("build logs build-1", [build_log("failed")], Exit.FAILED, "COPY code\n", "failed: no space\n"),
    (
        "plan --image f:1",
        [json_response(**PLAN)],
        Exit.DONE,
        PLAN_OUTPUT,
        "exactly this plan: --plan-id plan-1",
    ),
    (
        "plan --image f:1 --expect-no-changes",
        [json_response(**PLAN)],
        Exit.CHANGES,
        PLAN_OUTPUT,
        "--plan-id plan-1",
    ),
    ("plan --image f:1 --expect-no-changes", [UPGRADE], Exit.DONE, PLAN_OUTPUT, "come from the platform"),
    ("plan --image f:1 --expect-no-changes", [NO_CHANGES], Exit.DONE, "nothing would change: m\n", "target:"),
    (
        "deploy --image f:1",
        [PENDING_APPROVAL],
        Exit.WAITS,
        PLAN_OUTPUT,
        "different user: kn-lambda approve plan-1\n",
    ),
    ("delete a b --yes", [*[json_response(runs=[])] * 4, DONE, DONE], Exit.DONE, "it is done\n" * 2, "…"),
    (
        "send a.b {}",
        [json_response(status="acknowledged", message="2 take it")],
        Exit.DONE,
        "2 take it\n",
        "…",
    ),
    ("send a.b {}", [json_response(status="parked", message="it waits")], Exit.WAITS, "it waits\n", "…"),
    ("invoke a/f", [FUNCTION_ERROR], Exit.FAILED, "", "SYSTEM_ERROR"),
    ("invoke a/f -o json", [FUNCTION_ERROR], Exit.FAILED, '{…"error": {…"code": "SYSTEM_ERROR"…}\n', "…"),
    ("invoke a/f -o json", [UNKNOWN], Exit.UNKNOWN, '{…"error": {…"code": "not_found"…}\n', "…"),
    (f"send {CALL}", [FUNCTION_ERROR], Exit.FAILED, "…SYSTEM_ERROR…", ""),
    (
        f"send {CALL}",
        [json_response(200, {"ce-type": "of.an.image"}, total=7)],
        Exit.DONE,
        '{"total": 7}\n',
        "",
    ),
    *((f"{one} no", [NONE], Exit.UNKNOWN, "", "kn-lambda ls") for one in ("promote", "rollback", "delete")),
    (
        "describe helo",
        missing("helo"),
        Exit.UNKNOWN,
        "",
        "no function shop/helo (did you mean shop/hello?)\n",
    ),
    ("describe x", missing("x"), Exit.UNKNOWN, "", "there is no function shop/x\n  see: kn-lambda ls"),
    ("logs --correlation c", [json_response(lines=[], notes=["slow"])], 0, "", "ID c…--since 12h…incomplete"),
    ("why hello", [json_response(revision=None)], Exit.UNKNOWN, "", "has no revisions yet"),
    ("console hello", [(404, {}, b"<!doctype html>")], Exit.UNKNOWN, "", "disabled…CONSOLE"),
)
def test_output_and_exit_status_match_result(line, answers, status, printed, reported, cli, server):
    assert cli(line, *answers) == (status, Like(printed), containing(reported))
    assert all(
        request.json().get("dryrun", False) == line.startswith("plan") for request in server.asked("POST")
    )


QUESTION = "delete shop/a (2 runs will be stopped, 1 run will be left to finish)"


@cases(
    ("", None, Exit.USAGE_ERROR, f"{QUESTION}: cannot ask for confirmation without a terminal; use --yes"),
    ("--yes", None, Exit.DONE, "…"),
    *(("", typed, Exit.DONE, f"{QUESTION}? [y/N]") for typed in ("y", "YES")),
    *(("", typed, Exit.USAGE_ERROR, "nothing was changed") for typed in ("", "no")),
)
def test_delete_prompt_names_active_runs(flag, typed, status, reported, cli, server):
    runs = [{"kind": kind, "state": "running"} for kind in ("durable", "job", "durable")]
    server.handler = lambda request: DONE
    assert cli(f"delete a {flag}", json_response(), json_response(runs=runs), typed=typed)[::2] == (
        status,
        containing(reported),
    )
    assert len(server.asked("POST")) == (status == Exit.DONE)


def logged(text, second=1, function="orders"):
    where = {"third_party_id": "shop", "parser_id": function, "pod": "pod-a", "revision": 1}
    return where | {"time": f"2026-01-01T10:00:0{second}+00:00", "text": text}


def entry(**fields):
    hidden = {"timestamp": "t", "logger": "wrapper", "parser_id": "orders"}
    return json.dumps(hidden | {"level": "error", "message": "it failed"} | fields)


@cases(
    *(("", text, text) for text in ("printed\tby code", '{"an": "answer"}', "[1]")),
    ("", "\x1b[31mred", "\\x1b[31mred"),
    ("", entry(level="info", stack=None), "info: it failed"),
    ("", entry(stack="Trace\n  there", error="Trace", order=17), "error: it failed order=17\nTrace\n  there"),
    ("", entry(error="no time", stack=""), 'error: it failed error="no time"'),
    ("--grep order=17", entry(order=17), "error: it failed order=17"),
    ("--grep order=17", entry(order=18), ""),
)
def test_formats_log_lines(flags, text, printed, cli):
    lines = stream(unread={"message": "no route"}, message=logged(text), end={})
    assert cli(f"logs orders {flags}", lines) == (
        0,
        printed and f"10:00:01 [pod pod-a]  {printed}\n",
        "no route\n",
    )


@cases(("never", "", False), ("always", None, True))
def test_color_flag_overrides_terminal_detection(flag, typed, has_colours, cli):
    out = cli(f"logs orders --color {flag}", stream(message=logged(entry()), end={}), typed=typed).out
    assert ("\x1b[" in out) == has_colours


@cases(
    *((f"--since {since}", 3, "&since=7200") for since in ("2h", "120m", "7200s", "7200")),
    ("orders", 3, "&third_party_id=shop&parser_id=orders"),
    ("--grep 17", 1, ""),
)
def test_correlated_logs_name_their_functions(words, count, query, cli, server):
    lines = [logged("order 17"), logged(entry(), 2), logged("no vat", 3, "prices")]
    printed = ["01 shop/orders  order 17", "02 shop/orders  error: it failed", "03 shop/prices  no vat"]
    result = cli(f"logs --correlation c-1 {words}", json_response(lines=lines, complete=True))
    assert result == (0, "".join(f"10:00:{line}\n" for line in printed[:count]), "")
    assert [request.target for request in server.seen] == [f"/logs?correlation_id=c-1{query}"]


BROKER_OK, NONE_ORPHANED, ORPHANED = (
    json_response(why=None),
    json_response(functions=[]),
    json_response(functions=[HELLO]),
)


@cases(
    (BROKER_OK, NONE_ORPHANED, Exit.DONE, "ok    events         the Broker accepts events"),
    (json_response(why="500"), NONE_ORPHANED, Exit.UNREACHABLE, "the Broker is not accepting events: 500"),
    (
        BROKER_OK,
        ORPHANED,
        Exit.UNREACHABLE,
        "shop/hello is running but is missing from the state…kubectl -n ns delete ksvc,",
    ),
)
def test_doctor_reports_control_plane_findings(broker, unknown, status, reported, cli, server, monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "0123456789abcdef")
    health = json_response(ready=True, version="", dependencies={})
    caller = json_response(name="ann", rights=["read", "deploy"], namespace="ns")
    server.handler = lambda request: json_response(
        functions=[], conditions=[], lagging_functions=[], **{"continue": None}
    )
    assert cli("doctor", health, caller, broker, unknown)[:2] == (status, containing(reported))


def test_doctor_blames_the_token_if_the_api_port_rejects_it(cli, server, monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "0123456789abcdef")
    server.handler = lambda request: json_response(401, error="unknown token")
    assert cli("doctor")[:2] == (Exit.UNREACHABLE, containing("set KN_LAMBDA_TOKEN to a valid token"))


@cases(
    ("", ".function.schema.json event.json function.yaml handler.py requirements.txt test_handler.py"),
    (
        "--language go",
        ".function.schema.json event.json function.yaml go.mod handler.go handler_test.go knlambda",
    ),
)
def test_init_writes_files_and_deploy_hint(flags, files, cli, here):
    assert cli(f"init 'My Function' {flags}")[::2] == (0, containing("kn-lambda deploy 'My Function'"))
    assert sorted(path.name for path in here.glob("My Function/*")) == files.split()


WIDENING = "this rollback widens access: the public address no longer requires authentication"


@cases(
    ("", None, Exit.DONE, WIDENING),
    ("", "y", Exit.DONE, f"{WIDENING}\nroll back shop/a? [y/N]"),
    ("", "n", Exit.USAGE_ERROR, f"{WIDENING}\nroll back shop/a? [y/N]…nothing was changed"),
    ("--yes", "n", Exit.DONE, WIDENING),
)
def test_rollback_warns_before_widening_access(flags, typed, status, reported, cli, server):
    function = json_response(revisions=[{"configuration": {"public": {}}}])
    plan = json_response(status="planned", widens_access=WIDENING.partition(": ")[2])
    done = (
        [json_response(status="rolled_back", message="done", notes=[WIDENING])] if status == Exit.DONE else []
    )
    result = cli(f"rollback a --no-wait {flags}", function, plan, *done, typed=typed)
    assert (result[0], result[2], result[2].count(WIDENING)) == (status, containing(reported), 1)
    assert [request.json().get("dryrun", False) for request in server.asked("POST")] == [
        True,
        *([False] * len(done)),
    ]
