"""A command names the tenant and the stage that it changes, and questions a doubtful one."""

import json
from urllib.parse import parse_qs, urlsplit

import pytest

from components.naming import stages
from kn_lambda.api import targets
from kn_lambda.errors import Exit
from kn_lambda.similar_names import find_similar, resembles_production
from kn_lambda.terminal.flags import FLAGS, list_options
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, handlers, json_response, write_files

LOOK_UP = targets._look_up
IN_QA = {"third_party_id": "acme..qa", "parser_id": "hello"}
LETTER = {"id": "abc1", "type": "t", "subject": "", "call": {"function": "acme..qa/hello"}}
DEPLOY = "deploy --image f:1 --no-wait"
ALL_SCOPES = "all tenants and stages that the token can access"


class Platform:
    """Lists stages, finds every ID in acme's stage qa, and accepts every change."""

    def __init__(self):
        self.functions = {"shop": ["hello"], "shop..staging": ["hello"], "shop..pr-12": ["hello"]}
        self.changes = []
        self.stages_response = None

    def respond(self, request):
        url = urlsplit(request.target)
        query = {name: values[0] for name, values in parse_qs(url.query).items()}
        if request.method != "GET":
            self.changes.append(request)
            return json_response(status="done", message="done", run_id="f00", purged=1)
        if url.path == "/stages":
            return self.stages_response or json_response(stages=self.list_stages(query))
        if url.path == "/api/dlq/letters":
            return json_response(letters=[LETTER], total=1 if "filter" in query else 1500)
        return json_response(**IN_QA, keys=[], runs=[], functions=[], plans=[IN_QA | {"plan_id": "plan-1"}])

    def list_stages(self, query):
        return [
            {
                "third_party_id": tenant_id,
                "tenant": stages.owner_of(tenant_id),
                "stage": stages.stage_of(tenant_id) or "production",
                "functions": functions,
            }
            for tenant_id, functions in self.functions.items()
            if stages.includes(query.get("third_party_id", ""), tenant_id)
        ]


@pytest.fixture(autouse=True)
def platform(server, monkeypatch):
    monkeypatch.setattr(targets, "_look_up", LOOK_UP)
    server.handler = (platform := Platform()).respond
    return platform


CHANGES = {
    "deploy": "--image f:1",
    **dict.fromkeys(("invoke", "rollback", "restart", "promote", "runs move", "delete"), "hello"),
    **dict.fromkeys(("build cancel", "build retry"), "build-1"),
    **dict.fromkeys(("approve", "reject"), "plan-1"),
    **dict.fromkeys(("runs cancel", "runs retry"), "f00"),
    **dict.fromkeys(("dlq replay", "dlq purge", "env test"), ""),
    **dict.fromkeys(("secret set", "secret rm"), "hello KEY"),
    "secret import": "hello values.env",
    "runs callback": "f00 true",
    "diff": "hello --drift",
    "send": "order.paid {}",
    "stage delete": "qa",
    "backlog purge": "hello",
    "pause": "hello",
    "resume": "hello",
    "upgrade": "hello --rebuild",
}
WITHOUT_TARGET = ("init", "context", "login", "token", "tenant ", "env restore")
"""They change local files or the whole environment, or their result names the scope."""


@cases(*(name for name in FLAGS if "plan" in list_options(name) and not name.startswith(WITHOUT_TARGET)))
def test_every_changing_command_names_its_target_once(command, cli, monkeypatch):
    write_files(".", {"values.env": "KEY=value"})
    monkeypatch.setenv("KN_LAMBDA_TENANT", "acme")
    monkeypatch.setenv("KN_LAMBDA_STAGE", "qa")
    _, out, err = cli(f"{command} {CHANGES[command]}", piped=b"value")
    assert (err.count("target: tenant acme, stage qa\n"), err.count("target:"), "target:" in out) == (
        1,
        1,
        False,
    )


@cases("ls", "describe hello", "diff hello", "secret ls hello", "approve", f"{DEPLOY} --quiet")
def test_reading_and_quiet_commands_name_no_target(line, cli):
    assert "target:" not in cli(line).err


def test_target_names_the_context_and_leaves_the_result_alone(cli, server, monkeypatch):
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    cli(f"context set eu --server {server.url} --stage staging")
    status, out, err = cli(f"{DEPLOY} -o json --stage production")
    assert (status, json.loads(out)["status"]) == (Exit.DONE, "done")
    assert err == "target: tenant shop, stage production, context eu\n"


def test_several_folders_are_confirmed_once_before_any_upload(cli, platform):
    write_files(".", handlers("a/parser.py b/parser.py"))
    status, _, err = cli("deploy a b --stage prod", typed="n")
    assert (status, err.count("[y/N]"), platform.changes) == (Exit.USAGE_ERROR, 1, [])


@cases(
    ("--stage staging", "", ""),
    ("--stage pr-13", "the new stage pr-13", ""),
    ("--stage prod", "the new stage prod", "is separate from production; did you mean --stage production?"),
    ("--stage stagin", "the new stage stagin", "the stage stagin is new; did you mean --stage staging?"),
    ("--name shop..pr12/hello", "the new stage pr12", "did you mean --stage pr-12?"),
    ("--tenant acme", "the new tenant acme", ""),
    ("--tenant Shop", "the new tenant Shop", "the tenant Shop is new; did you mean shop?"),
    ("--tenant shpo --stage qa", "the new tenant shpo and the new stage qa", "did you mean shop?"),
)
def test_script_creates_a_new_target_unless_it_looks_like_a_mistake(flags, created, doubt, cli, platform):
    status, _, err = cli(f"{DEPLOY} {flags} --yes")
    assert (status, len(platform.changes)) == ((Exit.USAGE_ERROR, 0) if doubt else (Exit.DONE, 1))
    assert (f"this command creates {created}\n" in err, "creates" in err) == (bool(created),) * 2
    assert err.partition("error: ")[2] == containing(doubt)
    assert cli(f"{DEPLOY} {flags} --confirm-target").status == Exit.DONE


@cases(
    ("--stage prod", "n", True, Exit.USAGE_ERROR),
    ("--stage prod", "y", True, Exit.DONE),
    *(
        (f"--stage prod {flag}", "y", False, Exit.USAGE_ERROR)
        for flag in ("--yes", "--no-input", "--dry-run")
    ),
    ("--stage pr12 --ttl 1d", "n", False, Exit.DONE),
    ("--stage qa", "n", False, Exit.DONE),
)
def test_terminal_asks_about_a_similar_name(flags, typed, asks, status, cli, platform):
    result = cli(f"{DEPLOY} {flags}", typed=typed)
    assert (result.status, "continue with tenant shop, stage prod? [y/N]" in result.err) == (status, asks)
    assert bool(platform.changes) == (status == Exit.DONE)


def test_secret_asks_about_the_stage_before_the_value(cli, platform):
    status, _, err = cli("secret set --shared KEY --stage prod", typed="n")
    assert (status, "value for" in err, platform.changes) == (Exit.USAGE_ERROR, False, [])


def test_existing_stage_needs_no_confirmation(cli, platform):
    platform.functions["shop..prod"] = []
    assert cli(f"{DEPLOY} --stage prod").err == "target: tenant shop, stage prod\n"


def test_token_for_previews_is_not_told_that_its_tenant_is_new(cli, platform):
    platform.functions = {}
    assert "this command creates the new stage pr-1\n" in cli(f"{DEPLOY} --stage pr-1").err


@cases((404, ""), (503, "cannot check the tenant and the stage: busy"))
def test_failed_lookup_does_not_stop_a_deployment(code, warning, cli, platform):
    platform.stages_response = json_response(code, error="busy")
    status, _, err = cli(f"{DEPLOY} --stage qa")
    assert (status, err.partition("stage qa\n")[2]) == (Exit.DONE, containing(warning))


@cases(
    ("runs cancel f00 --stage staging", "the stage staging is selected, but this command acts on qa"),
    ("approve plan-1 --stage production", "the stage production is selected, but this command acts on qa"),
    ("dlq purge abc --stage staging", "the stage staging is selected, but this command acts on qa"),
    ("build cancel build-1 --tenant shop", "--tenant is shop, but this command acts on the tenant acme"),
    (
        """send io.knative.lambda.command.service.delete '{"third_party_id": "shop"}' --stage qa""",
        "the stage qa is selected, but this command acts on production",
    ),
)
def test_target_outside_the_selection_is_an_error(line, message, cli, platform):
    status, _, err = cli(line, typed="y")
    assert (status, err, platform.changes) == (Exit.USAGE_ERROR, containing(f"error: {message}; if"), [])


@cases(
    ("", "tenant=shop", "target: tenant shop, stage production"),
    ("--all-tenants", None, f"target: {ALL_SCOPES}…only 1000 of the 1500 dead letters"),
    ("--stage qa", "tenant=shop..qa", "target: tenant shop, stage qa"),
    ("--tenant acme", "tenant=acme", "target: tenant acme, stage production"),
)
def test_purge_states_its_scope(flags, selection, message, cli, platform):
    assert cli(f"dlq purge --yes {flags}") == (Exit.DONE, "1 deleted\n", containing(message))
    assert platform.changes[0].json().get("filter") == selection


@cases(("", "shop..qa"), ("--tenant acme", "acme..qa"), ("--all-tenants", None))
def test_upgrade_lists_the_functions_of_the_selected_tenant(flags, tenant, cli, server):
    cli(f"upgrade --rebuild --yes --stage qa {flags}")
    assert parse_qs(urlsplit(server.seen[0].target).query).get("third_party_id", [None]) == [tenant]


@cases(
    ("", [], "! 7 events in the dead-letter queue (all tenants and stages)"),
    ("--stage qa", [json_response(total=2)], "! 2 events in the dead-letter queue (tenant shop, stage qa)"),
    ("--stage qa", [json_response(503)], "! 7 events in the dead-letter queue (all tenants and stages)"),
    ("--stage qa", [json_response(total=0)], ""),
)
def test_list_counts_the_dead_letters_that_its_hint_finds(flags, counted, line, cli):
    condition = {"reason": "DeadLetters", "level": "asks", "line": "7 events in the dead-letter queue"}
    status = json_response(conditions=[condition | {"remedies": [{"command": "dlq ls"}]}])
    err = cli(f"ls {flags}", json_response(functions=[], **{"continue": None}), status, *counted).err
    assert (line in err, "dlq ls" in err) == (True, bool(line))


@cases(
    *((name, "staging", True) for name in ("stagin", "stagign", "stage", "stg", "stag-ing")),
    *((name, "staging", False) for name in ("staging", "staging2", "staging-eu", "testing", "qa")),
    ("dev", "development", True),
    ("stagin-eu", "staging-eu", True),
    ("staging-us", "staging-eu", False),
    ("pr-13", "pr-12", False),
    ("pr-1234", "pr-1243", False),
)
def test_similar_names(name, other, is_similar):
    assert bool(find_similar(name, [other])) == is_similar


@cases(
    *((name, True) for name in ("prod", "prd", "produciton", "productions", "live", "main")),
    *((name, False) for name in ("production", "preproduction", "preprod", "preview", "poc", "pr-1")),
)
def test_names_that_resemble_production(name, expected):
    assert resembles_production(name) == expected


def test_production_is_not_a_new_stage(cli, platform):
    del platform.functions["shop"]
    status, _, err = cli(DEPLOY)
    assert (status, "creates" in err) == (Exit.DONE, False)
