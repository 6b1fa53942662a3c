"""`tenants`: list tenants with their usage and quotas."""

from argparse import Namespace
from collections.abc import Mapping
from typing import Any, Final

from kn_lambda.client import connect_service
from kn_lambda.output import Output, table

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


def list_tenants(args: Namespace, output: Output) -> None:
    """List the tenants that use anything or have their own quotas."""
    with connect_service(args) as service:
        tenants = service.get("/tenants", third_party_id=args.listed_tenant)["tenants"]
    rows = [
        (tenant["tenant"], *(_format_usage(tenant["quotas"].get(name)) for name in _COLUMNS))
        for tenant in tenants
    ]
    names = [tenant["tenant"] for tenant in tenants]
    output.result(tenants, table(("TENANT", *_COLUMNS.values()), rows), names)
    if not tenants:
        output.info("no tenants found; a tenant is listed once it has a function, a secret or a token")


def _format_usage(usage: Mapping[str, Any] | None) -> str:
    if usage is None:  # The control plane is older than this quota.
        return "-"
    used = f"{usage['used']:.10g}"
    return used if usage["limit"] is None else f"{used}/{usage['limit']}"
