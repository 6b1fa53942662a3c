"""Tests how `deploy` resolves the names in `spec.secrets`."""

import pytest

from automation.specs.variables import reference_secret, variables_of
from kn_lambda.errors import Exit
from kn_lambda.project.function_yaml import read_manifest
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, json_response, raises_command_error, write_files

DEPLOY = "deploy f --image registry.example/f:1"
KEYS = {"/functions/shop/f/secrets": ["BOTH"], "/tenants/shop/secrets": ["BOTH", "SHARED", "UNLISTED"]}


@pytest.fixture(autouse=True)
def control_plane(server):
    def handle(request):
        if request.target in KEYS:
            return json_response(keys=KEYS[request.target])
        return json_response(422 if request.method == "POST" else 404, error="the test ends here")

    server.handler = handle


def test_own_value_takes_precedence_over_the_shared_one(cli, server):
    write_files("f", {"function.yaml": "spec: {secrets: [BOTH, SHARED], env: {A: a}}"})
    cli(DEPLOY)
    (data,) = (request.json()["data"] for request in server.asked("POST"))
    for spec in (data["spec"], data["layers"]["file"]):
        assert "secrets" not in spec
        assert variables_of(spec["env"]) == {
            "A": "a",
            "BOTH": reference_secret("function-shop-f", "BOTH"),
            "SHARED": reference_secret("function-shop-shared.secrets", "SHARED"),
        }


@cases(("", "error", False), ("--dry-run", "warning", True), ("--env A=a --env B=b", "", True))
def test_missing_values_are_reported_with_their_commands(flags, level, continues, cli, server):
    write_files("f", {"function.yaml": "spec: {secrets: [A, SHARED, B]}"})
    errors = cli(f"{DEPLOY} {flags}").err
    expected = "shop/f lists A in secrets…secret set --shared A --tenant shop\n…secret set shop/f A\n…lists B"
    assert errors == containing(f"{level}: {expected}") if level else "no value is stored" not in errors
    assert bool(server.asked("POST")) == continues


@cases(
    ("secrets: KEY", "spec.secrets must be a list of names\n  example: secrets: [WEBHOOK_KEY]"),
    ("secrets: [A-B]", "spec.secrets[0]: invalid name 'A-B'"),
    ("secrets: [A, A]", "spec.secrets[1]: A is listed twice"),
    ("secrets: [PORT]", "spec.secrets[0]: PORT is reserved"),
    ("secrets: [A], env: {A: a}", "spec.secrets[0]: A is also defined in env"),
    *((f"secrets: [{item}]", "spec.secrets[0]: list only the name") for item in ("A=hunter2", "A: hunter2")),
)
def test_invalid_list_is_rejected(text, expected, tmp_path):
    with raises_command_error(expected):
        read_manifest(write_files(tmp_path, {"function.yaml": f"spec: {{{text}}}"}))


def test_shared_takes_no_function(cli):
    status, _, errors = cli("secret set f KEY --shared")
    assert (status, errors) == (Exit.USAGE_ERROR, containing("remove either f or --shared"))


def test_stage_uses_its_own_secrets(cli, server, monkeypatch):
    monkeypatch.setitem(KEYS, "/functions/shop..qa/f/secrets", [])
    monkeypatch.setitem(KEYS, "/tenants/shop..qa/secrets", [])
    write_files("f", {"function.yaml": "spec: {secrets: [SHARED]}"})
    status, _, errors = cli(f"{DEPLOY} --stage qa")
    assert (status, errors) == (
        Exit.FAILED,
        containing("secret set --shared SHARED --tenant shop --stage qa\n"),
    )
