"""Waits for a build and for the rollout of its revision."""

import contextlib
import time
from collections.abc import Iterator, Mapping
from typing import Any

from kn_lambda import conditions
from kn_lambda.client import Service, function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.flags import seconds
from kn_lambda.output import Output, shown
from kn_lambda.responses import Answer
from kn_lambda.run_texts import examples


def deadline(text: str) -> float:
    """Return the end of a timeout in monotonic seconds."""
    return time.monotonic() + seconds(text)


def wait(
    service: Service,
    name: str,
    revision: int | None,
    deadline: float,
    output: Output,
    build: str = "",
    trial: str = "",
    *,
    turn: bool = False,
) -> dict[str, Any]:
    """Return the function when a revision has its share of the traffic: this one, or a build's or trial's.

    With `turn` only until the build has left its queue. Raises CommandError with the reason if the revision
    fails, waits after its trial, or has given its place to another one, and after the timeout.
    """
    from automation.functions.status import Level, Reason, deployment_outcome, matching_replay_test

    path = function_path(name)
    seen: Answer | None = None
    told, has_verdict = "", False
    while True:
        left = deadline - time.monotonic()
        if left <= 0:
            raise CommandError(
                f"{name} is not ready yet; the deployment continues", Exit.LATE, f"describe {name} --watch"
            )
        answer = service.changed(path, seen, min(30, int(left) + 1)) if seen else service.ask("GET", path)
        if answer.status == 304:
            continue
        seen = answer if "etag" in answer.headers else None
        found = answer.json()
        stands, tried = (
            deployment_outcome(found, revision, build, trial),
            matching_replay_test(found, build, trial),
        )
        if tried.get("verdict") and not (has_verdict or turn):
            has_verdict = True
            _tell_verdict(service, name, tried, output)
        if stands is None or (turn and (found["build"] or {}).get("status") != "queued"):
            return found
        if stands.reason is Reason.TRIED:
            ways = "".join(f"\n  to {one.label.lower()}: kn-lambda {one.command}" for one in stands.remedies)
            raise CommandError(
                f"nothing was rolled out; {stands.note.lower().removesuffix('.')}{ways}", Exit.WAITS
            )
        if stands.level is not Level.WAITS:
            failed = stands.as_json()
            hint = next(iter(conditions.commands([failed])), "")
            raise CommandError(f"{name}: " + "\n".join(conditions.lines(failed)), Exit.FAILED, hint)
        if (stands.cause or stands.reason is Reason.TRYING) and stands.line != told:
            told = stands.line
            output.say(
                f"  {shown(told)}" + (f"; {stands.note.lower().removesuffix('.')}" if stands.note else "")
            )
            if stands.reason is Reason.STARTING:
                conditions.advise(conditions.commands([stands.as_json()]), output)
        if not seen:  # A service without support for waiting.
            time.sleep(0.3)


def _tell_verdict(service: Service, name: str, tried: Mapping[str, Any], output: Output) -> None:
    output.say(shown(tried["verdict"]["text"]))
    found = service.get(function_path(name, "trial"))
    for line in examples(found["calls"] if found["id"] == tried["id"] else ()):
        output.say(shown(line))


@contextlib.contextmanager
def going_on(name: str, build: str = "") -> Iterator[None]:
    """Have Ctrl-C say that it ends the waiting only, and how to go on with that."""
    try:
        yield
    except KeyboardInterrupt:
        stopping = f"\n  to cancel it: kn-lambda build cancel {build}" if build else ""
        raise KeyboardInterrupt(
            f"the deployment of {name} continues\n  to follow it: kn-lambda describe {name} --watch{stopping}"
        ) from None


def report(name: str, found: dict[str, Any], output: Output, seconds: float, sample: str = "'{}'") -> None:
    """Say how much of the traffic the newest revision has after so many seconds, and what comes next.

    `sample` is data for a first call, as it is typed.
    """
    from automation.events.configuration import describe_authentication, describe_handler, is_web
    from automation.functions.status import ADDRESS_REASONS
    from automation.functions.texts import describe_rollout_traffic

    output.say(
        f"revision {found['revision']} of {name} is ready: it {describe_rollout_traffic(found['rollout'])} ({seconds:.1f} s)"
    )
    current = conditions.status_of(found)["conditions"]
    asks = (one for one in current if one["reason"] == "PromotionNeeded")
    commands, url = conditions.commands(asks)[:1], found.get("public_url") or found.get("url")
    if not commands and url and is_web(newest := found["revisions"][0]):
        where = ", from inside the cluster" if ".svc" in url else ""
        output.say(f"  it is {describe_handler(newest)}")
        public, token = newest["configuration"].get("public"), ""
        if public is not None and "public_url" in found:
            # The field is missing if the service is older, or could not read the DomainMapping.
            is_unchecked = url.startswith("https:") and "address_problem" not in found
            soon = "; a new address may still be waiting for its certificate" if is_unchecked else ""
            output.say(f"  it is public, {describe_authentication(public)}{soon}")
            token = f' -H "Authorization: Bearer ${held}"' if (held := public["token_from"]) else ""
        if pending := [one for one in current if one["reason"] in ADDRESS_REASONS]:
            output.say(f"  {shown(pending[0]['line'])}")
            conditions.advise(conditions.commands(pending), output)
        else:
            output.say(f"  next{where}: curl -i{token} {shown(url)}/")
    else:
        conditions.advise(commands or [f"invoke {name} {sample}"], output)
