"""A plan in people's words, the same for the command line, the console and replies. Pure.

Each line has a topic, and says what will be there once the build has ended.
"""

import datetime
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from automation.events import configuration
from automation.events.configuration import NEW, Configuration
from automation.functions.plans import CHANGED, CodeChange, FileChange, Plan, of_jobs
from automation.functions.state import GIVEN_UP, Author, Deployment, FunctionState, Rollout
from components.manifests.function import FunctionArgs

_MINUS: Final = "\N{MINUS SIGN}"
_NAMED: Final = 5
"""Files, values and objects that one line names."""

_CHANGES: Final = {
    "variables": configuration.changed_variables,
    "settings": configuration.changed_settings,
    "schedules": configuration.changed_schedules,
    "events": configuration.changed_events,
}
"""What a plan says of a configuration, by its heading."""


@dataclass(frozen=True, kw_only=True)
class Line:
    """One thing that a plan changes."""

    about: str
    """Topic in one word."""
    text: str
    attention: bool = False
    """Whether who decides should look at it."""

    def as_json(self) -> dict[str, object]:
        """Return the fields of a plan's JSON."""
        return {"about": self.about, "text": self.text, "attention": self.attention}


def summary(
    before: FunctionState, decided: FunctionState, then: FunctionState, plan: Plan, code: CodeChange | None
) -> tuple[Line, ...]:
    """Return what a plan changes; nothing if it changes nothing.

    `decided` is the state right after the event, and `then` the one after the build that it begins.
    """
    old, new = before.deployment, then.deployment
    lines = [*_traffic(before, then), *_replaced(before, decided, plan)]
    if new:
        # What a new function has by itself is no news.
        own = Configuration(env=tuple(one for one in NEW.env if one in new.configuration.env))
        known = old.configuration if old else own
        lines += _code(old, new, code, rebuilt=decided is not then)
        if decided.reuse and decided is not then:
            lines.append(Line(about="build", text="not needed: an earlier image is reused with the new code"))
        for about, changed in _CHANGES.items():
            lines += [Line(about=about, text=text) for text in changed(known, new.configuration)]
        lines += [
            Line(about="jobs", text=text) for text in configuration.changed_jobs(before.jobs, then.jobs)
        ]
    lines += [*_rights(plan), *_cost(plan, new.configuration if new else None), *_runs(then, plan)]
    if plan.steps and not lines:
        objects = [f"{step.kind} {step.id or step.name}" for step in plan.steps]
        lines = [Line(about="objects", text=f"{_some(objects)}: reapplied by the platform")]
    return tuple(lines)


def is_upgrade_only(before: FunctionState, then: FunctionState, code: CodeChange | None) -> bool:
    """Return whether the function's code and settings stay as they are.

    The steps of such a plan come from the platform: it has another wrapper, or writes objects differently.
    `then` is the state after the event and its build.
    """
    old, new = before.deployment, then.deployment
    if old is None or new is None or (before.configuration, before.jobs) != (then.configuration, then.jobs):
        return False
    if old.number == new.number:
        return (old, before.rollout, before.build) == (new, then.rollout, then.build)
    if (
        code is None
        or code.files
        or code.unknown
        or new.restored
        or before.build is None
        or then.build is None
    ):
        return False
    # Only the latest build records its runtime, and the earliest releases recorded none.
    same_runtime = before.build.content_hash == old.content_hash and before.build.runtime in (
        "",
        then.build.runtime,
    )
    settings = [(one.configuration, one.handler, one.architecture) for one in (old, new)]
    return same_runtime and settings[0] == settings[1]


def _traffic(before: FunctionState, then: FunctionState) -> Iterator[Line]:
    old, new = before.deployment, then.deployment
    if new is None:
        if old:
            text = f"the function (revision {old.number})"
            runs = "; queued runs are cancelled, and running ones finish" if before.jobs else ""
            yield Line(about="deletes", text=text + runs, attention=True)
        return
    name = f"revision {new.number}"
    if old and old.number == new.number:
        if _share(then.rollout) != _share(before.rollout):
            yield Line(about="traffic", text=f"{name} receives {_split(before.rollout, then.rollout)}")
        return
    first = "" if old else " (the first revision)"
    yield Line(about="traffic", text=f"{name}{first} receives {_split(then.rollout, then.rollout)}")
    stable = then.rollout.stable if then.rollout else 0
    if old and stable not in (0, old.number):
        rest = "no more traffic" if old.ready_at else "no traffic, because it is not ready yet"
        yield Line(about="traffic", text=f"revision {old.number} receives {rest}")
    if new.restored:
        yield _restored(before, new)


def _runs(then: FunctionState, plan: Plan) -> Iterator[Line]:
    """Yield what becomes of durable runs that have not ended."""
    if not plan.runs:
        return
    if then.deployment is None:
        count = sum(plan.runs.values())
        text = "1 durable run is stopped" if count == 1 else f"{count} durable runs are stopped"
        yield Line(about="runs", text=text, attention=True)
        return
    counts = ", ".join(f"{count} on revision {number}" for number, count in sorted(plan.runs.items()))
    yield Line(about="runs", text=f"durable runs finish on the revision they started on: {counts}")


def _share(rollout: Rollout | None) -> int:
    return _shares(rollout)[0]


def _shares(rollout: Rollout | None) -> tuple[int, ...]:
    """Return the shares that the newest revision gets once it is ready, the last of which is 100."""
    planned = (rollout.percent, *rollout.steps) if rollout else ()
    return (*(share for share in planned if 0 < share < 100), 100)


def _split(origin: Rollout | None, rollout: Rollout | None) -> str:
    """Return the shares that the newest revision gets one after the other, and from which revision."""
    source = f" in place of revision {origin.stable}" if origin and origin.stable else ""
    if rollout is None or _share(rollout) == 100:
        return f"all traffic{source}"
    pause = rollout.policy.pause_seconds
    when = f"{_duration(pause)} per step" if pause else "promoted manually"
    further = "".join(f", then {step}%" for step in _shares(rollout)[1:-1])
    back = "; it is rolled back automatically if too many invocations fail" if rollout.policy.failures else ""
    return f"{_share(rollout)}% of traffic{source}{further}, then 100%, {when}{back}"


def _duration(seconds: int) -> str:
    return f"{seconds // 60} minutes" if seconds % 60 == 0 and seconds >= 120 else f"{seconds} seconds"


def _restored(before: FunctionState, new: Deployment) -> Line:
    """Return which earlier revision a rollback runs again, and of when, of whom and why it is."""
    text = f"revision {new.restored}"
    if original := before.numbered(new.restored):
        author = next((one for one in before.authors if one.revision == new.restored), Author())
        why = original.reason or (author.commit.subject if author.commit else "")
        text += f", deployed {original.deployed_at.astimezone(datetime.UTC):%Y-%m-%d %H:%M} UTC"
        text += (f" by {author.name}" if author.name else "") + (f" ({why})" if why else "")
    return Line(about="back to", text=text)


def _replaced(before: FunctionState, decided: FunctionState, plan: Plan) -> Iterator[Line]:
    """Yield the build that is given up, and objects that are deleted to be made anew."""
    running, kept = before.build, decided.build
    goes = kept is None or kept.status in GIVEN_UP or (running and running.job_name != kept.job_name)
    if running and running.is_live and goes:
        yield Line(about="replaces", text=f"build {running.build_id}, which is aborted")
    for step in plan.steps:
        if step.op == "replace" and step.removes:
            why = f": {step.reason}" if step.reason else ""
            yield Line(
                about="replaces",
                text=f"{step.kind} {step.id}, which is deleted and recreated{why}",
                attention=True,
            )


def _code(
    old: Deployment | None, new: Deployment, code: CodeChange | None, *, rebuilt: bool
) -> Iterator[Line]:
    if code is None:
        if not new.content_hash and not (old and old.image == new.image):
            yield Line(about="code", text=f"prebuilt image {new.image}")
        elif rebuilt:
            yield Line(about="code", text="unchanged, but rebuilt")
        return
    if code.unknown:
        text = f"cannot compare: {code.unknown}"
    elif not code.files:
        text = "unchanged" + (
            ", but rebuilt because the platform's files in the image have changed" if rebuilt else ""
        )
    else:
        count = f"{len(code.files)} file{'s' if len(code.files) > 1 else ''}"
        text = f"{count}{_lines(code.files)}: {_some([_file(one) for one in code.files])}"
    yield Line(about="code", text=text)


def _lines(files: tuple[FileChange, ...]) -> str:
    """Return how many lines are added and removed, as far as they are known."""
    counts = [(one.added or 0, one.removed or 0) for one in files if one.lines is not None]
    added, removed = map(sum, zip(*counts, strict=True)) if counts else (0, 0)
    signed = [f"{sign}{count}" for sign, count in (("+", added), (_MINUS, removed)) if count]
    return f", {' '.join(signed)}" if signed else ""


def _file(one: FileChange) -> str:
    notes = [] if one.change == CHANGED else [one.change]
    if one.lines is None:
        notes.append("lines not compared")
    return one.path + (f" ({', '.join(notes)})" if notes else "")


def _rights(plan: Plan) -> Iterator[Line]:
    for found, verb in zip(plan.rights, ("gains", "loses"), strict=True):
        for right in found:
            text = f"{verb} permission to {right.what}" if right.configured else f"{verb} {right}"
            yield Line(about="rights", text=text, attention=verb == "gains")


def _cost(plan: Plan, configuration: Configuration | None) -> Iterator[Line]:
    """Yield what the function costs at least and at most: how much it will be called is not known."""
    least = [round(one.monthly_usd * one.always, 2) if one else 0.0 for one in plan.instances]
    if any(least) and plan.instances[1]:
        text = f"at least ${least[1]:.2f} per month, {_than_now(*least)}"
        yield Line(about="cost", text=text, attention=least[1] > least[0])
    if plan.changes_jobs and plan.jobs[1]:
        runs = plan.jobs_at_once
        cost = f"${of_jobs(plan.jobs[1], runs).monthly_usd:.2f}"
        text = f"Jobs cost at most {cost} per month, if {runs} run continuously"
        yield Line(about="cost", text=text, attention=True)
    before, after = (None if one is None else round(one.monthly_usd, 2) for one in plan.instances)
    if after is None:
        if before:
            yield Line(about="cost", text=f"up to ${before:.2f} per month less")
        return
    if before is None:
        most = (configuration and configuration.max_scale) or FunctionArgs.max_scale
        change = f"if {most} replicas run continuously"
    else:
        change = _than_now(before, after)
    rises = before is not None and after > before
    yield Line(about="cost", text=f"at most ${after:.2f} per month, {change}", attention=rises)


def _than_now(before: float, after: float) -> str:
    more = round(after - before, 2)
    return f"${abs(more):.2f} {'more' if more > 0 else 'less'} than now" if more else "unchanged"


def _some(names: list[str]) -> str:
    """Return the first names of a list, and how many others there are."""
    more = len(names) - _NAMED
    return ", ".join(names[:_NAMED]) + (f" and {more} more" if more > 0 else "")
