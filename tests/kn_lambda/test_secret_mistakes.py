"""Ordinary mistakes with secrets and variables get a warning, and no message repeats a value."""

import sys

import pytest

from kn_lambda.api import targets
from kn_lambda.errors import Exit
from kn_lambda.terminal import secret_input
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, json_response, page, write_files

LOOK_UP = targets._look_up
DEPLOY = "deploy api --image f:1 --no-wait"
SECRET = "function-shop-api"


class Platform:
    """Has the function api, which uses two secrets, in production and in two stages."""

    def __init__(self):
        self.shared_keys, self.env = [], {"MODE": "fast"}

    def respond(self, request):
        path = request.target.partition("?")[0]
        keys = [key for key in ("DB_PASS", "FROM_FLAG") if key not in self.env]
        if request.method == "POST":
            return json_response(status="applied", message="done", id=None, keys=[], gates=[], restarts=[])
        if path.endswith("/secrets"):
            return json_response(keys=self.shared_keys if path.startswith("/tenants") else ["DB_PASS"])
        if path == "/functions":
            references = [f"{SECRET}/{key}" for key in keys]
            api = {"third_party_id": "shop", "parser_id": "api", "phase": "ready", "secrets": references}
            return page("functions", [api])
        if path == "/functions/shop/api":
            secrets = [{"name": key, "secret": SECRET, "key": key} for key in keys]
            old = {"revision": 1, "configuration": {"env": {"DB_PASS": "plain"}}}
            return json_response(configuration={"env": self.env, "secrets": secrets}, revisions=[old])
        if path == "/stages":
            ids = {"production": "shop", "staging": "shop..staging", "eu-1": "shop..eu-1"}
            common = {"tenant": "shop", "functions": ["api"]}
            return json_response(
                stages=[common | {"stage": name, "third_party_id": ids[name]} for name in ids]
            )
        return json_response(404)


@pytest.fixture(autouse=True)
def platform(server, monkeypatch):
    monkeypatch.setattr(targets, "_look_up", LOOK_UP)
    write_files("api", {"function.yaml": "spec: {secrets: [DB_PASS], env: {MODE: fast}}"})
    server.handler = (platform := Platform()).respond
    return platform


@cases(
    ("echo done\nkn-lambda invoke api\n", "has a shell command"),
    (".venv/bin/kn-lambda secret set api DB_PASS", "has a shell command"),
    ("api\nshop/api\n", "consists of function names"),
    *((f"{option} newpass123", "starts with an option of `echo`") for option in ("-e", "-n")),
    ("cat: nofile: No such file or directory", "looks like an error message"),
    ("bash: line 1: vault: command not found", "looks like an error message"),
    ("Error: item not found", "looks like an error message"),
    *((value, "") for value in ("-eXample", "echo", "api-key", "[a]\ngit = b\n", "correct horse battery")),
)
def test_recognizably_wrong_value_is_stored_with_a_warning(value, warning, cli):
    status, _, err = cli("secret set api DB_PASS --quiet", piped=value.encode())
    assert (status, err) == (Exit.DONE, containing(warning))


@cases((0, []), (2, [containing("the rest of a partly read file")]))
def test_partly_read_file_gets_a_warning(offset, expected, monkeypatch):
    warnings = []
    with (write_files(".", {"input": "#\nKEY=value\n"}) / "input").open() as file:
        file.seek(offset)
        monkeypatch.setattr(sys, "stdin", file)
        secret_input.check_standard_input(warnings.append)
        assert secret_input.read_env_file("-", warnings.append) == {"KEY": "value"}
    assert warnings == expected * 2


@cases(
    ("staging.env", "", "`staging` in its name, but this command acts on production"),
    (".env.local", "", "`local` in its name"),
    ("eu-1.env", "", "`eu-1` in its name"),
    ("staging/.env", "", "`staging` in its name"),
    ("production.env", "--stage staging", "`production` in its name, but this command acts on staging"),
    *(
        (name, "", "")
        for name in (".env", "prod.env", ".env.production.local", "latest.env", "load-test/.env")
    ),
    ("staging.env", "--stage eu-1", ""),
)
def test_import_compares_the_file_name_with_the_stage(name, flags, warning, cli):
    write_files(".", {name: "NEW=value"})
    line = f"secret import api {name} {flags} --quiet"
    assert cli(line)[::2] == (Exit.USAGE_ERROR if warning else Exit.DONE, containing(warning))
    assert cli(line, typed="y").status == cli(f"{line} --confirm-target").status == Exit.DONE


@cases(
    ("secret import api -", "KN_LAMBDA_STAGE is set by the platform"),
    ("secret set api KN_LAMBDA_TOKEN", "KN_LAMBDA_TOKEN has the prefix of the CLI's own settings"),
    ("secret set api PORT", "PORT is reserved"),
    (f"{DEPLOY} --secret KN_LAMBDA_STAGE", "KN_LAMBDA_STAGE is set by the platform"),
    (f"{DEPLOY} --env KN_LAMBDA_STAGE=staging", "KN_LAMBDA_STAGE is set by the platform"),
    (f"{DEPLOY} --env DB_PASS=hunter2", "--env replaces the secret DB_PASS…deploy with --unset DB_PASS\n"),
    (f"{DEPLOY} --env FROM_FLAG=hunter2", "--env replaces the secret FROM_FLAG…with --secret FROM_FLAG\n"),
    (f"{DEPLOY} --unset DB_PASS", "DB_PASS stays set, because function.yaml has it"),
    (f"{DEPLOY} --unset MODE", "MODE stays set"),
    (f"{DEPLOY} --env MODE=slow --unset FROM_FLAG", ""),
    (f"{DEPLOY} --stage staging --stage staging", ""),
)
def test_doubtful_command_continues_with_a_warning(line, warning, cli):
    status, _, err = cli(f"{line} --quiet", piped=b"KN_LAMBDA_STAGE=staging")
    assert (status, err, "hunter2" in err) == (Exit.DONE, containing(warning), False)


def test_unset_of_an_override_gets_no_warning(cli, platform):
    platform.env = {"DB_PASS": "plain", "MODE": "slow"}
    assert cli(f"{DEPLOY} --unset DB_PASS --unset MODE --quiet")[::2] == (Exit.DONE, "")


def test_rollback_asks_before_it_replaces_a_secret(cli, server):
    status, _, err = cli("rollback api 1", typed="n")
    assert (status, err) == (Exit.USAGE_ERROR, containing("replaces the secret DB_PASS…roll back shop/api?"))
    assert server.asked("POST") == []


@cases("KN_STAGE", "KNLAMBDA_STAGE", "kn_lambda_stage", "KN_ENV")
def test_variable_with_a_misspelled_prefix_is_an_error(name, cli, monkeypatch):
    monkeypatch.setenv(name, "staging")
    assert cli(DEPLOY)[::2] == (Exit.USAGE_ERROR, containing(f"{name}; did you mean KN_LAMBDA_STAGE?"))


@cases(
    ("secret set api DB_PASS hunter2", "pass only the key"),
    ("secret set api DB_PASS --value hunter2", "--value; pass only the key"),
    ("secret set DB_PASS hunter2", "DB_PASS is a key in function.yaml; pass only the key"),
    ("secret set UNLISTED hunter2", "UNLISTED is taken as a function, but looks like a key"),
    ("secret set api hunter2!", "invalid environment variable name"),
    ("deploy --secret DB_PASS=hunter2", "error: invalid --secret: expected KEY"),
    ("deploy --secret DB_PASS=hunter2/A+b=", "error: invalid --secret: expected KEY"),
)
def test_value_in_the_arguments_is_neither_printed_nor_stored(line, message, cli, server, monkeypatch):
    monkeypatch.chdir("api")
    for typed in (None, "n"):
        status, out, err = cli(line, typed=typed)
        assert (status, err, "hunter2" in out + err) == (Exit.USAGE_ERROR, containing(message), False)
    assert server.asked("POST") == []


@cases(("api DB_PAS", False), ("apii NEW", False), ("api NEW --stage prod", False), ("api NEW", True))
def test_next_step_does_not_build_on_a_typo(arguments, has_next_step, cli):
    err = cli(f"secret set {arguments}", piped=b"value").err
    assert ("next:" in err, "did you mean" in err) == (has_next_step, not has_next_step)


@cases(([], False), (["DB_PASS"], True))
def test_rm_suggests_the_shared_value_only_if_it_exists(keys, is_suggested, cli, platform):
    platform.shared_keys = keys
    status, _, err = cli("secret rm api DB_PASS")
    assert (status, "switch to the shared value" in err) == (Exit.USAGE_ERROR, is_suggested)
