"""The status of a function: its conditions and their causes.

No other module decides a function's status. The REST API, CLI, console, `deploy`, restores and `doctor` all
show what `status_of` returns. Its input is a function's description, plus live observations.
"""

import datetime
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from shlex import quote
from typing import TYPE_CHECKING, Final

from automation.api_types.functions import AddressProblemJson, FunctionJson
from automation.api_types.rollouts import ReplayTestJson, RolloutJson
from automation.api_types.runs import RunJson, StepJson
from automation.api_types.status import StatusJson
from automation.events.triggers import find_filter_error
from automation.functions import failure_groups, texts
from automation.functions.backlog import Backlog, backlog_conditions
from automation.functions.conditions import ADDRESS_REASONS, Condition, Level, Reason, Remedy
from automation.functions.failure_kinds import FailureKind
from automation.functions.missed_work import (
    DeadLetterReport,
    dead_letter_conditions,
    discard_conditions,
    schedule_conditions,
)
from automation.functions.remedies import (
    build_log_remedy,
    edit_code_remedy,
    function_name,
    log_remedy,
    promotions,
    resume_remedies,
    revision_entry,
    rollback_remedies,
    rollback_remedy,
    secret_remedies,
    suggest_version,
    trigger_remedies,
)
from automation.functions.rollback_evidence import Outcome, count_evidence
from automation.functions.shortages import Shortage, shortage_conditions
from automation.functions.waiting_outcomes import WaitingOutcomes, stopped_function_conditions
from components.naming import stages

if TYPE_CHECKING:  # The CLI cannot import it.
    from automation.functions.pod_status import ProcessExit
    from automation.functions.trigger_status import DeliveryProblem

FAILING: Final = "failing"
"""State of a running function whose invocations fail, whose events are not delivered, whose address or
node is down, or for which the cluster has no room.
"""
_ERROR_LOCATION: Final = re.compile(r'(?:File "\S*/code/|\()([^\s"(),]+)"?, line (\d+)')
"""Matches the file and line in Python and Node.js errors about code that cannot be loaded."""
_NOT_STARTED: Final = (
    FailureKind.IMAGE_MISSING,
    FailureKind.IMAGE_PULL,
    FailureKind.SECRET_MISSING,
    FailureKind.CONTAINER_CREATION,
)
_UNAVAILABLE: Final = (
    Reason.NODE_FAILED,
    Reason.CAPACITY,
    Reason.BLOCKED,
    Reason.CRASHING,
    Reason.UNDELIVERED,
    Reason.FILTER_FAILED,
    Reason.OUTCOMES_WAITING,
    Reason.CALLS_FAILED,
    *ADDRESS_REASONS,
)
"""Reasons that make a ready function FAILING, at the level FAILED."""


@dataclass(frozen=True, kw_only=True)
class Observed:
    """Live observations of a function, in addition to its description. Unobserved fields are empty."""

    now: datetime.datetime | None = None
    failed: Sequence[RunJson] = ()
    """Its latest failed runs, newest first."""
    has_more: bool = False
    """Whether there are more failed runs."""
    failures_error: str = ""
    """Why its failed runs could not be read."""
    outcomes: Mapping[Outcome, int] = field(default_factory=dict)
    """How its revisions handled their recent invocations. Needed only if `may_advise_rollback`."""
    asking: Sequence[tuple[str, StepJson]] = ()
    """Durable runs that wait for a callback or for an unreachable revision, each with that step."""
    undelivered: "DeliveryProblem | None" = None
    """Why events are not delivered to the function."""
    is_missing: bool = False
    """Whether its Knative Service is known not to exist."""
    failed_node: str = ""
    """The node whose failure has left the function without a ready instance."""
    crash_loop: "ProcessExit | None" = None
    """The last exit, if its process keeps exiting while no invocation completes."""
    shortage: Shortage | None = None
    backlog: Backlog | None = None
    dead_letters: DeadLetterReport = field(default_factory=DeadLetterReport)
    waiting_outcomes: WaitingOutcomes = field(default_factory=WaitingOutcomes)
    missed_schedules: Mapping[str, datetime.datetime] = field(default_factory=dict)


@dataclass(frozen=True)
class Status:
    """The status of a function."""

    state: str
    """Its phase, or FAILING."""
    conditions: tuple[Condition, ...]
    """The conditions, most severe first. Empty if the function is healthy."""
    backlog: Backlog | None = None
    """The events that wait for the function, if they were observed."""

    def first(self, *reasons: Reason) -> Condition | None:
        """Return the most severe condition with one of these reasons."""
        return next((condition for condition in self.conditions if condition.reason in reasons), None)

    @property
    def why(self) -> str:
        """Why the last deployment or build failed. Lists show this in the `why` field."""
        failure = self.first(Reason.REVISION_FAILED, Reason.BUILD_FAILED, Reason.GIVEN_UP)
        return "" if failure is None else failure.line if failure.reason is Reason.GIVEN_UP else failure.cause

    def as_json(self) -> StatusJson:
        """Return the status as JSON for the REST API."""
        conditions = [condition.as_json() for condition in self.conditions]
        status: StatusJson = {"state": self.state, "conditions": conditions}
        if self.backlog:
            status["backlog"] = self.backlog.as_json()
        return status


def status_of(description: FunctionJson, observed: Observed | None = None) -> Status:
    """Return a function's status from its description."""
    observed = observed or Observed()
    if description["phase"] == "deleted":
        return Status("deleted", tuple(_deleted_conditions(description)))
    waiting = backlog_conditions(
        function_name(description),
        observed.backlog,
        is_held=description.get("suspended", False),
        is_ordered=any(revision["configuration"].get("ordered") for revision in description["revisions"][:1]),
    )
    groups = (
        _failure_conditions(description, observed),
        _decision_conditions(description, observed),
        _replay_test_conditions(description),
        _undeployed_conditions(description),
        schedule_conditions(
            function_name(description), {} if description.get("suspended") else observed.missed_schedules
        ),
        discard_conditions(function_name(description), observed.dead_letters),
        dead_letter_conditions(function_name(description), observed.dead_letters),
        _risk_conditions(description),
        _progress_conditions(description),
        waiting,
    )
    conditions = [condition for group in groups for condition in group]
    if problem := description.get("address_problem"):
        conditions.append(_address_condition(function_name(description), problem))
    # A blocking event explains the failed invocations, and names the way forward.
    conditions.sort(key=lambda each: ([*Level].index(each.level), each.reason is not Reason.BLOCKED))
    return Status(_state(description["phase"], conditions), tuple(conditions), observed.backlog)


def may_advise_rollback(description: FunctionJson, condition: Condition | None) -> bool:
    """Return whether a condition is about failed invocations that began with the newest deployment."""
    return bool(
        condition
        and (condition.reason, condition.level) == (Reason.CALLS_FAILED, Level.FAILED)
        and condition.revision == texts.deployed_revision(description, description["revision"])
        and texts.rollback_revision(description)
    )


def add_address_problem(status: StatusJson, name: str, problem: AddressProblemJson) -> StatusJson:
    """Return a status as JSON, as `status_of` would if the description had this `address_problem`.

    Lists cache the status of each record, and read the addresses of a whole page afterwards.
    """
    added = _address_condition(name, problem)
    conditions = sorted(
        [*status["conditions"], added.as_json()],
        key=lambda condition: [*Level].index(Level(condition["level"])),
    )
    return {"state": _state(status["state"], [added]), "conditions": conditions}


def _state(phase: str, conditions: Sequence[Condition]) -> str:
    is_failing = any(
        condition.level is Level.FAILED and condition.reason in _UNAVAILABLE for condition in conditions
    )
    return FAILING if is_failing and phase == "ready" else phase


def _address_condition(name: str, problem: AddressProblemJson) -> Condition:
    """Return the condition for an unready public address. It is not a revision's fault."""
    waits_for_certificate = problem["waits_for_certificate"]
    watch = Remedy(label="Watch the function", command=f"describe {name} --watch", page=f"functions/{name}")
    check = Remedy(label="Check the environment", command="env doctor", page="platform")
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
    description: FunctionJson, revision: int | None, build: str = "", replay_test: str = ""
) -> Condition | None:
    """Return the condition of one deployment, or None if it is ready.

    The deployment is identified by its revision, its build or its replay test. The default is the newest one.
    A restart continues a deployment, so the restart's condition is the result.
    """
    status, name, latest = status_of(description), function_name(description), description["build"]
    if description["phase"] == "deleted":
        return _deletion_condition(description)
    test = matching_replay_test(description, build, replay_test)
    if (test or replay_test) and not (revision := test.get("revision") if test else None):
        test_condition = status.first(Reason.TRYING, Reason.TRIED) if test else None
        return test_condition or _superseded_condition(
            name, None, f"your replay test of {name} was aborted", f"describe {name}"
        )
    build_revisions = (
        entry["revision"] for entry in description["revisions"] if build and entry["build_id"] == build
    )
    # Build IDs may repeat, so an earlier revision must not be attributed to a build that has not succeeded.
    if not latest or latest.get("build_id") != build or latest["status"] == "succeeded":
        revision = revision or next(build_revisions, None)
    if revision is None:
        if build and not (latest and latest.get("build_id") == build):
            return _superseded_condition(
                name,
                latest.get("by") if latest else None,
                f"your build of {name} was aborted",
                f"describe {name} --watch",
            )
        if latest and latest.get("status") == "cancelled":
            reason = latest["message"] or latest["reason"] or ""
            return Condition(reason=Reason.BUILD_FAILED, title="The build was cancelled", cause=reason)
        if build_condition := status.first(Reason.BUILD_FAILED, Reason.BUILDING):
            return build_condition
    aborted_rollout = description["given_up"]
    awaited, newest, given_up = (
        texts.deployed_revision(description, number)
        for number in (
            revision,
            description["revision"],
            aborted_rollout.get("revision") if aborted_rollout else None,
        )
    )
    if revision is None or awaited == given_up:
        if aborted := status.first(Reason.GIVEN_UP):
            return aborted
    elif awaited != newest and revision < (description["revision"] or 0):
        if (entry := revision_entry(description, revision)) and entry["failure"]:
            title = f"Revision {revision} failed, and was replaced"
            return Condition(reason=Reason.GIVEN_UP, title=title, cause=entry["failure"], revision=revision)
        cause = f"revision {newest} of {name} replaced revision {revision}"
        return _superseded_condition(name, _deployed_by(description, newest), cause, f"history {name}")
    if description["revision"] is None:
        return _superseded_condition(name, None, f"{name} is {description['phase']}", f"events {name}")
    if description.get("stopped") and description["phase"] == "updating":
        return status.first(Reason.SUSPENDED)
    return status.first(Reason.REVISION_FAILED, Reason.STARTING)


def matching_replay_test(description: FunctionJson, build: str, replay_test: str) -> ReplayTestJson | None:
    """Return a function's latest replay test if it has this ID or build, or else None."""
    test, latest = description.get("trial"), description["build"]
    if not test:
        return None
    is_built = build and test.get("build_id") == build and latest and latest.get("status") == "succeeded"
    return test if is_built or (replay_test and test.get("id") == replay_test) else None


def _deployed_by(description: FunctionJson, number: int | None) -> str | None:
    """Return who deployed a revision's code and settings, whoever restarted it later."""
    return _author_of(description, texts.deployed_revision(description, number))


def _author_of(description: FunctionJson, number: int | None) -> str | None:
    revision = revision_entry(description, number)
    return revision.get("by") if revision else None


def _restart_note(description: FunctionJson, number: int | None) -> str:
    deployment = texts.deployed_revision(description, number)
    return "" if deployment == number else f"Revision {number} is a restart of revision {deployment}."


def _replay_test_conditions(description: FunctionJson) -> Iterator[Condition]:
    replay_test, name = description.get("trial"), function_name(description)
    if not replay_test or replay_test.get("status") not in ("running", "waiting"):
        return
    promote = Remedy(
        label="Promote",
        command=f"promote {name} --replay-test {replay_test['id']}",
        event="command.function.promote",
        data={"trial": replay_test["id"]},
    )
    keep = rollback_remedy(description, description["revision"], f"Keep revision {description['revision']}")
    view = Remedy(label="View test results", command=f"replay-test {name}", page=f"functions/{name}/trial")
    verdict = replay_test["verdict"]
    failure_kind = verdict.get("failure_kind") if verdict else None
    was_not_run = failure_kind == FailureKind.TEST_NOT_RUN
    retry = [Remedy(label="Retry the replay test", command="deploy --replay-test")] if was_not_run else []
    upgrade = _name_upgrade(description, replay_test["build_id"])
    has_results = verdict and any(verdict["calls"].values())
    # Code that did not start in the test would not start after a promotion.
    may_start = was_not_run or failure_kind is None
    yield Condition(
        reason=Reason.TRIED if verdict else Reason.TRYING,
        level=Level.ASKS if verdict else Level.WAITS,
        title=f"{upgrade or 'A change'} is blocked by its replay test"
        if verdict
        else "A replay test is in progress",
        cause=verdict["text"] if verdict else replay_test.get("waits", ""),
        note=f"Revision {replay_test['beside']} is serving traffic.",
        since=replay_test["began_at"],
        by=replay_test["by"],
        remedies=(*([view] if has_results else []), *retry, *([promote] if may_start else []), keep)
        if verdict
        else (),
    )


def _name_upgrade(description: FunctionJson, build_id: str | None) -> str:
    """Return the subject of a sentence about the latest build if it has this ID and is an upgrade, or "".

    Once the upgrade is rolled out, its build's ID also belongs to later changes of settings.
    """
    build = description["build"]
    upgrade = build.get("upgrade") if build and build.get("build_id") == build_id else None
    if upgrade is None or any(revision["build_id"] == build_id for revision in description["revisions"]):
        return ""
    return f"The upgrade to {upgrade['runtime']}" if upgrade["runtime"] else "The upgrade of the base image"


def _deleted_conditions(description: FunctionJson) -> Iterator[Condition]:
    if number := description.get("deleted_revision"):
        yield Condition(
            reason=Reason.DELETED,
            level=Level.WAITS,
            title="The function can be restored",
            note="Its code and settings are retained for one day.",
            remedies=(rollback_remedy(description, number, "Restore"),),
        )


def _undeployed_conditions(description: FunctionJson) -> Iterator[Condition]:
    """Yield a condition if the first deployment was not approved, or its build was cancelled."""
    build, last = description["build"], next(iter(description["events"]), None)
    if description["revision"] or description["parked"] or (build and build["status"] != "cancelled"):
        return
    create = Remedy(label="Create the function", page=f"new?name={function_name(description)}")
    yield Condition(
        reason=Reason.NOT_DEPLOYED,
        level=Level.ASKS,
        title="The function is not deployed",
        cause=": ".join(filter(None, (last["status"], last["reason"]))) if last else "",
        remedies=(edit_code_remedy(description) if build else create,),
    )


def _deletion_condition(description: FunctionJson) -> Condition:
    """Return the outcome of a deployment whose function is gone, for example because its stage expired."""
    reasons = (event["reason"] for event in description["events"] if event["type"].endswith("service.delete"))
    name = function_name(description)
    return Condition(
        reason=Reason.OVERTAKEN,
        title="The function was deleted before it became ready",
        cause=next(reasons, None) or "",
        remedies=(Remedy(label="View details", command=f"events {name}", page=f"functions/{name}"),),
    )


def _superseded_condition(name: str, by: str | None, cause: str, command: str) -> Condition:
    change = f"a change by {by}" if by else "another change"
    return Condition(
        reason=Reason.OVERTAKEN,
        title=f"Your change was superseded by {change}",
        cause=cause,
        by=by,
        remedies=(Remedy(label="View details", command=command, page=f"functions/{name}"),),
    )


def _failure_conditions(description: FunctionJson, observed: Observed) -> Iterator[Condition]:
    rollout, build = description["rollout"], description["build"]
    if rollout and (failure := rollout.get("failure")):
        title, rollback = f"Revision {description['revision']} failed", rollback_remedies(description)
        kind = rollout.get("failure_kind")
        failed = _revision_failure(
            description, description["revision"], Reason.REVISION_FAILED, title, failure, kind
        )
        # A missing secret is the cause, so storing it comes before a rollback.
        set_secrets = secret_remedies(description, description["revision"], failure, kind)
        remedies = (*set_secrets, *rollback) if set_secrets else (*rollback, *failed.remedies)
        # Code and settings that started before a restart are not the reason why they fail to start now.
        yield (
            replace(failed, by=None)
            if _was_ready_before(description, rollout)
            else replace(failed, remedies=remedies)
        )
    if observed.failed_node:
        yield Condition(
            reason=Reason.NODE_FAILED,
            title="The function has no ready instance",
            cause=f"its node {observed.failed_node} is not ready",
            note="Kubernetes replaces the instance on another node.",
            remedies=(Remedy(label="Check the environment", command="doctor", page="platform"),),
        )
    yield from shortage_conditions(observed.shortage)
    yield from _crash_conditions(description, observed.crash_loop)
    if observed.is_missing:
        yield Condition(
            reason=Reason.UNDELIVERED,
            title="The function is not running",
            cause="its Knative Service does not exist",
            remedies=(Remedy(label="Restore the function", command="env restore"),),
        )
    elif problem := observed.undelivered:
        check = Remedy(label="Check the environment", command="doctor", page="platform")
        title = "The function is running but receives no events"
        remedies = trigger_remedies(check, is_missing=problem.is_missing)
        yield Condition(reason=Reason.UNDELIVERED, title=title, cause=problem.why, remedies=remedies)
    yield from _filter_conditions(description, observed)
    yield from stopped_function_conditions(
        stages.owner_of(description["third_party_id"]), observed.waiting_outcomes
    )
    yield from _failed_invocation_conditions(description, observed)
    yield from _loop_conditions(description, observed)
    blocked = [(run, step) for run, step in observed.asking if texts.is_blocked(step)]
    if blocked and not description.get("suspended"):
        (run, step), name = blocked[0], function_name(description)
        yield Condition(
            reason=Reason.RUN_BLOCKED,
            title="A durable run cannot continue",
            cause=f"run {run[: texts.SHORT_RUN_ID_LENGTH]} waits for {texts.describe_blockage(step)}",
            note=texts.BLOCKED_RUN_ADVICE,
            remedies=(
                Remedy(label="Move the runs", command=f"runs move {name}", page=f"functions/{name}/move"),
            ),
        )
    if observed.failures_error:
        yield Condition(
            reason=Reason.FAILURES_UNKNOWN,
            level=Level.WAITS,
            title="It is unknown whether invocations are failing",
            cause=observed.failures_error,
            remedies=(Remedy(label="Check the environment", command="doctor", page="platform"),),
        )
    if build and build.get("status") == "failed":
        upgrade = _name_upgrade(description, build.get("build_id"))
        yield Condition(
            reason=Reason.BUILD_FAILED,
            title=f"{upgrade} failed to build" if upgrade else "The last build failed",
            cause=build["message"] or build["reason"] or "",
            note=f"Revision {description['revision']} is still running."
            if description["revision"]
            else "No revision is running yet.",
            advice=suggest_version(description) if build.get("exit_code") else "",
            since=build["completed_at"],
            by=build.get("by"),
            remedies=(build_log_remedy(build), edit_code_remedy(description)),
        )
    if aborted := description["given_up"]:
        title = (
            f"Revision {aborted['revision']} was aborted and rolled back to revision {aborted['restored']}"
        )
        failure, kind = aborted["failure"], aborted.get("failure_kind")
        yield _revision_failure(description, aborted["revision"], Reason.GIVEN_UP, title, failure, kind)


def _crash_conditions(description: FunctionJson, last_exit: "ProcessExit | None") -> Iterator[Condition]:
    for entry in description["revisions"]:
        if (
            last_exit
            and entry["knative_revision"] == last_exit.revision
            and texts.traffic_percent(description, entry)
        ):
            yield Condition(
                reason=Reason.CRASHING,
                title="The function keeps crashing",
                cause=last_exit.why.partition(": ")[0],  # The rest is from its log, and may have event data.
                note="Until an invocation completes, it restarts about once a minute.",
                remedies=(log_remedy(description), edit_code_remedy(description)),
            )
            return


def _was_ready_before(description: FunctionJson, rollout: RolloutJson) -> bool:
    """Return whether the newest revision is starting a deployment that had been ready before."""
    if rollout["ready_at"]:
        return False
    deployment = texts.deployed_revision(description, description["revision"])
    return texts.is_replacing_instances(description) or any(
        entry["ready_at"] and texts.deployed_revision(description, entry["revision"]) == deployment
        for entry in description["revisions"][1:]
    )


def _revision_failure(
    description: FunctionJson, number: int | None, reason: Reason, title: str, failure: str, kind: str | None
) -> Condition:
    """Return the condition for a revision that did not start."""
    revision, locations = revision_entry(description, number), _ERROR_LOCATION.findall(failure)
    was_started = kind not in _NOT_STARTED
    set_secrets = secret_remedies(description, number, failure, kind)
    return Condition(
        reason=reason,
        title=title,
        cause=failure,
        note=_restart_note(description, number),
        advice=suggest_version(description) if was_started and not set_secrets else "",
        since=revision.get("deployed_at") if revision else None,
        revision=number,
        by=_deployed_by(description, number),
        place={"revision": number, "file": locations[0][0], "line": int(locations[0][1])}
        if locations
        else None,
        remedies=set_secrets
        or (*([log_remedy(description)] if was_started else []), edit_code_remedy(description)),
    )


def _failed_invocation_conditions(description: FunctionJson, observed: Observed) -> Iterator[Condition]:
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
    # The count, the time and the revision all describe the one error that is shown.
    most_frequent = max(errors, key=lambda entry: entry.count)
    all_groups = failure_groups.group_failures(
        observed.failed, states=("failed", "sent-again", "succeeded", "cancelled")
    )
    occurrences = next(entry for entry in all_groups if entry.has(most_frequent.last["id"]))
    since = texts.deployed_revision(description, occurrences.began_with)
    run, frame = most_frequent.typical, failure_groups.frame_of(most_frequent.typical)
    show = f"runs show {run['id'][: texts.SHORT_RUN_ID_LENGTH]}"
    view_last = Remedy(label="View the last failure", command=show, page=f"runs/{run['id']}")
    count = ("At least " if observed.has_more else "") + texts.pluralize(most_frequent.count, "invocation")
    others = sum(entry.count for entry in errors) - most_frequent.count
    title = f"{count} failed{most_frequent.retries_note}" + (f" since revision {since}" if since else "")
    # The runs are only the latest, but every dead letter is counted, whatever its error and revision.
    letter_count = observed.dead_letters.functions.get(function_name(description), 0)
    if observed.has_more and letter_count > most_frequent.count + others:
        title = f"At least {texts.pluralize(letter_count, 'invocation')} failed"
        title, others = title + (f", and this error began with revision {since}" if since else ""), 0
    condition = Condition(
        reason=Reason.CALLS_FAILED,
        level=Level.FAILED if final else Level.WAITS,
        title=title + ("" if final else " and will be retried"),
        cause=" in ".join(filter(None, (most_frequent.message, most_frequent.place))),
        note=f"{others:,} more failed with {texts.pluralize(len(errors) - 1, 'other error')}."
        if others
        else "",
        since=occurrences.began_at,
        revision=since,
        by=_author_of(description, since),
        place={"revision": run["revision"], "file": frame["file"], "line": frame["line"]} if frame else None,
        remedies=(view_last, edit_code_remedy(description)),
    )
    if may_advise_rollback(description, condition) and (
        successes := count_evidence(description, occurrences, observed.outcomes)
    ):
        evidence = (
            f"Revision {texts.rollback_revision(description)} did not have this failure in "
            f"{texts.pluralize(successes, 'comparable invocation')}."
        )
        remedies = (*rollback_remedies(description), view_last)
        condition = replace(condition, note=f"{evidence} {condition.note}".rstrip(), remedies=remedies)
    yield condition


def _list_skipped_events(description: FunctionJson, observed: Observed, code: str) -> list[RunJson]:
    """Return the runs with an error code since the function's last change, which may have fixed the cause."""
    return [
        run
        for run in observed.failed
        if run["error"].get("code") == code
        and run["state"] == "failed"
        and run["ended_at"] > (description["desired_at"] or "")
    ]


def _filter_conditions(description: FunctionJson, observed: Observed) -> Iterator[Condition]:
    newest = next(iter(description["revisions"]), None)
    error = find_filter_error(newest["configuration"].get("on", ())) if newest else ""
    skipped = _list_skipped_events(description, observed, failure_groups.FILTER_FAILED)
    if error or skipped:
        yield Condition(
            reason=Reason.FILTER_FAILED,
            title="The function misses events, because a filter fails",
            cause=error or failure_groups.message_of(skipped[0]),
            note="Such events are dead letters. Correct the filter, and deploy again.",
            since=None if error else skipped[-1]["ended_at"],
            remedies=(edit_code_remedy(description),),
        )


def _loop_conditions(description: FunctionJson, observed: Observed) -> Iterator[Condition]:
    stopped = _list_skipped_events(description, observed, failure_groups.LOOP_STOPPED)
    if not stopped:
        return
    run_id = stopped[0]["id"]
    show = f"runs show {run_id[: texts.SHORT_RUN_ID_LENGTH]}"
    yield Condition(
        reason=Reason.LOOP_STOPPED,
        title="A loop of events was stopped",
        cause="the function's own events triggered it again too often",
        note="The stopped events are dead letters. If the handler ends the loop, set spec.allowLoop.",
        since=stopped[-1]["ended_at"],
        remedies=(
            Remedy(label="View a stopped event", command=show, page=f"runs/{run_id}"),
            edit_code_remedy(description),
        ),
    )


def _decision_conditions(description: FunctionJson, observed: Observed) -> Iterator[Condition]:
    rollout, pending_approval = description["rollout"], description["parked"]
    if description.get("suspended"):
        reason = description.get("suspension", "the function is paused, or its tenant is suspended")
        yield Condition(
            reason=Reason.SUSPENDED,
            level=Level.ASKS,
            title="The function is stopped, because its tenant is suspended"
            if description.get("stopped")
            else reason.capitalize(),
            note="Its events are held until an operator resumes it, or until they expire.",
            remedies=resume_remedies(description),
        )
    if pending_approval:
        plan, by = pending_approval["plan_id"], pending_approval.get("parked_by")
        yield Condition(
            reason=Reason.APPROVAL,
            level=Level.ASKS,
            title=f"A change by {by} is pending approval" if by else "A change is pending approval",
            cause="; ".join(pending_approval.get("summary") or ())
            or texts.describe_pending_intent(pending_approval["type"]),
            note="Another user must approve it." if by else "",
            since=pending_approval["parked_at"],
            by=by,
            remedies=(Remedy(label="Review the plan", command=f"approve {plan}", page=f"plans/{plan}"),),
        )
    for run, step in (each for each in observed.asking if not texts.is_blocked(each[1])):
        command = f"runs callback {run[: texts.SHORT_RUN_ID_LENGTH]} {quote(step['name'] or step['id'])} DATA"
        yield Condition(
            reason=Reason.QUESTION,
            level=Level.ASKS,
            title="A run is waiting for a callback",
            cause=step["question"] or step["name"] or "",
            since=step["began_at"],
            remedies=(Remedy(label="Respond to the run", command=command, page=f"runs/{run}"),),
        )
    if not rollout:
        return
    is_canary = rollout.get("ready_at") and 0 < rollout["percent"] < 100
    if is_canary and not (rollout["pause_seconds"] or rollout["failure"]):
        yield Condition(
            reason=Reason.CANARY,
            level=Level.ASKS,
            title=f"Revision {description['revision']} {texts.describe_rollout_traffic(rollout)}",
            since=rollout["ready_at"],
            revision=description["revision"],
            by=_deployed_by(description, description["revision"]),
            remedies=(*promotions(description), *rollback_remedies(description)),
        )


def _risk_conditions(description: FunctionJson) -> Iterator[Condition]:
    name = function_name(description)
    rebuild = Remedy(
        label="Rebuild",
        command=f"deploy FOLDER --name {name} --force",
        event="command.build.retry",
        data={"serving": True},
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
            title="The public URL is closed until the function is rebuilt",
            cause="its image has an outdated runtime wrapper, whose authentication callers can bypass",
            remedies=(rebuild,),
        )


def _progress_conditions(description: FunctionJson) -> Iterator[Condition]:
    rollout, build = description["rollout"], description["build"]
    if build and build.get("status") in ("queued", "running"):
        queue = build.get("queue")
        position = f"position {queue['position']} of {queue['waiting']} in the queue" if queue else ""
        yield Condition(
            reason=Reason.BUILDING,
            level=Level.WAITS,
            title="A build is queued" if build["status"] == "queued" else "A build is in progress",
            cause=position or build.get("waits") or "",
            since=build["requested_at"],
            by=build.get("by"),
            remedies=(build_log_remedy(build),),
        )
    newest = None if description.get("stopped") else next(iter(description["revisions"]), None)
    if rollout and newest and not (rollout["ready_at"] and newest["ready_at"]) and not rollout["failure"]:
        is_in_place = texts.is_replacing_instances(description)
        yield Condition(
            reason=Reason.STARTING,
            level=Level.WAITS,
            title=f"Revision {description['revision']} "
            + ("is getting new instances" if is_in_place else "is not ready yet"),
            cause=rollout.get("waits") or "",
            note=f"Revision {rollout['stable']} is serving traffic." if rollout["stable"] else "",
            since=rollout["began_at"],
            revision=description["revision"],
            by=None if is_in_place else newest.get("by"),
            remedies=secret_remedies(
                description, description["revision"], rollout.get("waits") or "", rollout.get("waits_kind")
            ),
        )
