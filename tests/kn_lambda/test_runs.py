"""Tests listing, retrying and deleting runs and dead letters."""

import datetime
import json
import re

from kn_lambda.api.client import Service
from kn_lambda.errors import Exit
from kn_lambda.terminal.output import Output
from kn_lambda.views.run_formatting import format_log_line, format_run
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import Like, containing, handlers, json_response, page, write_files

PRICES = {"third_party_id": "shop", "parser_id": "prices"}
AT = "2026-01-01T00:00:0{}+00:00"


def run(number, **more):
    fields = PRICES | {"id": str(number) * 16, "state": "failed", "kind": "call", "revision": 2, "more": 0}
    fields |= {"attempts": 1, "ended_at": AT.format(number), "error": {"message": "no vat", "frames": []}}
    return fields | {"event": {"source": "shop", "subject": f"order {number}" if number > 1 else None}} | more


def test_runs_ls_columns(cli):
    soon = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=5, seconds=30)
    listed = page("runs", [run(5), run(4, next_try_at=soon.isoformat()), run(3)])
    status, out, _ = cli("runs ls --limit 2", listed)
    assert status == 0
    assert [" ".join(line.split()) for line in out.splitlines()] == [
        "RUN FUNCTION KIND REVISION UPDATED ATTEMPTS STATE LOCATION MESSAGE",
        f"55555555 shop/prices invocation 2 {AT.format(5)} 1 failed - no vat",
        containing("44444444 … next attempt in 5 min: no vat"),
    ]
    assert "next attempt in 5 min: no vat" in cli("runs ls --all", listed).out


def test_runs_ls_shows_cold_starts(cli):
    startup = {"pod_ms": 1100, "init_ms": 600, "imports_ms": 0, "slowest_imports": []}
    runs = [run(5, cold_start=True, startup=startup), run(4, cold_start=False, startup=None), run(3)]
    rows = cli("runs ls --all", page("runs", runs)).out.splitlines()
    assert [re.split(r"  +", row)[5] for row in rows] == ["COLD START", "1.7 s", "no", "unknown"]


def test_runs_ls_reports_dropped_records(cli):
    listed = json_response(runs=[run(1)], dropped_records=12, **{"continue": None})
    assert "invocation records dropped in the last 24 hours: 12" in cli("runs ls", listed).err
    assert "dropped" not in cli("runs ls", page("runs", [run(1)])).err


@cases(("", "acme mine"), ("other", "shop other"), ("-A", ""), ("--all", "acme mine"))
def test_runs_ls_defaults_to_current_folder(words, asked, cli, server):
    write_files(".", {"function.yaml": "metadata: {namespace: acme, name: mine}"})
    assert cli(f"runs ls {words}", page("runs", [])) == (0, "", containing("kn-lambda dlq ls"))
    assert re.findall(r"_id=(\w+)", server.seen[0].target) == asked.split()


@cases(
    (
        {"state": "waiting", "attempts": 0},
        "waiting, not started yet, last updated at 2026-01-01T00:00:01Z\n…",
    ),
    ({"state": "running", "obstacle": "no node is free"}, "running, started once…\nno node is free\n…"),
)
def test_job_without_pod_shows_reason(fields, told):
    event = {"type": "job.start", "id": "e-1", "source": "shop", "subject": None}
    job = run(1, kind="job", event=event, lines=[], **fields)
    job["error"]["message"] = ""
    assert "\n".join(format_run(job, Output())) == Like(f"shop/prices, revision 2: {told}")


def retried(token=None, **fields):
    report = {"dead_letters": 0, "runs": 0, "failures": [], "skipped": [], "stopped": None}
    return json_response(**report | {"complete": not token, "continue": token} | fields)


COUNTED = retried("t0", dead_letters=60, runs=1, complete=True)
BOTH = "60 dead letters and 1 failed run of shop/prices"
PARTS = [retried("t1", dead_letters=50), retried(dead_letters=10, runs=1)]
LOST = {"run_id": "2" * 16, "event_id": "order-2", "message": "its event is not stored"}


@cases(
    ("prices --yes", None, PARTS, Exit.DONE, f"{BOTH} retried\n"),
    ("--yes -o json", None, PARTS, Exit.DONE, '"dead_letters": 60'),
    ("prices --dry-run", None, [], Exit.DONE, f"{BOTH} would be retried"),
    ("prices", None, [], Exit.USAGE_ERROR, f"retry {BOTH}: cannot ask for confirmation"),
    ("prices", "n", [], Exit.USAGE_ERROR, f"retry {BOTH}? [y/N]"),
    (
        "prices",
        "y",
        [retried(skipped=[LOST])],
        Exit.FAILED,
        "22222222  event order-2: not retried: its event",
    ),
    ("prices", "y", [retried("t1", stopped="no room")], Exit.FAILED, "stopped early: no room"),
)
def test_retry_all_confirms_and_continues(words, typed, parts, status, reported, cli, server, monkeypatch):
    monkeypatch.chdir(write_files("other" if "prices" in words else "prices", handlers("parser.py")))
    result = cli(f"runs retry --all {words}", COUNTED, *parts, typed=typed)
    assert (result.status, result.out + result.err) == (status, containing(reported))
    queries = ["dry_run=true", "continue=t0", "continue=t1"][: 1 + len(parts)]
    assert [sent.target for sent in server.seen] == [
        f"/functions/shop/prices/retry?{each}" for each in queries
    ]


STORED_AT = AT.format(0)
DEAD_LETTER = {
    "id": "abc1",
    "event_id": "order-17",
    "type": "order.paid",
    "subject": "order 17",
    "replays": 0,
}
DEAD_LETTER |= {"cause": "runtime_error", "kept_at": STORED_AT, "data": '{"order": 17}'}
DEAD_LETTER |= {"error_data": '{"error": {"message": "no vat"}}'}
TIMEOUTS = {"filter": "cause=timeout,tenant=shop", "count": 2}
ONE_EVENT = {"third_party_id": "shop", "parser_id": "prices", "event_id": "a,b*"}
QUESTION = "replay 2 dead letters with cause timeout in tenant shop, stage production? [y/N]"


@cases(
    ("purge nope --yes", None, Exit.UNKNOWN, "kn-lambda dlq ls", "", {}),
    ("purge abc --yes", None, Exit.USAGE_ERROR, "kn-lambda dlq ls", "", {}),
    ("purge", None, Exit.USAGE_ERROR, "delete 2 dead letters in…: cannot ask for confirmation", "", {}),
    ("purge --dry-run", None, Exit.DONE, "2 of 2 dead letters would be deleted", "", {}),
    ("purge --yes", None, Exit.DONE, "…", "purge", {"count": 2, "confirm": True}),
    ("replay --dry-run", None, Exit.DONE, "2 of 2 dead letters would be replayed", "", {}),
    ("replay abc1", None, Exit.DONE, "…", "letters/abc1/replay", {}),
    ("replay", None, Exit.USAGE_ERROR, "cannot ask for confirmation", "", {}),
    ("replay --yes", None, Exit.DONE, "…", "replay", {"count": 2}),
    ("replay shop/prices --event a,b* --yes", None, Exit.DONE, "…", "replay", ONE_EVENT),
    ("replay --cause timeout --yes", "", Exit.DONE, "…", "replay", TIMEOUTS),
    ("replay --cause timeout", "y", Exit.DONE, QUESTION, "replay", TIMEOUTS),
    *(("replay --cause timeout", no, Exit.USAGE_ERROR, QUESTION, "", {}) for no in ("", "n")),
)
def test_dlq_purge_and_replay_require_confirmation(words, typed, status, reported, path, fields, cli, server):
    listed = json_response(
        letters=[DEAD_LETTER | {"id": id, "kept_at": None} for id in ("abc1", "abc2")], total=2
    )
    done = json_response(purged=1, replayed=2, failures=[], stopped=None)
    server.handler = lambda request: (
        done if request.body else listed if "?" in request.target else json_response(404)
    )
    assert cli(f"dlq {words}", typed=typed)[::2] == (status, containing(reported))
    sent = [
        (posted.target, {name: posted.json()[name] for name in fields}) for posted in server.asked("POST")
    ]
    assert sent == ([(f"/api/dlq/{path}", fields)] if path else [])


@cases(
    ("ls", "no vat", f"shop/prices order-17 order 17 11111111 {STORED_AT} 0 runtime_error no vat"),
    ("ls", None, "0 runtime_error the function's code failed"),
    ("show abc", None, "function shop/prices event order.paid, order 17 event ID order-17 dead-lettered"),
    ("show abc", None, 'response no vat data {"order": 17} run 11111111'),
)
def test_dlq_text_and_json_output(words, error, told, cli):
    call = {"function": "shop/prices", "type": "order.paid", "subject": "order 17", "run_id": "1" * 16}
    letter = DEAD_LETTER | {"call": call, "error": error}
    responses = (
        json_response(letters=[letter], total=1),
        *([] if words == "ls" else [json_response(**letter)]),
    )
    status, out, err = cli(f"dlq {words}", *responses)
    assert (status, " ".join(out.split()), err) == (0, containing(told), containing("runs show 11111111"))
    status, out, _ = cli(f"dlq {words} -o json", *responses)
    assert (status, json.loads(out)) == (0, [letter] if words == "ls" else letter)


def test_retried_request_shows_its_path_both_revisions_and_uncertain_lines():
    history = [{"at": AT.format(1), "what": "failed", "revision": 1}, {"what": "succeeded", "revision": 2}]
    event = {"type": "io.knative.lambda.invoke.sync", "id": "e-1", "source": "shop", "subject": "GET /tea"}
    lines = [{"time": AT.format(1), "level": "", "text": "brewing", "uncertain": True}]
    retried = run(2, state="succeeded", attempts=2, history=history, event=event, lines=lines)
    assert "\n".join(format_run(retried, Output())) == containing(
        "revision 1 failed at …; a retry succeeded on revision 2\n…subject GET /tea\n…? brewing\nlines marked"
    )


def test_text_that_looks_like_an_invocation_id_is_shown():
    assert format_log_line({"text": "tea kn_invocation=1"}, Output()) == "tea kn_invocation=1"


def test_list_that_is_not_found_does_not_suggest_itself(cli):
    result = cli("runs ls", json_response(404, error="lists are not supported"))

    assert (result.status, result.err) == (Exit.UNKNOWN, "error: lists are not supported\n")


@cases(("", 250, [100], 0), ("--all", 250, [100, 100, 50], 0), ("--all", 120, [100, 100, 100], 1))
def test_dlq_replay_all_continues_until_it_stalls(flag, capacity, counts, status, cli, server):
    replayed = []

    def respond(request):
        if not request.body:
            return json_response(letters=[], total=250)
        replayed.append(min(request.json()["count"], capacity - sum(replayed)))
        return json_response(replayed=replayed[-1], failures=[], stopped=None if replayed[-1] else "busy")

    server.handler = respond
    assert cli(f"dlq replay --yes {flag}")[:2] == (status, containing(f"{sum(replayed)} replayed"))
    assert [posted.json()["count"] for posted in server.asked("POST")] == counts


@cases(("", "breaks", 0), ("--strict", "breaks", 1), ("--strict", "continues", 0))
def test_strict_check_fails_unless_every_run_continues(flag, verdict, status, cli, server, monkeypatch):
    monkeypatch.setattr("kn_lambda.commands.runs_check._format_verdicts", str)
    verdicts = [{"verdict": verdict, "mixed_up": False}]
    server.handler = lambda _: json_response(count=1, revision=2, replayed=1, verdicts=verdicts)
    assert cli(f"runs check hello {flag}")[0] == status


def test_following_a_run_prints_the_lines_that_come_after_its_end(cli, server, monkeypatch):
    first, second = (
        ("message", json.dumps({"time": "2026-01-01T00:00:00+00:00", "pod": "p", "text": text}), "")
        for text in ("one", "two")
    )
    events = [first, ("state", '{"pods": 0}', ""), second]
    monkeypatch.setattr(Service, "stream_events", lambda *_, **query: iter(events))
    monkeypatch.setattr(Service, "get_run", lambda *_: {"state": "succeeded"})

    _, out, _ = cli("runs logs abcdef12 --follow -o json")
    assert [json.loads(line)["text"] for line in out.splitlines()] == ["one", "two"]


def test_dlq_replay_continues_after_a_batch_of_large_events(cli, server):
    batch = json_response(replayed=16, failures=[], stopped=None, complete=False)
    server.handler = lambda request: batch if request.body else json_response(letters=[], total=48)

    assert cli("dlq replay --yes")[:2] == (0, "48 replayed\n")


def test_dlq_purge_of_a_part_is_limited_to_the_oldest(cli, server):
    at = "2026-01-31T12:00:00+00:00"
    listed = json_response(letters=[{"kept_at": at}] * 1000, total=1500)
    server.handler = lambda request: json_response(purged=1000, complete=False) if request.body else listed

    assert (cli("dlq purge --yes").status, server.asked("POST")[0].json()["until"]) == (0, at)
