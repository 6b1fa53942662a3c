"""`secret set|ls|rm`: values for a function's variables that only the cluster keeps.

They are in one Secret of the function, which the user's own account writes. The service never sees them.
"""

import base64
import shlex
from argparse import Namespace
from collections.abc import Callable
from typing import Any, Final

from automation.functions.texts import VARIABLE_NAME
from kn_lambda import conditions, prompts, rollout
from kn_lambda.client import Service, function_path, path_of, service_of
from kn_lambda.cluster import Cluster, Conflict
from kn_lambda.commands.secret_rotation import Restart, find_consumers, preview_restarts, restart_consumers
from kn_lambda.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import folder_of
from kn_lambda.output import Output

_TRIES: Final = 5


def secret_of(name: str) -> str:
    """Return the name of a function's own Secret."""
    from components import naming

    return naming.function_secret(*name.split("/"))


def secrets_of(given: Namespace, service: Service) -> tuple[Cluster, str, str]:
    """Return a service's cluster, its namespace, and the path of the Secrets there. Raises CommandError."""
    where = {"context": given.kube_context} if given.kube_context else dict(service.settings.cluster)
    if not where:  # kubectl's default cluster may be any other one
        raise CommandError(
            f"cannot determine the cluster of {service.url}: pass --kube-context NAME to this command or "
            "to `context set`",
            Exit.MISUSED,
            "to list kubeconfig contexts: kubectl config get-contexts",
        )
    namespace = given.namespace or where.get("namespace") or service.get("/whoami").get("namespace") or ""
    if not namespace:
        raise CommandError(
            "the control plane does not report its namespace; specify --namespace", Exit.MISUSED
        )
    return Cluster(where), namespace, path_of("api", "v1", "namespaces", namespace, "secrets")


class _Secret:
    """The Secret of one function."""

    def __init__(self, given: Namespace, service: Service) -> None:
        self.function = service.named(given.name)
        self.name = secret_of(self.function)
        self._cluster, self._namespace, self._path = secrets_of(given, service)
        # With a server-side dry run, the API server authorizes and validates a write without storing it.
        self._write_options = "?dryRun=All" if getattr(given, "plan", False) else ""

    def __str__(self) -> str:
        return f"the Secret {self._namespace}/{self.name} {self._cluster}"

    def read(self) -> dict[str, str]:
        """Return the values by their keys, in base64."""
        return (self._cluster.ask("get", f"{self._path}/{self.name}") or {}).get("data") or {}

    def change(self, edited: Callable[[dict[str, str]], dict[str, str]]) -> None:
        """Change the values, and keep what others change meanwhile. Without values there is no Secret."""
        for _ in range(_TRIES):
            found: dict[str, Any] | None = self._cluster.ask("get", f"{self._path}/{self.name}")
            document = found or {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": self.name, "labels": {"app.kubernetes.io/managed-by": "kn-lambda"}},
            }
            document["data"] = edited(document.get("data") or {})
            try:
                if found and not document["data"]:
                    self._cluster.ask("delete", f"{self._path}/{self.name}{self._write_options}")
                elif found:
                    self._cluster.ask("replace", f"{self._path}/{self.name}{self._write_options}", document)
                elif document["data"]:
                    self._cluster.ask("create", f"{self._path}{self._write_options}", document)
                return
            except Conflict:
                continue
        raise CommandError(f"cannot update {self} because of concurrent changes; try again", Exit.FAILED)


def set_value(given: Namespace, output: Output) -> None:
    """Store a value, typed or from the standard input, and restart the functions that use it.

    The exit status only says whether the value was stored. A restart that did not succeed is a warning.
    """
    if "=" in given.key:
        raise CommandError(
            "pass only the key, not the value: arguments are visible to other users and are saved in the "
            "shell history",
            Exit.MISUSED,
            f"secret set {given.name} {given.key.partition('=')[0]}{_cluster_flags(given)}",
        )
    if not VARIABLE_NAME.fullmatch(given.key):
        raise CommandError(
            f"invalid environment variable name {given.key!r}: use only letters, digits and _", Exit.MISUSED
        )
    rollout.deadline(given.timeout)  # rejects an invalid one before the value is stored
    with service_of(given) as service:
        secret = _Secret(given, service)
        value = prompts.hidden(f"value for {given.key}", may_ask=not given.no_input)
        if b"\0" in value:
            raise CommandError(
                "environment variables cannot contain NUL bytes; encode the value in base64", Exit.MISUSED
            )
        secret.change(lambda data: {**data, given.key: base64.b64encode(value).decode()})
        if given.plan:
            _preview_set(service, secret, given, output)
            return
        output.say(f"stored {given.key} in {secret}")
        restarts = _apply_value(service, secret, given, output)
    result = {"secret": secret.name, "key": given.key, "restarts": [one.as_json() for one in restarts]}
    output.result(result, "", [f"{secret.name}/{given.key}"])


def _preview_set(service: Service, secret: _Secret, given: Namespace, output: Output) -> None:
    """Print where the value would be stored, and which functions would restart."""
    names = find_consumers(service, secret.function, secret.name, given.key)
    if given.no_restart:
        restarts = [Restart(name, "skipped") for name in names]
    else:
        restarts = preview_restarts(service, names, output)
    print_dry_run(
        output,
        f"{given.key} would be stored in {secret}",
        f"{secret.name}/{given.key}",
        secret=secret.name,
        key=given.key,
        restarts=[restart.as_json() for restart in restarts],
    )


def _apply_value(service: Service, secret: _Secret, given: Namespace, output: Output) -> list[Restart]:
    """Restart the functions that use the stored key, or print how to make use of it."""
    try:
        names = find_consumers(service, secret.function, secret.name, given.key)
    except CommandError as error:
        message = f"the value is stored, but no function was restarted: {error.message}"
        raise CommandError(message, error.status, f"restart {secret.function}") from error
    if not names:
        output.say(f"  next: kn-lambda deploy {folder_of(given.name)} --secret {given.key}")
    elif given.no_restart:
        output.say("  running instances keep the old value")
        conditions.advise((f"restart {name}" for name in names), output)
        return [Restart(name, "skipped") for name in names]
    deadline = None if given.no_wait else rollout.deadline(given.timeout)
    return restart_consumers(service, names, given.key, deadline, output)


def list_keys(given: Namespace, output: Output) -> None:
    """List the keys, without their values."""
    with service_of(given) as service:
        secret = _Secret(given, service)
        keys = sorted(secret.read())
    output.result(keys, "\n".join(keys), keys)
    if not keys:
        output.say(f"{secret.function} has no secrets")


def remove(given: Namespace, output: Output) -> None:
    """Delete a value that the function does not use."""
    with service_of(given) as service:
        secret = _Secret(given, service)
        if given.key not in secret.read():
            raise CommandError(
                f"key {given.key} not found in {secret}",
                Exit.UNKNOWN,
                f"secret ls {given.name}{_cluster_flags(given)}",
            )
        if given.key in _uses(service, secret):
            raise CommandError(
                f"cannot delete {given.key}: {secret.function} uses it and could not start without it",
                Exit.MISUSED,
                f"deploy {folder_of(given.name)} --unset {given.key}",
            )
        secret.change(lambda data: {key: value for key, value in data.items() if key != given.key})
    if given.plan:
        message = f"{given.key} would be deleted from {secret}"
        print_dry_run(output, message, f"{secret.name}/{given.key}", secret=secret.name, key=given.key)
        return
    output.result({"secret": secret.name, "key": given.key}, "", [f"{secret.name}/{given.key}"])
    output.say(f"deleted {given.key}")


def _uses(service: Service, secret: _Secret) -> set[str]:
    """Return the keys that the function's variables are taken from."""
    found = service.find(function_path(secret.function)).get("configuration", {}).get("secrets", ())
    return {one["key"] for one in found if one["secret"] == secret.name}


def _cluster_flags(given: Namespace) -> str:
    """Return the flags that chose the cluster, for a hint."""
    flags = {"--kube-context": given.kube_context, "--namespace": given.namespace}
    return "".join(f" {flag} {shlex.quote(value)}" for flag, value in flags.items() if value)
