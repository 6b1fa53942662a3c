"""Responses that no command can use: why, and with which exit status it ends."""

import pytest

from kn_lambda.errors import CommandError, Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer


@pytest.mark.parametrize(
    ("status", "meaning"),
    [
        (400, Exit.MISUSED),
        (401, Exit.UNREACHED),
        (403, Exit.UNREACHED),
        (404, Exit.UNKNOWN),
        (422, Exit.UNKNOWN),
        (412, Exit.WAITS),
        (429, Exit.UNREACHED),
        (503, Exit.UNREACHED),
    ],
)
def test_a_refusal_says_why_and_which(server, service, status, meaning):
    server.answers = [answer(status, error="no", details=["because", "no"], correlation_id="c-1")]

    with pytest.raises(CommandError) as refused:
        service.get("/functions")

    correlation = "" if status == 404 else "\n  (correlation id c-1)"
    assert (refused.value.status, refused.value.message) == (meaning, f"no\n  because{correlation}")


@pytest.mark.parametrize(
    ("said", "told"),
    [
        ((302, {"location": "https://sign.in/"}, b""), "redirects to https://sign.in/"),
        ((200, {"content-type": "text/html"}, b"<form>"), "answers with a page for browsers"),
        ((401, {}, b""), "does not know this token"),
        ((413, {"content-type": "text/html"}, b"<h1>nginx</h1>"), "too long"),
    ],
)
def test_answers_of_other_servers_are_explained(server, capsys, said, told):
    server.answers = [said]
    assert main(["ls", "--server", server.url]) != Exit.DEFECT
    assert told in capsys.readouterr().err
