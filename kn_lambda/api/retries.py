"""Retries all failures of a function, which may take the control plane several requests."""

from collections.abc import Iterator
from typing import Any

from kn_lambda.api.transport import Transport, function_path


def count_failures(transport: Transport, name: str) -> dict[str, Any]:
    """Return the report of a dry run. Raises CommandError."""
    return transport.request("POST", function_path(name, "retry"), b"", query={"dry_run": "true"}).json()


def retry_failures(transport: Transport, name: str, token: str) -> Iterator[dict[str, Any]]:
    """Yield the totals after each request. Raises CommandError.

    `token` is `continue` of `count_failures`. With it, a repeated request retries nothing twice.
    """
    totals: dict[str, Any] = {"dead_letters": 0, "runs": 0, "failures": [], "skipped": []}
    while token:
        report = transport.request(
            "POST", function_path(name, "retry"), b"", query={"continue": token}
        ).json()
        totals = {key: total + report[key] for key, total in totals.items()}
        yield {**report, **totals}
        token = "" if report["stopped"] else report["continue"]
