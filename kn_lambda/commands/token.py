"""`token create|ls|revoke`: manage API tokens without updating the environment's stack."""

import json
from argparse import Namespace
from collections.abc import Mapping
from typing import Any

from components import stages
from kn_lambda.client import Service, build_path, connect_service
from kn_lambda.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output, sanitize, table


def create(args: Namespace, output: Output) -> None:
    """Create a token, and print it on standard output."""
    permissions = [permission.strip() for permission in args.rights.split(",")]
    with connect_service(args) as service:
        body = {"name": args.token_name, "rights": permissions, "tenant": _select_scope(args, service)}
        token = service.request(
            "POST",
            "/tokens",
            json.dumps(body).encode(),
            query={"dry_run": args.plan and "true"},
            headers={"Content-Type": "application/json"},
            repeatable=False,  # A retry could leave behind a token that nobody has received.
        ).json()
    if args.plan:
        print_dry_run(output, f"{_describe(token)} would be created", token=token)
        return
    output.info(f"created {_describe(token)}")
    output.info(f"  it is shown only once; to revoke it: kn-lambda token revoke {sanitize(token['id'])}")
    output.result(token, sanitize(token["token"]), [token["id"]])


def _select_scope(args: Namespace, service: Service) -> str | None:
    """Return what a new token may access. None means the same as the user's token. Raises CommandError."""
    tenant: str | None = args.token_tenant
    if args.token_stage is None:
        return tenant
    if args.token_stage == stages.PRODUCTION:
        raise CommandError(
            f"a token cannot be restricted to {stages.PRODUCTION}; omit --stage to allow all stages",
            Exit.USAGE_ERROR,
        )
    tenant = tenant or stages.owner_of(service.get("/whoami").get("tenant", ""))
    if not tenant:
        raise CommandError("a stage belongs to a tenant: add --tenant TENANT", Exit.USAGE_ERROR)
    return f"{tenant}{stages.SEPARATOR}{args.token_stage}"


def list_tokens(args: Namespace, output: Output) -> None:
    """List the tokens that `token create` has created, oldest first."""
    with connect_service(args) as service:
        tokens = service.get("/tokens", third_party_id=args.token_tenant)["tokens"]
    rows = [
        (
            token["id"],
            token["name"],
            token["tenant"] or "(all)",
            ",".join(token["rights"]),
            token["created_by"],
            output.age(token["created_at"]),
        )
        for token in tokens
    ]
    header = ("ID", "NAME", "TENANT", "PERMISSIONS", "CREATED BY", "CREATED")
    output.result(tokens, table(header, rows), [token["id"] for token in tokens])
    if not tokens:
        output.info("no tokens found; tokens in the stack key serviceApiTokens are not listed")


def revoke(args: Namespace, output: Output) -> None:
    """Revoke a token by its ID."""
    if args.token_id.startswith("knl_"):  # The path of a request is logged.
        raise CommandError("pass the token's ID, not the token", Exit.USAGE_ERROR, "token ls")
    with connect_service(args) as service:
        path = build_path("tokens", args.token_id)
        token = service.request("DELETE", path, query={"dry_run": args.plan and "true"}).json()
    if args.plan:
        print_dry_run(output, f"{_describe(token)} would be revoked", token["id"], token=token)
        return
    output.result(token, "", [token["id"]])
    output.info(f"revoked {_describe(token)}")


def _describe(token: Mapping[str, Any]) -> str:
    scope = f"tenant {token['tenant']}" if token["tenant"] else "all tenants"
    return sanitize(f"the token {token['name']} for {scope} ({', '.join(token['rights'])})")
