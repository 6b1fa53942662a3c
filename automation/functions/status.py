"""The status of a function or an environment: its conditions, their causes and their remedies. Pure.

No other module decides the status. The REST API, CLI, console, `deploy`, restores and `doctor` all show what
`status_of` returns. Its input is a function's description, plus live observations.
"""

import datetime
import enum
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from shlex import quote
from typing import Any, Final

from automation.functions import failure_groups, texts
from automation.functions.error_texts import NOT_RUN_PREFIXES

Json = Mapping[str, Any]

FAILING: Final = "failing"
"""State of a running function whose invocations fail, whose events are not delivered, or whose address is
down.
"""

_MAX_HEADLINE_CHARACTERS: Final = 200
_ERROR_LOCATION: Final = re.compile(r'(?:File "\S*/code/|\()([^\s"(),]+)"?, line (\d+)')
"""Where Python and Node.js say that a function's code cannot be loaded."""
_MISSING_SECRET: Final = re.compile(
    r'secret "(?P<secret>[^"]+)" not found'
    r"|couldn't find key (?P<key>\S+) in Secret [^/\s]+/(?P<of_key>[a-z0-9.-]+)"
)


class Level(enum.StrEnum):
    """The severity of a condition."""

    FAILED = "failed"
    ASKS = "asks"
    """Nothing is broken, but a user has to decide."""
    WAITS = "waits"
    """The platform continues by itself."""


class Reason(enum.StrEnum):
    """Kinds of conditions, in display order."""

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
    """Applies to a single deployment. See `deployment_outcome`."""
    DEPENDENCY = "DependencyAway"
    UNKNOWN = "FunctionsUnknown"
    BACKLOG = "EventsWaiting"
    DEAD_LETTERS = "DeadLetters"
    TASK_FAILING = "BackgroundTaskFailing"
    """These five apply to an environment."""


ADDRESS_REASONS: Final = (Reason.CERTIFICATE_PENDING, Reason.ADDRESS_NOT_READY)
_UNAVAILABLE: Final = (Reason.UNDELIVERED, Reason.CALLS_FAILED, *ADDRESS_REASONS)
"""Reasons that make a ready function FAILING, at the level FAILED."""


@dataclass(frozen=True, kw_only=True)
class Remedy:
    """A suggested next action, in the form that each client can offer."""

    label: str
    command: str = ""
    """Arguments of `kn-lambda`; empty: there is no such command."""
    page: str = ""
    """A path in the console, or empty."""
    event: str = ""
    """Type of the event that does it, without the platform's prefix; empty: none does."""
    data: Json = field(default_factory=dict)

    @property
    def is_typed(self) -> bool:
        """Whether it is available only in the CLI."""
        return not (self.page or self.event)


@dataclass(frozen=True, kw_only=True)
class Condition:
    """One thing that is wrong, waits for a user, or is in progress."""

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
    """The most likely one first."""

    @property
    def headline(self) -> str:
        """The cause in a few words. In a compiler's output, the last line says what is wrong."""
        first, *others = self.cause.strip().splitlines() or [""]
        if self.place and others:
            first = f"{others[-1].strip()} in {self.place['file']}, line {self.place['line']}"
        first = first.removeprefix("the build failed with ")
        return first if len(first) <= _MAX_HEADLINE_CHARACTERS else f"{first[:_MAX_HEADLINE_CHARACTERS]}…"

    @property
    def line(self) -> str:
        """Title and cause in one line."""
        return ": ".join(filter(None, (self.title[:1].lower() + self.title[1:], self.headline)))

    def as_json(self) -> dict[str, Any]:
        """Return it as JSON for the REST API."""
        remedies = list(map(asdict, self.remedies))
        return {**asdict(self), "headline": self.headline, "line": self.line, "remedies": remedies}


@dataclass(frozen=True, kw_only=True)
class Observed:
    """Live observations of a function, in addition to its description. Unobserved fields are empty."""

    now: datetime.datetime | None = None
    failed: Sequence[Json] = ()
    """Its latest failed runs, newest first."""
    has_more: bool = False
    """Whether further ones have failed."""
    asking: Sequence[tuple[str, Json]] = ()
    """Durable runs that wait for a callback, each with its callback step."""
    undelivered: str = ""
    """Why no events reach it."""


@dataclass(frozen=True)
class Status:
    """The status of a function."""

    state: str
    """Its phase, or FAILING."""
    conditions: tuple[Condition, ...]
    """The worst first. Empty if the function is healthy."""

    def first(self, *reasons: Reason) -> Condition | None:
        """Return the worst condition with one of these reasons."""
        return next((condition for condition in self.conditions if condition.reason in reasons), None)

    @property
    def why(self) -> str:
        """Why its last deployment or build failed: the field `why` of lists."""
        failure = self.first(Reason.REVISION_FAILED, Reason.BUILD_FAILED, Reason.GIVEN_UP)
        return "" if failure is None else failure.line if failure.reason is Reason.GIVEN_UP else failure.cause

    def as_json(self) -> dict[str, Any]:
        """Return it as JSON for the REST API."""
        return {"state": self.state, "conditions": [condition.as_json() for condition in self.conditions]}


def status_of(description: Json, observed: Observed | None = None) -> Status:
    """Return a function's status from its description."""
    observed = observed or Observed()
    if description["phase"] == "deleted":
        return Status("deleted", tuple(_deleted_conditions(description)))
    groups = (
        _failure_conditions(description, observed),
        _decision_conditions(description, observed),
        _replay_test_conditions(description),
        _risk_conditions(description),
        _progress_conditions(description),
    )
    conditions = [condition for group in groups for condition in group]
    if problem := description.get("address_problem"):
        conditions.append(_address_condition(_name(description), problem))
    conditions.sort(key=lambda condition: [*Level].index(condition.level))
    return Status(_state(description["phase"], conditions), tuple(conditions))


def add_address_problem(status: Json, name: str, problem: Json) -> dict[str, Any]:
    """Return a status as JSON, as `status_of` would if the description had this `address_problem`.

    Lists cache the status of each record, and read the addresses of a whole page afterwards.
    """
    added = _address_condition(name, problem)
    conditions = sorted(
        [*status["conditions"], added.as_json()], key=lambda condition: [*Level].index(condition["level"])
    )
    return {"state": _state(status["state"], [added]), "conditions": conditions}


def _state(phase: str, conditions: Sequence[Condition]) -> str:
    is_failing = any(
        condition.level is Level.FAILED and condition.reason in _UNAVAILABLE for condition in conditions
    )
    return FAILING if is_failing and phase == "ready" else phase


def _address_condition(name: str, problem: Json) -> Condition:
    """Return the condition for an unready public address. It is not a revision's fault."""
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


def deployment_outcome(
    description: Json, revision: int | None, build: str = "", trial: str = ""
) -> Condition | None:
    """Return the condition of one deployment, or None if it is ready.

    The deployment is identified by its revision, its build or its replay test. The default is the newest one.
    """
    status, name, latest = status_of(description), _name(description), description["build"] or {}
    test = matching_replay_test(description, build, trial)
    if (test or trial) and not (revision := test.get("revision")):
        test_condition = status.first(Reason.TRYING, Reason.TRIED) if test else None
        return test_condition or _superseded_condition(
            None, f"your replay test of {name} was aborted", f"get {name}"
        )
    build_revisions = (
        entry["revision"] for entry in description["revisions"] if build and entry["build_id"] == build
    )
    # Ids of builds may repeat: an earlier revision is not that of a build which has not succeeded.
    if latest.get("build_id") != build or latest["status"] == "succeeded":
        revision = revision or next(build_revisions, None)
    if revision is None:
        if build and latest.get("build_id") != build:
            return _superseded_condition(
                latest.get("by"), f"your build of {name} was aborted", f"get {name} --watch"
            )
        if latest.get("status") == "cancelled":
            reason = latest["message"] or latest["reason"] or ""
            return Condition(reason=Reason.BUILD_FAILED, title="The build was cancelled", cause=reason)
        if build_condition := status.first(Reason.BUILD_FAILED, Reason.BUILDING):
            return build_condition
    if revision is None or revision == (description["given_up"] or {}).get("revision"):
        if aborted := status.first(Reason.GIVEN_UP):
            return aborted
    elif revision < (description["revision"] or 0):
        cause = f"revision {description['revision']} of {name} replaced revision {revision}"
        return _superseded_condition(description["revisions"][0].get("by"), cause, f"history {name}")
    if description["revision"] is None:
        return _superseded_condition(None, f"{name} is {description['phase']}", f"events {name}")
    return status.first(Reason.REVISION_FAILED, Reason.STARTING)


def matching_replay_test(description: Json, build: str, trial: str) -> Json:
    """Return a function's latest replay test if it has this ID or build, or else an empty one."""
    test, latest = description.get("trial") or {}, description["build"] or {}
    is_built = build and test.get("build_id") == build and latest.get("status") == "succeeded"
    return test if is_built or (trial and test.get("id") == trial) else {}


def _replay_test_conditions(description: Json) -> Iterator[Condition]:
    trial, name = description.get("trial") or {}, _name(description)
    if trial.get("status") not in ("running", "waiting"):
        return
    promote = Remedy(
        label="Promote",
        command=f"promote {name} --trial {trial['id']}",
        event="command.function.promote",
        data={"trial": trial["id"]},
    )
    keep = _rollback(description, description["revision"], f"Keep revision {description['revision']}")
    view = Remedy(label="View test results", command=f"trial {name}", page=f"functions/{name}/trial")
    verdict = trial["verdict"]
    was_not_run = verdict and verdict["text"].startswith(NOT_RUN_PREFIXES)
    retry = [Remedy(label="Retry the replay test", command="deploy --try")] if was_not_run else []
    yield Condition(
        reason=Reason.TRIED if verdict else Reason.TRYING,
        level=Level.ASKS if verdict else Level.WAITS,
        title="A change is blocked by its replay test" if verdict else "A replay test is in progress",
        cause=verdict["text"] if verdict else trial.get("waits", ""),
        note=f"Revision {trial['beside']} is serving traffic.",
        since=trial["began_at"],
        by=trial["by"],
        remedies=(*([view] if verdict and any(verdict["calls"].values()) else []), *retry, promote, keep)
        if verdict
        else (),
    )


def _deleted_conditions(description: Json) -> Iterator[Condition]:
    if number := description.get("deleted_revision"):
        yield Condition(
            reason=Reason.DELETED,
            level=Level.WAITS,
            title="The function can be restored",
            note="Its code and settings are retained for one day.",
            remedies=(_rollback(description, number, "Restore"),),
        )


def _superseded_condition(by: str | None, cause: str, command: str) -> Condition:
    change = f"a change by {by}" if by else "another change"
    return Condition(
        reason=Reason.OVERTAKEN,
        title=f"Your change was superseded by {change}",
        cause=cause,
        by=by,
        remedies=(Remedy(label="View details", command=command),),
    )


def _failure_conditions(description: Json, observed: Observed) -> Iterator[Condition]:
    rollout, build = description["rollout"] or {}, description["build"] or {}
    if rollout.get("failure"):
        title, rollback = f"Revision {description['revision']} failed", _rollback_remedies(description)
        failed = _revision_failure(
            description, description["revision"], Reason.REVISION_FAILED, title, rollout["failure"]
        )
        # A missing secret is the cause, so storing it comes before a rollback.
        secret_remedies = _secret_remedies(description, description["revision"], rollout["failure"])
        yield replace(
            failed,
            remedies=(*secret_remedies, *rollback) if secret_remedies else (*rollback, *failed.remedies),
        )
    if observed.undelivered:
        check = Remedy(label="Check the environment", command="doctor", page="platform")
        title = "The function is running but receives no events"
        remedies = _trigger_remedies(observed.undelivered, check)
        yield Condition(reason=Reason.UNDELIVERED, title=title, cause=observed.undelivered, remedies=remedies)
    yield from _failed_invocation_conditions(description, observed)
    if build.get("status") == "failed":
        yield Condition(
            reason=Reason.BUILD_FAILED,
            title="The last build failed",
            cause=build["message"] or build["reason"] or "",
            note=f"Revision {description['revision']} is still running."
            if description["revision"]
            else "No revision is running yet.",
            since=build["completed_at"],
            by=build.get("by"),
            remedies=(_build_log(build), _edit_code_remedy(description)),
        )
    if aborted := description["given_up"]:
        title = (
            f"Revision {aborted['revision']} was aborted and rolled back to revision {aborted['restored']}"
        )
        yield _revision_failure(description, aborted["revision"], Reason.GIVEN_UP, title, aborted["failure"])


def _revision_failure(description: Json, number: int, reason: Reason, title: str, failure: str) -> Condition:
    """Return the condition for a revision that did not start."""
    revision, locations = _revision(description, number), _ERROR_LOCATION.findall(failure)
    was_started = "cannot be pulled" not in failure and "cannot be started" not in failure
    log = Remedy(label="View logs", command=f"logs {_name(description)}")
    return Condition(
        reason=reason,
        title=title,
        cause=failure,
        since=revision.get("deployed_at"),
        revision=number,
        by=revision.get("by"),
        place={"revision": number, "file": locations[0][0], "line": int(locations[0][1])}
        if locations
        else None,
        remedies=_secret_remedies(description, number, failure)
        or (*([log] if was_started else []), _edit_code_remedy(description)),
    )


def _secret_remedies(description: Json, number: int, failure: str) -> tuple[Remedy, ...]:
    """Return the commands that store what the kubelet reports as missing.

    The control plane cannot read Secrets itself.
    """
    missing = _MISSING_SECRET.search(failure)
    if missing is None:
        return ()
    secret, key = missing["secret"] or missing["of_key"], missing["key"]
    variables = _revision(description, number).get("configuration", {}).get("secrets", ())
    keys = (
        [key]
        if key
        else dict.fromkeys(variable["key"] for variable in variables if variable["secret"] == secret)
    )
    commands = {key: texts.secret_set_command(_name(description), secret, key) for key in keys}
    return tuple(
        Remedy(label=f"Set secret {key}", command=command) for key, command in commands.items() if command
    )


def _failed_invocation_conditions(description: Json, observed: Observed) -> Iterator[Condition]:
    rollout, serving = description["rollout"], {description["revision"]}
    # otherwise a new revision is about to take over
    if not rollout or rollout["ready_at"] or rollout["failure"]:
        serving = {
            entry["revision"]
            for entry in description["revisions"]
            if texts.traffic_percent(description, entry)
        }
    recent = [
        entry
        for entry in observed.failed
        if observed.now and failure_groups.may_recur(entry, serving, observed.now)
    ]
    # No action is needed while the Broker retries. A busy function always has retries pending, though.
    final = failure_groups.group_failures(
        entry for entry in recent if observed.has_more or not entry["next_try_at"]
    )
    errors = final or failure_groups.group_failures(recent)
    if not errors:
        return
    most_frequent, count = max(errors, key=lambda entry: entry.count), sum(entry.count for entry in errors)
    # Do not suggest a rollback to a revision that failed in the same way.
    kinds, earlier = {entry.kind for entry in errors}, texts.rollback_revision(description)
    all_groups = failure_groups.group_failures(observed.failed, states=("failed", "sent-again", "succeeded"))
    first_revisions = [entry.began_with for entry in all_groups if entry.kind in kinds]
    since = None if None in first_revisions else min(filter(None, first_revisions))
    rollback = _rollback_remedies(description) if final and since == description["revision"] else ()
    run, frame = most_frequent.typical, failure_groups.frame_of(most_frequent.typical)
    show = f"runs show {run['id'][: texts.RUN_CHARACTERS]}"
    view_last = Remedy(label="View the last failure", command=show, page=f"runs/{run['id']}")
    summary = f"{('At least ' if observed.has_more else '')}{texts.pluralize(count, 'invocation')} failed"
    yield Condition(
        reason=Reason.CALLS_FAILED,
        level=Level.FAILED if final else Level.WAITS,
        title=summary
        + (f" since revision {since}" if since else "")
        + ("" if final else " and will be retried"),
        cause=" in ".join(filter(None, (most_frequent.message, most_frequent.place))),
        note=f"Revision {earlier} did not have this failure." if rollback else "",
        since=min(failed_run["began_at"] for entry in errors for failed_run in entry.runs),
        revision=since,
        by=_revision(description, since).get("by"),
        place={"revision": run["revision"], "file": frame["file"], "line": frame["line"]} if frame else None,
        remedies=(*rollback, view_last) if rollback else (view_last, _edit_code_remedy(description)),
    )


def _decision_conditions(description: Json, observed: Observed) -> Iterator[Condition]:
    rollout, parked = description["rollout"] or {}, description["parked"]
    if parked:
        plan, by = parked["plan_id"], parked.get("parked_by")
        yield Condition(
            reason=Reason.APPROVAL,
            level=Level.ASKS,
            title=f"A change by {by} is pending approval" if by else "A change is pending approval",
            cause="; ".join(parked.get("summary") or ()) or texts.describe_pending_intent(parked["type"]),
            note="Another user must approve it." if by else "",
            since=parked["parked_at"],
            by=by,
            remedies=(Remedy(label="Review the plan", command=f"approve {plan}", page=f"plans/{plan}"),),
        )
    for run, step in observed.asking:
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
            title=f"Revision {description['revision']} {texts.describe_rollout_traffic(rollout)}",
            since=rollout["ready_at"],
            revision=description["revision"],
            by=description["revisions"][0].get("by"),
            remedies=(*promotions(description), *_rollback_remedies(description)),
        )


def _risk_conditions(description: Json) -> Iterator[Condition]:
    name = _name(description)
    rebuild = Remedy(
        label="Rebuild", command=f"deploy FOLDER --name {name} --force", event="command.build.retry"
    )
    if exposure := description.get("exposure"):
        worst, others = exposure["findings"][0], len(exposure["findings"]) - 1
        fixed = f"fixed in {worst['fixed']}" if worst["fixed"] else "no fix available"
        yield Condition(
            reason=Reason.VULNERABLE,
            level=Level.ASKS,
            title="The image has new vulnerabilities",
            cause=f"{worst['id']} in {worst['package']}, {fixed}"
            + (f", and {others} more" if others else ""),
            since=exposure["found_at"],
            remedies=(rebuild,),
        )
    if drift := description["drift"]:
        view = Remedy(label="View drift", command=f"diff {name} --drift", page=f"functions/{name}#drift")
        title = "The function's Kubernetes objects have drifted"
        yield Condition(
            reason=Reason.DRIFT, level=Level.ASKS, title=title, since=drift["found_at"], remedies=(view,)
        )
    if description.get("outdated_wrapper"):
        yield Condition(
            reason=Reason.OUTDATED_WRAPPER,
            level=Level.ASKS,
            title="The function is public and its runtime wrapper is outdated",
            cause="callers can bypass its authentication until it is rebuilt",
            remedies=(rebuild,),
        )
    if description.get("deceivable"):
        yield Condition(
            reason=Reason.DECEIVABLE,
            level=Level.ASKS,
            title="The function was built by an earlier release",
            cause="a direct request can forge the history of its runs until it is redeployed",
            remedies=(Remedy(label="Redeploy", command=f"deploy FOLDER --name {name}"),),
        )


def _progress_conditions(description: Json) -> Iterator[Condition]:
    rollout, build = description["rollout"] or {}, description["build"] or {}
    if build.get("status") in ("queued", "running"):
        queue = build.get("queue")
        position = f"position {queue['position']} of {queue['waiting']} in the queue" if queue else ""
        yield Condition(
            reason=Reason.BUILDING,
            level=Level.WAITS,
            title="A build is queued" if build["status"] == "queued" else "A build is in progress",
            cause=position or build.get("waits") or "",
            since=build["requested_at"],
            by=build.get("by"),
            remedies=(_build_log(build),),
        )
    newest = next(iter(description["revisions"]), None)
    if rollout and newest and not (rollout["ready_at"] and newest["ready_at"]) and not rollout["failure"]:
        yield Condition(
            reason=Reason.STARTING,
            level=Level.WAITS,
            title=f"Revision {description['revision']} is not ready yet",
            cause=rollout.get("waits") or "",
            note=f"Revision {rollout['stable']} is serving traffic." if rollout["stable"] else "",
            since=rollout["began_at"],
            revision=description["revision"],
            by=newest.get("by"),
            remedies=_secret_remedies(description, description["revision"], rollout.get("waits") or ""),
        )


def promotions(description: Json) -> list[Remedy]:
    """Return the remedies that promote the newest revision to its next step and to all traffic."""
    shares = {texts.next_traffic_percent(description["rollout"]): ("", ""), 100: ("all", " --all")}
    return [
        Remedy(
            label=f"Send {amount or f'{percent}% of'} traffic to revision {description['revision']}",
            command=f"promote {_name(description)}{flag if len(shares) > 1 else ''}",
            event="command.function.promote",
            data={"percent": percent},
        )
        for percent, (amount, flag) in shares.items()
    ]


def _rollback_remedies(description: Json) -> tuple[Remedy, ...]:
    """Return the remedy that rolls back to the last healthy revision, if there is one."""
    number = texts.rollback_revision(description)
    return (_rollback(description, number, f"Roll back to revision {number}"),) if number else ()


def _rollback(description: Json, number: int, label: str) -> Remedy:
    command = f"rollback {_name(description)} {number}"
    return Remedy(label=label, command=command, event="command.function.rollback", data={"revision": number})


def _build_log(build: Json) -> Remedy:
    build_id = build["build_id"]
    return Remedy(label="View the build log", command=f"build logs {build_id}", page=f"builds/{build_id}")


def _edit_code_remedy(description: Json) -> Remedy:
    return Remedy(label="Edit the code", page=f"functions/{_name(description)}/code")


def _revision(description: Json, number: int | None) -> Json:
    return next((entry for entry in description["revisions"] if entry["revision"] == number), {})


def _name(description: Json) -> str:
    return f"{description['third_party_id']}/{description['parser_id']}"


# Problems of the dependencies that all functions share.

_DEPENDENCY_NAMES: Final = {
    "storage": "The code storage",
    "state": "The state backend",
    "rabbitmq": "The RabbitMQ server",
    "dead letters": "The dead-letter service",
}


@dataclass(frozen=True, kw_only=True)
class EnvironmentObservations:
    """Observations of the dependencies that all functions share."""

    away: Mapping[str, str] = field(default_factory=dict)
    """Why dependencies are unavailable, by name."""
    broker: str = ""
    """Why the Broker does not accept events."""
    unready_triggers: Sequence[str] = ()
    """What is wrong with each of the platform's own Triggers that is missing or not ready."""
    backlog: Mapping[str, int] = field(default_factory=dict)
    """Large event backlogs, by function, or by Trigger if it belongs to no function."""
    unknown: Sequence[str] = ()
    """Functions that are in the cluster, and not in the state."""
    failing_tasks: Sequence[Json] = ()
    """Background tasks that keep failing, each with `task`, `since` and `error`."""
    dead_letters: int = 0
    poison: int = 0
    """Dead letters that are not replayed automatically."""


def is_trigger_missing(reason: str) -> bool:
    """Return whether events are not delivered because a Trigger does not exist."""
    return reason.endswith("does not exist") and "is not ready" not in reason


def _trigger_remedies(reason: str, check: Remedy) -> tuple[Remedy, ...]:
    restore = Remedy(label="Create the missing Trigger", command="env restore")
    return (restore, check) if is_trigger_missing(reason) else (check,)


def environment_conditions(observed: EnvironmentObservations) -> tuple[Condition, ...]:
    """Return an environment's problems, with causes before their consequences."""
    doctor = (Remedy(label="Diagnose the problem", command="doctor"),)
    conditions = [
        Condition(
            reason=Reason.DEPENDENCY,
            title=f"{_DEPENDENCY_NAMES.get(name, name)} is unavailable",
            cause=reason,
            remedies=doctor,
        )
        for name, reason in observed.away.items()
    ]
    if observed.broker:
        title, note = (
            "The Broker is not accepting events",
            "Functions receive no events, and builds are not rolled out.",
        )
        conditions += [
            Condition(
                reason=Reason.DEPENDENCY, title=title, cause=observed.broker, note=note, remedies=doctor
            )
        ]
    if observed.unready_triggers:
        conditions += [
            Condition(
                reason=Reason.UNDELIVERED,
                title="The Broker is dropping events",
                cause="\n".join(observed.unready_triggers),
                remedies=_trigger_remedies(observed.unready_triggers[0], doctor[0]),
            )
        ]
    if observed.unknown:
        title = f"The state backend is missing {texts.pluralize(len(observed.unknown), 'function')}"
        conditions += [
            Condition(reason=Reason.UNKNOWN, title=title, cause=", ".join(observed.unknown), remedies=doctor)
        ]
    conditions += [
        Condition(
            reason=Reason.TASK_FAILING,
            title=f'The background task "{failure["task"]}" keeps failing',
            cause=failure["error"],
            note="See the control plane's log for details.",
            since=failure["since"],
            remedies=doctor,
        )
        for failure in observed.failing_tasks
    ]
    for name, count in sorted(observed.backlog.items(), key=lambda item: -item[1]):
        view_function = (Remedy(label="View the function", command=f"get {name}", page=f"functions/{name}"),)
        title = f"{texts.pluralize(count, 'event')} queued for {name}"
        conditions += [
            Condition(reason=Reason.BACKLOG, title=title, remedies=view_function if "/" in name else doctor)
        ]
    for count, title, flag, query in (
        (observed.dead_letters, "could not be delivered", "", ""),
        (observed.poison, "failed too many replays", " --poison", "?place=poison"),
    ):
        view = Remedy(label="View dead letters", command=f"dlq ls{flag}", page=f"dead-letters{query}")
        full_title = f"{texts.pluralize(count, 'event')} {title}"
        if count:
            conditions += [
                Condition(reason=Reason.DEAD_LETTERS, level=Level.ASKS, title=full_title, remedies=(view,))
            ]
    return tuple(conditions)
