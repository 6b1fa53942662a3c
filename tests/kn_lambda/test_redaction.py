"""Whitespace around a token is ignored, and no error repeats a token."""

import json
import os

import pytest

from kn_lambda.api.client import Service
from kn_lambda.config.settings import config_file, resolve_settings
from kn_lambda.errors import CommandError, Exit
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, json_response, write_files

TOKEN = "a-token-from-the-stack-0123456789"
CREATED = f"knl_{'0' * 12}_{'7' * 64}"
NO_STAGES = json_response(stages=[])


def write_context(text):
    path = config_file(os.environ)
    write_files(path.parent, {path.name: f"current: eu\ncontexts:\n  eu:\n    token: {text}\n"})


@cases(f"{TOKEN}\n", f" {TOKEN}\r\n", f"\n\t{TOKEN} ", f"\N{BYTE ORDER MARK}{TOKEN}")
def test_whitespace_is_ignored_in_every_source(padded, cli, server, here, monkeypatch):
    write_context(json.dumps(padded))
    cli("stage ls", NO_STAGES)
    cli("login", piped=padded.encode())
    cli("stage ls", NO_STAGES)
    monkeypatch.setenv("KN_LAMBDA_TOKEN", padded)
    cli("stage ls", NO_STAGES)
    assert [request.headers["Authorization"] for request in server.seen] == [f"Bearer {TOKEN}"] * 3
    assert resolve_settings({"token": padded}, {}, here).token == TOKEN  # As the Pulumi provider passes it.


@cases(f"{TOKEN}\nsecond-line", f"{TOKEN}…")
def test_malformed_token_is_rejected_without_its_value(token, server, here):
    settings = resolve_settings({"token": token}, os.environ, here)
    with pytest.raises(CommandError, match="the token contains a line break") as error:
        Service(settings)
    assert TOKEN not in f"{error.value!r} {settings!r}"


@cases(
    (400, f"bad header: Bearer {TOKEN}"),
    (400, json.dumps({"error": f"bad header: Bearer {TOKEN}"})),
    *((status, "x" * 280 + TOKEN) for status in (200, 400)),
)
def test_echoed_token_is_masked(status, body, cli, server):
    write_context(TOKEN)
    server.handler = lambda request: (status, {}, body.encode())
    err = cli("stage ls").err
    assert ("[token]" in err, TOKEN[:12] in err) == (True, False)


@cases(("", Exit.DEFECT), ("--quiet", Exit.DEFECT), ("--verbose", Exit.FAILED))
def test_unexpected_error_is_masked(flag, status, cli, monkeypatch):
    def fail(service, *arguments, **options):
        raise ValueError(f"bad header {service.settings.token}")

    write_context(TOKEN)
    monkeypatch.setattr(Service, "request", fail)
    assert cli(f"stage ls {flag}")[::2] == (status, containing("ValueError: bad header [token]\n"))


@cases(
    f"ls --token {TOKEN}",
    f"ls --token={TOKEN}",
    f"login {TOKEN}",
    f"ls --server {CREATED}",
    f"ls --stage {CREATED}",
    CREATED,
)
def test_misplaced_token_is_not_repeated(line, cli):
    status, _, err = cli(line)
    assert (status, TOKEN in err, "7777" in err) == (Exit.USAGE_ERROR, False, False)


def test_syntax_error_in_the_configuration_does_not_quote_the_token(cli):
    write_context(f"{TOKEN}: x")
    err = cli("ls").err
    assert ("invalid YAML in line 4" in err, "0123456789" in err) == (True, False)
