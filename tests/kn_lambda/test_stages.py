"""`--stage`, `--ttl` and the `stage` commands."""

import json

from kn_lambda.api.connection import connect_service
from kn_lambda.commands.deploy import build_event_data
from kn_lambda.config.settings import resolve_settings
from kn_lambda.errors import Exit
from kn_lambda.project.function_names import qualify_name
from kn_lambda.terminal.flags import build_parser
from kn_lambda.terminal.output import Output
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, json_response, page, raises_command_error, write_files

PREVIEW = {"tenant": "shop", "stage": "pr-1", "functions": ["hello"], "remaining": []}
NOT_FOUND = json_response(404, error="stage 'shop..pr-1' not found")


def function(tenant_id):
    unknown = dict.fromkeys(("revision", "build_status", "desired_at"))
    return {"third_party_id": tenant_id, "parser_id": "hello", "phase": "ready", **unknown} | {
        "status": {"conditions": []}
    }


def test_flag_overrides_variable_which_overrides_context(cli, home, monkeypatch):
    cli("context set cluster --server https://lambda.example.com --tenant shop --stage staging")

    def select(flag=None, **variables):
        return qualify_name(
            "hello", resolve_settings({"stage": flag}, {"HOME": str(home), **variables}, home)
        )

    assert select() == "shop..staging/hello"
    assert select(KN_LAMBDA_STAGE="qa") == "shop..qa/hello"
    assert select("pr-1", KN_LAMBDA_STAGE="qa") == "shop..pr-1/hello"
    assert select("production", KN_LAMBDA_STAGE="qa") == "shop/hello"
    cli("context set cluster --stage production")
    assert select() == "shop/hello"


@cases(
    ("deploy hello --tenant acme", "acme/hello"),
    ("plan hello --tenant acme --stage qa", "acme..qa/hello"),
    ("deploy hello --tenant acme --name acme/other", "acme/other"),
)
def test_tenant_flag_overrides_function_yaml(line, name, here, cli):
    write_files(here, {"hello/function.yaml": "metadata: {name: hello, namespace: shop}"})
    command, *words = line.split()
    args = build_parser(command).parse_args(words)
    with connect_service(args) as service:
        assert build_event_data(args, service, Output())[0] == name


@cases(
    ("deploy --name shop/hello --tenant acme", "has the tenant shop, but --tenant is acme"),
    ("invoke shop/hello --tenant acme", "has the tenant shop, but --tenant is acme"),
)
def test_explains_misplaced_tenant_flag(line, message, cli):
    assert cli(line) == (Exit.USAGE_ERROR, "", containing(message))


def test_full_name_keeps_its_stage_unless_the_flag_contradicts_it(home):
    variables = {"HOME": str(home), "KN_LAMBDA_SERVER": "http://127.0.0.1:1", "KN_LAMBDA_STAGE": "qa"}
    settings = resolve_settings({"stage": None}, variables, home)

    assert qualify_name("acme/hello", settings) == "acme..qa/hello"
    assert qualify_name("acme..pr-1/hello", settings) == "acme..pr-1/hello"
    with raises_command_error("acme..pr-1 names the stage pr-1, but --stage is qa"):
        qualify_name("acme..pr-1/hello", resolve_settings({"stage": "qa"}, variables, home))


@cases(
    ("deploy --stage ''", "--stage is empty"),
    ("deploy --stage feature/Login", "such as feature-login"),
    (f"deploy --name {'t' * 60}/hello --stage qa", "the tenant and the stage are too long together"),
    ("deploy --ttl 3d", "requires --stage NAME"),
    ("deploy --stage production --ttl 3d", "requires --stage NAME"),
    ("deploy --stage pr-1 --ttl 3", "allowed: 1s to 90d with a unit"),
    ("deploy --stage pr-1 --ttl 91d", "allowed: 1s to 90d with a unit"),
    ("deploy --stage pr-1 --ttl ''", "invalid duration"),
    ("stage delete production", "cannot be deleted as a stage"),
    ("token create ci --stage production", "cannot be restricted to production"),
    ("tenants --stage qa", "unrecognized arguments"),
)
def test_mistakes_are_rejected_before_any_request(line, message, cli, server, here):
    write_files(here, {"parser.py": "def handler(event): pass"})

    assert (*cli(line)[::2], server.seen) == (Exit.USAGE_ERROR, containing(message), [])


def test_list_shows_one_stage_and_names_the_others(cli):
    functions = page("functions", list(map(function, ("shop", "shop..qa", "acme..qa"))))

    assert cli("ls -o name", functions).out.split() == ["shop/hello"]
    assert cli("ls -o name --stage qa", functions).out.split() == ["shop..qa/hello", "acme..qa/hello"]
    assert "other stages: qa" in cli("ls", functions, json_response(conditions=[])).err


def test_builds_of_other_stages_do_not_use_up_the_limit(cli, server):
    def builds(tenant_id):
        unknown = dict.fromkeys(("duration", "requested_at", "message"))
        return json_response(builds=[function(tenant_id) | {"build_id": tenant_id, "status": "", **unknown}])

    assert cli("build ls --limit 1 -o name", builds("shop..qa"), builds("shop")).out == "shop\n"
    assert ["stage=production" in str(request) for request in server.seen] == [False, True]


def test_events_and_dead_letters_use_the_stage(cli, server):
    cli("send order.paid {} --stage qa", json_response(status="published", message="sent"))
    cli("dlq ls --stage qa", json_response(letters=[], total=0))
    cli("dlq ls", json_response(letters=[], total=0))

    sent, selected, unselected = server.seen
    assert sent.json()["thirdpartyid"] == "shop..qa"
    assert ("tenant%3Dshop..qa" in selected.target, "filter" in unselected.target) == (True, False)


def test_delete_names_the_functions_before_it_asks(cli, server):
    declined = cli("stage delete pr-1", json_response(**PREVIEW), typed="n")
    assert "delete stage pr-1 of tenant shop with its secrets and its functions (hello)?" in declined.err
    assert [request.target for request in server.seen] == ["/stages/shop..pr-1?dry_run=true"]

    deleted = cli("stage delete pr-1 -y -o json", json_response(**PREVIEW), json_response(**PREVIEW))
    assert (deleted.status, json.loads(deleted.out)) == (Exit.DONE, PREVIEW)


def test_delete_reports_a_missing_stage_and_a_pending_approval(cli):
    pending = json_response(202, **PREVIEW | {"remaining": ["hello"]})

    assert cli("stage delete pr-1 -y", NOT_FOUND).status == Exit.UNKNOWN
    assert cli("stage delete pr-1 -y --ignore-not-found", NOT_FOUND).status == Exit.DONE
    assert cli("stage delete pr-1 -y", json_response(**PREVIEW), pending).status == Exit.WAITS


def test_correlated_logs_cover_all_stages_unless_one_is_specified(cli, server):
    lines = [
        {**function(tenant_id), "time": "2026-01-01T00:00:00Z", "pod": "p", "revision": 1, "text": "paid"}
        for tenant_id in ("shop", "shop..qa")
    ]
    found = json_response(lines=lines, complete=True)

    assert cli("logs --correlation order-1", found).out.count("paid") == 2
    cli("logs --correlation order-1 --stage qa", found)
    assert [request.target.partition("order-1")[2] for request in server.seen] == ["", "&stage=qa"]
