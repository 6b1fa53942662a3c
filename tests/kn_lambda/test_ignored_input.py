"""Empty, misspelled and contradictory flags and variables never select a target silently."""

from kn_lambda.errors import Exit
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, handlers, json_response, page, write_files

DONE = json_response(status="done", message="done")
DEPLOY = "deploy --image f:1 --no-wait"


@cases("", " ", "Staging", "staging\n")
def test_invalid_stage_variable_is_an_error_where_it_would_apply(value, cli, server, monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_STAGE", value)
    for line in (DEPLOY, "secret set hello KEY", "dlq purge --yes", "ls"):
        assert cli(line)[::2] == (Exit.USAGE_ERROR, containing(f"invalid stage {value!r} in KN_LAMBDA_STAGE"))
    assert server.seen == []
    assert cli(f"{DEPLOY} --stage qa", DONE).status == Exit.DONE
    assert cli("stage ls", json_response(stages=[])).status == Exit.DONE


@cases(
    ({"TENANT": ""}, "--tenant shop", ""),
    (
        {"THIRD_PARTY": "shop", "CLI_SOURCE": "x", "SERVICE_HOST": "h", "TOKEN": "t", "TOKEN_EU": "u"},
        "--reason ''",
        "",
    ),
    *(({}, f"{flag} ''", f"{flag} is empty") for flag in ("--plan-id", "--canary")),
    ({}, "--force ''", "an argument is empty"),
)
def test_ignored_input_gets_a_warning(variables, flags, warning, cli, server, monkeypatch):
    for name, value in variables.items():
        monkeypatch.setenv(f"KN_LAMBDA_{name}", value)
    status, _, err = cli(f"{DEPLOY} --quiet {flags}", DONE)
    assert (status, err, server.seen[0].json()["subject"]) == (Exit.DONE, containing(warning), "shop/hello")


@cases(
    *(({name: " "}, DEPLOY, f"KN_LAMBDA_{name} is empty") for name in ("SERVER", "TOKEN", "TENANT")),
    ({"CONTEXT": ""}, DEPLOY, "KN_LAMBDA_CONTEXT is empty"),
    *(({}, f"{DEPLOY} {flag} ''", f"{flag} is empty") for flag in ("--context", "--server", "--name")),
    *(({}, f"{line} --tenant=", "--tenant is empty") for line in ("token create ci", "token ls", "tenants")),
    ({}, "token create ci --stage ''", "--stage is empty"),
    ({}, f"{DEPLOY} --context local", "KN_LAMBDA_SERVER contradicts the context local"),
    ({}, f"{DEPLOY} --stage qa --stage=production", "--stage is repeated, with qa and production"),
    ({}, f"{DEPLOY} -ceu --context local", "--context is repeated"),
    ({}, "secret set shop/hello KEY --tenant acme", "shop/hello has the tenant shop, but --tenant is acme"),
    ({}, "token create ci --tenant a..qa --stage pr-1", "has the stage qa, but --stage is pr-1"),
    ({}, "token create ci --all-tenants --tenant acme", "--all-tenants contradicts --tenant"),
    ({}, "dlq purge --all-tenants --stage production", "--all-tenants contradicts --stage"),
    ({}, "dlq replay abc --all-tenants", "--all-tenants contradicts the name or ID"),
    ({}, "upgrade a --rebuild --all-tenants", "--all-tenants contradicts the name or ID"),
)
def test_unclear_target_is_an_error(variables, line, message, cli, server, monkeypatch):
    for name, value in variables.items():
        monkeypatch.setenv(f"KN_LAMBDA_{name}", value)
    assert (*cli(line)[::2], server.seen) == (Exit.USAGE_ERROR, containing(message), [])


@cases("dlq purge --yes", "dlq replay --yes", "upgrade --rebuild --yes", "token create ci")
def test_command_needs_a_tenant_or_all_tenants(line, cli, server, monkeypatch):
    monkeypatch.delenv("KN_LAMBDA_TENANT")
    server.handler = lambda request: json_response(tenant=None)
    status, _, err = cli(line)
    assert (status, err, server.asked("POST")) == (Exit.USAGE_ERROR, containing("or --all-tenants"), [])


@cases(
    ({"THIRD_PARTY": "acme"}, "TENANT"),
    ({"THIRD_PARTY": "acme", "TENANT": ""}, "TENANT"),
    ({"TENNANT": "acme", "TENANT": ""}, "TENANT"),
    ({"STAGES": "qa"}, "STAGE"),
    ({"ENV": "qa"}, "STAGE"),
)
def test_misnamed_variable_is_an_error(variables, meant, cli, server, monkeypatch):
    for name, value in variables.items():
        monkeypatch.setenv(f"KN_LAMBDA_{name}", value)
    message = f"unknown variable KN_LAMBDA_{next(iter(variables))}; did you mean KN_LAMBDA_{meant}?"
    for line in (DEPLOY, f"{DEPLOY} --tenant shop", "delete hello --yes", "dlq purge --yes", "dev"):
        assert cli(line)[::2] == (Exit.USAGE_ERROR, containing(message))
    assert server.seen == []


@cases(
    *(
        "get f",
        "dead ls",
        "trial f",
        "deploy --plan",
        "deploy --plan x",
        "deploy --try",
        "ls --third-party a",
    ),
    *("promote f --trial 1", "token create ci --rights deploy", "init f --template clock"),
    *("ls --tenant ''", "stage delete qa --tenant ''", "secret ls --shared --tenant ''"),
)
def test_unknown_name_or_empty_tenant_sends_nothing(line, cli, server):
    assert (cli(line).status, server.seen) == (Exit.USAGE_ERROR, [])


def test_tenant_variable_overrides_the_context(cli, server, monkeypatch):
    cli(f"context set eu --server {server.url} --tenant other")
    monkeypatch.setenv("KN_LAMBDA_TENANT", "acme")
    assert cli(DEPLOY, DONE).err == "target: tenant acme, stage production\n"
    assert "KN_LAMBDA_TENANT contradicts the context eu" in cli(f"{DEPLOY} -c eu").err


@cases(
    ("history hello", "/functions/acme/hello"),
    ("history", "/functions/acme/hello"),
    ("history acme..qa/hello", "/functions/acme..qa/hello"),
    ("delete hello --stage qa", "/functions/acme..qa/hello"),
    ("runs ls", "/runs?third_party_id=acme&parser_id=hello&limit=20"),
    ("build ls", "/builds?third_party_id=acme&limit=20"),
)
def test_tenant_flag_overrides_the_variable_and_function_yaml(line, target, cli, server):
    write_files(".", handlers("parser.py"), {"function.yaml": "metadata: {name: hello, namespace: shop}"})
    cli(f"{line} --tenant acme", json_response(404))
    assert server.seen[0].target == target


@cases(("", "shop"), ("--tenant acme", "acme"))
def test_tenant_in_function_yaml_applies_without_a_name(flag, tenant, cli, server, monkeypatch):
    write_files("hello", handlers("parser.py"), {"function.yaml": "metadata: {namespace: shop}"})
    cli(f"deploy hello {flag}", json_response(403))
    monkeypatch.chdir("hello")
    cli(f"history {flag}", json_response(404))

    targets = [request.target for request in server.seen if request.target.startswith("/functions/")]
    assert len(targets) == 2
    assert all(target.startswith(f"/functions/{tenant}/hello") for target in targets)


def test_tenant_flag_restricts_pending_plans(cli):
    details = {"parser_id": "f", "gates": [], "parked_at": None, "type": "t"}
    plans = [details | {"plan_id": tenant, "third_party_id": tenant} for tenant in ("shop", "acme..qa")]
    assert cli("approve --tenant acme -o name", page("plans", plans)).out == "acme..qa\n"


@cases(
    ("dlq purge --yes --event ''", "--event is empty; check for an unset shell variable\n"),
    ("dlq purge --yes --cause ''", "--cause is empty; check for an unset shell variable\n"),
    ("dlq purge --yes --tenant ''", "--tenant is empty; check for an unset shell variable\n"),
    (
        "delete a shop/b --tenant acme",
        "shop/b has the tenant shop, but --tenant is acme; remove one of them\n",
    ),
    ("rollback shop..pr-7/api --stage production", "names the stage pr-7, but --stage is production"),
    ("deploy --prod", "--prod; did you mean --stage production?\n"),
    ("deploy --staging", "--staging; did you mean --stage"),
    ("deploy --schedule", "unrecognized arguments: --schedule\n"),
)
def test_doubtful_flag_is_rejected(line, message, cli, server):
    assert (*cli(line)[::2], server.seen) == (Exit.USAGE_ERROR, containing(message), [])
