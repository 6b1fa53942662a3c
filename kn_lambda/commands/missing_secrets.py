"""Resolves the names in `spec.secrets`, and finds references to missing Secrets or keys."""

from argparse import Namespace
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from automation.functions.texts import secret_command, secret_set_command
from automation.specs.variables import choose_secrets, variables_of
from kn_lambda.api.client import Service
from kn_lambda.api.function_secrets import SecretOwner, fetch_keys, locate_secrets
from kn_lambda.api.transport import build_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.output import Output, summarize_names

Reference = tuple[str, str]
"""The name of a Secret, and one of its keys."""

_TIMEOUT_SECONDS: Final = 10
"""Timeout for each read. The check is optional, so an unreachable cluster must not block a deployment."""


def resolve_secrets(
    service: Service, name: str, keys: Collection[str], kube_context: str = ""
) -> tuple[dict[str, str], list[str]]:
    """Return the Secret for each name in `spec.secrets`, and the names without a value.

    Raises CommandError if the keys of the Secrets cannot be listed.
    """
    tenant, function = name.split("/")
    own_keys = fetch_keys(service, SecretOwner(tenant, function), kube_context) if keys else []
    others = [key for key in keys if key not in own_keys]
    shared_keys = fetch_keys(service, SecretOwner(tenant), kube_context) if others else []
    return choose_secrets(name, keys, own_keys), [key for key in others if key not in shared_keys]


def report_missing_values(args: Namespace, name: str, keys: Collection[str], output: Output) -> None:
    """Raise CommandError for the names in `spec.secrets` that have no value. A dry run only warns."""
    message = "\n".join(describe_missing_value([name], key) for key in keys)
    if keys and not args.plan:
        raise CommandError(f"{message}\nnothing was built or deployed", Exit.FAILED)
    if keys:
        output.warn(message)


def describe_missing_value(names: Sequence[str], key: str) -> str:
    """Describe a name in `spec.secrets` that has no value, for functions of one tenant and stage."""
    tenant, function = names[0].split("/")
    shared = f"  to store a shared value: kn-lambda {secret_command('set', tenant, '', key)}"
    if names[1:]:
        functions = summarize_names([name.partition("/")[2] for name in names])
        return f"{functions} list {key} in secrets, but no value is stored\n{shared}"
    own = f"  or a value for this function only: kn-lambda {secret_command('set', tenant, function, key)}"
    return f"{names[0]} lists {key} in secrets, but no value is stored\n{shared}\n{own}"


def find_missing(args: Namespace, service: Service, references: Collection[Reference]) -> set[Reference]:
    """Return the references that do not exist. Raises CommandError if the user cannot read the Secrets."""
    cluster, _, path = locate_secrets(args, service)
    secrets = {
        name: cluster.request("get", path + build_path(name), timeout=_TIMEOUT_SECONDS) or {}
        for name in {name for name, _ in references}
    }
    return {(name, key) for name, key in references if key not in (secrets[name].get("data") or {})}


def require_secrets(
    args: Namespace, service: Service, name: str, layers: Mapping[str, Any], output: Output
) -> None:
    """Raise CommandError if function.yaml or a flag references a missing secret.

    A dry run only warns. The check is skipped if the user cannot read the cluster's Secrets. In that case,
    the rollout reports the missing Secret.
    """
    from_flags = variables_of(layers["flags"].get("env"))
    variables = variables_of(layers.get("file", {}).get("env")) | from_flags
    references = {
        variable: reference
        for variable, value in variables.items()
        if variable not in args.unset and (reference := _parse_reference(value))
    }
    try:
        cluster_flags = Namespace(kube_context="", namespace="")
        absent = find_missing(cluster_flags, service, references.values()) if references else set()
    except CommandError:
        return
    missing = {variable: reference for variable, reference in references.items() if reference in absent}
    if not missing:
        return
    message = "\n".join(_describe_missing(name, *reference) for reference in dict.fromkeys(missing.values()))
    overridable = _find_overridable(service, name, missing) - from_flags.keys()
    if args.plan or missing.keys() <= overridable:
        output.warn(message)
    else:
        raise CommandError(f"{message}\nnothing was built or deployed", Exit.FAILED)


def _parse_reference(value: Any) -> Reference | None:
    """Return the reference in a variable's value. The control plane reports malformed ones."""
    for spellings in (("valueFrom", "value_from"), ("secretKeyRef", "secret_key_ref")):
        value = next(filter(None, map(value.get, spellings)), None) if isinstance(value, Mapping) else None
    match value:
        case {"name": str(secret), "key": str(key)} if secret and key:
            return secret, key
    return None


def _find_overridable(service: Service, name: str, references: Mapping[str, Reference]) -> set[str]:
    """Return the variables whose deployed value has a different source.

    For these variables, a flag from an earlier deployment may override function.yaml.
    """
    configuration = service.find_configuration(name)
    current: dict[str, Reference | None] = dict.fromkeys(configuration.get("env", ()))
    current |= {
        secret["name"]: (secret["secret"], secret["key"]) for secret in configuration.get("secrets", ())
    }
    return {
        variable
        for variable, reference in references.items()
        if current.get(variable, reference) != reference
    }


def _describe_missing(name: str, secret: str, key: str) -> str:
    command = secret_set_command(name, secret, key)
    remedy = f"to create it: kn-lambda {command}" if command else "create it with kubectl"
    return f"{name} needs the key {key} of the Secret {secret}, which does not exist\n  {remedy}"
