"""`ls`, `get`, `history`, `events` and `why`: how functions are, and what has led to that."""

from argparse import Namespace
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any, Final

from automation.functions import texts
from kn_lambda import conditions
from kn_lambda.client import Service, function_path, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import name_of
from kn_lambda.output import TABLE, Output, pairs, shown, table

_FIRST: Final = {"failed": 0, "asks": 1}
_ADVISED: Final = 3
"""Commands that are named as the next ones."""


def list_functions(given: Namespace, output: Output) -> None:
    """List functions.

    The service looks closer at 50 functions of a page, and knows of a broken Trigger once an event or `get`
    has met it. Waiting events are named from 100 on, where the stack has `functionPrometheusUri`. A run that
    has waited for its answer since before 0.2.0 is in `runs ls` only.
    """
    with service_of(given) as service:
        limit = max(given.limit, 0)
        every = service.listed("functions", limit + 1, third_party_id=given.third_party, phase=given.phase)
        # The service remembers deleted functions for a day.
        wanted = (one for one in every if given.phase or one["phase"] != "deleted")
        found = list(islice(wanted, limit))
        if next(wanted, None):
            output.say(f"the list is truncated at {limit}; use --limit N to list more")
        around = conditions.of_environment(service) if output.format == TABLE else []
    if output.format == TABLE:  # those that need a person first
        found.sort(
            key=lambda one: _FIRST.get(next((each["level"] for each in _conditions(one)), ""), len(_FIRST))
        )
    rows = [
        (
            name_of(one),
            one.get("status", {}).get("state") or one["phase"],
            one["revision"],
            one["build_status"],
            output.age(one["desired_at"]),
            one.get("failed_calls") or "",
            _why(one),
        )
        for one in found
    ]
    text = table(("NAME", "PHASE", "REVISION", "BUILD", "CHANGED", "FAILED", "MESSAGE"), rows)
    output.result(found, text, [name_of(one) for one in found])
    for one in around:
        output.say(
            f"{output.paint('red' if one['level'] == 'failed' else 'yellow', '!')} {shown(one['line'])}"
        )
    worst = [*around, *(first[0] for one in found if (first := conditions.for_people(_conditions(one))))]
    likely = (command for one in worst for command in conditions.commands([one])[:1])
    conditions.advise(list(dict.fromkeys(likely))[:_ADVISED], output)
    if not rows and (given.phase or given.third_party):
        output.say("no matching functions found")
    elif not rows:
        output.say("no functions found; to create one: kn-lambda init hello && kn-lambda deploy hello")


def _conditions(one: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return a function's conditions; an earlier service tells none."""
    return list(one.get("status", {}).get("conditions", ()))


def _why(one: Mapping[str, Any]) -> str:
    """Return a function's worst condition, and how many others there are."""
    first, *others = _conditions(one) or [{"line": one.get("why") or ""}]
    return str(first["line"]) + (f" (and {len(others)} more)" if others else "")


def get(given: Namespace, output: Output) -> int:
    """Print a function's status, and the next step."""
    with service_of(given) as service:
        name = service.named(given.name)
        for found in _versions(service, name):
            status = conditions.status_of(found)
            output.result(found, _summary(name, found, status, output), [name])
            conditions.advise(conditions.commands(status["conditions"]), output)
            if not given.watch:
                break
    return Exit.FAILED if found["phase"] == "failed" else Exit.DONE


def _versions(service: Service, name: str) -> Iterator[dict[str, Any]]:
    """Yield a function as it is, and again after each change."""
    seen = answer = service.ask("GET", function_path(name))
    while True:
        if answer.status != 304:
            seen = answer
            yield seen.json()
        answer = service.changed(function_path(name), seen)


def _summary(name: str, found: Mapping[str, Any], status: Mapping[str, Any], output: Output) -> str:
    from automation.events.configuration import describe_handler, describe_settings, describe_subscription

    newest, ended = next(iter(found["revisions"]), None), found.get("ended")
    author, action = texts.describe_revision_change(found["revisions"], 0) if newest else ("", "")
    made = f"user {author} {action}" if author else action
    return pairs(
        {
            "function": name,
            "phase": found["phase"] + (", but failing" if status["state"] != found["phase"] else ""),
            "conditions": "\n".join(_told(one, output) for one in status["conditions"]),
            "ended": ended and f"{output.when(ended['at'])}: {ended['why']}",
            "kind": newest and describe_handler(newest),
            "url": found.get("url"),
            "public url": found.get("public_url"),
            "revision": newest
            and f"{found['revision']}, which {texts.describe_rollout_traffic(found['rollout'])}",
            "deployed": newest and f"{output.when(newest['deployed_at'])} ({made})",
            "change": newest
            and ", ".join(filter(None, [texts.change_reason(newest), texts.format_commit(newest)])),
            "events": "; ".join(map(describe_subscription, found["configuration"].get("on", ()))),
            "settings": "\n".join(
                f"{label}: {text}" for label, text in describe_settings(found["configuration"])
            ),
            "build": _build(found),
            "changed": output.when(found["desired_at"]),
        }
    )


def _told(one: Mapping[str, Any], output: Output) -> str:
    """Return a condition with all lines of its cause, and since when it holds."""
    began = f"started {output.when(one['since'])}" if one["since"] else ""
    by = f", after a change by {one['by']}" if began and one["by"] and one["by"] not in one["title"] else ""
    more = ". ".join(filter(None, [began + by, one["note"]]))
    return "\n  ".join(filter(None, [*conditions.lines(one), more]))


def _build(found: Mapping[str, Any]) -> str:
    """Return the latest build; if that is over and another revision runs, the build of that one."""
    build, newest = found["build"] or {}, next(iter(found["revisions"]), None)
    if build.get("status") == "succeeded" and newest:
        return f"{newest['build_id']} succeeded" if newest["build_id"] else ""
    return f"{build['build_id']} {build['status']}" if build else ""


def history(given: Namespace, output: Output) -> None:
    """List a function's revisions, newest first."""
    with service_of(given) as service:
        name = service.named(given.name)
        found = service.get(function_path(name))
    rows = [
        (
            one["revision"],
            output.age(one["deployed_at"]),
            one.get("by"),
            f"same as {one['restored']}" if one["restored"] else one["build_id"],
            ", ".join(filter(None, [texts.change_reason(one), texts.format_commit(one)])),
            texts.describe_revision_traffic(found, one) + (f": {one['failure']}" if one["failure"] else ""),
        )
        for one in found["revisions"]
    ]
    text = table(("REVISION", "DEPLOYED", "BY", "BUILD", "CHANGE", "STATE"), rows)
    output.result(found["revisions"], text, [str(one["revision"]) for one in found["revisions"]])
    if not rows:
        output.say(f"{name} was deleted" if found["phase"] == "deleted" else f"{name} has no revisions yet")


def events(given: Namespace, output: Output) -> None:
    """List a function's events and failed calls, oldest first. With --follow wait for new events."""
    with service_of(given) as service:
        name = service.named(given.name)
        seen: set[tuple[str, str]] = set()
        for found in _versions(service, name):
            failed = [] if seen else _failed_calls(service, name)
            for one in sorted([*found["events"], *failed], key=lambda one: str(one["handled_at"])):
                if (one["source"], one["id"]) not in seen:
                    seen.add((one["source"], one["id"]))
                    why = f"  ({shown(one['reason'])})" if one["reason"] else ""
                    what = f"{texts.short_event_type(one['type'])}  {shown(one['id'])}"
                    text = f"{output.when(one['handled_at']):<20}  {one['status']:<16}{what}{why}"
                    output.line(one, text)
            if not given.follow:
                return


def _failed_calls(service: Service, name: str) -> list[dict[str, Any]]:
    """Return the latest failed calls in the form of events."""
    return [
        {
            **{key: run["event"][key] for key in ("id", "source", "type")},
            "status": run["state"],
            "reason": run["error"]["message"].partition("\n")[0],
            "handled_at": run["ended_at"],
            "run_id": run["id"],
        }
        for run in service.latest_runs(name)
    ]


def why(given: Namespace, output: Output) -> None:
    """Print the origin of a revision."""
    said, _, revision = given.name.partition("@")
    with service_of(given) as service:
        name = service.named(said)
        function = service.get(function_path(name))
        number = revision or function["revision"]
        if not number:
            raise CommandError(f"{name} has no revisions yet", Exit.UNKNOWN, f"describe {name}")
        found = service.get(function_path(name, "revisions", number, "provenance"))
    own: dict[str, Any] = next(
        (one for one in function["revisions"] if str(one["revision"]) == str(number)), {}
    )
    people = {key: own.get(key) for key in ("by", "approved_by", "reason", "commit")}
    output.result(found, pairs(dict(_flat("", {**people, **found}))))


def _flat(prefix: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for key, one in value.items():
            yield from _flat(f"{prefix}.{key}" if prefix else key, one)
    elif value not in (None, "", []):
        yield prefix, value
