"""The console's page is named where the service has one."""

import pytest

from kn_lambda.errors import Exit
from kn_lambda.main import main


@pytest.mark.parametrize(
    ("answer", "status", "told"),
    [(401, Exit.DONE, "/console/functions/demo/hello\n"), (404, Exit.UNKNOWN, "CONSOLE is off")],
)
def test_the_console_is_named_where_there_is_one(server, capsys, monkeypatch, answer, status, told):
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "secret")
    server.answers.append((answer, {}, b"<!doctype html>"))

    assert main(["console", "demo/hello", "--server", server.url]) == status

    said = "".join(capsys.readouterr())
    assert (told in said, "ticket" in said) == (True, False), "a script's log gets no link that signs in"
