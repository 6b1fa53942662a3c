"""`dead ls|show|replay|purge`: undeliverable events."""

import json
import time
from argparse import Namespace
from collections.abc import Mapping
from typing import Any, Final

from kn_lambda.client import Service, path_of, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output, pairs, shown, table
from kn_lambda.prompts import can_ask, confirmed
from kn_lambda.run_texts import RUN_CHARACTERS, why

_PATH: Final = "/api/dlq"
_MOST: Final = 100
"""Letters that are listed or replayed at one time."""
_MOST_PURGED: Final = 1000


def list_letters(given: Namespace, output: Output) -> None:
    """List dead letters, oldest first."""
    with service_of(given) as service:
        found = service.get(f"{_PATH}/letters", count=_MOST, **_chosen(given))
        runs = _print(service, found["letters"], output)
    if not found["letters"]:
        output.say("no dead letters found")
    elif found["total"] > len(found["letters"]):
        output.say(f"showing {len(found['letters'])} of {found['total']} dead letters")
    if runs:
        output.say(f"  next: kn-lambda runs show {runs[-1]}")
    output.say(
        "  to list all failed invocations, including synchronous ones: kn-lambda runs ls --state failed"
    )


def _print(service: Service, letters: list[dict[str, Any]], output: Output) -> list[str]:
    """Print letters, each with its failed call if that is among the latest; return these runs."""
    from automation.dead_letters import views

    known = {one["id"]: one for one in service.latest_runs()} if any(map(views.run_of, letters)) else {}
    runs = [known.get(views.run_of(one)) for one in letters]
    rows = [
        (
            one["id"][:12],
            views.function_of(one),
            views.title_of(one),
            run and run["id"][:RUN_CHARACTERS],
            output.age(one["kept_at"]),
            one["replays"],
            one["cause"],
            why(run) if run else views.WORDS.get(one["cause"], "").lower(),
        )
        for one, run in zip(letters, runs, strict=True)
    ]
    text = table(("ID", "FUNCTION", "EVENT", "RUN", "AGE", "REPLAYS", "CAUSE", "MESSAGE"), rows)
    output.result(list(map(_released, letters)), text, [one["id"] for one in letters])
    return [run["id"][:RUN_CHARACTERS] for run in runs if run]


def _released(letter: Mapping[str, Any]) -> dict[str, Any]:
    """Return a letter as programs get it: `call` is there for people's words."""
    return {name: value for name, value in letter.items() if name != "call"}


def show(given: Namespace, output: Output) -> None:
    """Print a dead letter: what it is, why it was given up, its data, and its failed call."""
    from automation.dead_letters import views

    with service_of(given) as service:
        found = service.get(path_of("api", "dlq", "letters", _whole(service, given)), **_place(given))
        run = views.run_of(found)[:RUN_CHARACTERS]
        has_run = run and service.find(path_of("runs", run))
    data, poison = views.data_of(found), " --poison" if given.poison else ""
    told = {
        "function": views.function_of(found),
        "event": ", ".join(dict.fromkeys((views.kind_of(found), views.title_of(found)))),
        "dead-lettered": output.when(found["kept_at"]),
        "replays": found["replays"] or None,
        "cause": f"{views.WORDS.get(found['cause'], '').lower()} ({found['cause']})",
        "response": views.error_of(found) or found["error_data"],
        "data": None if data is None else json.dumps(data, ensure_ascii=False),
        "run": run if has_run else None,
    }
    output.result(_released(found), pairs(told), [found["id"]])
    if found.get("data_withheld"):
        output.say("  viewing the data and the error text requires the `data` permission")
    if has_run:
        output.say(f"  next: kn-lambda runs show {run}")
    output.say(f"  to replay it: kn-lambda dlq replay {found['id'][:12]}{poison}")


def replay(given: Namespace, output: Output) -> None:
    """Replay a dead letter, all of them, or those of a cause; a terminal is asked before that."""
    _require_one_choice(given)
    with service_of(given) as service:
        letter = _whole(service, given) if given.letter else ""
        chosen = _chosen(given, letter)
        if given.plan:
            _plan(service, chosen, "replayed", _MOST, output)
            return
        if letter:
            told = service.post(path_of("api", "dlq", "letters", letter, "replay"), _place(given))
        else:
            # Scripts have always sent all of them.
            if not (given.yes or can_ask(given, output)):
                output.say(
                    "there is no terminal to ask for confirmation, so all matching dead letters are replayed"
                )
                given.yes = True
            agreed = _agreed(service, chosen, "replay {}", _MOST, given, output)
            told = service.post(f"{_PATH}/replay", agreed)
    failed = [f"{one['id'][:12]}: {one['error']}" for one in told["failures"]]
    output.result(told, "\n".join([f"{told['replayed']} replayed", *map(shown, failed)]))
    if told["stopped"]:
        output.say(f"the replay stopped early: {told['stopped']}")


def purge(given: Namespace, output: Output) -> None:
    """Delete a dead letter, all of them, or those of a cause."""
    _require_one_choice(given)
    with service_of(given) as service:
        letter = _whole(service, given) if given.letter else ""
        chosen = _chosen(given, letter)
        if letter:
            service.get(path_of("api", "dlq", "letters", letter), **_place(given))
        if given.plan:
            _plan(service, chosen, "deleted", _MOST_PURGED, output)
            return
        agreed = _agreed(service, chosen, "delete {}", _MOST_PURGED, given, output)
        told = service.post(f"{_PATH}/purge", {"confirm": True, **agreed})
    output.result(told, f"{told['purged']} deleted")


def _plan(service: Service, chosen: Mapping[str, str], what: str, most: int, output: Output) -> None:
    """List the letters that a command would take."""
    found = service.get(f"{_PATH}/letters", count=most, **chosen)
    _print(service, found["letters"], output)
    output.say(f"{len(found['letters'])} of {found['total']} dead letters would be {what}")


def _agreed(
    service: Service, chosen: Mapping[str, str], question: str, most: int, given: Namespace, output: Output
) -> dict[str, Any]:
    """Return the request for the chosen letters, once the user has agreed to their number."""
    looked = time.monotonic()
    total = service.get(f"{_PATH}/letters", count=1, **chosen)["total"]
    count = min(total, most)
    if count:
        letters = "1 dead letter" if count == 1 else f"{count} dead letters"
        of_cause = f" with cause {given.cause}" if given.cause else ""
        confirmed(question.format(letters + of_cause), given, output)
    # Letters that came after the question are not meant.
    return {**chosen, "count": max(count, 1), "minAge": f"{int(time.monotonic() - looked)}s"}


def _place(given: Namespace) -> dict[str, str]:
    return {"place": "poison"} if given.poison else {}


def _chosen(given: Namespace, letter: str = "") -> dict[str, str]:
    wanted = f"letter={letter}" if letter else f"cause={given.cause}" if given.cause else ""
    return {**_place(given), **({"filter": wanted} if wanted else {})}


def _require_one_choice(given: Namespace) -> None:
    if given.letter and given.cause:
        raise CommandError("specify either a dead letter ID or --cause, not both", Exit.MISUSED, "dlq ls")


def _whole(service: Service, given: Namespace) -> str:
    """Return the full id for its first characters, as lists print them.

    Raises CommandError if it is ambiguous.
    """
    beginning = given.letter
    query = {"filter": f"letter={beginning}*", **_place(given)}
    letters = service.get(f"{_PATH}/letters", count=_MOST, **query)["letters"]
    found = sorted({str(one["id"]) for one in letters if one["id"].startswith(beginning)})
    if len(found) > 1:
        hint = "dlq ls --poison" if given.poison else "dlq ls"
        raise CommandError(
            f"ambiguous ID: {len(found)} dead letters start with {beginning}", Exit.MISUSED, hint
        )
    return found[0] if found else beginning
