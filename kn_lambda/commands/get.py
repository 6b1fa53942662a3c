"""`get`: a function's status, and the next step."""

from argparse import Namespace
from collections.abc import Mapping
from typing import Any, Final

from kn_lambda import conditions, platform_code
from kn_lambda.client import Service, path_of, service_of
from kn_lambda.errors import Exit
from kn_lambda.function_names import named
from kn_lambda.output import Output, pairs, when

_WAIT_SECONDS: Final = 30


def get(given: Namespace, output: Output) -> int:
    """Print a function's status, and the next step."""
    with service_of(given) as service:
        name = "/".join(named(given.name, service.settings))
        answer = service.ask("GET", _path(name))
        while True:
            found = answer.json()
            status = conditions.status_of(found)
            output.result(found, _summary(name, found, status, output), [name])
            conditions.advise(conditions.commands(status["conditions"]), output)
            if not given.watch:
                return Exit.FAILED if found["phase"] == "failed" else Exit.DONE
            answer = changed(service, _path(name), answer.headers.get("etag", ""))


def changed(service: Service, path: str, seen: str) -> Any:
    """Return the response at a path when it differs from the last one."""
    while True:
        headers = {"If-None-Match": seen} if seen else {}
        answer = service.ask("GET", path, query={"wait": _WAIT_SECONDS}, headers=headers)
        if answer.status != 304:
            return answer


def full_name(service: Service, text: str) -> str:
    """Return the full name of an existing function. Raises CommandError."""
    name = named(text, service.settings)
    service.get(path_of("functions", *name))
    return "/".join(name)


def _summary(name: str, found: Mapping[str, Any], status: Mapping[str, Any], output: Output) -> str:
    platform_code.use()
    from automation.events.configuration import kind_of, settings_of, taken
    from automation.functions import texts

    newest, ended = next(iter(found["revisions"]), None), found.get("ended")
    made = newest and " ".join(filter(None, texts.deed(found["revisions"], 0)))
    return pairs(
        {
            "function": name,
            "phase": found["phase"] + (", but failing" if status["state"] != found["phase"] else ""),
            "why": "\n".join(_told(one, output) for one in status["conditions"]),
            "ended": ended and f"{when(ended['at'], output)}: {ended['why']}",
            "kind": newest and kind_of(newest),
            "url": found.get("url"),
            "public url": found.get("public_url"),
            "revision": newest and f"{found['revision']}, which {texts.share(found['rollout'])}",
            "deployed": newest and f"{made}, {when(newest['deployed_at'], output)}",
            "change": newest and ", ".join(filter(None, [texts.change(newest), texts.commit(newest)])),
            "events": "; ".join(map(taken, found["configuration"].get("on", ()))),
            "settings": "\n".join(f"{label}: {text}" for label, text in settings_of(found["configuration"])),
            "build": _build(found),
            "changed": when(found["desired_at"], output),
        }
    )


def _told(one: Mapping[str, Any], output: Output) -> str:
    """Return a condition with all lines of its cause, and since when it holds."""
    began = f"it began {when(one['since'], output)}" if one["since"] else ""
    by = f", with a change by {one['by']}" if began and one["by"] and one["by"] not in one["title"] else ""
    more = ". ".join(filter(None, [began + by, one["note"]]))
    return "\n  ".join(filter(None, [*conditions.lines(one), more]))


def _build(found: Mapping[str, Any]) -> str:
    """Return the latest build; if that is over and another revision runs, the build of that one."""
    build, newest = found["build"] or {}, next(iter(found["revisions"]), None)
    if build.get("status") == "succeeded" and newest:
        return f"{newest['build_id']} succeeded" if newest["build_id"] else ""
    return f"{build['build_id']} {build['status']}" if build else ""


def _path(name: str) -> str:
    return path_of("functions", *name.split("/"))
