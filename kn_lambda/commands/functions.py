"""`ls`, `describe`, `history`, `events` and `why`: show the status and history of functions."""

from argparse import Namespace
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import islice
from typing import Any, Final

from automation.api_types.functions import FunctionJson, FunctionSummaryJson, HandledEventJson, RevisionJson
from automation.api_types.status import ConditionJson, StatusJson
from automation.functions import texts
from automation.functions.backlog import Backlog
from automation.functions.texts import describe_unreadable
from automation.runs.start_texts import describe_cold_starts
from automation.source.language_versions import DEFAULTS, END_OF_LIFE, find_end_of_life, split_runtime
from components import naming
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import function_path
from kn_lambda.commands.dlq import scope_conditions
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import name_of, qualify_tenant
from kn_lambda.terminal.function_labels import add_stage_column
from kn_lambda.terminal.output import TABLE, Output, format_pairs, summarize_names, table
from kn_lambda.views import conditions

_LEVEL_ORDER: Final = {"failed": 0, "asks": 1}
_MAX_SUGGESTIONS: Final = 3
"""Maximum number of suggested next commands."""


class _FailedInvocationJson(HandledEventJson):
    """A failed invocation in the output of `events`."""

    run_id: str


def list_functions(args: Namespace, output: Output) -> None:
    """List functions.

    The control plane inspects 50 functions per page in detail. It reports a broken Trigger only after an
    event or `describe` has encountered it. It reports a backlog of more than 100 events, with Triggers only
    if the stack sets `functionPrometheusUri`.
    """
    if args.runtime and split_runtime(args.runtime)[0] not in END_OF_LIFE:
        raise CommandError(
            f"invalid --runtime {args.runtime!r}: use a runtime or a language, such as python3.11 or go",
            Exit.USAGE_ERROR,
        )
    with connect_service(args) as service:
        limit = max(args.limit, 0)
        tenant_id = args.third_party and qualify_tenant(args.third_party, service.settings)
        listed = service.list_functions(
            limit + 1,
            on_unreadable=lambda name: output.warn(describe_unreadable([name])),
            third_party_id=tenant_id,
            phase=args.phase,
        )
        other_stages = set[str]()

        def is_selected(entry: FunctionSummaryJson) -> bool:
            if entry["third_party_id"] == tenant_id or service.is_in_stage(entry):
                return True
            other_stages.add(stages.stage_of(entry["third_party_id"]) or stages.PRODUCTION)
            return False

        # The control plane lists deleted functions for a day.
        matching = filter(
            is_selected, (entry for entry in listed if args.phase or entry["phase"] != "deleted")
        )
        matching = filter(lambda entry: _has_runtime(entry, args.runtime), matching)
        functions = list(islice(matching, limit))
        if next(matching, None):
            output.info(f"the list is truncated at {limit}; use --limit N to list more")
        reported = conditions.environment_status(service)["conditions"] if output.format == TABLE else []
        environment_conditions = list(scope_conditions(service, reported))
    if output.format == TABLE:  # List the functions that need attention first.
        functions.sort(
            key=lambda entry: _LEVEL_ORDER.get(
                next((condition["level"] for condition in entry["status"]["conditions"]), ""),
                len(_LEVEL_ORDER),
            )
        )
    rows = [
        (
            name_of(entry),
            (status.get("state") if (status := entry.get("status")) else "") or entry["phase"],
            entry["revision"],
            entry.get("runtime"),
            entry["build_status"],
            output.age(entry["desired_at"]),
            entry.get("failed_calls") or "",
            _status_message(entry),
        )
        for entry in functions
    ]
    text = table(
        *add_stage_column(
            ("NAME", "PHASE", "REVISION", "RUNTIME", "BUILD", "CHANGED", "FAILED", "MESSAGE"), rows, "NAME"
        )
    )
    output.result(functions, text, [name_of(entry) for entry in functions])
    for entry in environment_conditions:
        output.info(
            f"{output.colorize('red' if entry['level'] == 'failed' else 'yellow', '!')} {entry['line']}"
        )
    if output.format == TABLE:
        _warn_about_end_of_life(functions, args, output)
    top_conditions = [
        *environment_conditions,
        *(
            urgent[0]
            for entry in functions
            if (urgent := conditions.needing_attention(entry["status"]["conditions"]))
        ),
    ]
    suggestions = (command for entry in top_conditions for command in conditions.remedy_commands([entry])[:1])
    conditions.print_next_commands(list(dict.fromkeys(suggestions))[:_MAX_SUGGESTIONS], output)
    if other_stages and output.format == TABLE:
        output.info(
            f"  other stages: {summarize_names(sorted(other_stages))}; to list them: kn-lambda stage ls"
        )
    if not rows and (args.phase or args.runtime or args.third_party or other_stages):
        output.info("no matching functions found")
    elif not rows:
        output.info("no functions found; to create one: kn-lambda init hello && kn-lambda deploy hello")


def _has_runtime(function: FunctionSummaryJson, wanted: str) -> bool:
    runtime = function.get("runtime", "")
    return wanted in ("", runtime, split_runtime(runtime)[0])


def _warn_about_end_of_life(
    functions: Iterable[FunctionSummaryJson], args: Namespace, output: Output
) -> None:
    scope = "" if args.third_party else " --all-tenants"
    today = datetime.now(UTC).date()
    for runtime, count in sorted(Counter(entry.get("runtime", "") for entry in functions).items()):
        if end := find_end_of_life(runtime, today):
            language = split_runtime(runtime)[0]
            target = language + DEFAULTS.get(language, list(END_OF_LIFE[language])[-1])
            remedy = f"\n  to plan an upgrade: kn-lambda upgrade --to {target}{scope} --dry-run"
            output.info(
                f"{output.colorize('red' if end.has_passed else 'yellow', '!')} {runtime}, the runtime of "
                f"{texts.pluralize(count, 'function')}: {end.text}{remedy if target != runtime else ''}"
            )


def _status_message(function: FunctionSummaryJson) -> str:
    """Return a function's most severe condition and the number of other conditions."""
    lines = [condition["line"] for condition in function["status"]["conditions"]]
    first, *others = lines or [function.get("why") or ""]
    return first + (f" (and {len(others)} more)" if others else "")


def describe(args: Namespace, output: Output) -> int:
    """Print a function's status and suggest next steps."""
    if args.url and args.watch:
        raise CommandError("--url cannot be combined with --watch", Exit.USAGE_ERROR)
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        if args.url:
            _print_url(service, name, output)
            return Exit.DONE
        for function in _watch_function(service, name, cold_starts="true"):
            status = function["status"]
            output.result(function, _format_summary(name, function, status, output), [name])
            conditions.print_next_commands(conditions.remedy_commands(status["conditions"]), output)
            if not args.watch:
                break
    return Exit.FAILED if function["phase"] == "failed" else Exit.DONE


def _print_url(service: Service, name: str, output: Output) -> None:
    """Print the URL that `deploy` prints. Raises CommandError if the function has none.

    A failed change is no error here, because the previous revision still serves the URL.
    """
    function = service.request("GET", function_path(name)).parse(FunctionJson)
    url = function.get("public_url") or function.get("url")
    if not url:
        raise CommandError(f"{name} has no URL, because no revision is deployed", hint=f"events {name}")
    output.result({"name": name, "url": url}, url, [name])


def _watch_function(service: Service, name: str, **query: str) -> Iterator[FunctionJson]:
    """Yield a function's current state, and its new state after each change."""
    latest = response = service.request("GET", function_path(name), query=query)
    while True:
        if response.status != 304:
            latest = response
            yield latest.parse(FunctionJson)
        response = service.wait_for_change(function_path(name), latest, query=query)


def _format_summary(name: str, function: FunctionJson, status: StatusJson, output: Output) -> str:
    from automation.events.configuration_summary import (
        describe_handler,
        describe_settings,
        describe_subscription,
    )

    newest, ended = next(iter(function["revisions"]), None), function.get("ended")
    author, action = texts.describe_revision_change(function["revisions"], 0) if newest else ("", "")
    short_name, stage = stages.split_name(name)
    own_secret = naming.function_secret(*name.split("/"))
    origin = f"user {author} {action}" if author else action
    return format_pairs(
        {
            "function": short_name,
            "stage": stage,
            "phase": function["phase"] + (", but failing" if status["state"] != function["phase"] else ""),
            "conditions": "\n".join(
                _format_condition(condition, output) for condition in status["conditions"]
            ),
            "ended": ended and f"{output.format_time(ended['at'])}: {ended['why']}",
            "kind": newest and describe_handler(newest),
            "runtime": newest and newest.get("runtime"),
            "serves": newest and newest.get("serves"),
            "url": function.get("url"),
            "public url": function.get("public_url"),
            "revision": newest
            and f"{function['revision']}, which {texts.describe_revision_traffic(function, newest)}",
            "deployed": newest and f"{output.format_time(newest['deployed_at'])} ({origin})",
            "change": newest
            and ", ".join(filter(None, [texts.change_reason(newest), texts.format_commit(newest)])),
            "events": "; ".join(map(describe_subscription, function["configuration"].get("on", ()))),
            "backlog": status.get("backlog") and str(Backlog.from_json(status["backlog"])),
            "cold starts": "\n".join(describe_cold_starts(function.get("cold_starts"))),
            "settings": "\n".join(
                f"{label}: {text}"
                for label, text in describe_settings(
                    function["configuration"], own_secret, is_deployed=bool(newest)
                )
            ),
            "build": _format_build(function),
            "changed": output.format_time(function["desired_at"]),
        }
    )


def _format_condition(condition: ConditionJson, output: Output) -> str:
    """Format a condition with its full cause and its start time."""
    start_text = f"started {output.format_time(condition['since'])}" if condition["since"] else ""
    author = (
        f", after a change by {condition['by']}"
        if start_text and condition["by"] and condition["by"] not in condition["title"]
        else ""
    )
    details = ". ".join(filter(None, [start_text + author, condition["note"]]))
    return "\n  ".join(filter(None, [*conditions.format_lines(condition), details]))


def _format_build(function: FunctionJson) -> str:
    """Describe the latest build. If it succeeded, describe the newest revision's build instead."""
    build, newest = function["build"], next(iter(function["revisions"]), None)
    if build and build.get("status") == "succeeded" and newest:
        return f"{newest['build_id']} succeeded" if newest["build_id"] else ""
    return f"{build['build_id']} {build['status']}" if build else ""


def history(args: Namespace, output: Output) -> None:
    """List a function's revisions, newest first."""
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        function = service.get_function(name)
    rows = [
        (
            revision["revision"],
            output.age(revision["deployed_at"]),
            revision.get("by"),
            _format_origin(function, revision),
            ", ".join(filter(None, [texts.change_reason(revision), texts.format_commit(revision)])),
            texts.describe_revision_traffic(function, revision)
            + (f": {revision['failure']}" if revision["failure"] else ""),
        )
        for revision in function["revisions"]
    ]
    text = table(("REVISION", "DEPLOYED", "BY", "BUILD", "CHANGE", "STATE"), rows)
    output.result(
        function["revisions"], text, [str(revision["revision"]) for revision in function["revisions"]]
    )
    if not rows:
        output.info(
            f"{name} was deleted" if function["phase"] == "deleted" else f"{name} has no revisions yet"
        )


def _format_origin(function: FunctionJson, revision: RevisionJson) -> str | None:
    """Return the revision that a restart or a rollback copies, or else the revision's build."""
    if revision.get("restarted"):
        return f"restart of {texts.deployed_revision(function, revision['revision'])}"
    if revision["restored"]:
        return f"same as {revision['restored']}"
    source = revision.get("promoted_from")
    return f"{revision['build_id']} in {source['stage']}" if source else revision["build_id"]


def events(args: Namespace, output: Output) -> None:
    """List a function's events and failed invocations, oldest first. --follow waits for more."""
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        seen: set[tuple[str, str]] = set()
        for function in _watch_function(service, name):
            failed = [] if seen else _fetch_failed_invocations(service, name)
            for entry in sorted([*function["events"], *failed], key=lambda entry: str(entry["handled_at"])):
                if (entry["source"], entry["id"]) not in seen:
                    seen.add((entry["source"], entry["id"]))
                    reason = f"  ({entry['reason']})" if entry["reason"] else ""
                    status = texts.display_term(entry["status"])
                    label = f"{texts.short_event_type(entry['type'])}  {entry['id']}"
                    text = f"{output.format_time(entry['handled_at']):<20}  {status:<16}{label}{reason}"
                    output.line(entry, text)
            if not args.follow:
                return


def _fetch_failed_invocations(service: Service, name: str) -> list[_FailedInvocationJson]:
    """Fetch the latest failed invocations, in the same format as events."""
    return [
        {
            "id": run["event"]["id"],
            "source": run["event"]["source"],
            "type": run["event"]["type"],
            "status": run["state"],
            "reason": run["error"]["message"].partition("\n")[0],
            "handled_at": run["ended_at"],
            "run_id": run["id"],
        }
        for run in service.latest_runs(name)
    ]


def why(args: Namespace, output: Output) -> None:
    """Print the origin of a revision."""
    short_name, _, revision = args.name.partition("@")
    with connect_service(args) as service:
        name = service.qualify_name(short_name)
        function = service.get_function(name)
        number = revision or function["revision"]
        if not number:
            raise CommandError(f"{name} has no revisions yet", Exit.UNKNOWN, f"describe {name}")
        provenance = service.get(function_path(name, "revisions", number, "provenance"))
    record = next((entry for entry in function["revisions"] if str(entry["revision"]) == str(number)), None)
    origin = _describe_origin(function, record) if record else {}
    output.result(provenance, format_pairs(dict(_flatten("", {**origin, **provenance}))))


def _describe_origin(function: FunctionJson, revision: RevisionJson) -> dict[str, object]:
    """Return who made a revision and why, and whether it is a restart or was abandoned."""
    return {
        **{key: revision.get(key) for key in ("by", "approved_by", "reason", "commit")},
        **{key: revision.get(key) for key in ("release", "promoted_from")},
        "restart_of": revision.get("restarted") and texts.deployed_revision(function, revision["revision"]),
        "abandoned": "yes" if revision.get("abandoned") else None,
    }


def _flatten(prefix: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for key, child in value.items():
            yield from _flatten(f"{prefix}.{key}" if prefix else key, child)
    elif value not in (None, "", []):
        yield prefix, value
