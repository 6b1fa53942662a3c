"""`token create|ls|revoke`: manage API tokens without updating the environment's stack."""

import json
import os
from argparse import Namespace
from collections.abc import Mapping
from typing import Any

from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path
from kn_lambda.config.settings import resolve_context, resolve_stage
from kn_lambda.deployments.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.function_labels import describe_scope
from kn_lambda.terminal.output import Output, table


def create(args: Namespace, output: Output) -> None:
    """Create a token, and print it on standard output."""
    permissions = [permission.strip() for permission in args.permissions.split(",")]
    with connect_service(args) as service:
        body = {"name": args.token_name, "rights": permissions, "tenant": _select_scope(args, service)}
        if args.temporary_only:
            body["temporary_only"] = True
        if args.ttl is not None:
            body["ttl_seconds"] = _parse_ttl(args.ttl)
        token = service.request(
            "POST",
            "/tokens",
            json.dumps(body).encode(),
            query={"dry_run": args.plan and "true"},
            headers={"Content-Type": "application/json"},
            repeatable=False,  # A retry could leave behind a token that nobody has received.
        ).json()
    _warn_about_new_token(token, output)
    if args.plan:
        print_dry_run(output, f"{_describe(token)} would be created", token=token)
        return
    output.info(f"created {_describe(token)}")
    output.info(f"  it is shown only once; to revoke it: kn-lambda token revoke {token['id']}")
    output.result(token, token["token"], [token["id"]])


def _parse_ttl(text: str) -> int:
    if text.isdecimal():
        raise CommandError(f"--ttl {text} has no unit; use a value such as 12h or 90d", Exit.USAGE_ERROR)
    return int(parse_duration(text))


def _warn_about_new_token(token: Mapping[str, Any], output: Output) -> None:
    if token["created_by"] == "unnamed":
        output.warn(
            "your token has no name, so the new token stops working when yours gets a new value; add name= "
            "to your token in serviceApiTokens, and create the token again"
        )
    is_for_previews = (token["tenant"] or "").endswith(stages.WILDCARD) and "deploy" in token["rights"]
    if is_for_previews and not token["temporary_only"]:
        output.info("this token can create permanent stages; to prevent that, use --temporary-only")


def _select_scope(args: Namespace, service: Service) -> str | None:
    """Return what a new token may access. None means the same as the user's token. Raises CommandError."""
    if args.all_tenants:
        return None
    if args.token_stage == stages.PRODUCTION:
        raise CommandError(
            f"a token cannot be restricted to {stages.PRODUCTION}; omit --stage to allow all stages",
            Exit.USAGE_ERROR,
        )
    own = "" if args.token_tenant else service.get("/whoami").get("tenant") or ""
    tenant, named_stage = stages.split_tenant(
        args.token_tenant or service.settings.third_party or stages.owner_of(own)
    )
    if not tenant:
        raise CommandError("no tenant specified: use --tenant TENANT or --all-tenants", Exit.USAGE_ERROR)
    if args.token_stage and named_stage not in ("", args.token_stage):
        raise CommandError(
            f"the tenant has the stage {named_stage}, but --stage is {args.token_stage}; remove one of them",
            Exit.USAGE_ERROR,
        )
    context = resolve_context({"context": service.settings.context}, os.environ)
    stage = args.token_stage or named_stage or resolve_stage({}, os.environ, *context)
    scope = stages.join_tenant(tenant, stage)
    return None if own and stages.includes(scope, own) else scope


def list_tokens(args: Namespace, output: Output) -> None:
    """List the tokens that `token create` has created, oldest first."""
    with connect_service(args) as service:
        tokens = service.get("/tokens", third_party_id=args.token_tenant)["tokens"]
    rows = [
        (
            token["id"],
            token["name"],
            stages.format_name(token["tenant"] or "(all)")
            + (" (temporary only)" if token.get("temporary_only") else ""),
            ",".join(token["rights"]) if token.get("valid", True) else "(not valid)",
            token["created_by"],
            output.age(token["created_at"]),
            token.get("expires_at") or "never",
        )
        for token in tokens
    ]
    header = ("ID", "NAME", "TENANT", "PERMISSIONS", "CREATED BY", "CREATED", "EXPIRES")
    output.result(tokens, table(header, rows), [token["id"] for token in tokens])
    if not tokens:
        output.info("no tokens found; tokens in the stack key serviceApiTokens are not listed")
    for token in tokens:
        if problem := describe_creator_problem(token):
            output.warn(problem)


def describe_creator_problem(token: Mapping[str, Any]) -> str:
    """Return why a listed token has no valid creator, or an empty string if it has one."""
    if not token.get("creator_problem"):
        return ""
    state = "is still valid, but" if token["valid"] else "is not valid:"
    return f"the token {token['name']} ({token['id']}) {state} {token['creator_problem']}"


def revoke(args: Namespace, output: Output) -> None:
    """Revoke a token by its ID, with the tokens that it created."""
    if args.token_id.startswith("knl_"):  # The path of a request is logged.
        raise CommandError("pass the token's ID, not the token", Exit.USAGE_ERROR, "token ls")
    with connect_service(args) as service:
        path = build_path("tokens", args.token_id)
        try:
            token = service.request("DELETE", path, query={"dry_run": args.plan and "true"}).json()
        except CommandError as error:
            if error.status != Exit.UNKNOWN:
                raise
            message = f"{error.message}\n  this command takes the token's ID, not its name"
            raise CommandError(message, error.status, "token ls") from error
    descendants = token.get("revoked_with", ())
    names = ", ".join(f"{other['name']} ({other['id']})" for other in descendants)
    others = f", with the tokens that it created: {names}" if names else ""
    if args.plan:
        print_dry_run(output, f"{_describe(token)} would be revoked{others}", token["id"], token=token)
    else:
        output.result(token, "", [token["id"]])
        output.info(f"revoked {_describe(token)}{others}")
    for other in token.get("not_revoked", ()):
        output.warn(
            f"{_describe(other)} stays valid, because an earlier release recorded only its creator's name; "
            f"to revoke it: kn-lambda token revoke {other['id']}"
        )


def _describe(token: Mapping[str, Any]) -> str:
    scope = describe_scope(token["tenant"] or "")
    limit = "; temporary stages only" if token.get("temporary_only") else ""
    limit += f"; expires at {token['expires_at']}" if token.get("expires_at") else ""
    return f"the token {token['name']} for {scope} ({', '.join(token['rights'])}{limit})"
