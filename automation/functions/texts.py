"""Texts about functions, shared by the command line and the console: revisions, traffic, times."""

import datetime
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from components import naming

# Texts about a function's state, shared by the command line and the console.
#
# The input is a description as `description.describe` and the REST API return it.

RUN_CHARACTERS: Final = 8
"""Beginning of a run's id that is printed; it is enough to name the run."""
VARIABLE_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_TYPES: Final = ("io.knative.lambda.", "network.notifi.lambda.")


_BY_ITSELF: Final = "rollout-of-"
"""Beginning of the cause of a revision that the platform restored."""


def secret_references(found: Mapping[str, Any]) -> list[str]:
    """Return `SECRET/KEY` for the variables of the newest revision, and of one that still has traffic."""
    if found["phase"] == "deleted":
        return []
    in_use = (
        one for one in found["revisions"] if one["revision"] == found["revision"] or traffic(found, one)
    )
    variables = (variable for one in in_use for variable in one["configuration"].get("secrets", ()))
    return sorted({f"{one['secret']}/{one['key']}" for one in variables})


def secret_set_command(name: str, secret: str, key: str) -> str:
    """Return the arguments of `kn-lambda` that store a key that a function references.

    Empty: `secret set` cannot write this Secret or key.
    """
    tenant, function = name.split("/")
    for owner in (function, secret.removeprefix(naming.secret_prefix(tenant))):
        if naming.function_secret(tenant, owner) == secret and VARIABLE_NAME.fullmatch(key):
            return f"secret set {tenant}/{owner} {key}"
    return ""


def share(rollout: Mapping[str, Any] | None) -> str:
    """Return what the newest revision does, as the rest of a sentence; `rollout` is the description's."""
    if rollout is None:
        return "receives all traffic"
    if rollout["failure"]:
        return "has failed"
    percent = rollout["percent"] or next_share(rollout)
    part = "all" if percent == 100 else f"{percent}% of"
    if not rollout["ready_at"]:
        return f"will receive {part} traffic once it is ready"
    if percent == 100:
        return "receives all traffic"
    if not rollout["pause_seconds"]:
        return f"receives {part} traffic and is waiting to be promoted"
    following = next_share(rollout)
    return (
        f"receives {part} traffic and advances to {following}% automatically after "
        f"{rollout['pause_seconds']} s"
    )


def next_share(rollout: Mapping[str, Any] | None) -> int:
    """Return the percentage of the traffic that the newest revision gets by its next step."""
    return int((*(rollout["steps"] if rollout else ()), 100)[0])


def standing(found: Mapping[str, Any], revision: Mapping[str, Any]) -> str:
    """Return what one of a function's revisions does, as `share` does for the newest one."""
    if revision["failure"]:
        return "was aborted"
    if revision["revision"] == found["revision"]:
        return share(found["rollout"])
    if percent := traffic(found, revision):
        return f"receives {('all' if percent == 100 else f'{percent}% of')} traffic"
    return "was replaced" if revision["ready_at"] else "was replaced before it was ready"


def counted(count: int, noun: str) -> str:
    """Return a number of things, such as `1 call` or `1,200 calls`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def progress(said: Mapping[str, Any]) -> str:
    """Return how far a Job is, as it logs: `page 3, 30%`; the value may be a share of 1, or a text."""
    value, message = said["value"], said["message"]
    is_share = isinstance(value, int | float) and 0 <= value <= 1
    return f"{message}, {f'{value:.0%}' if is_share else value}"


def change(revision: Mapping[str, Any]) -> str:
    """Return what a revision was deployed for: the sender's reason, else its commit's subject."""
    return str(revision["reason"] or (revision.get("commit") or {}).get("subject") or "")


def commit(revision: Mapping[str, Any]) -> str:
    """Return the commit of a revision's code, such as `a1b2c3d, 2 files`; empty if it is not known."""
    found = revision.get("commit")
    if not found:
        return ""
    count = found["files"]
    files = f", {count} {'file' if count == 1 else 'files'}" if count else ""
    return str(found["id"])[:7] + (" with uncommitted changes" if found["edited"] else files)


def traffic(found: Mapping[str, Any], revision: Mapping[str, Any]) -> int:
    """Return which share of a function's traffic one of its revisions has, in percent."""
    rollout = found["rollout"]
    newest = 100 if rollout is None else rollout["percent"] if rollout["ready_at"] else 0
    if revision["revision"] == found["revision"]:
        return int(newest)
    return int(100 - newest) if rollout and revision["revision"] == rollout["stable"] else 0


def kind(event_type: str) -> str:
    """Return an event type without the platform's prefix."""
    for prefix in _TYPES:
        event_type = event_type.removeprefix(prefix)
    return event_type


def call_kind(event_type: str) -> str:
    """Return the kind of a call's event; those that only carry a call are calls."""
    said = kind(event_type)
    return "invocation" if said.startswith("invoke.") or said == "parser.start" else said


_OTHERS: Final = {
    "service.delete": "delete",
    "command.service.delete": "delete",
    "command.build.cancel": "cancel the build",
    "build.complete": "roll out the build",
    "command.function.promote": "change the traffic split",
}
"""What events want with a function, but for deployments, by their kind."""


def intention(event_type: str, plan: Mapping[str, Any] | None, name: str = "") -> str:
    """Return what the sender of an event wants, with a function's name if it is given.

    `plan` is None if it is not known.
    """
    deed = _wish(kind(event_type), plan or {})
    link = {"delete": "", "send": "for "}.get(deed.split()[0], "of ")
    return f"{deed} {link}{name}" if name else deed


def _wish(said: str, plan: Mapping[str, Any]) -> str:
    if said in _OTHERS:
        return _OTHERS[said]
    if restored := (plan.get("reply") or {}).get("restored"):
        return f"roll back to revision {restored}"
    after = plan.get("revision_after")
    if after and after != plan.get("revision_before"):
        return f"deploy revision {after}"
    return "change the settings" if plan.get("configuration") else f"send {said}"


def wanted(event_type: str) -> str:
    """Return what the sender of a plan wants, where the plan is not read."""
    said = kind(event_type)
    if said == "command.function.rollback":
        return "roll back to an earlier revision"
    return intention(said, None, "it") if said in _OTHERS else "deploy a change"


def differences(path: str, before: Any, after: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yield the path, old value and new value of each difference, at every depth."""
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key in sorted({*before, *after}):
            if before.get(key) != after.get(key):
                yield from differences(f"{path}.{key}" if path else key, before.get(key), after.get(key))
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for index, pair in enumerate(zip(before, after, strict=True)):
            if pair[0] != pair[1]:
                yield from differences(f"{path}[{index}]", *pair)
    else:
        yield path, before, after


def deed(revisions: Sequence[Mapping[str, Any]], place: int) -> tuple[str, str]:
    """Return who made a revision and what was done, as a sentence in two parts; the first may be empty.

    `revisions` are those of a description, newest first; `place` is the index of one of them.
    """
    one, before = revisions[place], next(iter(revisions[place + 1 :]), None)
    who, number = str(one.get("by") or ""), one["revision"]
    if one["restored"] and str(one["event_id"]).startswith(_BY_ITSELF):
        return "", (
            f"Automatically rolled back to revision {one['restored']} as revision {number}: the "
            "previous revision failed"
        )
    if one["restored"]:
        as_new = f"to revision {one['restored']} as revision {number}"
        return who, f"rolled back {as_new}" if who else f"Rolled back {as_new}"
    if before and one["image_uri"] == before["image_uri"]:
        return (
            who,
            f"changed settings in revision {number}" if who else f"Settings changed in revision {number}",
        )
    return who, f"deployed revision {number}" if who else f"Revision {number} was deployed"


def earlier(found: Mapping[str, Any]) -> int | None:
    """Return the revision to go back to: the last that worked before, and ran something else; None: no such.

    While a new revision has a share of the traffic, it is the one with the rest.
    """
    revisions, rollout = found["revisions"], found["rollout"]
    if not revisions:
        return None
    if rollout and rollout["stable"] and (rollout["percent"] or 0) < 100:
        return int(rollout["stable"])
    running = revisions[0]
    original = running["restored"] or running["revision"]
    for one in revisions[1:]:
        same = all(one[name] == running[name] for name in ("image_uri", "handler", "configuration"))
        if one["revision"] < original and one["ready_at"] and not one["failure"] and not same:
            return int(one["restored"] or one["revision"])
    return None


_AWAITED: Final = {
    "callback": "a callback",
    "wait": "a timer",
    "condition": "a condition",
    "step": "a retry",
    "invoke": "a function",
}


def answer(by: str | None, result: Any, *, failed: bool = False) -> str:
    """Return who has answered the question of a durable run, and what: `Vera responded no`."""
    if isinstance(result, bool) and not failed:
        return f"{by or 'Someone'} responded {('yes' if result else 'no')}"
    return f"{by or 'Someone'} responded{(' with an error' if failed else '')}"


def awaited(step: Mapping[str, Any]) -> str:
    """Return what a durable run waits for, by one of its steps: `a callback: approval`."""
    if step["type"] == "handler":
        times = "once" if step["attempts"] == 1 else f"{step['attempts']} times in a row"
        return f"its handler, which failed {times}"
    what = _AWAITED.get(step["type"], step["type"])
    return f"{what}: {step['name']}" if step["name"] else what


# Times as people say them: `26 min ago`, `on Wednesday, 12:00`, `5m`.


def when(moment: str, now: datetime.datetime) -> str:
    """Return when an RFC 3339 time was, as people say it: `26 min ago`, `yesterday, 17:20`, `14 December`."""
    then = datetime.datetime.fromisoformat(moment).astimezone(datetime.UTC)
    seconds = (now - then).total_seconds()
    if seconds < 60:
        return "just now"
    if seconds < 3600:
        return f"{int(seconds // 60)} min ago"
    days = (now.date() - then.date()).days
    if days == 0 or seconds < 6 * 3600:
        hours = int(seconds // 3600)
        return f"{hours} hour{'' if hours == 1 else 's'} ago"
    if days == 1:
        return f"yesterday, {then:%H:%M} UTC"
    if days < 7:
        return f"{then:%A}, {then:%H:%M} UTC"
    return f"{then.day} {then:%B}" + ("" if then.year == now.year else f" {then.year}")


def ahead(moment: str, now: datetime.datetime) -> str:
    """Return when an RFC 3339 time will be: `in 26 min`, `on Wednesday, 12:00`, `on 14 December`."""
    then = datetime.datetime.fromisoformat(moment).astimezone(datetime.UTC)
    seconds = max(0, int((then - now).total_seconds()))
    if not seconds:
        return "shortly"
    if seconds < 12 * 3600:
        size, unit = (1, "s") if seconds < 120 else (60, "min") if seconds < 7200 else (3600, "hours")
        return f"in {seconds // size} {unit}"
    if (then.date() - now.date()).days < 7:
        return f"on {then:%A}, {then:%H:%M} UTC"
    return f"on {then.day} {then:%B}" + ("" if then.year == now.year else f" {then.year}")


def age(moment: str, now: datetime.datetime) -> str:
    """Return the age of an RFC 3339 time, such as `5m`."""
    seconds = max(0, int((now - datetime.datetime.fromisoformat(moment)).total_seconds()))
    for unit, size in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size}{unit}"
    return f"{seconds}s"


def seconds(value: float) -> str:
    """Return a duration, such as `3 ms`."""
    if value < 1:
        return f"{value * 1000:.{1 if 0 < value < 0.01 else 0}f} ms"
    return f"{value:.1f} s" if value < 100 else f"{value:.0f} s"


# What a run is called.

_NAMING: Final = ("order", "order_id", "orderId", "id")
"""Fields of an event's data that say what it is about."""


def subject_of(run: Mapping[str, Any]) -> str:
    """Return the subject of a run's event, unless that only names the function, as in calls."""
    subject = str(run["event"]["subject"] or "")
    return "" if subject.removeprefix(f"{run['third_party_id']}/") == run["parser_id"] else subject


def title_of(run: Mapping[str, Any], data: Any = None) -> str:
    """Return what a run is about: its event's subject, a name in its data, or the kind of event and time."""
    if subject := subject_of(run):
        return subject
    for name in _NAMING if isinstance(data, Mapping) else ():
        if type(value := data.get(name)) in (str, int) and value != "":
            noun = event_of(run) if name == "id" else "order"
            return str(value) if str(value).startswith(noun) else f"{noun} {value}"
    began = datetime.datetime.fromisoformat(run["began_at"]).astimezone(datetime.UTC)
    return f"{event_of(run)} at {began:%H:%M:%S} UTC"


def event_of(run: Mapping[str, Any]) -> str:
    """Return the kind of a run's event; those that only carry a call are calls."""
    kind = call_kind(run["event"]["type"])
    return {"": "request", "job.start": "Job"}.get(kind, kind)


def with_subject(run: Mapping[str, Any], letter: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return a run with the subject that its dead letter has: functions' logs tell none."""
    subject = run["event"]["subject"] or ((letter or {}).get("call") or {}).get("subject")
    return {**run, "event": {**run["event"], "subject": subject}}
