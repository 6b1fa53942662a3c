"""`tenant set|suspend|resume|delete`, `pause` and `resume`: manage tenants at run time."""

import json
import time
from argparse import Namespace
from collections.abc import Mapping
from typing import Any, Final

from components.settings.tenant_quotas import Quota
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path, function_path
from kn_lambda.deployments.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.output import Output, summarize_names
from kn_lambda.terminal.prompts import confirm

_POLL_SECONDS: Final = 2.0


def set_tenant(args: Namespace, output: Output) -> None:
    """Create a tenant, or change some of its quotas."""
    changes = dict(entry.partition("=")[::2] for entry in args.quota)
    with connect_service(args) as service:
        quotas = service.get("/tenants", third_party_id=args.tenant_id)["tenants"][0].get(
            "quota_overrides", {}
        )
        for name, value in changes.items():
            if value == "default" and name in set(Quota):
                quotas.pop(name, None)
            elif value in ("unlimited", "default") or value.isdecimal():
                quotas[name] = int(value) if value.isdecimal() else None
            else:
                raise CommandError(
                    f"invalid --quota {name}={value}: use a number, `unlimited` or `default`",
                    Exit.USAGE_ERROR,
                )
        _put(service, args, output, {"quotas": quotas} if changes else {})


def suspend(args: Namespace, output: Output) -> None:
    """Suspend a tenant."""
    _set_suspended(args, output, suspended=True)


def resume(args: Namespace, output: Output) -> None:
    """Resume a tenant."""
    _set_suspended(args, output, suspended=False)


def delete(args: Namespace, output: Output) -> int:
    """Delete a tenant, and wait until it is gone or needs an approval."""
    tenant, path = args.tenant_id, build_path("tenants", args.tenant_id)
    with connect_service(args) as service:

        def inspect() -> Any:
            return service.request("DELETE", path, query={"dry_run": "true"}).json()

        result = inspect()
        functions = summarize_names(result["functions"]) or "none"
        subject = f"tenant {tenant} with its functions ({functions}), secrets, tokens, events, logs and runs"
        if args.plan:
            print_dry_run(output, f"{subject} would be deleted", tenant, tenant=result)
            _print_counts(result, output)
            _print_remains(result, output)
            return Exit.DONE
        _print_counts(result, output)
        confirm(f"permanently delete {subject}", args, output)
        result = service.request("DELETE", path).json()
        output.info(f"deleting tenant {tenant}; this continues if you press Ctrl-C")
        while result["state"] == "deleting" and not result["pending_approvals"]:
            time.sleep(_POLL_SECONDS)
            result = inspect()
    output.result(result, f"tenant {tenant} is {result['state']}", [tenant])
    for plan_id in result["pending_approvals"]:
        output.info(f"  another user must approve: kn-lambda approve {plan_id}")
    if result["state"] != "deleted":
        return Exit.WAITS if result["pending_approvals"] else Exit.FAILED
    _print_remains(result, output)
    return Exit.DONE


def pause_function(args: Namespace, output: Output) -> None:
    """Pause a function."""
    _set_paused(args, output, "PUT", "paused")


def resume_function(args: Namespace, output: Output) -> None:
    """Resume a function."""
    _set_paused(args, output, "DELETE", "resumed")


def _set_paused(args: Namespace, output: Output, method: str, verb: str) -> None:
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        result = service.request(method, function_path(name, "pause"), query=_build_query(args)).json()
    if args.plan:
        print_dry_run(output, f"{name} would be {verb}", name, tenant=result)
    else:
        output.result(result, f"{name} is {verb}", [name])
    if result["state"] != "active":
        output.warn(f"its tenant is {result['state']}, so it does not run in any case")


def _set_suspended(args: Namespace, output: Output, *, suspended: bool) -> None:
    with connect_service(args) as service:
        (current,) = service.get("/tenants", third_party_id=args.tenant_id)["tenants"]
        _put(service, args, output, {"suspended": suspended})
    if not current["quotas"]["functions"]["used"]:
        output.warn(f"tenant {args.tenant_id} has no functions")


def _put(service: Service, args: Namespace, output: Output, fields: Mapping[str, Any]) -> None:
    tenant, headers = args.tenant_id, {"content-type": "application/json"}
    body = json.dumps(fields).encode()
    result = service.request(
        "PUT", build_path("tenants", tenant), body, query=_build_query(args), headers=headers
    ).json()
    quotas = (
        f"{name}={'unlimited' if limit is None else limit}"
        for name, limit in result["quota_overrides"].items()
    )
    state = f"{result['state']}; quota overrides: {', '.join(quotas) or 'none'}"
    if args.plan:
        print_dry_run(output, f"tenant {tenant} would be {state}", tenant, tenant=result)
    else:
        output.result(result, f"tenant {tenant} is {state}", [tenant])


def _build_query(args: Namespace) -> dict[str, str]:
    return {"dry_run": "true"} if args.plan else {}


def _print_counts(result: Mapping[str, Any], output: Output) -> None:
    if counts := result.get("objects"):
        bound = "" if counts["complete"] else "at least "
        output.info(
            f"  stored objects: {bound}{counts['deleted']} to delete, {bound}{counts['kept']} to keep"
        )
    if (images := result.get("images", ())) is None:
        output.info("  images: unknown, because the registry did not list them")
    for tag in images or ():
        output.info(f"  image to delete: {tag}")


def _print_remains(result: Mapping[str, Any], output: Output) -> None:
    for entry in result["remains"]:
        output.info(f"  not deleted: {entry['message']}")
