"""Deploys several functions as one release.

A release is no transaction. It checks every function, submits those that pass, and only then waits, so that
they build in parallel. From then on, one function's failure does not affect the others.

The checks run in parallel, and their results are reported in the order of the functions. Submissions are
sequential, because their order decides which function a quota or an event cycle rejects.
"""

import contextlib
import re
import secrets
import threading
import time
from argparse import Namespace
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import ReplyJson
from automation.functions.status import deployment_outcome
from automation.functions.texts import describe_rollout_traffic
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.rejections import raise_if_fatal
from kn_lambda.api.targets import announce_targets
from kn_lambda.commands import deploy
from kn_lambda.commands.deploy_members import UndeclaredMembers, claim_function
from kn_lambda.commands.missing_secrets import describe_missing_value
from kn_lambda.commands.releases import fetch_releases
from kn_lambda.commands.runs_check import print_waiting_runs
from kn_lambda.deployments import parallel
from kn_lambda.deployments.plans import find_effect, list_undone_upgrades, notes_of, print_reply, show_plan
from kn_lambda.deployments.progress import Progress
from kn_lambda.deployments.uploads import confirm_overwrite, describe_overwrite, find_current
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import git
from kn_lambda.project.missing_files import remedy_for_missing
from kn_lambda.terminal.function_labels import add_stage_column
from kn_lambda.terminal.output import Output, summarize_names, table

_UNCHANGED: Final = "unchanged"
_READY: Final = "ready"
_FAILED: Final = "failed"
_MANAGED: Final = "managed"
_NOT_DEPLOYED: Final = "not deployed"
_UNFINISHED: Final = {Exit.LATE: "not ready yet", Exit.WAITS: "waits"}
_IGNORED_LINES: Final = re.compile(r"\n  \(correlation ID [^\n]*|\nnothing was built or deployed")
"""The lines of an error that differ for each request, or that are not true of a release."""


@dataclass
class Member:
    """A function of a release, and the state of its deployment."""

    args: Namespace
    """The arguments that deploy this function alone."""
    was_found: bool
    """Whether a search has found it, as opposed to the user naming its folder."""
    root: Path | None
    """The folder of its application, if it has one."""
    name: str = ""
    data: dict[str, Any] = field(default_factory=dict)
    prepared: deploy.PreparedDeployment | None = None
    current: FunctionJson | None = None
    """The function before the release."""
    missing_secrets: list[str] = field(default_factory=list)
    takeover_warning: str = ""
    overwrite_warning: str = ""
    plan: ReplyJson | None = None
    result: str = ""
    """The reply's status, until the final result is known. Empty until it is checked or submitted."""
    exit: int = Exit.DONE
    reply: ReplyJson | None = None
    url: str = ""
    public_url: str = ""

    @property
    def label(self) -> str:
        """What the user knows the function by: its entry in function.yaml, or else its folder."""
        return str(self.args.name or self.args.folder)

    def set_urls(self, function: FunctionJson) -> None:
        """Take the addresses from the function's description."""
        self.url, self.public_url = function.get("url") or "", function.get("public_url") or ""


@dataclass
class _CollectingOutput(Output):
    """Collects the messages about one function, so that those which several have are printed once."""

    messages: list[tuple[bool, str]] = field(default_factory=list)
    """Whether each is a warning, and its text."""

    def info(self, text: str) -> None:
        self.messages += [(False, line) for line in text.split("\n")]

    def warn(self, text: str) -> None:
        self.messages.append((True, text))


class Release:
    """One command's deployments of several functions. Methods raise CommandError."""

    def __init__(self, members: list[Member], args: Namespace, service: Service, output: Output) -> None:
        self._members, self._args, self._service, self._output = members, args, service, output
        self._messages = output.as_messages()
        self._id = f"rel-{secrets.token_hex(4)}"
        self._is_recorded = False
        self._started_at = time.monotonic()
        self._errors = defaultdict[tuple[str, str], list[Member]](list)
        """The functions with each error and hint that is not printed yet."""
        self._cluster_access = threading.Lock()
        """The check of secrets may run a credential plugin, which may ask the user to log in."""

    def deploy(self, *, requires_all: bool) -> int:
        """Deploy the functions, and return the exit status of the first failure.

        With `requires_all`, nothing is deployed unless every function passes its check.
        """
        args = self._args
        self._name_members(requires_all=requires_all)
        names = [member.name for member in self._members if member.name]
        announce_targets(self._service, args, names)
        with parallel.start_all(self._find_undeclared, [names]) as (listing,):
            self._prepare()
            if requires_all or args.changed or args.plan or args.from_stage is not None:
                self._plan(skips_unchanged=requires_all or args.changed)
            undeclared = listing.result()
        if requires_all:
            self._check_quotas()
        has_problems = any(member.exit for member in self._members)
        self._print_errors()
        undeclared.report(args, self._output)
        if args.plan:
            self._print_plans()
        elif requires_all and has_problems:
            for member in self._members:
                member.result = member.result if member.exit or member.result == _MANAGED else _NOT_DEPLOYED
            self._output.info("nothing was deployed")
        else:
            self._roll_out(is_brief=requires_all)
        self._report()
        status = next((member.exit for member in self._members if member.exit), Exit.DONE)
        if args.command == "plan" and not status:
            if undeclared and args.expect_no_changes:
                return Exit.CHANGES
            plans = (member.reply for member in self._members if member.reply and member.result == "planned")
            return deploy.check_expected_changes(plans, args, self._output)
        return undeclared.prune(args, status, names, self._output)

    def _find_undeclared(self, names: list[str]) -> UndeclaredMembers:
        applications = defaultdict[Path, list[Path]](list)
        is_known = len(names) == len(self._members)  # An invalid function.yaml may declare any function.
        for member in self._members:
            if member.root and is_known:
                applications[member.root].append(Path(member.args.folder))
        return UndeclaredMembers(applications, names, self._service)

    def _name_members(self, *, requires_all: bool) -> None:
        """Read each function.yaml. A duplicate name stops the command, because neither function is right."""
        by_name: dict[str, Member] = {}
        for member in self._members:
            with self._isolate_errors(member) if requires_all else contextlib.nullcontext():
                member.name, member.data = deploy.build_event_data(
                    member.args, self._service, Output(quiet=True)
                )
            if member.name and (other := by_name.setdefault(member.name, member)) is not member:
                raise CommandError(
                    f"{other.args.folder} and {member.args.folder} both define the function {member.name}; "
                    "nothing was deployed",
                    Exit.USAGE_ERROR,
                    "set a different `metadata.name` in the function.yaml of one of them",
                )

    def _prepare(self) -> None:
        """Check the settings and upload the code of each function, and add the release to its event."""
        missing, messages = defaultdict[tuple[str, str], list[Member]](list), defaultdict(list)
        checks = [(member, _CollectingOutput()) for member in self._select("")]
        with parallel.start_all(lambda check: self._prepare_member(*check), checks) as futures:
            for (member, output), future in zip(checks, futures, strict=True):
                with self._isolate_errors(member):
                    future.result()
                for key in member.missing_secrets:
                    missing[member.name.partition("/")[0], key].append(member)
                for message in output.messages:
                    messages[message].append(member.label)
        for (is_warning, text), labels in messages.items():
            if is_warning:
                self._output.warn(text)
            else:
                self._output.info(f"{summarize_names(labels)}: {text}")
        for (_, key), members in missing.items():
            self._report_missing_value(key, members)
        prepared = [member.prepared for member in self._members if member.prepared]
        commit = git.commit_of(dict.fromkeys(source for each in prepared for source in each.sources))
        for each in prepared:
            each.data["release"] = {"id": self._id, **commit}

    def _prepare_member(self, member: Member, output: Output) -> None:
        service, name = self._service, member.name
        member.current = current = find_current(service, name)
        if member.was_found and current and (manager := current.get("managed_by")):
            member.result = _MANAGED
            output.info(f"skipped, because {manager} manages it")
            return
        with self._cluster_access:
            member.missing_secrets = deploy.resolve_settings(member.args, service, name, member.data, output)
        member.takeover_warning = claim_function(member.args, member.root, current, member.data, self._output)
        member.overwrite_warning = member.takeover_warning or describe_overwrite(current, member.args, name)
        member.prepared = deploy.add_code(member.args, service, name, member.data, current, output)

    def _report_missing_value(self, key: str, members: list[Member]) -> None:
        """As for one function, a dry run only warns."""
        message = describe_missing_value([member.name for member in members], key)
        if self._args.plan:
            self._output.warn(message)
            return
        self._output.error(CommandError(message))
        for member in members:
            member.result, member.exit = _FAILED, member.exit or Exit.FAILED

    def _plan(self, *, skips_unchanged: bool) -> None:
        """Ask the control plane what would change. Git does not know about settings and rollbacks."""
        prepared = [member for member in self._members if member.prepared]
        with parallel.start_all(self._request_plan, prepared) as futures:
            for member, future in zip(prepared, futures, strict=True):
                with self._isolate_errors(member):
                    member.plan = plan = future.result()
                    if member.exit:
                        continue
                    if "effect" not in plan and _has_open_change(member.current):
                        plan["effect"] = "function"
                    if skips_unchanged and find_effect(plan) != "function" and not member.takeover_warning:
                        member.reply, member.result = plan["reply"], _UNCHANGED
                        for note in plan["reply"].get("notes", ()):
                            self._output.info(f"{member.label}: {note}")
                    elif self._args.plan:
                        member.reply, member.result = plan, plan["status"]

    def _request_plan(self, member: Member) -> ReplyJson:
        assert member.prepared is not None
        return member.prepared.request_plan(self._service, member.args)

    def _check_quotas(self) -> None:
        """Reject functions that fit a quota one by one, but not together. They share one stage."""
        added = Counter[tuple[str, str]]()
        for member in self._members:
            quotas = member.plan.get("quotas", {}) if member.plan and not member.exit else {}
            with self._isolate_errors(member):
                for quota, usage in quotas.items():
                    key = member.name.partition("/")[0], quota
                    if quota != "stages" and usage["used"] + added[key] > usage["limit"]:
                        raise CommandError(
                            f"quota exceeded: the {quota} quota is {usage['limit']}, and the release's "
                            "functions exceed it together; free some of it, or ask the operator to raise it",
                            Exit.USAGE_ERROR,
                            "tenants",
                        )
                    added[key] += usage["increase"]

    def _print_plans(self) -> None:
        planned = self._select("planned")
        for member in planned:
            assert member.reply is not None
            self._output.info(self._output.colorize("bold", member.name))
            for note in notes_of(member.reply):
                self._output.info(note)
            show_plan(member.reply, self._messages)
            if gates := member.reply.get("gates"):
                self._output.info(f"this change requires approval ({', '.join(gates)})")
        confirm_overwrite((member.overwrite_warning for member in planned), self._args, self._output)

    def _roll_out(self, *, is_brief: bool) -> None:
        changed = self._select("")
        warnings = [member.overwrite_warning for member in changed]
        warnings += (line for member in changed if member.plan for line in list_undone_upgrades(member.plan))
        confirm_overwrite(warnings, self._args, self._output)
        try:
            for member in changed:
                with self._isolate_errors(member):
                    self._submit(member)
            self._update_records()
            self._print_errors()
            if not self._args.no_wait:
                self._wait(is_brief=is_brief)
            self._print_unfinished()
        except KeyboardInterrupt:
            raise KeyboardInterrupt(
                "the deployments that were already submitted continue\n  to follow them: kn-lambda releases"
            ) from None
        replies = [member.reply.get("reply", member.reply) for member in changed if member.reply]
        if any("release" in reply and reply["status"] != "skipped" for reply in replies):
            self._is_recorded = not all(member.exit for member in changed) or self._is_listed(changed)
            if self._is_recorded:
                self._output.info(f"release {self._id}")
                if any(member.current for member in changed):  # A rollback leaves new functions as they are.
                    self._output.info(f"  to undo it: kn-lambda rollback --release {self._id}")

    def _is_listed(self, changed: list[Member]) -> bool:
        """Return whether the release exists. A concurrent one may have replaced all of its changes."""
        tenant_ids = {member.name.partition("/")[0] for member in changed}
        return any(
            each["id"] == self._id for tenant in tenant_ids for each in fetch_releases(self._service, tenant)
        )

    def _print_unfinished(self) -> None:
        """Name what unchanged functions still wait for, such as the promotion of a canary."""
        for member in self._select(_UNCHANGED):
            if (function := member.current) and (rollout := function["rollout"]):
                outcome = deployment_outcome(function, function["revision"])
                if outcome or rollout["percent"] < 100:
                    traffic = f"revision {function['revision']} {describe_rollout_traffic(rollout)}"
                    self._output.info(f"{member.label}: {outcome.line if outcome else traffic}")

    def _submit(self, member: Member) -> None:
        assert member.prepared is not None
        member.reply = reply = member.prepared.send(self._service, member.args)
        member.result = reply["status"]
        if reply["status"] == "parked":
            self._output.info(self._output.colorize("bold", member.name))
            member.exit = print_reply(reply, self._messages, [member.name], self._service)
            return
        message = reply["message"]
        has_name = message.startswith(stages.format_name(member.name))
        self._output.info(message if has_name else f"{member.label}: {message}")
        for note in notes_of(reply):
            self._output.info(f"  {note}")

    def _update_records(self) -> None:
        """Send the events of unchanged functions if they extend the stage, or change their records."""
        for member in self._select(_UNCHANGED):
            if member.prepared and member.plan and (self._args.ttl or find_effect(member.plan) == "record"):
                with self._isolate_errors(member):
                    member.prepared.send(self._service, member.args)

    def _wait(self, *, is_brief: bool) -> None:
        """Wait for the functions. A broken one counts as failed even if it is unchanged, so that CI fails."""
        replies = {member.name: member.reply for member in self._members if member.reply and not member.exit}
        for member in self._select(_UNCHANGED):
            if member.current and _is_ready(member.current, replies[member.name]):
                member.set_urls(member.current)
                del replies[member.name]
        progress = Progress(self._service, replies, self._args)
        progress.show(self._output)
        for member in (member for member in self._members if member.name in replies):
            with self._isolate_errors(member):
                self._wait_for_member(member, progress, is_brief=is_brief)
            self._print_errors()

    def _wait_for_member(self, member: Member, progress: Progress, *, is_brief: bool) -> None:
        assert member.prepared is not None
        service, name, output = self._service, member.name, self._output
        try:
            function = progress.wait(name, output)
        except CommandError as error:
            error.message += remedy_for_missing(error.message, member.prepared.excluded)
            raise
        member.set_urls(function)
        if member.result == _UNCHANGED:
            member.current = function
            return
        member.result, rollout = _READY, function["rollout"]
        is_complete = not (rollout and rollout["percent"] < 100) and not function.get("address_problem")
        if not (is_brief and is_complete):
            deploy.print_ready(service, name, function, Path(member.args.folder), self._started_at, output)
        else:
            print_waiting_runs(service, name, function, output)

    def _select(self, result: str) -> list[Member]:
        return [member for member in self._members if member.result == result]

    @contextlib.contextmanager
    def _isolate_errors(self, member: Member) -> Iterator[None]:
        """Keep an error from affecting other functions, unless it is fatal."""
        try:
            yield
        except CommandError as error:
            raise_if_fatal(error)
            member.result, member.exit = _UNFINISHED.get(error.status, _FAILED), error.status
            self._errors[_IGNORED_LINES.sub("", error.message), error.hint].append(member)

    def _print_errors(self) -> None:
        for (message, hint), members in self._errors.items():
            labels = summarize_names([member.label for member in members])
            self._output.error(CommandError(message, hint=hint), labels)
        self._errors.clear()

    def _report(self) -> None:
        members = self._members
        if unchanged_count := len(self._select(_UNCHANGED)):
            self._output.info(f"unchanged: {unchanged_count} of {len(members)}")
        listed = [member for member in members if member.result not in (_UNCHANGED, _MANAGED)]
        rows = [(each.name or each.label, each.result, each.public_url or each.url) for each in listed]
        data = [
            {
                "name": member.name,
                "folder": member.args.folder,
                "result": member.result,
                "url": member.url,
                **({"public_url": member.public_url} if member.public_url else {}),
                "release": self._id if self._is_recorded else None,
                "reply": member.reply or {},
            }
            for member in members
        ]
        text = table(*add_stage_column(("NAME", "RESULT", "URL"), rows, "NAME"))
        self._output.result(data, text, [member.name for member in listed if member.name])


def _is_ready(function: FunctionJson, reply: ReplyJson) -> bool:
    """Return whether a description from before a reply shows that the reply's revision is rolled out."""
    revision = reply.get("revision")
    return revision == function["revision"] and deployment_outcome(function, revision) is None


def _has_open_change(function: FunctionJson | None) -> bool:
    """Return whether a change waits for a replay test or an approval."""
    test = function and function.get("trial")
    return bool(function and (function.get("parked") or (test and test["status"] in ("running", "waiting"))))
