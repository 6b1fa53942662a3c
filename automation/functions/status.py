"""How a function or an environment is, since when, by whose change, and what to do next. Pure.

This is the only place that decides it. REST, terminal, console, `deploy`, restorations and the doctor show
what `status_of` returns. Its input is a function's description, and what was observed beside the record.
"""

import datetime
import enum
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from shlex import quote
from typing import Any, Final

from automation.functions import failed_calls, texts
from automation.functions.error_texts import NOT_RUN_PREFIXES

Json = Mapping[str, Any]

FAILING: Final = "failing"
"""State of a function that runs, while its calls fail, no events reach it, or its public address is down."""

_SHORT: Final = 200
"""Characters of a cause in one line."""
_PLACE: Final = re.compile(r'(?:File "\S*/code/|\()([^\s"(),]+)"?, line (\d+)')
"""Where Python and Node.js say that a function's code cannot be loaded."""
_MISSING_SECRET: Final = re.compile(
    r'secret "(?P<secret>[^"]+)" not found'
    r"|couldn't find key (?P<key>\S+) in Secret [^/\s]+/(?P<of_key>[a-z0-9.-]+)"
)


class Level(enum.StrEnum):
    """What a condition asks of people."""

    FAILED = "failed"
    ASKS = "asks"
    """Nothing is broken, but somebody has to decide."""
    WAITS = "waits"
    """The platform goes on by itself."""


class Reason(enum.StrEnum):
    """Kinds of conditions, in the order in which they are told."""

    REVISION_FAILED = "RevisionFailed"
    UNDELIVERED = "EventsUndelivered"
    CERTIFICATE_PENDING = "CertificatePending"
    ADDRESS_NOT_READY = "AddressNotReady"
    CALLS_FAILED = "CallsFailed"
    BUILD_FAILED = "BuildFailed"
    GIVEN_UP = "RevisionGivenUp"
    APPROVAL = "ApprovalNeeded"
    TRIED = "TrialNotPassed"
    QUESTION = "AnswerNeeded"
    CANARY = "PromotionNeeded"
    VULNERABLE = "ImageVulnerable"
    DRIFT = "Drifted"
    DECEIVABLE = "RebuildNeeded"
    OUTDATED_WRAPPER = "WrapperOutdated"
    BUILDING = "Building"
    TRYING = "Trying"
    STARTING = "Starting"
    DELETED = "Deleted"
    OVERTAKEN = "Overtaken"
    """Of one deployment only, see `outcome`."""
    DEPENDENCY = "DependencyAway"
    UNKNOWN = "FunctionsUnknown"
    BACKLOG = "EventsWaiting"
    DEAD_LETTERS = "DeadLetters"
    TASK_FAILING = "BackgroundTaskFailing"
    """These five are of an environment."""


ADDRESS_REASONS: Final = (Reason.CERTIFICATE_PENDING, Reason.ADDRESS_NOT_READY)
_UNAVAILABLE: Final = (Reason.UNDELIVERED, Reason.CALLS_FAILED, *ADDRESS_REASONS)
"""Reasons that make a ready function FAILING, at the level FAILED."""


@dataclass(frozen=True, kw_only=True)
class Remedy:
    """One thing to do next, for each place that can offer it."""

    label: str
    command: str = ""
    """Arguments of `kn-lambda`; empty: there is no such command."""
    page: str = ""
    """Address below the console's; empty: there is no such page."""
    event: str = ""
    """Type of the event that does it, without the platform's prefix; empty: none does."""
    data: Json = field(default_factory=dict)

    @property
    def is_typed(self) -> bool:
        """Whether only a terminal can do it."""
        return not (self.page or self.event)


@dataclass(frozen=True, kw_only=True)
class Condition:
    """One thing that is wrong, waits for a person, or is under way."""

    reason: Reason
    level: Level = Level.FAILED
    title: str
    cause: str = ""
    """The error, the question, or what it waits for; it may have several lines."""
    note: str = ""
    """A sentence that helps to decide."""
    since: str | None = None
    revision: int | None = None
    """The revision that it began with."""
    by: str | None = None
    """Who made the change that it began with."""
    place: Json | None = None
    """`revision`, `file` and `line` of the code that failed."""
    remedies: tuple[Remedy, ...] = ()
    """The likely one first."""

    @property
    def headline(self) -> str:
        """The cause in a few words. Of a compiler's lines about a place the last one says what is wrong."""
        first, *others = self.cause.strip().splitlines() or [""]
        if self.place and others:
            first = f"{others[-1].strip()} in {self.place['file']}, line {self.place['line']}"
        first = first.removeprefix("the build failed with ")
        return first if len(first) <= _SHORT else f"{first[:_SHORT]}…"

    @property
    def line(self) -> str:
        """Title and cause in one line."""
        return ": ".join(filter(None, (self.title[:1].lower() + self.title[1:], self.headline)))

    def as_json(self) -> dict[str, Any]:
        """Return it as REST has it."""
        remedies = list(map(asdict, self.remedies))
        return {**asdict(self), "headline": self.headline, "line": self.line, "remedies": remedies}


@dataclass(frozen=True, kw_only=True)
class Observed:
    """What is seen of a function beside its description. What nobody has looked at stays empty."""

    now: datetime.datetime | None = None
    failed: Sequence[Json] = ()
    """Its latest failed runs, newest first."""
    has_more: bool = False
    """Whether further ones have failed."""
    asking: Sequence[tuple[str, Json]] = ()
    """Durable runs that wait for somebody's answer, each with the step that asks."""
    undelivered: str = ""
    """Why no events reach it."""


@dataclass(frozen=True)
class Status:
    """How a function is."""

    state: str
    """Its phase, or FAILING."""
    conditions: tuple[Condition, ...]
    """The worst first; none: all is well."""

    def first(self, *reasons: Reason) -> Condition | None:
        """Return the worst condition with one of these reasons."""
        return next((one for one in self.conditions if one.reason in reasons), None)

    @property
    def why(self) -> str:
        """Why its last deployment or build failed: the field `why` of lists."""
        found = self.first(Reason.REVISION_FAILED, Reason.BUILD_FAILED, Reason.GIVEN_UP)
        return "" if found is None else found.line if found.reason is Reason.GIVEN_UP else found.cause

    def as_json(self) -> dict[str, Any]:
        """Return it as REST has it."""
        return {"state": self.state, "conditions": [one.as_json() for one in self.conditions]}


def status_of(found: Json, seen: Observed | None = None) -> Status:
    """Return how a function is; `found` is its description."""
    seen = seen or Observed()
    if found["phase"] == "deleted":
        return Status("deleted", tuple(_deleted(found)))
    kinds = _failures(found, seen), _questions(found, seen), _trial(found), _risks(found), _work(found)
    conditions = [one for kind in kinds for one in kind]
    if problem := found.get("address_problem"):
        conditions.append(_address_condition(_name(found), problem))
    conditions.sort(key=lambda one: [*Level].index(one.level))
    return Status(_state(found["phase"], conditions), tuple(conditions))


def add_address_problem(status: Json, name: str, problem: Json) -> dict[str, Any]:
    """Return a status as JSON, as `status_of` would if the description had this `address_problem`.

    Lists cache the status of each record, and read the addresses of a whole page afterwards.
    """
    added = _address_condition(name, problem)
    conditions = sorted(
        [*status["conditions"], added.as_json()], key=lambda one: [*Level].index(one["level"])
    )
    return {"state": _state(status["state"], [added]), "conditions": conditions}


def _state(phase: str, conditions: Sequence[Condition]) -> str:
    fails = any(one.level is Level.FAILED and one.reason in _UNAVAILABLE for one in conditions)
    return FAILING if fails and phase == "ready" else phase


def _address_condition(name: str, problem: Json) -> Condition:
    """Return that a public address is not ready. It is no fault of a revision, so `outcome` ignores it."""
    waits_for_certificate = problem["waits_for_certificate"]
    watch = Remedy(label="Watch the function", command=f"get {name} --watch")
    check = Remedy(label="Check the environment", command="env doctor")
    return Condition(
        reason=Reason.CERTIFICATE_PENDING if waits_for_certificate else Reason.ADDRESS_NOT_READY,
        level=Level.FAILED if problem["overdue"] else Level.WAITS,
        title="The public address "
        + ("is waiting for its certificate" if waits_for_certificate else "is not ready"),
        cause=problem["message"],
        note="Events and requests from inside the cluster are not affected.",
        since=problem["since"],
        remedies=(check if problem["overdue"] else watch,),
    )


def outcome(found: Json, revision: int | None, build: str = "", trial: str = "") -> Condition | None:
    """Return how one deployment stands, known by its revision, its build or its trial; None: it is ready.

    Without any the newest one is meant.
    """
    status, name, latest = status_of(found), _name(found), found["build"] or {}
    tried = own_trial(found, build, trial)
    if (tried or trial) and not (revision := tried.get("revision")):
        held = status.first(Reason.TRYING, Reason.TRIED) if tried else None
        return held or _overtaken(None, f"your replay test of {name} was aborted", f"get {name}")
    own = (one["revision"] for one in found["revisions"] if build and one["build_id"] == build)
    # Ids of builds may repeat: an earlier revision is not that of a build which has not succeeded.
    if latest.get("build_id") != build or latest["status"] == "succeeded":
        revision = revision or next(own, None)
    if revision is None:
        if build and latest.get("build_id") != build:
            return _overtaken(latest.get("by"), f"your build of {name} was aborted", f"get {name} --watch")
        if latest.get("status") == "cancelled":
            why = latest["message"] or latest["reason"] or ""
            return Condition(reason=Reason.BUILD_FAILED, title="The build was cancelled", cause=why)
        if of_build := status.first(Reason.BUILD_FAILED, Reason.BUILDING):
            return of_build
    if revision is None or revision == (found["given_up"] or {}).get("revision"):
        if given_up := status.first(Reason.GIVEN_UP):
            return given_up
    elif revision < (found["revision"] or 0):
        later = f"revision {found['revision']} of {name} replaced revision {revision}"
        return _overtaken(found["revisions"][0].get("by"), later, f"history {name}")
    if found["revision"] is None:
        return _overtaken(None, f"{name} is {found['phase']}", f"events {name}")
    return status.first(Reason.REVISION_FAILED, Reason.STARTING)


def own_trial(found: Json, build: str, trial: str) -> Json:
    """Return a function's latest trial if it has this id, or is of this build; else nothing."""
    tried, latest = found.get("trial") or {}, found["build"] or {}
    is_built = build and tried.get("build_id") == build and latest.get("status") == "succeeded"
    return tried if is_built or (trial and tried.get("id") == trial) else {}


def _trial(found: Json) -> Iterator[Condition]:
    trial, name = found.get("trial") or {}, _name(found)
    if trial.get("status") not in ("running", "waiting"):
        return
    go = Remedy(
        label="Promote",
        command=f"promote {name} --trial {trial['id']}",
        event="command.function.promote",
        data={"trial": trial["id"]},
    )
    stay = _rollback(found, found["revision"], f"Keep revision {found['revision']}")
    see = Remedy(label="View test results", command=f"trial {name}", page=f"functions/{name}/trial")
    verdict = trial["verdict"]
    was_not_run = verdict and verdict["text"].startswith(NOT_RUN_PREFIXES)
    again = [Remedy(label="Retry the replay test", command="deploy --try")] if was_not_run else []
    yield Condition(
        reason=Reason.TRIED if verdict else Reason.TRYING,
        level=Level.ASKS if verdict else Level.WAITS,
        title="A change is blocked by its replay test" if verdict else "A replay test is in progress",
        cause=verdict["text"] if verdict else trial.get("waits", ""),
        note=f"Revision {trial['beside']} is serving traffic.",
        since=trial["began_at"],
        by=trial["by"],
        remedies=(*([see] if verdict and any(verdict["calls"].values()) else []), *again, go, stay)
        if verdict
        else (),
    )


def _deleted(found: Json) -> Iterator[Condition]:
    if number := found.get("deleted_revision"):
        yield Condition(
            reason=Reason.DELETED,
            level=Level.WAITS,
            title="The function can be restored",
            note="Its code and settings are retained for one day.",
            remedies=(_rollback(found, number, "Restore"),),
        )


def _overtaken(by: str | None, cause: str, command: str) -> Condition:
    whose = f"a change by {by}" if by else "another change"
    return Condition(
        reason=Reason.OVERTAKEN,
        title=f"Your change was superseded by {whose}",
        cause=cause,
        by=by,
        remedies=(Remedy(label="View details", command=command),),
    )


def _failures(found: Json, seen: Observed) -> Iterator[Condition]:
    rollout, build = found["rollout"] or {}, found["build"] or {}
    if rollout.get("failure"):
        title, back = f"Revision {found['revision']} failed", _back(found)
        failed = _of_revision(found, found["revision"], Reason.REVISION_FAILED, title, rollout["failure"])
        # A missing secret is the cause, so storing it comes before a rollback.
        store = _secret_remedies(found, found["revision"], rollout["failure"])
        yield replace(failed, remedies=(*store, *back) if store else (*back, *failed.remedies))
    if seen.undelivered:
        look = Remedy(label="Check the environment", command="doctor", page="platform")
        title = "The function is running but receives no events"
        remedies = _trigger_remedies(seen.undelivered, look)
        yield Condition(reason=Reason.UNDELIVERED, title=title, cause=seen.undelivered, remedies=remedies)
    yield from _failed_calls(found, seen)
    if build.get("status") == "failed":
        yield Condition(
            reason=Reason.BUILD_FAILED,
            title="The last build failed",
            cause=build["message"] or build["reason"] or "",
            note=f"Revision {found['revision']} is still running."
            if found["revision"]
            else "No revision is running yet.",
            since=build["completed_at"],
            by=build.get("by"),
            remedies=(_build_log(build), _code(found)),
        )
    if gone := found["given_up"]:
        title = f"Revision {gone['revision']} was aborted and rolled back to revision {gone['restored']}"
        yield _of_revision(found, gone["revision"], Reason.GIVEN_UP, title, gone["failure"])


def _of_revision(found: Json, number: int, reason: Reason, title: str, failure: str) -> Condition:
    """Return that a revision did not get to work."""
    revision, places = _revision(found, number), _PLACE.findall(failure)
    was_started = "cannot be pulled" not in failure and "cannot be started" not in failure
    log = Remedy(label="View logs", command=f"logs {_name(found)}")
    return Condition(
        reason=reason,
        title=title,
        cause=failure,
        since=revision.get("deployed_at"),
        revision=number,
        by=revision.get("by"),
        place={"revision": number, "file": places[0][0], "line": int(places[0][1])} if places else None,
        remedies=_secret_remedies(found, number, failure) or (*([log] if was_started else []), _code(found)),
    )


def _secret_remedies(found: Json, number: int, failure: str) -> tuple[Remedy, ...]:
    """Return the commands that store what the kubelet reports as missing; the service cannot read Secrets."""
    missing = _MISSING_SECRET.search(failure)
    if missing is None:
        return ()
    secret, key = missing["secret"] or missing["of_key"], missing["key"]
    variables = _revision(found, number).get("configuration", {}).get("secrets", ())
    keys = [key] if key else dict.fromkeys(one["key"] for one in variables if one["secret"] == secret)
    commands = {key: texts.secret_set_command(_name(found), secret, key) for key in keys}
    return tuple(
        Remedy(label=f"Set secret {key}", command=command) for key, command in commands.items() if command
    )


def _failed_calls(found: Json, seen: Observed) -> Iterator[Condition]:
    rollout, serving = found["rollout"], {found["revision"]}
    if not rollout or rollout["ready_at"] or rollout["failure"]:  # else a new one is about to take over
        serving = {one["revision"] for one in found["revisions"] if texts.traffic(found, one)}
    recent = [one for one in seen.failed if seen.now and failed_calls.may_go_on(one, serving, seen.now)]
    # While the Broker tries, nobody has to act. But of a busy function it always tries the latest calls.
    final = failed_calls.grouped(one for one in recent if seen.has_more or not one["next_try_at"])
    errors = final or failed_calls.grouped(recent)
    if not errors:
        return
    usual, count = max(errors, key=lambda one: one.count), sum(one.count for one in errors)
    # Who goes back to a revision that failed in the same way has gained nothing.
    kinds, earlier = {one.kind for one in errors}, texts.earlier(found)
    alike = failed_calls.grouped(seen.failed, states=("failed", "sent-again", "succeeded"))
    began = [one.began_with for one in alike if one.kind in kinds]
    since = None if None in began else min(filter(None, began))
    back = _back(found) if final and since == found["revision"] else ()
    run, frame = usual.typical, failed_calls.frame_of(usual.typical)
    show = f"runs show {run['id'][: texts.RUN_CHARACTERS]}"
    last = Remedy(label="View the last failure", command=show, page=f"runs/{run['id']}")
    calls = f"{('At least ' if seen.has_more else '')}{texts.counted(count, 'invocation')} failed"
    yield Condition(
        reason=Reason.CALLS_FAILED,
        level=Level.FAILED if final else Level.WAITS,
        title=calls
        + (f" since revision {since}" if since else "")
        + ("" if final else " and will be retried"),
        cause=" in ".join(filter(None, (usual.message, usual.place))),
        note=f"Revision {earlier} did not have this failure." if back else "",
        since=min(each["began_at"] for one in errors for each in one.runs),
        revision=since,
        by=_revision(found, since).get("by"),
        place={"revision": run["revision"], "file": frame["file"], "line": frame["line"]} if frame else None,
        remedies=(*back, last) if back else (last, _code(found)),
    )


def _questions(found: Json, seen: Observed) -> Iterator[Condition]:
    rollout, parked = found["rollout"] or {}, found["parked"]
    if parked:
        plan, by = parked["plan_id"], parked.get("parked_by")
        yield Condition(
            reason=Reason.APPROVAL,
            level=Level.ASKS,
            title=f"A change by {by} is pending approval" if by else "A change is pending approval",
            cause="; ".join(parked.get("summary") or ()) or texts.wanted(parked["type"]),
            note="Another user must approve it." if by else "",
            since=parked["parked_at"],
            by=by,
            remedies=(Remedy(label="Review the plan", command=f"approve {plan}", page=f"plans/{plan}"),),
        )
    for run, step in seen.asking:
        command = f"runs callback {run[: texts.RUN_CHARACTERS]} {quote(step['name'] or step['id'])} DATA"
        yield Condition(
            reason=Reason.QUESTION,
            level=Level.ASKS,
            title="A run is waiting for a callback",
            cause=step["question"] or step["name"] or "",
            since=step["began_at"],
            remedies=(Remedy(label="Respond to the run", command=command, page=f"runs/{run}"),),
        )
    has_share = rollout.get("ready_at") and rollout["percent"] < 100
    if has_share and not (rollout["pause_seconds"] or rollout["failure"]):
        yield Condition(
            reason=Reason.CANARY,
            level=Level.ASKS,
            title=f"Revision {found['revision']} {texts.share(rollout)}",
            since=rollout["ready_at"],
            revision=found["revision"],
            by=found["revisions"][0].get("by"),
            remedies=(*promotions(found), *_back(found)),
        )


def _risks(found: Json) -> Iterator[Condition]:
    name = _name(found)
    again = Remedy(
        label="Rebuild", command=f"deploy FOLDER --name {name} --force", event="command.build.retry"
    )
    if exposure := found.get("exposure"):
        worst, others = exposure["findings"][0], len(exposure["findings"]) - 1
        fixed = f"fixed in {worst['fixed']}" if worst["fixed"] else "no fix available"
        yield Condition(
            reason=Reason.VULNERABLE,
            level=Level.ASKS,
            title="The image has new vulnerabilities",
            cause=f"{worst['id']} in {worst['package']}, {fixed}"
            + (f", and {others} more" if others else ""),
            since=exposure["found_at"],
            remedies=(again,),
        )
    if drift := found["drift"]:
        see = Remedy(label="View drift", command=f"diff {name} --drift", page=f"functions/{name}#drift")
        title = "The function's Kubernetes objects have drifted"
        yield Condition(
            reason=Reason.DRIFT, level=Level.ASKS, title=title, since=drift["found_at"], remedies=(see,)
        )
    if found.get("outdated_wrapper"):
        yield Condition(
            reason=Reason.OUTDATED_WRAPPER,
            level=Level.ASKS,
            title="The function is public and its runtime wrapper is outdated",
            cause="callers can bypass its authentication until it is rebuilt",
            remedies=(again,),
        )
    if found.get("deceivable"):
        yield Condition(
            reason=Reason.DECEIVABLE,
            level=Level.ASKS,
            title="The function was built by an earlier release",
            cause="a direct request can forge the history of its runs until it is redeployed",
            remedies=(Remedy(label="Redeploy", command=f"deploy FOLDER --name {name}"),),
        )


def _work(found: Json) -> Iterator[Condition]:
    rollout, build = found["rollout"] or {}, found["build"] or {}
    if build.get("status") in ("queued", "running"):
        queue = build.get("queue")
        place = f"position {queue['position']} of {queue['waiting']} in the queue" if queue else ""
        yield Condition(
            reason=Reason.BUILDING,
            level=Level.WAITS,
            title="A build is queued" if build["status"] == "queued" else "A build is in progress",
            cause=place or build.get("waits") or "",
            since=build["requested_at"],
            by=build.get("by"),
            remedies=(_build_log(build),),
        )
    newest = next(iter(found["revisions"]), None)
    if rollout and newest and not (rollout["ready_at"] and newest["ready_at"]) and not rollout["failure"]:
        yield Condition(
            reason=Reason.STARTING,
            level=Level.WAITS,
            title=f"Revision {found['revision']} is not ready yet",
            cause=rollout.get("waits") or "",
            note=f"Revision {rollout['stable']} is serving traffic." if rollout["stable"] else "",
            since=rollout["began_at"],
            revision=found["revision"],
            by=newest.get("by"),
            remedies=_secret_remedies(found, found["revision"], rollout.get("waits") or ""),
        )


def promotions(found: Json) -> list[Remedy]:
    """Return the shares of the calls that the newest revision can get: its next step's, and all."""
    shares = {texts.next_share(found["rollout"]): ("", ""), 100: ("all", " --all")}
    return [
        Remedy(
            label=f"Send {part or f'{percent}% of'} traffic to revision {found['revision']}",
            command=f"promote {_name(found)}{flag if len(shares) > 1 else ''}",
            event="command.function.promote",
            data={"percent": percent},
        )
        for percent, (part, flag) in shares.items()
    ]


def _back(found: Json) -> tuple[Remedy, ...]:
    """Return the way to the last revision that worked, if there is one."""
    number = texts.earlier(found)
    return (_rollback(found, number, f"Roll back to revision {number}"),) if number else ()


def _rollback(found: Json, number: int, label: str) -> Remedy:
    command = f"rollback {_name(found)} {number}"
    return Remedy(label=label, command=command, event="command.function.rollback", data={"revision": number})


def _build_log(build: Json) -> Remedy:
    build_id = build["build_id"]
    return Remedy(label="View the build log", command=f"build logs {build_id}", page=f"builds/{build_id}")


def _code(found: Json) -> Remedy:
    return Remedy(label="Edit the code", page=f"functions/{_name(found)}/code")


def _revision(found: Json, number: int | None) -> Json:
    return next((one for one in found["revisions"] if one["revision"] == number), {})


def _name(found: Json) -> str:
    return f"{found['third_party_id']}/{found['parser_id']}"


# What is wrong with the parts that all functions depend on.

_PARTS: Final = {
    "storage": "The code storage",
    "state": "The state backend",
    "rabbitmq": "The RabbitMQ server",
    "dead letters": "The dead-letter service",
}


@dataclass(frozen=True, kw_only=True)
class Surroundings:
    """What is seen of the parts that all functions depend on."""

    away: Mapping[str, str] = field(default_factory=dict)
    """Why parts do not answer, by their names."""
    broker: str = ""
    """Why the Broker takes no events."""
    unready_triggers: Sequence[str] = ()
    """What is wrong with each of the platform's own Triggers that is missing or not ready."""
    backlog: Mapping[str, int] = field(default_factory=dict)
    """Events that wait, where they are many: by function, or by Trigger if that is no function's."""
    unknown: Sequence[str] = ()
    """Functions that are in the cluster, and not in the state."""
    failing_tasks: Sequence[Json] = ()
    """Background tasks that keep failing, each with `task`, `since` and `error`."""
    dead_letters: int = 0
    poison: int = 0
    """Dead letters that are not sent again by themselves."""


def is_trigger_missing(why: str) -> bool:
    """Return whether events are not delivered because a Trigger does not exist."""
    return why.endswith("does not exist") and "is not ready" not in why


def _trigger_remedies(why: str, look: Remedy) -> tuple[Remedy, ...]:
    restore = Remedy(label="Create the missing Trigger", command="env restore")
    return (restore, look) if is_trigger_missing(why) else (look,)


def conditions_of(seen: Surroundings) -> tuple[Condition, ...]:
    """Return what is wrong with an environment: causes first, then what follows from them."""
    doctor = (Remedy(label="Diagnose the problem", command="doctor"),)
    found = [
        Condition(
            reason=Reason.DEPENDENCY,
            title=f"{_PARTS.get(name, name)} is unavailable",
            cause=why,
            remedies=doctor,
        )
        for name, why in seen.away.items()
    ]
    if seen.broker:
        title, note = (
            "The Broker is not accepting events",
            "Functions receive no events, and builds are not rolled out.",
        )
        found += [
            Condition(reason=Reason.DEPENDENCY, title=title, cause=seen.broker, note=note, remedies=doctor)
        ]
    if seen.unready_triggers:
        found += [
            Condition(
                reason=Reason.UNDELIVERED,
                title="The Broker is dropping events",
                cause="\n".join(seen.unready_triggers),
                remedies=_trigger_remedies(seen.unready_triggers[0], doctor[0]),
            )
        ]
    if seen.unknown:
        title = f"The state backend is missing {texts.counted(len(seen.unknown), 'function')}"
        found += [
            Condition(reason=Reason.UNKNOWN, title=title, cause=", ".join(seen.unknown), remedies=doctor)
        ]
    found += [
        Condition(
            reason=Reason.TASK_FAILING,
            title=f'The background task "{failure["task"]}" keeps failing',
            cause=failure["error"],
            note="See the control plane's log for details.",
            since=failure["since"],
            remedies=doctor,
        )
        for failure in seen.failing_tasks
    ]
    for name, count in sorted(seen.backlog.items(), key=lambda one: -one[1]):
        get = (Remedy(label="View the function", command=f"get {name}", page=f"functions/{name}"),)
        title = f"{texts.counted(count, 'event')} queued for {name}"
        found += [Condition(reason=Reason.BACKLOG, title=title, remedies=get if "/" in name else doctor)]
    for count, title, flag, query in (
        (seen.dead_letters, "could not be delivered", "", ""),
        (seen.poison, "failed too many replays", " --poison", "?place=poison"),
    ):
        see = Remedy(label="View dead letters", command=f"dlq ls{flag}", page=f"dead-letters{query}")
        said = f"{texts.counted(count, 'event')} {title}"
        if count:
            found += [Condition(reason=Reason.DEAD_LETTERS, level=Level.ASKS, title=said, remedies=(see,))]
    return tuple(found)
