"""`upgrade`: moves functions to a new runtime or base image, a few at a time.

The control plane decides whether a function may be upgraded, and takes each upgrade from its build to its
rollout. This command only paces them and reports, so an interrupted run loses nothing.
"""

import contextlib
import time
import uuid
from argparse import Namespace
from collections import Counter, deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any, Final

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import ReplyJson
from automation.api_types.rollouts import ReplayTestJson
from automation.errors import ReplayTestUnavailable, Suspended, TenantDeleted
from automation.functions.texts import describe_unreadable
from automation.source.language_versions import DEFAULTS, END_OF_LIFE, split_runtime, version_key
from components import naming
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.rejections import raise_if_fatal
from kn_lambda.api.responses import Response
from kn_lambda.api.sbom import PackageQuery, fetch_sbom
from kn_lambda.api.targets import announce_targets
from kn_lambda.api.transport import function_path
from kn_lambda.deployments import rollout
from kn_lambda.deployments.upgrade_outcomes import (
    EVENT_ID_PREFIX,
    Outcome,
    State,
    describe_pending_approval,
    find_outcome,
    is_rebuild_due,
)
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import name_of, select_scope
from kn_lambda.terminal.function_labels import add_stage_column
from kn_lambda.terminal.output import Output, table
from kn_lambda.terminal.prompts import confirm
from kn_lambda.views.run_formatting import describe_difference

_POLL_SECONDS: Final = 0.5
_SECONDS_PER_FUNCTION: Final = 0.1
"""Limits the rate of requests if many upgrades run in parallel."""
_REJECTIONS: Final = (
    HTTPStatus.BAD_REQUEST,
    HTTPStatus.FORBIDDEN,
    HTTPStatus.PRECONDITION_FAILED,
    HTTPStatus.UNPROCESSABLE_ENTITY,
    HTTPStatus.INTERNAL_SERVER_ERROR,
)
"""Statuses whose response says whether a function is skipped or has failed."""
_UNSUPPORTED_FIELDS: Final = ("spec.source.type", "spec.runtime.")
"""The problems of an event that a control plane would have with every function."""
_UNFINISHED: Final = (State.IN_PROGRESS, State.PENDING)
_EXIT_STATUSES: Final = {
    State.FAILED: Exit.FAILED,
    State.IN_PROGRESS: Exit.LATE,
    State.BLOCKED: Exit.WAITS,
    State.PENDING: Exit.WAITS,
}
"""The first state that a function has determines the exit status."""


@dataclass
class _Member:
    """A selected function, and the state of its upgrade."""

    name: str
    function: FunctionJson
    """Its latest description."""
    outcome: Outcome = field(default_factory=lambda: Outcome(State.PLANNED))
    is_tested: bool = True
    notes: list[str] = field(default_factory=list)
    difference: str = ""
    deadline: float = 0.0

    @property
    def runtime(self) -> str:
        """The runtime of its newest revision. Empty if that is unknown."""
        return next((revision.get("runtime") or "" for revision in self.function["revisions"]), "")


def upgrade(args: Namespace, output: Output) -> int:
    """Upgrade the selected functions, or with `--dry-run` show what would happen to each."""
    _validate_flags(args)
    query = PackageQuery.parse(args.containing) if args.containing is not None else None
    with connect_service(args) as service:
        return _FleetUpgrade(query, args, service, output).run()


def _validate_flags(args: Namespace) -> None:
    if bool(args.to) == args.rebuild:
        raise CommandError("specify either --to RUNTIME or --rebuild", Exit.USAGE_ERROR, "upgrade --help")
    language, version = split_runtime(args.to)
    if args.to and not (language in END_OF_LIFE and all(version.split("."))):
        examples = " or ".join(f"{name}{default}" for name, default in DEFAULTS.items())
        raise CommandError(f"invalid --to {args.to!r}: use a runtime such as {examples}", Exit.USAGE_ERROR)
    for flag, value in (("--parallel", args.parallel), ("--max-failures", args.max_failures)):
        if value < 1:
            raise CommandError(f"invalid {flag} {value}: use a number of at least 1", Exit.USAGE_ERROR)
    rollout.deadline(args.timeout)


class _UnsupportedUpgrade(CommandError):
    """The control plane rejects the command's own arguments."""


class _FleetUpgrade:
    """One run of the command. Methods raise CommandError."""

    def __init__(self, query: PackageQuery | None, args: Namespace, service: Service, output: Output) -> None:
        self._query, self._args, self._service, self._output = query, args, service, output
        self._members: list[_Member] = []
        self._failures_in_a_row = 0
        self._is_stopped = False
        self._is_incomplete = False
        self._error_status = Exit.DONE

    def run(self) -> int:
        """Plan all functions, ask once, and upgrade them. Return the exit status."""
        args = self._args
        for name in self._select_names():
            with self._isolate_errors(name):
                self._members.append(member := _Member(name, self._service.get_function(name)))
                self._plan(member)
        if args.plan:
            self._report()
            return self._error_status
        if planned := self._select(State.PLANNED):
            if not args.names:
                announce_targets(self._service, args, [member.name for member in planned])
            if not args.yes:
                self._output.info(self._format_table())
            confirm(f"upgrade {len(planned)} of {len(self._members)} functions", args, self._output)
        try:
            self._upgrade_all()
        except KeyboardInterrupt:
            raise KeyboardInterrupt(
                "the upgrades in progress continue\n  to upgrade the rest, run the same command again"
            ) from None
        finally:
            self._report()
        statuses = (status for state, status in _EXIT_STATUSES.items() if self._select(state))
        status = Exit.FAILED if self._is_stopped or self._is_incomplete else next(statuses, Exit.DONE)
        return self._error_status or status

    @contextlib.contextmanager
    def _isolate_errors(self, name: str) -> Iterator[None]:
        """Make an error the result of one function, unless it is fatal."""
        try:
            yield
        except _UnsupportedUpgrade:
            raise
        except CommandError as error:
            raise_if_fatal(error)
            self._error_status = self._error_status or error.status
            self._output.error(error, name)
            for member in (member for member in self._members if member.name == name):
                member.outcome = Outcome(State.FAILED, error.message)

    def _note_unreadable(self, name: str) -> None:
        self._output.warn(describe_unreadable([name]))
        self._is_incomplete = True

    def _select_names(self) -> list[str]:
        """Return the named functions, or else those of the stage whose language may be the target's."""
        args, service = self._args, self._service
        if args.names:
            return list(dict.fromkeys(map(service.qualify_name, args.names)))
        tenant_id = select_scope(args, service.settings) or None
        return [
            name_of(entry)
            for entry in service.list_functions(on_unreadable=self._note_unreadable, third_party_id=tenant_id)
            if entry["revision"]
            and (entry["third_party_id"] == tenant_id if tenant_id else service.is_in_stage(entry))
            and (
                args.rebuild or split_runtime(entry.get("runtime", ""))[0] in ("", split_runtime(args.to)[0])
            )
        ]

    def _plan(self, member: _Member) -> None:
        earlier = find_outcome(member.function, self._args.to)
        if earlier and not self._is_repeated(member, earlier):
            self._conclude(member, earlier)
        elif outcome := self._find_reason_to_leave(member):
            member.outcome = outcome
        else:
            member.outcome = self._send(member, dry_run=True)

    def _is_repeated(self, member: _Member, earlier: Outcome) -> bool:
        """Whether a new attempt follows an earlier one. Otherwise a run could never get past failures."""
        args = self._args
        if earlier.state in _UNFINISHED or (args.to and earlier.state is State.UPGRADED):
            return False
        return bool(
            args.retry or (args.rebuild and is_rebuild_due(member.function, earlier, datetime.now(UTC)))
        )

    def _find_reason_to_leave(self, member: _Member) -> Outcome | None:
        """Return the outcome of a function that needs no upgrade, or of which that is unknown."""
        if not member.function["revisions"]:
            return Outcome(State.SKIPPED, f"it is {member.function['phase']}, and has no revision")
        (language, version), (target_language, target) = map(split_runtime, (member.runtime, self._args.to))
        if target and version and language == target_language and version_key(version) >= version_key(target):
            return Outcome(State.CURRENT)
        if self._query is None:
            return None
        if (sbom := fetch_sbom(self._service, member.function)) is None:
            return Outcome(State.UNKNOWN, "its image has no SBOM; to include it, omit --containing")
        return None if self._query.find(sbom) else Outcome(State.CURRENT, "its image has no such package")

    def _upgrade_all(self) -> None:
        """Keep `--parallel` upgrades in progress, starting with those of an earlier run."""
        args, waiting, active = (
            self._args,
            deque(self._select(State.PLANNED)),
            self._select(State.IN_PROGRESS),
        )
        for member in active:
            member.deadline = rollout.deadline(args.timeout)
        while active or (waiting and not self._is_stopped):
            if waiting and len(active) < args.parallel and not self._is_stopped:
                active.append(member := waiting.popleft())
                with self._isolate_errors(member.name):
                    member.outcome = self._send(member, dry_run=False)
                member.deadline = rollout.deadline(args.timeout)
            else:
                time.sleep(max(_POLL_SECONDS, _SECONDS_PER_FUNCTION * len(active)))
                for member in active:
                    with self._isolate_errors(member.name):
                        self._refresh(member)
            active = [member for member in active if not self._has_ended(member)]
            self._is_stopped |= bool(waiting) and self._failures_in_a_row >= args.max_failures

    def _has_ended(self, member: _Member) -> bool:
        """Whether an upgrade has ended or timed out. If so, print and count its outcome."""
        outcome = member.outcome
        if outcome.state is State.IN_PROGRESS and time.monotonic() < member.deadline:
            return False
        self._output.info(f"{member.name}: {outcome.state}: {_first_line(outcome.reason)}")
        if outcome.state is State.UPGRADED:
            self._failures_in_a_row = 0
        elif (
            outcome.state in (State.FAILED, State.BLOCKED, State.IN_PROGRESS) and not outcome.is_inconclusive
        ):
            self._failures_in_a_row += 1
        return True

    def _refresh(self, member: _Member) -> None:
        function = self._service.find_function(member.name)
        member.function = function or member.function
        outcome = function and find_outcome(function, self._args.to)
        self._conclude(member, outcome or Outcome(State.SKIPPED, "another change has superseded its upgrade"))

    def _conclude(self, member: _Member, outcome: Outcome) -> None:
        """Set an outcome, with the evidence that the function's description does not have."""
        member.outcome, test = outcome, member.function["trial"]
        if outcome.state is State.BLOCKED and test:
            details = self._service.get_as(ReplayTestJson, function_path(member.name, "trial"))
            calls = details["calls"] if details["id"] == test["id"] else []
            differences = (
                describe_difference(call) for call in calls if call["kind"] in ("differs", "fails")
            )
            member.difference = next(differences, "")
        elif outcome.state in (State.UPGRADED, State.CURRENT) and self._query:
            sbom = fetch_sbom(self._service, member.function)
            if sbom is None:
                member.outcome = Outcome(State.UNKNOWN, "it was rebuilt, but its new image has no SBOM")
            elif package := self._query.find(sbom):
                member.outcome = Outcome(State.FAILED, f"it was rebuilt, but still contains {package}")

    def _send(self, member: _Member, *, dry_run: bool) -> Outcome:
        """Send a function's upgrade, with a replay test if one is possible."""
        response = self._request_upgrade(member, dry_run=dry_run)
        if response.status not in _REJECTIONS:
            return self._read_reply(member, response.parse(ReplyJson))
        if response.status == HTTPStatus.INTERNAL_SERVER_ERROR:
            return Outcome(State.FAILED, self._service.response_error(response, "/events").message)
        if any(text.startswith(_UNSUPPORTED_FIELDS) for text in response.field("details") or ()):
            error = self._service.response_error(response, "/events")
            raise _UnsupportedUpgrade(error.message, error.status, error.hint)
        is_suspended = response.field("error_type") in (Suspended.error_type, TenantDeleted.error_type)
        if response.status == HTTPStatus.FORBIDDEN and not is_suspended:
            raise self._service.response_error(response, "/events")
        if response.field("error_type") != ReplayTestUnavailable.error_type:
            return Outcome(State.SKIPPED, _describe_rejection(response))
        if not self._args.untested:
            return Outcome(State.SKIPPED, f"{_describe_rejection(response)}; to include it, use --untested")
        member.is_tested = False
        return self._send(member, dry_run=dry_run)

    def _request_upgrade(self, member: _Member, *, dry_run: bool) -> Response:
        """Two runs that see the same function send the same event, so it is built once."""
        args, function = self._args, member.function
        language, version = split_runtime(args.to)
        spec = {
            "source": {"type": "revision", "revision": {"number": function["revision"]}},
            # Without `force`, unchanged code would keep its image, and with it the old base image.
            **(
                {"runtime": {"language": language, "version": version}}
                if args.to
                else {"build": {"force": True}}
            ),
            "try": member.is_tested,
        }
        last_build = function["build"]["build_id"] if function["build"] else ""
        basis = naming.digest(args.to, str(function["revision"]), str(function["desired_at"]), last_build)
        return self._service.send_command(
            "service.update",
            member.name,
            {"spec": spec, **({"reason": args.reason} if args.reason else {})},
            id=f"{EVENT_ID_PREFIX}{uuid.uuid4() if args.retry else f'{naming.digest(member.name)}{basis}'}",
            accept=_REJECTIONS,
            dryrun=dry_run,
        )

    def _read_reply(self, member: _Member, reply: ReplyJson) -> Outcome:
        predicted = reply.get("reply")
        member.notes = [*reply.get("notes", ()), *(predicted.get("notes", ()) if predicted else ())]
        if reply["status"] == "parked":
            return describe_pending_approval(reply["plan_id"])
        # The reply to a duplicate of an upgrade that has started names its build, and no revision.
        actual = predicted or reply
        if actual["status"] == "skipped" and ("revision" in actual or "build_id" not in actual):
            return Outcome(State.SKIPPED, actual["message"])
        if reply["status"] != "planned":
            return Outcome(State.IN_PROGRESS, "its build has been requested")
        method = "after a replay test" if member.is_tested else "as a canary, without a replay test"
        gates = ", ".join(reply.get("gates") or ())
        return Outcome(State.PLANNED, method + (f"; it requires approval ({gates})" if gates else ""))

    def _select(self, state: State) -> list[_Member]:
        return [member for member in self._members if member.outcome.state is state]

    def _format_table(self) -> str:
        rows = [
            (member.name, member.runtime, state, _format_details(member))
            for state in State
            for member in self._select(state)
            if state is not State.CURRENT
        ]
        return table(*add_stage_column(("NAME", "RUNTIME", "RESULT", "DETAILS"), rows, "NAME"))

    def _report(self) -> None:
        args, output = self._args, self._output
        counts = Counter(state for state in State for _ in self._select(state))
        report = {
            "to": args.to or None,
            "dry_run": args.plan,
            "stopped": self._is_stopped,
            "counts": counts,
            "functions": [_describe_member(member) for member in self._members],
        }
        listed = self._select(State.PLANNED if args.plan else State.UPGRADED)
        output.result(report, self._format_table(), [member.name for member in listed])
        output.info(", ".join(f"{count} {state}" for state, count in counts.items()) or "no functions found")
        if unverified := sum(not member.outcome.is_verified for member in self._select(State.UPGRADED)):
            output.info(f"  not verified by a replay test: {unverified} of the upgraded functions")
        if counts[State.BLOCKED]:
            output.info(
                f"  to see the differences: kn-lambda replay-test {self._select(State.BLOCKED)[0].name}"
            )
        if counts[State.BLOCKED] or counts[State.FAILED]:
            output.info("  to try blocked and failed upgrades again: --retry")
        if self._is_stopped:
            output.warn(
                f"stopped after {args.max_failures} failures in a row; check the base image and the package "
                "index, and run the command again to continue"
            )


def _describe_rejection(response: Response) -> str:
    if response.status == HTTPStatus.UNPROCESSABLE_ENTITY:
        return "its code is no longer stored; deploy it"
    reason = response.reason
    return reason.partition(": ")[2] or reason if reason.startswith("cannot upgrade ") else reason


def _first_line(text: str) -> str:
    return text.partition("\n")[0]


def _format_details(member: _Member) -> str:
    difference = member.difference and f"first difference: {member.difference}"
    notes = member.notes if member.outcome.state in (State.PLANNED, State.UPGRADED) else []
    return "; ".join(filter(None, [_first_line(member.outcome.reason), _first_line(difference), *notes]))


def _describe_member(member: _Member) -> dict[str, Any]:
    return {
        "name": member.name,
        "runtime": member.runtime or None,
        "revision": member.function["revision"],
        "result": member.outcome.state,
        "reason": member.outcome.reason or None,
        "verified": member.outcome.is_verified,
        "difference": member.difference or None,
        "notes": member.notes,
    }
