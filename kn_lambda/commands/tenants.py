"""`tenants`: list tenants with their usage and quotas."""

import contextlib
from argparse import Namespace
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from kn_lambda.api.connection import connect_service
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.output import Output, summarize_names, table

_COLUMNS: Final = {
    "functions": "FUNCTIONS",
    "instances": "INSTANCES",
    "publicInstances": "PUBLIC INSTANCES",
    "builds": "BUILDS",
    "jobs": "JOBS",
    "eventsPerSecond": "EVENTS/S",
    "secrets": "SECRETS",
    "tokens": "TOKENS",
    "cpuMillicores": "MILLICORES",
    "memoryMib": "MEMORY MIB",
    "storageMib": "STORAGE MIB",
    "stages": "STAGES",
}
"""The column of each quota."""
_TOTALS: Final = (
    ("core_hours", "CORE-HOURS", ".3f"),
    ("gib_hours", "GIB-HOURS", ".3f"),
    ("invocations", "ATTEMPTS", "d"),
)
"""The field, column and number format of each total of a period."""
_MAX_LISTED_GAPS: Final = 3


def list_tenants(args: Namespace, output: Output) -> None:
    """List the tenants that use anything or have their own quotas."""
    if args.since or args.until or args.by_function:
        _report_period(args, output)
        return
    with connect_service(args) as service:
        tenants = service.get("/tenants", third_party_id=args.listed_tenant)["tenants"]
    rows = [
        (
            tenant["tenant"],
            *(_format_usage(tenant["quotas"][name]) for name in _COLUMNS),
            _format_state(tenant),
        )
        for tenant in tenants
    ]
    names = [tenant["tenant"] for tenant in tenants]
    output.result(tenants, table(("TENANT", *_COLUMNS.values(), "STATE"), rows), names)
    if not tenants:
        output.info("no tenants found; a tenant is listed once it has a function, a secret or a token")


def _report_period(args: Namespace, output: Output) -> None:
    """Print what each tenant has used over a period."""
    if not args.since:
        raise CommandError(
            f"{'--until' if args.until else '--by-function'} requires --since",
            Exit.USAGE_ERROR,
            "tenants --help",
        )
    period = {"since": parse_time(args.since), "until": parse_time(args.until) if args.until else None}
    with connect_service(args) as service:
        report = service.get(
            "/usage", third_party_id=args.listed_tenant, by_function=args.by_function and "true", **period
        )
    status = "complete" if report["complete"] else "incomplete"
    rows = [
        (
            tenant["tenant"],
            *((usage["stage"], usage["parser_id"] or "(unknown)") if args.by_function else ()),
            *("unknown" if usage[name] is None else format(usage[name], spec) for name, _, spec in _TOTALS),
            status,
        )
        for tenant in report["tenants"]
        for usage in tenant.get("functions", [tenant])
    ]
    names = ("TENANT", "STAGE", "FUNCTION") if args.by_function else ("TENANT",)
    columns = (*names, *(column for _, column, _ in _TOTALS), "DATA")
    output.result(report, table(columns, rows), [tenant["tenant"] for tenant in report["tenants"]])
    output.info(f"period: {report['since']} to {report['until']}")
    if gaps := [f"{gap['since']} to {gap['until']}" for gap in report["missing"]]:
        more = f", and {len(gaps) - _MAX_LISTED_GAPS} more" if len(gaps) > _MAX_LISTED_GAPS else ""
        listed = ", ".join(gaps[:_MAX_LISTED_GAPS])
        output.info(f"warning: the period is incomplete; data may be missing for {listed}{more}")


def parse_time(text: str) -> str:
    """Convert a date, a time or a duration before now to RFC 3339. The default time zone is UTC."""
    with contextlib.suppress(ValueError):
        moment = datetime.fromisoformat(text)
        return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).isoformat()
    with contextlib.suppress(CommandError, OverflowError):
        return (datetime.now(UTC) - timedelta(seconds=parse_duration(text))).isoformat()
    raise CommandError(
        f"invalid time {text!r}: use a value such as 30d, 2026-11-01 or 2026-11-01T00:00+01:00",
        Exit.USAGE_ERROR,
    )


def _format_state(tenant: Mapping[str, Any]) -> str:
    paused = tenant.get("paused_functions")
    return str(tenant.get("state", "active")) + (f" (paused: {summarize_names(paused)})" if paused else "")


def _format_usage(usage: Mapping[str, Any]) -> str:
    used = f"{usage['used']:.10g}"
    return used if usage["limit"] is None else f"{used}/{usage['limit']}"
