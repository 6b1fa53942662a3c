"""`backlog purge`: delete the events that wait for a function, or a tenant's waiting outcomes."""

from argparse import Namespace

from automation.functions.backlog import MAX_PURGED_HELD, Backlog
from automation.functions.texts import pluralize
from automation.functions.waiting_outcomes import TenantOutcomes
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path, function_path
from kn_lambda.deployments.dry_runs import print_dry_run, require_permission
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.output import Output
from kn_lambda.terminal.prompts import confirm


def purge(args: Namespace, output: Output) -> None:
    """Delete a function's backlog or a tenant's outcomes."""
    if bool(args.name) == bool(args.outcomes):
        raise CommandError("specify either a function, or a tenant with --outcomes", Exit.USAGE_ERROR)
    (_purge_outcomes if args.outcomes else _purge_events)(args, output)


def _purge_outcomes(args: Namespace, output: Output) -> None:
    tenant, path = args.outcomes, build_path("tenants", args.outcomes, "outcomes")
    with connect_service(args) as service:
        if service.settings.stage or args.third_party not in (None, tenant):
            raise CommandError(
                f"--outcomes covers all stages of tenant {tenant}, so no stage and no other tenant may be "
                "selected; pass `--stage production` to override the context's",
                Exit.USAGE_ERROR,
            )
        waiting = service.get(path)
        require_permission(service, "operate")
        outcomes = TenantOutcomes(count=waiting["count"], age_seconds=waiting["age_seconds"])
        subject = f"the waiting outcomes of tenant {tenant} ({outcomes})"
        if waiting["error"]:
            output.info(f"last error: {waiting['error']}")
        if args.plan:
            print_dry_run(output, f"{subject} would be deleted", tenant, outcomes=waiting)
            return
        confirm(f"permanently delete {subject}, whose callbacks will then never arrive", args, output)
        result = {"purged": 0, "complete": False}
        while not result["complete"]:
            last = service.request("DELETE", path).json()
            result = last | {"purged": result["purged"] + last["purged"]}
    output.result(result, f"the waiting outcomes of tenant {tenant} are deleted", [tenant])


def _purge_events(args: Namespace, output: Output) -> None:
    """Delete a function's backlog, with its overflow in the dead-letter queue."""
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        status = service.get_function(name).get("status")
        backlog = status.get("backlog") if status else None
        require_permission(service, "operate")
        size = f" ({Backlog.from_json(backlog)})" if backlog else ""
        subject = f"the backlog of {name}{size} and its overflow in the dead-letter queue"
        if args.plan:
            print_dry_run(output, f"{subject} would be deleted", name, backlog=backlog)
            return
        confirm(f"permanently delete {subject}", args, output)
        path = function_path(name, "backlog")
        result = last = service.request("DELETE", path).json()
        while not last["complete"] and last["purged"] - last["overflow"] >= MAX_PURGED_HELD:
            output.info(f"  {result['purged']:,} deleted …")
            last = service.request("DELETE", path).json()
            result = last | {key: result[key] + last[key] for key in ("purged", "overflow")}
    overflow = f", {result['overflow']:,} of them from the dead-letter queue" if result["overflow"] else ""
    output.result(result, f"{pluralize(result['purged'], 'event')} deleted{overflow}", [name])
    if not result["complete"]:
        output.warn("the dead-letter queue is too large to read at once; run the command again for the rest")
