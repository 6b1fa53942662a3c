"""Dead letters: which are listed, sent again and deleted, and what is asked before."""

import io
import json

import pytest

from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer as answered


@pytest.fixture
def asked(monkeypatch):
    """Answer requests by their paths; return those that change something."""
    changing = []
    described = {"type": "t", "subject": "s", "cause": "timeout", "replays": 0, "kept_at": None}
    letters = {"letters": [{"id": "abc1", **described}, {"id": "abc2", **described}], "total": 2}

    class Answered:
        def __init__(self, body):
            self.json = lambda: body

    def ask(self, method, path, body=None, **settings):
        from kn_lambda.response_errors import Answer, refusal

        if path == "/api/dlq/letters":
            return Answered(letters)
        if method == "GET":
            raise refusal(Answer(404, {}, json.dumps({"error": "there is none"}).encode()), path)
        changing.append((path, json.loads(body)))
        replayed = {"replayed": 2, "failures": [], "stopped": None}
        return Answered({"purged": 1, "status": "done", "message": "done", **replayed})

    monkeypatch.setattr("kn_lambda.client.Service.ask", ask)
    monkeypatch.setenv("KN_LAMBDA_SERVER", "http://127.0.0.1:1")
    return changing


@pytest.mark.parametrize(
    ("words", "status", "hint"),
    [
        ("dead purge nope --yes", Exit.UNKNOWN, "kn-lambda dead ls"),
        ("dead purge abc --yes", Exit.MISUSED, "kn-lambda dead ls"),
        ("dead purge abc1 --cause timeout --yes", Exit.MISUSED, "not both"),
        ("dead purge", Exit.MISUSED, "delete 2 dead letters: there is no terminal"),
        ("dead replay --plan", Exit.DONE, "2 of 2 would be sent again"),
        ("dead purge --plan", Exit.DONE, "2 of 2 would be deleted"),
    ],
)
def test_unclear_commands_and_plans_change_nothing(asked, capsys, words, status, hint):
    assert main(words.split()) == status
    assert hint in capsys.readouterr().err
    assert not asked


@pytest.mark.parametrize(
    ("words", "path", "body"),
    [
        ("dead replay abc1", "letters/abc1/replay", {}),
        ("dead replay", "replay", {"count": 2}),
        ("dead replay --yes", "replay", {"count": 2}),
        ("dead replay --yes --cause timeout", "replay", {"filter": "cause=timeout", "count": 2}),
        ("dead purge --yes", "purge", {"count": 2, "confirm": True}),
    ],
)
def test_the_letters_that_are_meant_are_taken(asked, words, path, body):
    assert main(words.split()) == Exit.DONE
    [(where, sent)] = asked
    assert (where, {**sent, **body}) == (f"/api/dlq/{path}", sent)


@pytest.mark.parametrize(("answer", "status"), [("", Exit.MISUSED), ("n", Exit.MISUSED), ("y", Exit.DONE)])
def test_a_terminal_is_asked_before_many_letters_are_sent_again(asked, capsys, monkeypatch, answer, status):
    for module in ("prompts", "commands.dead"):
        monkeypatch.setattr(f"kn_lambda.{module}.can_ask", lambda given, output: True)
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{answer}\n"))

    assert main(["dead", "replay", "--cause", "timeout"]) == status

    assert "send 2 dead letters of cause timeout again? [y/N]" in capsys.readouterr().err
    assert len(asked) == (status == Exit.DONE)


LETTER = {
    "id": "abc1",
    "type": "network.notifi.lambda.parser.start",
    "subject": "prices",
    "cause": "runtime_error",
    "replays": 0,
    "kept_at": "2026-01-01T00:00:00+00:00",
    "error_data": '{"error": {"message": "no vat"}}',
    "data": '{"order": 17}',
}
CALL = {"function": "shop/prices", "type": "order.paid", "subject": "order 17", "run_id": "1" * 16}
RUN = {"id": "1" * 16, "error": {"message": "no vat"}}
LISTED = answered(letters=[{**LETTER, "call": CALL}], total=1)


@pytest.mark.parametrize(
    ("words", "last", "told", "is_led"),
    [
        (
            "ls",
            answered(runs=[RUN]),
            "shop/prices order 17 11111111 2026-01-01T00:00:00+00:00 0 runtime_error no vat",
            True,
        ),
        ("ls", answered(runs=[]), "0 runtime_error the function's code failed", False),
        ("show abc", answered(**RUN), 'answer no vat data {"order": 17} run 11111111', True),
        ("show abc", answered(404), "function shop/prices call order.paid, order 17 given up", False),
    ],
)
def test_people_get_words_and_the_run_and_programs_the_letter(server, capsys, words, last, told, is_led):
    whole = [] if words == "ls" else [answered(**LETTER, call=CALL)]
    server.answers = [LISTED, *whole, last] * 2
    typed = ["dead", *words.split(), "--server", server.url]

    assert main(typed) == Exit.DONE
    out, err = capsys.readouterr()
    assert (told in " ".join(out.split()), "runs show 11111111" in err) == (True, is_led)
    assert main([*typed, "-o", "json"]) == Exit.DONE
    assert json.loads(capsys.readouterr().out) == (LETTER if whole else [LETTER])
