"""The members of an application: claims the declared functions, and finds and prunes the others."""

from argparse import Namespace
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from automation.api_types.functions import FunctionJson
from automation.functions.texts import describe_unreadable
from kn_lambda.api.client import Service
from kn_lambda.api.transport import RECORD_ONLY
from kn_lambda.commands.changes import confirm_deletion
from kn_lambda.deployments.plans import print_reply, send_change
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import application_ids, git
from kn_lambda.project.function_names import name_of
from kn_lambda.project.unused_declarations import list_remaining_names
from kn_lambda.terminal.output import Output
from kn_lambda.terminal.prompts import can_prompt


def claim_function(
    args: Namespace, root: Path | None, current: FunctionJson | None, data: dict[str, Any], output: Output
) -> str:
    """Add the application in `root` to a deployment's data. Return a warning if it replaces another one.

    Without a root, the function keeps its application, unless the deployed folder is outside of that.
    """
    folder, recorded = Path(args.folder).resolve(), current.get("application") if current else None
    if not (root or recorded):
        return ""
    data["application"] = claim = {"id": application_ids.identify(root or folder)}
    if not (current and recorded) or recorded == claim["id"]:
        return ""
    if recorded_root := application_ids.find_root(recorded, folder):
        # The deployment of a part leaves the function in the whole application.
        is_part = (root or folder).resolve().is_relative_to(recorded_root)
        claim |= {
            "replaces": recorded,
            **({"id": application_ids.identify(recorded_root)} if is_part else {}),
        }
        return ""
    if args.plan or args.yes or can_prompt(args, output):
        claim["replaces"] = recorded
    return (
        f"{name_of(current)} belongs to the application {recorded}, and this deployment "
        f"of {claim['id']} replaces it"
    )


def list_members(
    service: Service,
    tenant_id: str,
    application: str,
    on_unreadable: Callable[[str], object] = lambda name: None,
) -> list[str]:
    """Return an application's functions in one stage."""
    functions = service.list_functions(
        on_unreadable=on_unreadable, third_party_id=tenant_id, application=application
    )
    return [name_of(function) for function in functions if function["third_party_id"] == tenant_id]


class UndeclaredMembers:
    """The recorded members that the folders of applications no longer declare. Raises CommandError."""

    def __init__(
        self, applications: Mapping[Path, Sequence[Path]], declared: Collection[str], service: Service
    ) -> None:
        """`applications` has the function folders by their root, and `declared` the functions' full names."""
        self._service = service
        self._removed: dict[str, str] = {}
        """The application of each function that may be pruned."""
        self._skipped: list[str] = []
        self._unproven: list[str] = []
        """The removed functions that only a folder's name ties to the application."""
        self._unreadable = set[str]()
        short_names = {name.partition("/")[2] for name in declared}
        for root, folders in applications.items():
            application, names = application_ids.identify(root), []
            for tenant_id in sorted({name.partition("/")[0] for name in declared}):
                members = list_members(service, tenant_id, application, self._unreadable.add)
                names += [name for name in members if name not in declared]
            if not names:
                continue
            remaining, is_partial = short_names | list_remaining_names(root, folders), git.is_partial(root)
            for name in names:
                if is_partial or name.partition("/")[2] in remaining:
                    self._skipped.append(name)
                else:
                    self._removed[name] = application
            if not application_ids.is_unique(root):
                self._unproven += [name for name in names if name in self._removed]

    def __bool__(self) -> bool:
        return bool(self._removed or self._skipped or self._unproven)

    def report(self, args: Namespace, output: Output) -> None:
        """Name the functions, and check before the deployment that `--prune` can delete them."""
        if args.prune and self._unreadable:
            raise CommandError(
                f"{describe_unreadable(sorted(self._unreadable))}\nnothing was deployed", Exit.FAILED
            )
        for name in dict.fromkeys(self._unproven) if args.prune else ():
            doubt = (
                "without a Git remote, it may belong to another application whose folder has the same name"
            )
            if can_prompt(args, output) and not args.yes:
                output.warn(f"check {name} before you confirm: {doubt}")
            else:
                del self._removed[name]
                output.warn(
                    f"{name} keeps running: {doubt}, so --prune deletes it only if you confirm that on a "
                    f"terminal\n  to delete it: kn-lambda delete {name}"
                )
        for name in self._skipped:
            output.warn(
                f"{name} keeps running: it was not found, but its code may still exist, so --prune "
                f"leaves it\n  to delete it: kn-lambda delete {name}"
            )
        for name in self._removed:
            if args.prune:
                output.info(f"{name} is no longer declared, and is deleted after the deployment")
            else:
                output.warn(
                    f"{name} is no longer declared, but keeps running; to delete it, deploy with --prune"
                )
        if args.prune and self._removed and not (args.plan or args.yes or can_prompt(args, output)):
            raise CommandError(
                "--prune cannot ask for confirmation without a terminal; use --yes\nnothing was deployed",
                Exit.USAGE_ERROR,
            )

    def prune(self, args: Namespace, status: int, declared: Collection[str], output: Output) -> int:
        """With `--prune`, delete the functions if the deployment is complete. Return the exit status."""
        if not (args.prune and self._removed) or args.plan:
            return status
        service = self._service
        if status or any(map(self._is_canary, declared)):
            output.warn("nothing was pruned, because the deployment is not complete; repeat it once it is")
            return status or Exit.WAITS
        confirm_deletion(service, list(self._removed), args, output)
        flags = Namespace(reason=args.reason or "no longer declared", id="", plan=False, plan_id="")
        for name, application in self._removed.items():
            function = service.find_function(name, RECORD_ONLY)
            # It may have changed its owner while the deployment was running.
            if not function or function["application"] != application or function["managed_by"]:
                output.info(f"{name} was not pruned, because it has left the application")
                continue
            reply = send_change(service, "service.delete", {}, flags, name)
            if reply["status"] == "parked":
                output.info(output.colorize("bold", name))
                status = print_reply(reply, output.as_messages(), [name], service)
            else:
                output.info(f"deleted {name}\n  to restore it within a day, see: kn-lambda describe {name}")
        return status

    def _is_canary(self, name: str) -> bool:
        function = self._service.find_function(name, RECORD_ONLY)
        return bool(function and function["rollout"] and function["rollout"]["percent"] < 100)
