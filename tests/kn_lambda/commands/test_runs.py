"""`runs ls` has a line for each run; `runs retry --all` asks first, and tells what came of each call."""

import datetime
import io
import json
import re

import pytest

from kn_lambda.errors import CommandError, Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer as answered


def run(number, state="failed", kind="call"):
    error = {"message": "KeyError: 'vat'", "frames": []}
    known = {"third_party_id": "shop", "parser_id": "prices", "revision": 2, "attempts": 1, "more": 0}
    times = {"ended_at": f"2026-01-01T00:00:0{number}+00:00"}
    return (
        {
            "id": f"{number}" * 16,
            "event": {"subject": f"order {number}" if number > 1 else None},
            "state": state,
            "kind": kind,
            "error": error,
        }
        | known
        | times
    )


@pytest.fixture
def sent(monkeypatch):
    """Answer as a service with three failed calls, newest first, on two pages; return the runs sent again."""
    pages = {"": ([run(5), run(4, "succeeded"), run(3, kind="job")], "2"), "2": ([run(2), run(1)], None)}
    sent = []

    class Answered:
        def __init__(self, body):
            self.json = lambda: body

    def ask(self, method, path, body=None, *, query=None, repeatable=True, **settings):
        if method == "GET":
            assert (path, query["third_party_id"], query["parser_id"]) == ("/runs", "shop", "prices")
            runs, after = pages[query["continue"]]
            return Answered({"runs": runs, "continue": after})
        assert not repeatable
        id = path.split("/")[2]
        sent.append(id[0])
        if id[0] == "2":
            raise CommandError("the event of this call is not kept")
        failed = {"status": "failed", "result": {"error": {"code": "RUNTIME_ERROR", "message": "no vat"}}}
        return Answered({"run_id": id, **(failed if id[0] == "5" else {"status": "succeeded", "result": {}})})

    monkeypatch.setattr("kn_lambda.client.Service.ask", ask)
    monkeypatch.setenv("KN_LAMBDA_SERVER", "http://127.0.0.1:1")
    return sent


def test_runs_are_listed_with_their_last_time_calls_state_and_error(sent, capsys):
    assert main(["runs", "ls", "shop/prices", "--limit", "2"]) == Exit.DONE

    titles, *rows = (line.split(maxsplit=8) for line in capsys.readouterr().out.splitlines())
    assert titles == ["RUN", "FUNCTION", "KIND", "REVISION", "LAST", "CALLS", "STATE", "PLACE", "WHY"]
    last = "2026-01-01T00:00:0{}+00:00"
    assert rows == [
        ["55555555", "shop/prices", "call", "2", last.format(5), "1", "failed", "-", "KeyError: 'vat'"],
        ["44444444", "shop/prices", "call", "2", last.format(4), "1", "succeeded", "-", "KeyError: 'vat'"],
    ]


@pytest.mark.parametrize(("words", "asked"), [("", ["hello"]), ("shop/other", ["other"]), ("-A", [])])
def test_in_a_functions_folder_its_runs_are_listed(server, tmp_path, monkeypatch, capsys, words, asked):
    (tmp_path / "function.yaml").write_text("metadata: {namespace: shop, name: hello}")
    monkeypatch.chdir(tmp_path)
    server.answers = [answered(**{"runs": [], "continue": None})]

    assert main(["runs", "ls", *words.split(), "--server", server.url]) == Exit.DONE

    assert re.findall(r"parser_id=(\w+)", server.seen[0][1]) == asked
    assert "kn-lambda dead ls" in capsys.readouterr().err


def test_a_call_that_is_still_tried_is_listed_with_its_next_try(server, capsys):
    soon = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=5, seconds=30)
    server.answers = [answered(**{"runs": [run(1) | {"next_try_at": soon.isoformat()}], "continue": None})]

    main(["runs", "ls", "--all", "--server", server.url])

    assert "next try in 5 min: KeyError: 'vat'" in capsys.readouterr().out


@pytest.mark.parametrize(("words", "advice"), [("yes", "abc123 true"), ("boss No", "abc123 boss false")])
def test_yes_and_no_are_advised_as_json(capsys, words, advice):
    assert main(["runs", "callback", "abc123", *words.split()]) == Exit.MISUSED
    assert f"kn-lambda runs callback {advice}" in capsys.readouterr().err


ALL = ["runs", "retry", "--all", "shop/prices"]


def test_each_failed_call_is_sent_again_the_oldest_first_and_told(sent, capsys):
    assert main([*ALL, "--yes"]) == Exit.FAILED

    out, err = capsys.readouterr()
    assert sent == ["1", "2", "5"]
    assert out.splitlines() == [
        "11111111  call at 00:00:01: succeeded",
        "22222222  order 2: not sent: the event of this call is not kept",
        "55555555  order 5: failed again: RUNTIME_ERROR: no vat",
    ]
    assert "1 of 3 failed calls of shop/prices done" in err


def test_programs_get_a_line_of_json_for_each(sent, capsys):
    main([*ALL, "--yes", "-o", "json"])

    statuses = [json.loads(line)["status"] for line in capsys.readouterr().out.splitlines()]
    assert statuses == ["succeeded", "refused", "failed"]


@pytest.mark.parametrize(
    ("words", "status", "told"),
    [
        ([*ALL, "--plan"], Exit.DONE, "3 failed calls of shop/prices would be sent again"),
        (ALL, Exit.MISUSED, "send 3 failed calls of shop/prices again: there is no terminal"),
        ([*ALL, "--yes", "abc123"], Exit.MISUSED, "either a run, or --all"),
        (["runs", "retry"], Exit.MISUSED, "either a run, or --all"),
    ],
)
def test_calls_are_repeated_only_by_name_and_with_consent(sent, capsys, words, status, told):
    assert main(words) == status
    assert told in capsys.readouterr().err
    assert sent == []


@pytest.mark.parametrize(("answer", "count"), [("n", 0), ("y", 3)])
def test_a_terminal_is_asked(sent, capsys, monkeypatch, answer, count):
    monkeypatch.setattr("kn_lambda.prompts.can_ask", lambda given, output: True)
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{answer}\n"))
    main(ALL)

    assert "send 3 failed calls of shop/prices again? [y/N]" in capsys.readouterr().err
    assert len(sent) == count


def test_in_a_functions_own_folder_its_calls_are_meant(sent, tmp_path, monkeypatch):
    (tmp_path / "prices").mkdir()
    (tmp_path / "prices" / "parser.py").write_text("def handler(event):\n    return 1\n")
    monkeypatch.chdir(tmp_path / "prices")
    monkeypatch.setenv("KN_LAMBDA_THIRD_PARTY", "shop")
    main(["runs", "retry", "--all", "--yes"])

    assert len(sent) == 3
