"""`events`: a function's events, and its failed calls."""

from argparse import Namespace
from typing import Any

from kn_lambda import platform_code
from kn_lambda.client import Service, path_of, service_of
from kn_lambda.commands.get import changed
from kn_lambda.commands.runs import runs_of
from kn_lambda.function_names import named
from kn_lambda.output import Output, shown, when


def events(given: Namespace, output: Output) -> None:
    """List a function's events and failed calls, oldest first. With --follow wait for new events."""
    platform_code.use()
    from automation.functions.texts import kind

    with service_of(given) as service:
        name = "/".join(named(given.name, service.settings))
        path = path_of("functions", *name.split("/"))
        seen: set[tuple[str, str]] = set()
        answer = service.ask("GET", path)
        failed = _failed_calls(service, name)
        while True:
            found = sorted([*answer.json()["events"], *failed], key=lambda one: str(one["handled_at"]))
            for one in found:
                if (one["source"], one["id"]) not in seen:
                    seen.add((one["source"], one["id"]))
                    why = f"  ({shown(one['reason'])})" if one["reason"] else ""
                    what = f"{kind(one['type'])}  {shown(one['id'])}"
                    text = f"{when(one['handled_at'], output):<20}  {one['status']:<16}{what}{why}"
                    output.line(one, text)
            if not given.follow:
                return
            answer = changed(service, path, answer.headers.get("etag", ""))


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
        for run in runs_of(service, name)
    ]
