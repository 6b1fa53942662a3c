"""`--dry-run` shows what a command would do, reports its errors, and changes nothing."""

import json
from pathlib import Path

from kn_lambda.command_list import COMMANDS
from kn_lambda.errors import Exit
from kn_lambda.terminal.flags import build_parser
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, json_response, page, parse_command_line

READ_ONLY = {
    *("plan", "replay-test", "logs", "ls", "describe", "history", "events", "why", "console", "doctor"),
    *("build ls", "build logs", "runs ls", "runs show", "runs logs", "runs check", "secret ls", "token ls"),
    *("stage ls", "releases", "audit"),
    *("dlq ls", "dlq show", "context ls", "completion", "tenants"),
}
LOCAL_PROCESSES = {"dev", "run", "demo"}
ENGINE_COMMANDS = {"env"}

FUNCTION = {"third_party_id": "shop", "parser_id": "hello"}
RUN_ID = "3f9a01c2d4e5f607"
PLAN_ID = "plan-abcdef0123"


def identity(*permissions, name="ada"):
    return json_response(name=name, rights=["read", *permissions])


def build(status):
    return json_response(build_id="build-1", status=status, **FUNCTION)


def latest_build(build_id):
    return json_response(build={"build_id": build_id})


def run(state, kind="durable", **fields):
    return json_response(id=RUN_ID, state=state, kind=kind, **FUNCTION, **fields)


def awaiting(*names):
    return run("waiting", waits_for=[{"type": "callback", "name": name, "id": name * 2} for name in names])


OPERATOR = identity("operate")
APPROVER = identity("approve")
PLANS = page("plans", [{"plan_id": PLAN_ID, "parked_by": "bob", "summary": ["cost: more"], **FUNCTION}])
SUCCESSFUL_INVOCATION = run("succeeded", "call", history=[{"what": "succeeded"}])


@cases(*sorted(name for name, (_, function) in COMMANDS.items() if function))
def test_mutating_commands_have_dry_run(command):
    flags = build_parser(command)._option_string_actions
    if command in READ_ONLY | LOCAL_PROCESSES | ENGINE_COMMANDS:
        assert "--dry-run" not in flags
    else:
        assert flags["--dry-run"].dest == "plan"


def test_state_has_the_name_that_tables_show():
    assert parse_command_line("runs ls --state retrying") == parse_command_line("runs ls --state sent-again")


@cases(
    ("build cancel build-1", [OPERATOR, build("running")], "build-1 of shop/hello is running and would be"),
    ("build retry build-1", [OPERATOR, build("failed"), latest_build("build-1")], "would be retried"),
    (
        "runs cancel 3f9a01",
        [OPERATOR, run("running", "job")],
        "run 3f9a01c2 of shop/hello would be cancelled",
    ),
    ("runs callback 3f9a01 true", [OPERATOR, awaiting("a")], "step a of run 3f9a01c2…would receive a result"),
    ("runs callback 3f9a01 b --fail no", [OPERATOR, awaiting("a", "b")], "step b…would receive an error"),
    ("approve abcdef", [APPROVER, PLANS], f"{PLAN_ID} for shop/hello would be approved"),
    (f"reject {PLAN_ID}", [identity("approve", name="bob"), PLANS], "would be rejected"),
)
def test_prints_action_and_sends_only_gets(line, responses, expected, cli, server):
    assert cli(f"{line} --dry-run", *responses) == (
        0,
        containing(expected),
        containing("nothing was changed"),
    )
    assert json.loads(cli(f"{line} --dry-run -o json", *responses).out)["status"] == "planned"
    assert {request.method for request in server.seen} == {"GET"}


@cases(
    ("build cancel build-1", [identity()], Exit.UNREACHABLE, "lacks the operate permission"),
    ("build cancel build-1", [OPERATOR, json_response(404, error="not found")], Exit.UNKNOWN, "not found"),
    ("build cancel build-1", [OPERATOR, build("succeeded")], Exit.FAILED, "has already succeeded"),
    ("build retry build-1", [OPERATOR, build("running")], Exit.FAILED, "it is running"),
    ("build retry build-1", [OPERATOR, build("failed"), latest_build("build-2")], Exit.FAILED, "the latest"),
    ("runs cancel 3f9a01", [identity()], Exit.UNREACHABLE, "lacks the operate permission"),
    ("runs cancel 3f9a01", [OPERATOR, run("succeeded")], Exit.FAILED, "its state is succeeded"),
    ("runs callback 3f9a01 true", [OPERATOR, run("failed", "call")], Exit.FAILED, "not waiting"),
    ("runs callback 3f9a01 true", [OPERATOR, awaiting("a", "b")], Exit.FAILED, "specify one of a, b"),
    ("runs callback 3f9a01 c true", [OPERATOR, awaiting("a")], Exit.FAILED, "'c'; specify one of a"),
    ("runs retry 3f9a01", [OPERATOR, run("running", "job")], Exit.FAILED, "wait until it finishes"),
    ("runs retry 3f9a01", [OPERATOR, SUCCESSFUL_INVOCATION], Exit.FAILED, "a successful invocation"),
    ("runs retry 3f9a01 --from pay", [OPERATOR, run("failed", steps=[])], Exit.FAILED, "has no step 'pay'"),
    ("approve abcdef", [OPERATOR], Exit.UNREACHABLE, "lacks the approve permission"),
    ("approve abcdef", [identity("approve", name="bob"), PLANS], Exit.UNREACHABLE, "cannot also approve"),
    ("approve abc", [APPROVER, PLANS], Exit.UNKNOWN, "no pending plan"),
    ("reject 999999", [APPROVER, PLANS], Exit.UNKNOWN, "no pending plan"),
)
def test_reports_error_of_real_command(line, responses, status, expected, cli, server):
    assert cli(f"{line} --dry-run", *responses) == (status, "", containing(expected))
    assert {request.method for request in server.seen} == {"GET"}


@cases("send order.paid {}", "invoke hello {}", "invoke hello --async", "invoke hello --job")
def test_events_carry_the_dryrun_extension(line, cli, server):
    result = cli(f"{line} --dry-run", json_response(status="planned", message="it would run"))
    assert result == (0, "it would run\n", containing("nothing was changed"))
    assert [request.json()["dryrun"] for request in server.seen] == [True]


def test_send_prints_plan(cli):
    summary = [{"about": "code", "text": "1 file", "attention": False}]
    plan = json_response(status="planned", plan_id=PLAN_ID, summary=summary, gates=["cost"])
    result = cli("send io.knative.lambda.command.build.start --subject hello --dry-run", plan)
    assert result == (0, "code  1 file\n", containing("requires approval (cost)"))


def test_drift_is_read_without_new_check(cli, server):
    assert cli("diff hello --drift --dry-run", json_response(drift=None)) == (
        0,
        "",
        containing("the last drift check"),
    )
    assert list(map(str, server.seen)) == ["GET /functions/shop/hello"]


@cases(
    ("init new", "new would be created with …handler.py"),
    ("context set other --server https://other.example", "context other would be created"),
    ("context set dev --token-stdin", "context dev would be updated"),
    ("context use local", "local would become the current context"),
    ("context rm dev", "context dev would be deleted"),
    ("login", "the token would be saved for context dev"),
)
def test_dry_run_writes_no_files(line, expected, cli, home):
    def snapshot():
        return {path: path.is_file() and path.read_bytes() for path in Path(home).rglob("*")}

    cli("context set dev --server https://dev.example")
    before = snapshot()
    result = cli(f"{line} --dry-run", piped=b"hunter2")
    assert result[:2] == (0, containing(expected))
    assert "hunter2" not in result.out + result.err
    assert snapshot() == before
