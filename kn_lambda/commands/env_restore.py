"""`env restore`: brings all functions back after a loss of their cluster, their namespace or their images."""

import time
from argparse import Namespace
from collections import Counter
from collections.abc import Iterable
from typing import Any, Final

from automation.functions.texts import secret_set_command
from kn_lambda import restoration
from kn_lambda.client import Service, service_of, settings_of
from kn_lambda.commands import env
from kn_lambda.commands.missing_secrets import find_missing
from kn_lambda.errors import CommandError, Exit, NotReached
from kn_lambda.function_names import name_of
from kn_lambda.output import Output, shown, table
from kn_lambda.restoration import Plan

_WORDS: Final = {
    "heal": "can be restored immediately",
    "wait": "starting, building, or waiting for event delivery",
    "build": "to be rebuilt from the stored code",
    "impossible": "cannot be restored automatically",
    "none": "already running",
}
_MINUTE: Final = 60
_START_SECONDS: Final = 600.0
"""How long the automation service's pods may take to start."""
_PAUSE_SECONDS: Final = 5.0


def restore(given: Namespace, output: Output) -> int:
    """Say what brings the functions back, and do it, what is quick first.

    Without an automation service, or a Broker that takes events, its environment comes first, if this is the
    folder of its program.
    """
    try:
        return _functions(given, output)
    except NotReached as error:
        if _is_local(given):
            raise CommandError(
                f"{error.message}\nthe local platform has stopped; it restores its functions when you "
                "start it again",
                error.status,
                "run",
            ) from error
        if not env.has_program():
            raise CommandError(
                f"{error.message}\nrestoring functions requires the control plane; if the environment is "
                "also lost, run this command in the environment's project folder",
                error.status,
                error.hint,
            ) from error
        output.say(f"{error.message}\nthe environment must be restored first:")
    if given.plan:
        return env.engine("preview", "--refresh") or _plan_without_service(output)
    status = env.engine("up", "--refresh", *(["--yes"] if given.yes else []))
    if status:
        output.say(
            "functions cannot be restored until the control plane is running; see: kn-lambda env doctor"
        )
    return status or _when_it_runs(given, output)


def _is_local(given: Namespace) -> bool:
    """Whether the service is that of a platform on this machine, which no stack here is about."""
    return "api" in settings_of(given).cluster


def _plan_without_service(output: Output) -> int:
    """Say what is known of the functions where nobody can ask the cluster, or the service."""
    planned = env.lost_functions()
    if planned is None:
        output.say(
            "cannot read the functions' state from here; the control plane will check it during the restore"
        )
        return Exit.UNREACHED
    for one in planned:
        one["missing_secrets"] = one["secrets"]
    planned.sort(key=restoration.place_of)
    output.result(planned, _summary(planned), [name_of(one) for one in planned])
    return Exit.DONE


def _when_it_runs(given: Namespace, output: Output) -> int:
    """Restore the functions as soon as the automation service answers, and events are taken."""
    output.say("waiting for the environment …")
    deadline, told = time.monotonic() + _START_SECONDS, ""
    while True:
        try:
            return _functions(given, output)
        except NotReached as error:
            if time.monotonic() > deadline:
                raise
            if error.message != told:
                output.say(f"  {error.message}")
                told = error.message
            time.sleep(_PAUSE_SECONDS)


def _functions(given: Namespace, output: Output) -> int:
    began = time.monotonic()
    with service_of(given) as service:
        if why := restoration.undelivered(service):
            if env.has_program() and not given.plan and not _is_local(given):
                raise NotReached(why)
            output.say(f"{why}\n  see: kn-lambda env doctor, in the environment's project folder")
        planned = restoration.plans(service, output.say)
        _add_secrets(given, service, planned, output)
        if given.plan:
            output.result(planned, _summary(planned), [name_of(one) for one in planned])
            return Exit.DONE
        output.say(_summary(planned))
        left = [one for one in planned if one["action"] == "impossible"]
        left += _carry_out(service, planned, output)
    rows = [(name_of(one), one["why"]) for one in left]
    output.result(left, table(("NOT RESTORED", "REASON"), rows), [name_of(one) for one in left])
    if not left:
        output.say(f"all functions are running ({time.monotonic() - began:.1f} s)")
    return Exit.FAILED if left else Exit.DONE


def _carry_out(service: Service, planned: list[Plan], output: Output) -> list[Plan]:
    """Restore what can be restored; return what is not back in the end."""
    todo = [one for one in planned if one["action"] in ("heal", "wait", "build")]
    began, left = time.monotonic(), []
    try:
        for number, one in enumerate(restoration.carry_out(service, todo), 1):
            runs = one["action"] == "none"
            left += [] if runs else [one]
            told = f"{'is running' if runs else 'was not restored'} ({time.monotonic() - began:.1f} s)"
            output.say(f"  {number} of {len(todo)}  {shown(name_of(one))} {told}")
    except KeyboardInterrupt:
        raise KeyboardInterrupt(
            "the restores that have already started continue\n  to restore the rest: kn-lambda env restore"
        ) from None
    return left


def _add_secrets(given: Namespace, service: Service, planned: list[Plan], output: Output) -> None:
    """Name the Secrets that functions wait for: people made them, and only people's accounts may look."""
    waiting = [one for one in planned if one["action"] != "none"]
    needed = {(each["secret"], each["key"]) for one in waiting for each in one["secrets"]}
    if not needed:
        return
    try:
        missing = find_missing(given, service, needed)
    except CommandError as error:
        names = ", ".join(sorted({name for name, _ in needed}))
        output.say(f"could not verify that these Secrets exist: {names}\n  {error.message}")
        return
    for one in waiting:
        one["missing_secrets"] = [each for each in one["secrets"] if (each["secret"], each["key"]) in missing]


def _summary(planned: list[Plan]) -> str:
    """Return the plan in people's words."""
    if not planned:
        return "no functions found"
    counts = Counter(one["action"] for one in planned)
    lines = [f"{len(planned)} function{'s' if len(planned) > 1 else ''}"]
    for action in ("none", *restoration.ORDER[:-1]):
        if counts[action]:
            lines.append(f"  {counts[action]:>5}  {_WORDS[action]}{_more(planned, action)}")
            lines += (
                f"         {shown(text)}"
                for one in planned
                if one["action"] == action
                for text in _details(one)
            )
    return "\n".join(lines)


def _more(planned: list[Plan], action: str) -> str:
    """Return how long the builds took last time, and for how many functions the registry does not answer."""
    concerned = [one for one in planned if one["action"] == action]
    seconds = sum(one["build_seconds"] or 0 for one in concerned)
    unknown = sum(one["has_image"] is None for one in concerned) if action == "heal" else 0
    if unknown:
        return f"; could not check {unknown} images in the registry, so any that are missing will be rebuilt"
    if not seconds:
        return ""
    return (
        f" (last build time: {seconds:.0f} s)"
        if seconds < _MINUTE
        else f" (last build time: {seconds / _MINUTE:.0f} min)"
    )


def _details(one: dict[str, Any]) -> Iterable[str]:
    """Yield why a function needs more than its objects, and what only people can bring back."""
    if one["action"] in ("build", "impossible"):
        yield f"{name_of(one)}: {one['why']}"
    for each in one.get("missing_secrets", ()):
        name, key = each["secret"], each["key"]
        command = secret_set_command(name_of(one), name, key)
        remedy = f": kn-lambda {command}" if command else ""
        yield f"{name_of(one)} needs the key {key} in the Secret {name}{remedy}"
