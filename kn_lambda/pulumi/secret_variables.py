"""Stores a Function's secret variables in the function's Secret, through the control plane.

Each value gets a key of its own, `pulumi.NAME.NUMBER`. A new value is therefore an ordinary change: it has a
plan, passes the approval gates, and does not affect running revisions.
"""

import json
from collections.abc import Collection, Mapping

from automation.api_types.functions import RevisionJson
from automation.secrets.secret_values import VERSIONED_KEY
from engine.provider import Properties
from engine.values.model import Secret
from kn_lambda.api.transport import function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.pulumi.connection import Connection


def secret_values(inputs: Properties) -> dict[str, str]:
    """Return the secret variables whose values are known."""
    return {
        name: value.value
        for name, value in inputs.get("env", {}).items()
        if isinstance(value, Secret) and isinstance(value.value, str)
    }


def store_values(
    connection: Connection, name: str, values: Mapping[str, str], *, dry_run: bool
) -> tuple[dict[str, str], list[str]]:
    """Store the values that are new. Return the key for each variable, and notes. Raises CommandError."""
    if not values:
        return {}, []
    response = connection.request(
        "POST",
        function_path(name, "secrets"),
        json.dumps({"values": values, "versioned": True}, ensure_ascii=False).encode(),
        query={"dry_run": dry_run and "true"},
        headers={"Content-Type": "application/json"},
    )
    return {key.split(".")[1]: key for key in response.json()["keys"]}, response.field("notes") or []


def has_values(connection: Connection, name: str, revisions: Collection[RevisionJson]) -> bool:
    """Return whether the values of these revisions are stored. Raises CommandError."""
    return _list_used_keys(revisions) <= _fetch_keys(connection, name)


def prune_values(connection: Connection, name: str, revisions: Collection[RevisionJson] = ()) -> None:
    """Delete the values that none of the revisions uses. Raises CommandError."""
    for key in _fetch_keys(connection, name) - _list_used_keys(revisions):
        try:
            connection.request("DELETE", function_path(name, "secrets", key))
        except CommandError as error:
            if error.status not in (Exit.USAGE_ERROR, Exit.UNKNOWN):  # It is still in use, or already gone.
                raise


def _fetch_keys(connection: Connection, name: str) -> set[str]:
    """Omit the keys from `kn-lambda secret set`."""
    return set(filter(VERSIONED_KEY.fullmatch, connection.get(function_path(name, "secrets"))["keys"]))


def _list_used_keys(revisions: Collection[RevisionJson]) -> set[str]:
    keys = (each["key"] for revision in revisions for each in revision["configuration"].get("secrets", ()))
    return set(filter(VERSIONED_KEY.fullmatch, keys))
