"""Texts about runs: failed calls, Jobs, runs of durable functions, and the calls of trials."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from shlex import quote
from typing import Any, Final

from automation.functions import texts
from kn_lambda.function_names import name_of
from kn_lambda.output import Output, second, shown, shown_lines, table

RUN_CHARACTERS: Final = texts.RUN_CHARACTERS
OPEN: Final = ("waiting", "running")
"""States of runs that have not ended."""
_RESULT_CHARACTERS: Final = 80
"""Longest result in the table of steps."""
_EXAMPLES: Final = 3
"""Calls that `deploy` names of those that fare alike."""
_WAYS: Final = 5
_EVENT_CHARACTERS: Final = 40

Json = Mapping[str, Any]


def place_of(run: Json) -> str:
    """Return the place in the code where a run failed, such as `prices.py:14`; empty: not known."""
    frames = run["error"]["frames"]
    return f"{frames[-1]['file']}:{frames[-1]['line']}" if frames else ""


def why(run: Json) -> str:
    """Return why a run is as it is, on one line: its error, or what it waits for."""
    if waits := run.get("waits_for"):
        more = f", and {len(waits) - 1} more" if len(waits) > 1 else ""
        return f"{texts.describe_wait(waits[0])}{more}"
    told = str(run.get("obstacle") or first_line(run["error"]["message"]))
    moment = run.get("next_try_at")
    return f"next attempt {texts.format_future_time(moment, datetime.now(UTC))}: {told}" if moment else told


def about(run: Json) -> str:
    """Return what tells a call from others, on one line: subject, error, the beginning of its data."""
    data, subject = (run.get("data_preview") or "")[:_RESULT_CHARACTERS], texts.subject_of(run)
    return "  ".join(filter(None, (subject, why(run), data))) or f"{texts.event_of(run)} {run['event']['id']}"


def took(run: Json) -> str:
    """Return how long a run's last call took; empty: not known."""
    return "" if run.get("duration_ms") is None else texts.format_duration(run["duration_ms"] / 1000)


def next_command(run: Json) -> str:
    """Return the command that is likely to come next; empty if the run ended well."""
    name = run["id"][:RUN_CHARACTERS]
    asks = [one for one in run.get("waits_for") or () if one["type"] == "callback"]
    if asks:
        return f"callback {name} {quote(asks[0]['name'] or asks[0]['id']) + ' ' if len(asks) > 1 else ''}DATA"
    if run["state"] in OPEN:
        return f"logs {name} --follow"
    if run["state"] == "succeeded" or run.get("next_try_at"):
        return ""
    failed = [one for one in run.get("steps") or () if one["state"] != "succeeded" and one["parent"] is None]
    return f"retry {name}" + (f" --from {quote(failed[-1]['name'] or failed[-1]['id'])}" if failed else "")


def lines_of(run: Json, output: Output) -> Iterator[str]:
    """Yield the lines that tell of a run, what matters most first."""
    error = run["error"]
    if error["message"]:
        yield output.paint("red", shown(first_line(error["message"])), output.out)
    for frame in reversed(error["frames"]):
        where = f" in {shown(frame['function'])}" if frame["function"] else ""
        yield f"  {shown(frame['file'])}, line {frame['line']}{where}"
    yield _story(run, output)
    for one in run.get("waits_for") or ():
        until = f", ends {_at(one['until'], output)}" if one["until"] else ""
        yield f"waiting for {shown(texts.describe_wait(one))}; started {_at(one['began_at'], output)}{until}"
        if one["question"]:
            yield f"  question: {shown(one['question'])}"
    if run.get("obstacle"):
        yield shown(run["obstacle"])
    if far := run.get("progress"):
        yield f"progress: {shown(texts.format_progress(far))}"
    event = run["event"]
    yield f"event {shown(event['type'])} {shown(event['id'])} from {shown(event['source'])}"
    for name in ("data", "result"):
        if run.get(name) is not None:
            yield f"{name} {shown(json.dumps(run[name], ensure_ascii=False))}"
    if run.get("data_withheld"):
        yield "viewing the data and the result requires the `data` permission"
    if run.get("steps"):
        yield ""
        yield table(("STEP", "STATE", "STARTED", "ENDED", "ATTEMPTS", "RESULT"), _rows(run["steps"]))
    if run["lines"]:
        yield ""
        for line in run["lines"]:
            level = f"{line['level']}: " if line["level"] else ""
            moment = output.paint("dim", line["time"][11:23], output.out)
            yield f"{moment}  {level}{shown_lines(line['text'])}"


def _rows(steps: Sequence[Json]) -> Iterator[Sequence[object]]:
    """Yield the rows of steps, each below the one that it is a part of."""
    depths: dict[str, int] = {}
    for one in steps:
        depths[one["id"]] = depth = depths.get(one["parent"], -1) + 1
        error = one["error"] or {}
        told = ": ".join(filter(None, [error.get("code"), first_line(error.get("message") or "")]))
        value = "" if one["result"] is None else json.dumps(one["result"], ensure_ascii=False)
        result = value if one["state"] == "succeeded" else told
        result += f" (by {one['by']})" if one.get("by") else ""
        yield (
            "  " * depth + (one["name"] or one["type"]),
            one["state"],
            second(one["began_at"]),
            f"until {second(one['until'])}" if one["until"] else second(one["ended_at"]),
            one["attempts"] or "",
            result if len(result) <= _RESULT_CHARACTERS else f"{result[:_RESULT_CHARACTERS]}…",
        )


def _story(run: Json, output: Output) -> str:
    """Return what became of a run, in a sentence."""
    revision = f", revision {run['revision']}" if run["revision"] else ""
    tries = "once" if run["attempts"] == 1 else f"{run['attempts']} times"
    what = f"{name_of(run)}{revision}"
    if run["kind"] == "job":
        cost = f", cost ${run['cost_usd']:.4f}" if run.get("cost_usd") else ""
        begun = f"started {tries}" if run["attempts"] else "not started yet"
        return f"{what}: {run['state']}, {begun}{cost}, last updated {_at(run['ended_at'], output)}"
    if run["kind"] == "durable":
        ended = "" if run["state"] in OPEN else f", ended {_at(run['ended_at'], output)}"
        return f"{what}: {run['state']}, started {_at(run['began_at'], output)}{ended}"
    if [one["what"] for one in run["history"]] == ["succeeded"]:
        return f"{what} succeeded {_at(run['ended_at'], output)} and took {took(run)}"
    more = f" (and {run['more']} more with the same error)" if run["more"] else ""
    following = f"; the next attempt is {_at(run['next_try_at'], output)}" if run.get("next_try_at") else ""
    return f"{what} failed {tries}{more}, most recently {_at(run['ended_at'], output)}{following}"


def _at(moment: str, output: Output) -> str:
    """Return a time as the end of a sentence."""
    return output.when(moment) if output.out.isatty() else f"at {second(moment)}"


def first_line(text: str) -> str:
    """Return the first line of a text."""
    return text.partition("\n")[0]


def examples(calls: Sequence[Json]) -> Iterator[str]:
    """Yield lines with some calls of a trial for each way to differ or to fail."""
    alike = defaultdict[str, list[Json]](list)
    for one in (one for one in calls if one["kind"] in ("fails", "differs")):
        alike[one["what"]].append(one)
    for group in sorted(alike.values(), key=lambda group: (group[0]["kind"] != "fails", -len(group)))[:_WAYS]:
        for one in group[:_EXAMPLES]:
            yield f"  {one['id'][:RUN_CHARACTERS]}  {event_of(one)}: {how(one)}"
        if more := group[_EXAMPLES:]:
            yield f"  and {len(more)} more like these"


def how(call: Json) -> str:
    """Return how a call differs or fails."""
    return ": ".join(filter(None, (call["what"], call["example"])))


def event_of(call: Json) -> str:
    """Return what tells a call from others."""
    text: str = call["subject"] or call["data"] or "invocation"
    return text if len(text) <= _EVENT_CHARACTERS else f"{text[:_EVENT_CHARACTERS]}…"
