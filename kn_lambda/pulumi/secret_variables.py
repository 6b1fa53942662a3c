"""Stores a Function's secret variables in the function's Secret, with the user's cluster credentials.

The control plane receives only the key. Each value gets a key of its own, `pulumi.NAME.NUMBER`. A new value
is therefore an ordinary change: it has a plan, passes the approval gates, and does not affect running
revisions. The key is numbered and not a hash, because a hash would let readers test guesses of the value.
"""

import base64
import re
from argparse import Namespace
from collections.abc import Collection, Mapping
from typing import Final

from automation.api_types.functions import RevisionJson
from engine.provider import Properties
from engine.values.model import Secret
from kn_lambda.api.function_secrets import ClusterSecret, SecretOwner
from kn_lambda.errors import CommandError, Exit
from kn_lambda.pulumi.connection import Connection

_KEY: Final = re.compile(r"pulumi\.(?P<variable>.+)\.(?P<number>[0-9]+)")


def secret_values(inputs: Properties) -> dict[str, str]:
    """Return the secret variables whose values are known."""
    return {
        name: value.value
        for name, value in inputs.get("env", {}).items()
        if isinstance(value, Secret) and isinstance(value.value, str)
    }


class SecretVariables:
    """The keys that the provider owns in one function's Secret. Methods raise CommandError."""

    def __init__(self, connection: Connection, name: str) -> None:
        if not (connection.kube_context or connection.settings.cluster):
            raise CommandError(
                f"{name} has secret variables, but the cluster of {connection.url} is unknown",
                Exit.USAGE_ERROR,
                "set kn-lambda:kubeContext in the stack's configuration, or kube_context on the Provider",
            )
        flags = Namespace(kube_context=connection.kube_context, namespace="")
        self._secret = ClusterSecret(flags, connection, SecretOwner(*name.split("/")))

    def choose_keys(self, values: Mapping[str, str]) -> dict[str, str]:
        """Return the key for each variable: the one that already has its value, or else an unused one."""
        stored = self._secret.read()
        return {name: _choose_key(name, _encode(value), stored) for name, value in values.items()}

    def has_values(self, values: Mapping[str, str]) -> bool:
        """Return whether all values are stored."""
        stored = self._secret.read()
        return all(_choose_key(name, _encode(value), stored) in stored for name, value in values.items())

    def store(self, values: Mapping[str, str], keys: Mapping[str, str]) -> None:
        """Store the values under the keys from `choose_keys`."""
        entries = {keys[name]: _encode(value) for name, value in values.items()}
        self._secret.update(lambda stored: {**stored, **entries})

    def prune(self, revisions: Collection[RevisionJson] = ()) -> None:
        """Delete the values that none of the revisions uses. Keys from `kn-lambda secret set` are kept."""
        used = {
            reference["key"]
            for revision in revisions
            for reference in revision["configuration"].get("secrets", ())
        }
        self._secret.update(
            lambda stored: {
                key: value for key, value in stored.items() if key in used or not _KEY.fullmatch(key)
            }
        )


def _choose_key(variable: str, encoded: str, stored: Mapping[str, str]) -> str:
    versions = {
        key: int(match["number"])
        for key in stored
        if (match := _KEY.fullmatch(key)) and match["variable"] == variable
    }
    unused = f"pulumi.{variable}.{max(versions.values(), default=0) + 1}"
    return next((key for key in versions if stored[key] == encoded), unused)


def _encode(value: str) -> str:
    return base64.b64encode(value.encode()).decode()
