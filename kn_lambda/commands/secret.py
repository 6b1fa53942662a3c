"""`secret set|ls|rm`: manage a function's secret environment variables.

Each function has one Secret. See `kn_lambda.function_secrets` for how it is written.
"""

import shlex
from argparse import Namespace

from automation.functions.texts import VARIABLE_NAME
from kn_lambda import conditions, prompts, rollout
from kn_lambda.client import Service, connect_service, function_path
from kn_lambda.commands.secret_rotation import Restart, find_consumers, preview_restarts, restart_consumers
from kn_lambda.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import folder_of
from kn_lambda.function_secrets import FunctionSecret, open_secret
from kn_lambda.output import Output


def set_value(args: Namespace, output: Output) -> None:
    """Store a value from a prompt or standard input, and restart the functions that use it.

    The exit status reflects only whether the value was stored. A failed restart is a warning.
    """
    if "=" in args.key:
        raise CommandError(
            "pass only the key, not the value: arguments are visible to other users and are saved in the "
            "shell history",
            Exit.USAGE_ERROR,
            f"secret set {args.name} {args.key.partition('=')[0]}{_cluster_flags(args)}",
        )
    if not VARIABLE_NAME.fullmatch(args.key):
        raise CommandError(
            f"invalid environment variable name {args.key!r}: use only letters, digits and _",
            Exit.USAGE_ERROR,
        )
    rollout.deadline(args.timeout)  # Reject an invalid timeout before the value is stored.
    with connect_service(args) as service:
        secret = open_secret(args, service)
        value = prompts.read_secret(f"value for {args.key}", may_ask=not args.no_input)
        if b"\0" in value:
            raise CommandError(
                "environment variables cannot contain NUL bytes; encode the value in base64", Exit.USAGE_ERROR
            )
        secret.write(args.key, value)
        if args.plan:
            _preview_set(service, secret, args, output)
            return
        output.info(f"stored {args.key} in {secret}")
        restarts = _apply_value(service, secret, args, output)
    result = {"secret": secret.name, "key": args.key, "restarts": [restart.as_json() for restart in restarts]}
    output.result(result, "", [f"{secret.name}/{args.key}"])


def _preview_set(service: Service, secret: FunctionSecret, args: Namespace, output: Output) -> None:
    """Print where the value would be stored, and which functions would restart."""
    names = find_consumers(service, secret.function, secret.name, args.key)
    if args.no_restart:
        restarts = [Restart(name, "skipped") for name in names]
    else:
        restarts = preview_restarts(service, names, output)
    print_dry_run(
        output,
        f"{args.key} would be stored in {secret}",
        f"{secret.name}/{args.key}",
        secret=secret.name,
        key=args.key,
        restarts=[restart.as_json() for restart in restarts],
    )


def _apply_value(service: Service, secret: FunctionSecret, args: Namespace, output: Output) -> list[Restart]:
    """Restart the functions that use the stored key. If none do, print how to use it."""
    try:
        names = find_consumers(service, secret.function, secret.name, args.key)
    except CommandError as error:
        message = f"the value is stored, but no function was restarted: {error.message}"
        raise CommandError(message, error.status, f"restart {secret.function}") from error
    if not names:
        output.info(f"  next: kn-lambda deploy {folder_of(args.name)} --secret {args.key}")
    elif args.no_restart:
        output.info("  running instances keep the old value")
        conditions.print_next_commands((f"restart {name}" for name in names), output)
        return [Restart(name, "skipped") for name in names]
    deadline = None if args.no_wait else rollout.deadline(args.timeout)
    return restart_consumers(service, names, args.key, deadline, output)


def list_keys(args: Namespace, output: Output) -> None:
    """List the keys, without their values."""
    with connect_service(args) as service:
        secret = open_secret(args, service)
        keys = secret.list_keys()
    output.result(keys, "\n".join(keys), keys)
    if not keys:
        output.info(f"{secret.function} has no secrets")


def remove(args: Namespace, output: Output) -> None:
    """Delete a value that the function does not use."""
    with connect_service(args) as service:
        secret = open_secret(args, service)
        if args.key not in secret.list_keys():
            raise CommandError(
                f"key {args.key} not found in {secret}",
                Exit.UNKNOWN,
                f"secret ls {args.name}{_cluster_flags(args)}",
            )
        if args.key in _keys_in_use(service, secret):
            raise CommandError(
                f"cannot delete {args.key}: {secret.function} uses it and could not start without it",
                Exit.USAGE_ERROR,
                f"deploy {folder_of(args.name)} --unset {args.key}",
            )
        secret.write(args.key, None)
    if args.plan:
        message = f"{args.key} would be deleted from {secret}"
        print_dry_run(output, message, f"{secret.name}/{args.key}", secret=secret.name, key=args.key)
        return
    output.result({"secret": secret.name, "key": args.key}, "", [f"{secret.name}/{args.key}"])
    output.info(f"deleted {args.key}")


def _keys_in_use(service: Service, secret: FunctionSecret) -> set[str]:
    """Return the keys that the function's variables reference."""
    references = service.find(function_path(secret.function)).get("configuration", {}).get("secrets", ())
    return {reference["key"] for reference in references if reference["secret"] == secret.name}


def _cluster_flags(args: Namespace) -> str:
    """Return the flags that selected the cluster, for use in a hint."""
    flags = {"--kube-context": args.kube_context, "--namespace": args.namespace}
    return "".join(f" {flag} {shlex.quote(value)}" for flag, value in flags.items() if value)
