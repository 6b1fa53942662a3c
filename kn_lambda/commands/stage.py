"""`stage ls|delete`: list and delete stages. `deploy --stage` creates one."""

from argparse import Namespace
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from components.naming import stages
from kn_lambda.api.connection import connect_service
from kn_lambda.api.responses import error_from_response
from kn_lambda.api.transport import build_path
from kn_lambda.config.settings import parse_stage
from kn_lambda.deployments.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import require_tenant
from kn_lambda.terminal.output import Output, summarize_names, table
from kn_lambda.terminal.prompts import confirm


def list_stages(args: Namespace, output: Output) -> None:
    """List the stages of all tenants that the token can access."""
    with connect_service(args) as service:
        found = service.get("/stages", third_party_id=args.third_party)["stages"]
    rows = [
        (
            stage["stage"],
            stage["tenant"],
            len(stage["functions"]),
            output.age(stage["changed_at"]),
            output.format_time(stage["expires_at"]) or "never",
        )
        for stage in found
    ]
    text = table(("STAGE", "TENANT", "FUNCTIONS", "CHANGED", "EXPIRES"), rows)
    output.result(found, text, [stage["stage"] for stage in found])
    if not rows:
        output.info("no stages found; to create one: kn-lambda deploy hello --stage staging")


def delete(args: Namespace, output: Output) -> int:
    """Delete a stage with its functions and secrets."""
    name = parse_stage(args.stage_name, "NAME")
    if not name:
        raise CommandError(
            f"{args.stage_name!r} cannot be deleted as a stage; delete its functions instead",
            Exit.USAGE_ERROR,
            "ls",
        )
    with connect_service(args) as service:
        tenant = stages.owner_of(require_tenant(service.settings))
        path = build_path("stages", tenant_id := stages.join_tenant(tenant, name))
        response = service.request("DELETE", path, query={"dry_run": "true"}, accept=(HTTPStatus.NOT_FOUND,))
        if response.is_unsupported:
            raise error_from_response(response, path)
        if response.status == HTTPStatus.NOT_FOUND:
            message = f"stage {name} of tenant {tenant} not found"
            if reason := service.explain_token_scope(tenant_id):
                output.warn(f"the stage may exist: {reason}")
            if not args.ignore_not_found:
                raise CommandError(message, Exit.UNKNOWN, "stage ls")
            output.info(message)
            return Exit.DONE
        description = _describe(response.json())
        if args.plan:
            print_dry_run(output, f"{description} would be deleted", name, stage=response.json())
            return Exit.DONE
        confirm(f"delete {description}", args, output)
        # The stage is missing if it has expired meanwhile, or if this is the retry of a lost response.
        deleted = service.request("DELETE", path, accept=(HTTPStatus.NOT_FOUND,))
    result = (response if deleted.status == HTTPStatus.NOT_FOUND else deleted).json()
    output.result(result, "", [name])
    if result["remaining"]:
        output.info(f"deleting {summarize_names(result['remaining'])} requires approval; the secrets remain")
        output.info("  to list the pending plans: kn-lambda approve")
        output.info(f"  then, to delete the secrets: kn-lambda stage delete {name} --tenant {tenant}")
        return Exit.WAITS
    output.info(f"deleted {description}")
    return Exit.DONE


def _describe(stage: Mapping[str, Any]) -> str:
    functions = f" and its functions ({summarize_names(stage['functions'])})" if stage["functions"] else ""
    return f"stage {stage['stage']} of tenant {stage['tenant']} with its secrets{functions}"
