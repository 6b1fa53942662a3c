"""Plans: what an event would change up to the end of its build, and whether somebody has to agree before.

An event whose plan trips a gate waits for approval. The same event with the id of that plan approves it.
"""

import datetime
import difflib
import hashlib
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import IO, Final

import textfiles
from automation.builds import kept_code
from automation.builds.preparation import Prepared
from automation.calls.jobs import most_at_once
from automation.errors import ApprovalDenied, PlanOutdated, PlatformError, SourceNotFound
from automation.events.model import (
    BuildComplete,
    BuildRequest,
    BuildStart,
    EventMeta,
    FunctionDeploy,
    FunctionId,
    FunctionPromote,
    FunctionRollback,
    Reply,
)
from automation.function_stacks import records
from automation.functions import access, approvals, replies, rollouts
from automation.functions.approvals import EXPIRED, REJECTED, Ending
from automation.functions.description import rollout
from automation.functions.plan_summary import Line, is_upgrade_only, summary
from automation.functions.plans import (
    CHANGED,
    NEW,
    REMOVED,
    CodeChange,
    Demand,
    FileChange,
    PendingApproval,
    Plan,
    Right,
    Step,
    demand,
)
from automation.functions.program import function_args, function_program, keeping_of, with_url
from automation.functions.replies import Decision
from automation.functions.state import ApplyStack, Deployment, FunctionState, Requested, SendReply
from automation.functions.state_machine import after_build, decide
from automation.parts import Parts
from automation.settings import AutomationSettings
from automation.source import build_context
from components.manifests import function as manifests

# Compares the parser's files of two build contexts.

_FILE_BYTES: Final = 512 * 1024
_FILE_LINES: Final = 10_000
"""Longer texts are not compared by line: that could take minutes."""
_ALL_BYTES: Final = 4 * 1024 * 1024
"""Texts of one context that are held in memory."""


@dataclass(frozen=True)
class Content:
    """Content of one file."""

    digest: str
    """Of the bytes, and of whether the file is executable."""
    text: str | None
    """None: it is no text, or too long."""


def contents(context: IO[bytes], handler: str) -> dict[str, Content]:
    """Return the parser's files of a build context by path.

    The context is at its start, and is there again afterwards. `handler` is the build's. Raises
    DependencyUnavailable.
    """
    found: dict[str, Content] = {}
    executable: set[str] = set()
    left = _ALL_BYTES
    with build_context.files_in(context, handler, executable) as files:
        for path, size, pieces in files:
            digest, data = hashlib.sha256(), bytearray()
            wanted = size <= min(left, _FILE_BYTES)
            for piece in pieces:
                digest.update(piece)
                data += piece if wanted else b""
            left -= len(data)
            mode = "x" if path in executable else ""
            found[path] = Content(digest.hexdigest() + mode, _text(bytes(data), path) if wanted else None)
    context.seek(0)
    return found


def differences(before: Mapping[str, Content], after: Mapping[str, Content]) -> tuple[FileChange, ...]:
    """Return the files that differ, sorted by path."""
    return tuple(
        _difference(path, before.get(path), after.get(path))
        for path in sorted({*before, *after})
        if before.get(path) != after.get(path)
    )


def _difference(path: str, old: Content | None, new: Content | None) -> FileChange:
    texts = [one.text if one else "" for one in (old, new)]
    lines = None
    if None not in texts:
        before, after = ((text or "").splitlines() for text in texts)
        if max(len(before), len(after)) <= _FILE_LINES:
            lines = tuple(difflib.unified_diff(before, after, lineterm=""))[2:]
    return FileChange(path=path, change=NEW if not old else CHANGED if new else REMOVED, lines=lines)


def _text(data: bytes, path: str) -> str | None:
    try:
        return textfiles.decode(data, path)
    except textfiles.UnreadableText:
        return None


class Planned:
    """What an event that is decided would change; nothing is changed. Making it raises PlatformError.

    `waiting` is the event that waits for approval, if any.
    """

    def __init__(
        self,
        request: Requested,
        before: FunctionState,
        decision: Decision,
        context: Prepared | None,
        waiting: PendingApproval | None,
        parts: Parts,
        now: datetime.datetime,
    ) -> None:
        self.request, self.before, self.context = request, before, context
        self.waiting, self.parts = waiting, parts
        state, commands = decision
        reply = next(one.reply for one in commands if isinstance(one, SendReply))
        self.reply = with_url(reply, state, parts.settings)
        """How the event would be answered."""
        if reply.status == replies.HELD:
            state = decide(before, replace(request, passes_trial=True), now)[0]
        self.state = state
        """The state after the event."""
        updates = any(isinstance(one, ApplyStack) for one in commands)
        self.then = after_build(state, request, now) if updates and not reply.repeated else state
        """The state after the build that it begins; without one, the state after the event."""
        steps = _preview(before, replace(self.then, build=state.build), parts) if updates else ()
        self.why_tests_end = rollouts.why_tests_end(before, self.then, parts.settings.functions.keeping)
        """Why replay tests cannot judge the function after the event; empty if that does not change."""
        self.plan = Plan(
            version=approvals.basis(before),
            steps=steps,
            runs=parts.open_runs.counts(before.function) if steps and before.may_have_runs else {},
            jobs=(before.jobs, self.then.jobs),
            jobs_at_once=most_at_once(parts.settings),
            running=None if before.jobs == self.then.jobs else _running(before, parts.settings),
            harmed=math.inf if self.why_tests_end else _harmed(before, state),
            restored_rights=_restored_rights(request, before, self.then),
        )

    @property
    def plan_id(self) -> str:
        """The plan's id."""
        return self.plan_ids[0]

    @cached_property
    def plan_ids(self) -> tuple[str, ...]:
        """The ids by which this event or an equal one approves the plan."""
        event = self.request.event
        canary = event.canary if isinstance(event, FunctionDeploy) else ()
        return approvals.plan_ids(self.before, self.state, self.plan, self._code(), canary)

    @property
    def end(self) -> str:
        """What an approver sees of a build's end, as in FunctionState; empty: the event leads to none."""
        if isinstance(self.request.event, BuildComplete):
            return approvals.end_digest(self.then, self.before.canary, self.plan)
        if self.then is self.state:
            return ""
        return approvals.end_digest(self.then, self.state.canary, self.plan)

    @cached_property
    def summary(self) -> tuple[Line, ...]:
        """The plan in people's words."""
        return *summary(self.before, self.state, self.then, self.plan, self.code), *self._trial()

    @property
    def can_be_tried(self) -> bool:
        """Whether a trial could tell anything of what the event leads to."""
        old, new = self.before.serving, self.then.deployment
        if not (old and new and isinstance(self.request.event, BuildRequest)):
            return False
        if not rollouts.may_differ(old, new) or rollouts.why_untried(self.before.function, old, new):
            return False
        return not keeping_of(old, self.parts.settings).off

    def _trial(self) -> list[Line]:
        event, trial = self.request.event, self.before.trial
        if self.why_tests_end and self.request.differing_calls is not None:
            text = f"replay tests can no longer evaluate the function: {self.why_tests_end}"
            return [Line(about="calls", text=text, attention=True)]
        if isinstance(event, FunctionPromote) and event.trial and trial:
            text = trial.verdict.text if trial.verdict else "the replay test has not finished"
            return [Line(about="calls", text=text, attention=self.plan.harmed > 0)]
        is_wanted = self.request.differing_calls is not None or getattr(event, "tries", False)
        line = Line(about="calls", text="a replay test runs before the rollout")
        return [line] if is_wanted and self.can_be_tried else []

    @cached_property
    def code(self) -> CodeChange | None:
        """Difference of the code to that of the running revision; None: there is none."""
        return _code_change(self.before, self.then, self.context, self.parts)

    @property
    def gates(self) -> tuple[str, ...]:
        """Names of the rules for which the event would wait."""
        return self.rules if self.rules and not self.is_approved else ()

    @cached_property
    def rules(self) -> tuple[str, ...]:
        """Names of the rules that the plan trips."""
        return approvals.matching_rules(self.parts.gates.rules_for(self.before.function), self.plan)

    @property
    def is_approved(self) -> bool:
        """Whether somebody has approved what the event leads to, with the beginning of its build."""
        build, deployment = self.before.build, self.then.deployment
        calls_the_same = build and deployment and build.handler == deployment.handler
        return bool(self.before.approved and calls_the_same) and self.before.approved == self.end

    def answer(self) -> Reply:
        """Return the answer to a dry run: the plan, and the reply that the event would get."""
        event = self.request.event
        found = replies.planned(event.meta, self.before, self.state, self.plan, self.plan_id, self.reply)
        revisions = [one.deployment and one.deployment.number for one in (self.before, self.then)]
        more = {
            "summary": [line.as_json() for line in self.summary],
            "code": self.code and self.code.as_json(),
            "revision_before": revisions[0],
            "revision_after": revisions[1],
            "rollout": rollout(self.then.rollout) if self.then.rollout else None,
            "reason": getattr(event, "reason", "") or None,
            "gates": list(self.gates),
            "upgrade_only": bool(self.plan.steps) and is_upgrade_only(self.before, self.then, self.code),
            "can_be_tried": self.can_be_tried,
            "widens_access": access.describe_widening(self.before, self.then) or None,
        }
        return replace(found, fields={**found.fields, **more})

    def approves(self, meta: EventMeta) -> bool:
        """Whether the event's plan id is the id of its plan."""
        return meta.plan_id in self.plan_ids or self._is_as_parked(meta)

    def _is_as_parked(self, meta: EventMeta) -> bool:
        """Whether an earlier release parked the event with this plan id, and it would change the same now."""
        if self.waiting is None or self.waiting.plan_id != meta.plan_id:
            return False
        steps = _preview(self.before, self.state, self.parts)
        return approvals.is_as_parked(self.waiting, meta, replace(self.plan, steps=steps))

    def _code(self) -> list[object] | None:
        """Return what the event builds, as it says so itself."""
        if self.context is None:
            return None
        event = self.request.event
        assert isinstance(event, BuildRequest)
        digest = build_context.digest_of(self.context.archive, self.context.build.handler)
        place = event.source_bucket, event.source_prefix
        return [digest, event.force, event.priority, event.language, event.runtime, *place]


def judged(found: Planned, decision: Decision, now: datetime.datetime) -> tuple[Decision, str]:
    """Return the decision on an event, and what is approved of its build's end, as in FunctionState.

    Where the event has to wait for approval, that is the decision. The end of a build that was approved with
    its beginning passes, and so does the running revision's code if its image is gone. Raises PlanOutdated
    and ApprovalDenied for an event that approves a plan.
    """
    event = found.request.event
    if event.meta.plan_id:
        _require_approval(found)
        return decision, found.end if found.rules and event.meta.plan_id in found.plan_ids else ""
    running = found.before.deployment.number if found.before.deployment else 0
    restores = isinstance(event, BuildStart) and event.revision == running > 0
    if restores or not found.gates:
        return decision, found.end if restores else ""
    return _parked(found, now), ""


def expire(function: FunctionId, parts: Parts) -> bool:
    """Record that an approval has expired; return False if none has. Raises PlatformError."""
    now = parts.clock()
    return _end_waiting(function, lambda state: approvals.with_expiry(state, now), EXPIRED, parts) is not None


def reject(function: FunctionId, plan_id: str, ending: Ending, parts: Parts) -> PendingApproval | None:
    """Record that a plan is rejected, and return it; None if it does not wait for approval.

    Raises PlatformError.
    """
    now = parts.clock()

    def rejected(state: FunctionState) -> FunctionState:
        waiting = approvals.with_expiry(state, now)
        after = approvals.rejected(waiting, plan_id, ending, now)
        return state if after is waiting else after

    return _end_waiting(function, rejected, REJECTED, parts)


def _end_waiting(
    function: FunctionId, changed: Callable[[FunctionState], FunctionState], outcome: str, parts: Parts
) -> PendingApproval | None:
    """Record that a plan waits no more, and return it; None if `changed` leaves the state as it is."""

    def message(state: FunctionState) -> str:
        return f"{state.parked.type} {state.parked.id}: {outcome}" if state.parked else outcome

    done = records.rewrite(parts.stacks, parts.settings, function.stack, changed, message, parts.system)
    if done is None:
        return None
    parts.gates.after(*done, None)
    return done[0].parked


def _require_approval(found: Planned) -> None:
    """Raise PlanOutdated or ApprovalDenied if the event does not approve its plan."""
    meta, waiting = found.request.event.meta, found.waiting
    assert meta.plan_id
    if not found.approves(meta):
        raise PlanOutdated(
            f"{meta.plan_id} is outdated: the current plan for this event is {found.plan_id}; send the "
            "event with dryrun to review the current plan, then approve it"
        )
    if meta.sender is None:
        return
    waits = waiting if waiting and waiting.plan_id == meta.plan_id else None
    if why := approvals.refusal(meta.sender, meta.plan_id, waits, () if waits else found.rules):
        raise ApprovalDenied(why)


def _parked(found: Planned, now: datetime.datetime) -> Decision:
    """Decide that an event waits for approval; nothing else changes."""
    meta, before, seconds = found.request.event.meta, found.before, found.parts.gates.seconds
    parked = approvals.park(meta, found.plan, found.plan_id, found.rules, now, seconds, found.summary)
    known = found.waiting
    if superseded := approvals.superseded_reply(known, meta):
        return Decision(before, (SendReply(reply=superseded),))
    if known and known.plan_id == parked.plan_id:
        parked = approvals.joined(known, parked)
    elif known and (known.source, known.id) == (parked.source, parked.id):
        parked = approvals.joined(parked, known)
    answer = SendReply(reply=approvals.answer(found.answer(), parked))
    if parked is known:
        found.parts.plans.note(before.function, known)
        return Decision(before, (answer,))
    message = f"{parked.type} {parked.id}: pending approval"
    return Decision(replace(before, parked=parked), (ApplyStack(message=message, records=True), answer))


def _preview(before: FunctionState, after: FunctionState, parts: Parts) -> tuple[Step, ...]:
    return parts.stacks.preview(after.function.stack, function_program(after, parts.settings, before))


def _harmed(before: FunctionState, after: FunctionState) -> float:
    """Return how many calls differ or fail with what a promotion takes out of a trial; any before its end."""
    trial = before.trial
    if not (trial and trial.is_open and after.trial and after.trial.id == trial.id and after.trial.revision):
        return 0
    return trial.verdict.harmed if trial.verdict else math.inf


def _restored_rights(request: Requested, before: FunctionState, after: FunctionState) -> tuple[Right, ...]:
    """Return the permission that a rollback gains by accepting credentials that were replaced since."""
    event = request.event
    is_rollback = isinstance(event, FunctionRollback) or (isinstance(event, BuildStart) and event.revision)
    if not (is_rollback and access.restores_credentials(before, after)):
        return ()
    return (Right(f"function {before.function}", "accept earlier tokens or signing keys", configured=True),)


def _running(before: FunctionState, settings: AutomationSettings) -> Demand | None:
    """Return the demand of the function's instances as they are."""
    if before.deployment is None:
        return None
    return demand(manifests.knative_service(function_args(before, before.deployment, settings)))


def _code_change(
    before: FunctionState, after: FunctionState, prepared: Prepared | None, parts: Parts
) -> CodeChange | None:
    """Return what differs between the code of two states.

    None: both run the same, or the second one runs none, or an image that was built elsewhere.

    `prepared` is the build that leads to the second one, if any.
    """
    old, new = before.deployment, after.deployment
    if new is None or not new.content_hash or (old and old.content_hash == new.content_hash):
        return None
    since = old.number if old else 0
    if old and not old.content_hash:
        return CodeChange(since=since, unknown=f"revision {since} runs a prebuilt image")

    def read(one: Deployment) -> dict[str, Content]:
        if prepared and prepared.build.content_hash == one.content_hash:
            return contents(prepared.archive, one.handler)
        try:
            found = kept_code.read_code(parts.store, parts.settings, after.function, one.content_hash)
        except SourceNotFound:
            raise SourceNotFound(f"the code of revision {one.number} is no longer stored") from None
        with kept_code.spooled(found) as context:
            return contents(context, one.handler)

    try:
        return CodeChange(since=since, files=differences(read(old) if old else {}, read(new)))
    except PlatformError as error:
        return CodeChange(since=since, unknown=error.message)
