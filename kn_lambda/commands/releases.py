"""`releases` and `rollback --release`. The control plane derives the releases and the rollback targets."""

from argparse import Namespace
from collections.abc import Collection
from typing import Final

from automation.api_types.plans import ReplyJson
from automation.api_types.releases import ReleaseChangeJson, ReleaseJson, ReleaseListJson
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.rejections import raise_if_fatal
from kn_lambda.api.transport import RECORD_ONLY
from kn_lambda.commands import changes
from kn_lambda.deployments import rollout
from kn_lambda.deployments.plans import other_user_flag, send_change
from kn_lambda.deployments.progress import Progress
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import name_of, require_tenant
from kn_lambda.terminal.flags import LATEST_RELEASE
from kn_lambda.terminal.function_labels import describe_target
from kn_lambda.terminal.output import Output, table
from kn_lambda.terminal.prompts import confirm

_SHORT_COMMIT_LENGTH: Final = 7
_SINGLE_FUNCTION_ARGUMENTS: Final = {
    "name": "a function's name",
    "event": "--event",
    "id": "--id",
    "plan_id": "--plan-id",
}
_NEVER_DEPLOYED: Final = "nothing to undo: the release never took effect"
_REASONS_TO_SKIP: Final = {
    "rolled_back": "already rolled back",
    "superseded": "not rolled back: it has changed since the release",
    "failed": _NEVER_DEPLOYED,
    "cancelled": _NEVER_DEPLOYED,
}
"""Why a function is left as it is, by the state of its change."""


def list_releases(args: Namespace, output: Output) -> None:
    """List the releases of the selected stage, newest first."""
    with connect_service(args) as service:
        tenant_id = require_tenant(service.settings)
        releases = fetch_releases(service, tenant_id)[: max(args.limit, 0)]
    rows = [
        (
            release["id"],
            output.age(release["deployed_at"]),
            release["by"],
            _format_commit(release),
            ", ".join(map(_format_change, release["functions"])),
        )
        for release in releases
    ]
    text = table(("RELEASE", "DEPLOYED", "BY", "COMMIT", "FUNCTIONS"), rows)
    output.result(releases, text, [release["id"] for release in releases])
    if not rows:
        output.info(f"no releases found in {describe_target(tenant_id)}; to create one: kn-lambda deploy .")


def fetch_releases(service: Service, tenant_id: str) -> list[ReleaseJson]:
    """Return the releases of a stage, newest first. Raises CommandError."""
    return service.get_as(ReleaseListJson, "/releases", third_party_id=tenant_id)["releases"]


def _format_commit(release: ReleaseJson) -> str:
    if not (commit := release["commit"]):
        return ""
    edited = ", with uncommitted changes" if commit["edited"] else ""
    return f"{commit['id'][:_SHORT_COMMIT_LENGTH]} {commit['subject']} ({commit['author']}{edited})"


def _format_change(change: ReleaseChangeJson) -> str:
    state = "" if change["state"] == "live" else change["state"].replace("_", " ")
    notes = ", ".join(filter(None, [change["promoted_from"] and f"from {change['promoted_from']}", state]))
    return change["parser_id"] + (f" ({notes})" if notes else "")


def rollback(args: Namespace, output: Output) -> int:
    """Roll back one function, or with `--release` every function that a release has changed."""
    if args.release is None:
        return changes.rollback(args, output)
    for argument in (text for name, text in _SINGLE_FUNCTION_ARGUMENTS.items() if vars(args)[name]):
        raise CommandError(f"specify either {argument} or --release, not both", Exit.USAGE_ERROR)
    rollout.deadline(args.timeout)  # Reject an invalid timeout before anything is sent.
    with connect_service(args) as service:
        releases = fetch_releases(service, require_tenant(service.settings))
        return _ReleaseRollback(_select_release(releases, args.release), args, service, output).run()


def _select_release(releases: list[ReleaseJson], release_id: str) -> ReleaseJson:
    """The default is the latest release even if it is rolled back, so that a second run undoes no other."""
    for release in releases:
        if release_id in (LATEST_RELEASE, release["id"]):
            return release
    problem = (
        "this stage has no releases" if release_id == LATEST_RELEASE else f"no release {release_id!r} found"
    )
    raise CommandError(problem, Exit.UNKNOWN, "releases")


class _ReleaseRollback:
    """Rolls back the functions of a release one by one. It stores nothing, so it can be run again."""

    def __init__(self, release: ReleaseJson, args: Namespace, service: Service, output: Output) -> None:
        self._release, self._args, self._service, self._output = release, args, service, output
        self._changes = {
            f"{release['third_party_id']}/{each['parser_id']}": each for each in release["functions"]
        }
        self._results: dict[str, str] = {}
        self._status = Exit.DONE
        self._waiting: set[str] = set()
        """The functions whose rollback is in progress or pending approval."""

    def run(self) -> int:
        """Show the plan, ask once, and roll back. Return the exit status of the first failure."""
        args, output, release = self._args, self._output, self._release
        output.info(f"release {release['id']} {_format_commit(release)}".rstrip())
        names = [name for name in self._changes if self._plan(name)]
        self._check_pending_plans(names)
        if args.plan or self._status:
            if not args.plan:
                self._results |= dict.fromkeys(names, "not rolled back")
                output.info("nothing was changed; fix the errors and run the command again")
            self._print_remaining_commands(release, names if args.plan else ())
            return self._report()
        if names:
            self._print_plan()
            confirm(f"roll back {len(names)} of {len(self._changes)} functions", args, output)
        try:
            replies = {name: reply for name in names if (reply := self._submit(name))}
            if not args.no_wait:
                self._wait(replies)
        except KeyboardInterrupt:
            raise KeyboardInterrupt(
                f"the rollback is incomplete\n  to complete it: kn-lambda rollback --release {release['id']}"
            ) from None
        current = fetch_releases(self._service, release["third_party_id"])
        for each in current:
            if each["id"] == release["id"] and self._print_remaining_commands(each, ()):
                self._status = Exit.FAILED
        return self._report()

    def _print_remaining_commands(self, release: ReleaseJson, planned: Collection[str]) -> bool:
        """Print the commands that finish the job. Return whether a function should have been restored."""
        is_incomplete = False
        for change in release["functions"]:
            name, target = f"{release['third_party_id']}/{change['parser_id']}", change["previous_revision"]
            is_serving = change["serving"]
            if name in (*planned, *self._waiting) or not (is_serving or change["state"] == "pending"):
                continue
            if target is not None:
                is_incomplete = True
                self._output.warn(
                    f"{name} still has the code of the release\n"
                    f"  to roll it back, and discard any later change: kn-lambda rollback {name} {target}"
                )
            elif is_serving or self._service.find_function(name, RECORD_ONLY):
                self._output.warn(f"{name} has no earlier revision\n  to remove it: kn-lambda delete {name}")
        return is_incomplete

    def _plan(self, name: str) -> bool:
        """Record what will happen to a function, and return whether it is rolled back."""
        change = self._changes[name]
        target = change["previous_revision"]
        if reason := _REASONS_TO_SKIP.get(change["state"]):
            self._results[name] = reason
            if change["state"] == "rolled_back" and self._is_starting(name):
                self._results[name] = "rolling back"
                self._waiting.add(name)
            return False
        if target is None:
            self._results[name] = "not rolled back: it has no earlier revision; delete it to undo the release"
            return False
        if (plan := self._send(name, Namespace(**{**vars(self._args), "plan": True}))) is None:
            return False
        is_live = change["state"] == "live"
        action = f"revision {change['revision']} → {target}" if is_live else "its deployment is cancelled"
        widening = plan.get("widens_access") and f"this widens access: {plan['widens_access']}"
        approval = plan.get("gates") and f"this requires approval ({', '.join(plan['gates'])})"
        secrets = changes.describe_replaced_secrets(self._service.get_function(name), str(target))
        rebuild = plan["reply"]["status"] in ("started", "queued") and "its missing image is rebuilt first"
        details = action, rebuild, widening, secrets, approval
        self._results[name] = "; ".join(str(text) for text in details if text)
        return True

    def _check_pending_plans(self, planned: Collection[str]) -> None:
        """Name the changes that stay pending."""
        tenant_id = self._release["third_party_id"]
        for plan in self._service.list_plans(third_party_id=tenant_id):
            if plan["third_party_id"] != tenant_id or plan["type"].endswith(".rollback"):
                continue
            name, reject = name_of(plan), f"kn-lambda reject {plan['plan_id']}"
            if name not in planned:
                self._output.warn(f"a change of {name} is pending approval\n  to discard it: {reject}")

    def _print_plan(self) -> None:
        """Print the plan even with --quiet, because it has the warnings that the question refers to."""
        Output(colour=self._output.colour).info(self._format_results("PLAN"))

    def _submit(self, name: str) -> ReplyJson | None:
        """Send a function's rollback, and return the reply unless it was rejected or needs an approval."""
        self._waiting.add(name)
        reply = self._send(name, self._args)
        if reply and reply["status"] == "parked":
            self._results[name], self._status = "pending approval", self._status or Exit.WAITS
            approve = f"kn-lambda approve {reply['plan_id']}{other_user_flag(self._service)}"
            self._output.info(f"the rollback of {name} is pending approval\n  as a different user: {approve}")
            return None
        if reply:
            self._results[name] = "rolling back"
        return reply

    def _send(self, name: str, args: Namespace) -> ReplyJson | None:
        data = {"release": self._release["id"], "revision": self._changes[name]["previous_revision"]}
        try:
            return send_change(self._service, "function.rollback", data, args, name)
        except CommandError as error:
            self._fail(name, error)
            return None

    def _wait(self, replies: dict[str, ReplyJson]) -> None:
        """Wait for these rollbacks, and for those of an interrupted run."""
        earlier = (name for name, change in self._changes.items() if change["state"] == "rolled_back")
        awaited = {name: ReplyJson(status="skipped", message="") for name in earlier if name in self._waiting}
        progress = Progress(self._service, awaited | replies, self._args)
        progress.show(self._output)
        for name in awaited | replies:
            try:
                progress.wait(name, self._output)
                self._waiting.discard(name)
                self._results[name] = f"rolled back to revision {self._changes[name]['previous_revision']}"
            except CommandError as error:
                self._fail(name, error)

    def _is_starting(self, name: str) -> bool:
        return self._service.get_function(name)["phase"] == "updating"

    def _fail(self, name: str, error: CommandError) -> None:
        raise_if_fatal(error)
        self._results[name] = "not ready yet" if error.status == Exit.LATE else "failed"
        if error.status != Exit.LATE:
            self._waiting.discard(name)
        self._status = self._status or (Exit.FAILED if error.status == Exit.USAGE_ERROR else error.status)
        self._output.error(error, self._changes[name]["parser_id"])

    def _format_results(self, title: str) -> str:
        rows = [(change["parser_id"], self._results[name]) for name, change in self._changes.items()]
        return table(("FUNCTION", title), rows)

    def _report(self) -> int:
        functions = [{**change, "result": self._results[name]} for name, change in self._changes.items()]
        text = self._format_results("PLAN" if self._args.plan else "RESULT")
        self._output.result({**self._release, "functions": functions}, text, self._changes)
        return self._status
