"""`dlq ls|show|replay|purge`: manage the dead-letter queue."""

import contextlib
import json
import sys
import time
from argparse import Namespace
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from automation.api_types.status import ConditionJson
from automation.functions.texts import pluralize
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.targets import announce_targets
from kn_lambda.api.transport import build_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import ids_of, require_tenant, select_scope
from kn_lambda.terminal.function_labels import add_stage_column, describe_target
from kn_lambda.terminal.output import Output, format_pairs, table
from kn_lambda.terminal.prompts import confirm
from kn_lambda.views.run_formatting import RUN_CHARACTERS, first_line

_PATH: Final = "/api/dlq"
_MAX_BATCH: Final = 100
"""Maximum number of dead letters to list or replay in one request."""
_MAX_PURGE_BATCH: Final = 1000
_SHORT_ID_LENGTH: Final = 12
_UNFINISHED: Final = "the dead-letter queue was searched only in part; run the command again for the rest"
_EVERYTHING: Final = "all tenants and stages that the token can access"


def list_dead_letters(args: Namespace, output: Output) -> None:
    """List dead letters, oldest first."""
    with connect_service(args) as service:
        name = args.name and service.qualify_name(args.name)
        target = name or _listed_tenant(service)
        letters, query = list[dict[str, Any]](), _selection(args, target)
        while True:
            count = max(1, min(args.limit - len(letters), _MAX_PURGE_BATCH))
            page = service.get(f"{_PATH}/letters", count=count, **query)
            letters += page["letters"]
            if not page.get("next") or len(letters) >= args.limit:
                break
            query["after"] = page["next"]
    runs = _print_dead_letters(letters, output)
    if not letters:
        output.info(f"no dead letters found{_describe_scope(target)}")
    elif page["total"] > len(letters):
        output.info(
            f"showing {len(letters)} of {page['total']} dead letters{_describe_scope(target)}; for all, add "
            f"--limit {page['total']}"
        )
    if _is_partial(page):
        output.info("the queue was read only in part; run the command again")
    if runs:
        output.info(f"  next: kn-lambda runs show {runs[-1]}")
    output.info(
        "  to list all failed invocations, including synchronous ones: kn-lambda runs ls --state failed"
    )


def _print_dead_letters(letters: list[dict[str, Any]], output: Output) -> list[str]:
    """Print dead letters, and return the IDs of their runs."""
    from automation.dead_letters import display

    runs = [display.run_of(letter)[:RUN_CHARACTERS] for letter in letters]
    rows = [
        (
            letter["id"][:12],
            display.function_of(letter),
            letter["event_id"],
            display.title_of(letter),
            run,
            output.age(letter["kept_at"]),
            letter["replays"],
            letter["cause"],
            first_line(letter.get("error") or display.describe_cause(letter).lower()),
        )
        for letter, run in zip(letters, runs, strict=True)
    ]
    titles = ("ID", "FUNCTION", "EVENT ID", "EVENT", "RUN", "AGE", "REPLAYS", "CAUSE", "MESSAGE")
    output.result(letters, table(*add_stage_column(titles, rows)), [letter["id"] for letter in letters])
    return list(filter(None, runs))


def show(args: Namespace, output: Output) -> None:
    """Print a dead letter: its event, cause, data and failed invocation."""
    from automation.dead_letters import display

    with connect_service(args) as service:
        letter = service.get(
            build_path("api", "dlq", "letters", _find_letter(service, args)["id"]), **_queue_parameter(args)
        )
    run = display.run_of(letter)[:RUN_CHARACTERS]
    data, poison = display.data_of(letter), " --poison" if args.poison else ""
    details = {
        "function": stages.format_name(display.function_of(letter)),
        "event": ", ".join(dict.fromkeys((display.kind_of(letter), display.title_of(letter)))),
        "event ID": letter["event_id"],
        "dead-lettered": output.format_time(letter["kept_at"]),
        "replays": letter["replays"] or None,
        "cause": f"{display.describe_cause(letter).lower()} ({letter['cause']})",
        "response": display.error_of(letter) or letter["error_data"],
        "data": None if data is None else json.dumps(data, ensure_ascii=False),
        "run": run or None,
    }
    output.result(letter, format_pairs(details), [letter["id"]])
    if letter.get("data_withheld"):
        output.info("  viewing the data and the error text requires the `data` permission")
    elif reason := letter.get("data_missing"):
        output.info(f"  {reason}")
    if run:
        output.info(f"  next: kn-lambda runs show {run}")
    output.info(f"  to replay it: kn-lambda dlq replay {letter['id'][:12]}{poison}")


def replay(args: Namespace, output: Output) -> None:
    """Replay one dead letter, all of them, or those with a given cause."""
    _require_one_choice(args)
    with connect_service(args) as service:
        letter_id, selection = _announce_selection(service, args, output)
        limit = sys.maxsize if args.is_unlimited else _MAX_BATCH
        if args.plan:
            _print_dry_run(service, selection, "replayed", limit, output)
            return
        is_counted = True
        if letter_id:
            result = service.post(
                build_path("api", "dlq", "letters", letter_id, "replay"), _queue_parameter(args)
            )
        else:
            request, is_counted = _confirm_selection(service, selection, "replay {}", limit, args, output)
            result = _replay_batches(service, request, output)
    failed = [f"{failure['id'][:12]}: {failure['error']}" for failure in result["failures"]]
    output.result(result, "\n".join([f"{result['replayed']} replayed", *failed]))
    if result["stopped"]:
        output.info(f"the replay stopped early: {result['stopped']}")
    if args.is_unlimited and (failed or result["stopped"]):
        raise CommandError("some dead letters were not replayed; run the command again later", hint="dlq ls")
    if not is_counted:
        raise CommandError(_UNFINISHED)


def _replay_batches(service: Service, request: Mapping[str, Any], output: Output) -> dict[str, Any]:
    """Replay up to the request's count, until a batch fails or makes no progress. Return the combined result.

    An event that fails again is too young for the later ones.
    """
    total, replayed = request["count"], 0
    letters: list[Any] = []
    counted_at = time.monotonic() - int(request["minAge"].removesuffix("s"))
    while True:
        batch = {
            "count": min(total - replayed, _MAX_BATCH),
            "minAge": f"{int(time.monotonic() - counted_at)}s",
        }
        result = service.post(f"{_PATH}/replay", {**request, **batch})
        replayed += result["replayed"]
        letters += result.get("letters", ())
        # Large events and a long queue can end a batch early.
        is_last = total <= _MAX_BATCH and (result["stopped"] or not _is_partial(result))
        if is_last or replayed >= total or result["failures"] or not result["replayed"]:
            return {**result, "replayed": replayed, "letters": letters}
        output.info(f"{replayed} of {total} replayed")


def purge(args: Namespace, output: Output) -> None:
    """Delete one dead letter, all of them, or those with a given cause."""
    _require_one_choice(args)
    with connect_service(args) as service:
        letter_id, selection = _announce_selection(service, args, output)
        if letter_id:
            service.get(build_path("api", "dlq", "letters", letter_id), **_queue_parameter(args))
        if args.plan:
            _print_dry_run(service, selection, "deleted", _MAX_PURGE_BATCH, output)
            return
        request, is_counted = _confirm_selection(
            service, selection, "delete {}", _MAX_PURGE_BATCH, args, output
        )
        result = service.post(f"{_PATH}/purge", {"confirm": True, **request})
    output.result(result, f"{result['purged']} deleted")
    if not (letter_id or is_counted) or (_is_partial(result) and result["purged"] < request["count"]):
        raise CommandError(_UNFINISHED)


def _announce_selection(service: Service, args: Namespace, output: Output) -> tuple[str, dict[str, str]]:
    """Name what a command changes. Return a single dead letter's full ID, and the request's selection."""
    from automation.dead_letters import display

    if _names_function(args):
        name = service.qualify_name(args.letter)
        if "/" not in args.letter and not service.find_function(name):  # It may be a mistyped ID.
            message = (
                f"{args.letter} is neither a dead letter's ID nor a function; for a deleted one, use {name}"
            )
            raise CommandError(message, Exit.UNKNOWN, "dlq ls")
        announce_targets(service, args, [name])
        return "", _selection(args, name)
    if args.letter:
        letter = _find_letter(service, args)
        function = display.function_of(letter) if "type" in letter else ""
        announce_targets(service, args, filter(None, [function]))
        return letter["id"], {**_queue_parameter(args), "filter": f"letter={letter['id']}"}
    if tenant_id := select_scope(args, service.settings):
        announce_targets(service, args, [tenant_id])
    else:
        output.info(f"target: {_EVERYTHING}")
    return "", _selection(args, tenant_id)


def _print_dry_run(
    service: Service, selection: Mapping[str, str], action: str, limit: int, output: Output
) -> None:
    """List the dead letters that a command would affect."""
    page = service.get(f"{_PATH}/letters", count=min(limit, _MAX_PURGE_BATCH), **selection)
    _print_dead_letters(page["letters"], output)
    output.info(f"{min(limit, page['total'])} of {page['total']} dead letters would be {action}")
    if _is_partial(page):
        output.warn("the queue was searched only in part, so more may match")


def _confirm_selection(
    service: Service, selection: Mapping[str, str], question: str, limit: int, args: Namespace, output: Output
) -> tuple[dict[str, Any], bool]:
    """Ask the user to confirm the selected dead letters. Return the request, and whether all were counted."""
    counted_at = time.monotonic()
    page = service.get(f"{_PATH}/letters", count=limit if limit <= _MAX_PURGE_BATCH else 1, **selection)
    count = min(total := page["total"], limit)
    if total > count == len(page["letters"]) and (until := page["letters"][-1]["kept_at"]):
        selection = {**selection, "until": until}  # A long queue is not read oldest first.
    if count:
        letters = "1 dead letter" if count == 1 else f"{count} dead letters"
        letters += f" with event ID {args.event}" if args.event else ""
        letters += f" with cause {args.cause}" if args.cause else ""
        if _names_function(args):
            scope = _describe_scope(service.qualify_name(args.letter))
        else:
            scope = "" if args.letter else _describe_scope(select_scope(args, service.settings))
        confirm(question.format(letters) + scope, args, output)
    if total > count:
        remedy = "add --all" if limit == _MAX_BATCH else "run it again"
        output.warn(f"one command handles only {count} of the {total} dead letters; {remedy} for the rest")
    # Exclude dead letters that arrived after the prompt.
    request = {**selection, "count": max(count, 1), "minAge": f"{int(time.monotonic() - counted_at)}s"}
    return request, not _is_partial(page)


def _is_partial(response: Mapping[str, Any]) -> bool:
    return response.get("complete") is False


def _queue_parameter(args: Namespace) -> dict[str, str]:
    return {"place": "poison"} if args.poison else {}


def _selection(args: Namespace, target: str) -> dict[str, str]:
    """Return the request fields that select the dead letters of a function, of a tenant's stage, or all."""
    ids = ids_of(target) if "/" in target else {}
    filters = {"cause": args.cause, "tenant": "" if ids else target}
    expression = ",".join(f"{key}={value}" for key, value in filters.items() if value)
    fields = {**_queue_parameter(args), **ids, "event_id": args.event, "filter": expression}
    return {name: value for name, value in fields.items() if value}


def _listed_tenant(service: Service) -> str:
    """Return the tenant ID that a stage or `--tenant` limits a list to, or "". Raises CommandError."""
    settings = service.settings
    return require_tenant(settings) if "stage" in settings.origins or settings.tenant_flag else ""


def _describe_scope(target: str) -> str:
    if "/" in target:
        return f" for {stages.format_name(target)}"
    return f" in {describe_target(target) if target else _EVERYTHING}"


def scope_conditions(service: Service, conditions: Iterable[ConditionJson]) -> Iterator[ConditionJson]:
    """Yield an environment's conditions, with the counts of dead letters that `dlq ls` would list."""
    for condition in conditions:
        if condition.get("reason") != "DeadLetters":
            yield condition
            continue
        is_poison = any("--poison" in remedy["command"] for remedy in condition["remedies"])
        line = f"{condition['line']} (all tenants and stages)"
        with contextlib.suppress(CommandError):  # The total is still worth showing.
            if tenant_id := _listed_tenant(service):
                selection = _selection(Namespace(cause="", event="", poison=is_poison), tenant_id)
                response = service.request(
                    "GET", f"{_PATH}/letters", query={"count": 1, **selection}, repeatable=False
                )
                count, queue = response.json()["total"], "poison" if is_poison else "dead-letter"
                line = (
                    count
                    and f"{pluralize(count, 'event')} in the {queue} queue ({describe_target(tenant_id)})"
                )
        if line:
            yield {**condition, "line": line}


def _names_function(args: Namespace) -> bool:
    """Whether the argument is a function. One whose name is hexadecimal needs its tenant, as `acme/cafe`."""
    return bool(args.letter.strip("0123456789abcdef"))


def _require_one_choice(args: Namespace) -> None:
    if args.letter and not _names_function(args) and (args.cause or args.event):
        flag = "--cause" if args.cause else "--event"
        raise CommandError(f"specify either a dead letter ID or {flag}, not both", Exit.USAGE_ERROR, "dlq ls")


def _find_letter(service: Service, args: Namespace) -> Mapping[str, Any]:
    """Return the dead letter with an ID prefix, or only the ID. Raises CommandError if it is ambiguous."""
    prefix = args.letter
    query = {"filter": f"letter={prefix}*", **_queue_parameter(args)}
    page = service.get(f"{_PATH}/letters", count=_MAX_BATCH, **query)
    if len(prefix) < _SHORT_ID_LENGTH and _is_partial(page):  # It may be ambiguous.
        raise CommandError("the queue was searched only in part; use the ID that `dlq ls` shows")
    matches = {letter["id"]: letter for letter in page["letters"] if letter["id"].startswith(prefix)}
    if len(matches) > 1:
        hint = "dlq ls --poison" if args.poison else "dlq ls"
        raise CommandError(
            f"ambiguous ID: {len(matches)} dead letters start with {prefix}", Exit.USAGE_ERROR, hint
        )
    return next(iter(matches.values()), {"id": prefix})
