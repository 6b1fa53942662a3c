"""`secret set|ls|rm`: manage secret environment variables.

Each function has one Secret, and each stage of a tenant has one that its functions share. See
`kn_lambda.function_secrets` for how they are written.
"""

import contextlib
import shlex
from argparse import Namespace
from dataclasses import replace
from pathlib import Path

from automation.functions.texts import VARIABLE_NAME, secret_command, secret_references
from components import stages
from kn_lambda import conditions, prompts, rollout
from kn_lambda.client import Service, connect_service, function_path
from kn_lambda.commands.secret_rotation import Restart, find_consumers, preview_restarts, restart_consumers
from kn_lambda.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import folder_of, qualify_name, require_tenant
from kn_lambda.function_secrets import FunctionSecret, SecretOwner, open_secret
from kn_lambda.function_yaml import read_manifest
from kn_lambda.output import Output, summarize_names


def set_value(args: Namespace, output: Output) -> None:
    """Store a value from a prompt or standard input, and restart the functions that use it.

    The exit status reflects only whether the value was stored. A failed restart is a warning.
    """
    if "=" in args.key:
        raise CommandError(
            "pass only the key, not the value: arguments are visible to other users and are saved in the "
            "shell history",
            Exit.USAGE_ERROR,
            _format_command(args, "set", args.key.partition("=")[0]),
        )
    if not VARIABLE_NAME.fullmatch(args.key):
        raise CommandError(
            f"invalid environment variable name {args.key!r}: use only letters, digits and _",
            Exit.USAGE_ERROR,
        )
    rollout.deadline(args.timeout)  # Reject an invalid timeout before the value is stored.
    with connect_service(args) as service:
        secret = open_secret(args, service, _find_owner(args, service))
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


def _find_owner(args: Namespace, service: Service) -> SecretOwner:
    """Return the owner of the Secret that the arguments select. Raises CommandError."""
    if args.shared and args.name:
        raise CommandError(
            f"--shared applies to all functions of a tenant; remove either {args.name} or --shared",
            Exit.USAGE_ERROR,
        )
    if args.shared:
        return SecretOwner(require_tenant(service.settings, flag=args.third_party or ""))
    settings = replace(service.settings, third_party=args.third_party or service.settings.third_party)
    return SecretOwner(*qualify_name(args.name, settings).split("/"))


def _preview_set(service: Service, secret: FunctionSecret, args: Namespace, output: Output) -> None:
    """Print where the value would be stored, and which functions would restart."""
    names = find_consumers(service, secret.owner, args.key)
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
        names = find_consumers(service, secret.owner, args.key)
    except CommandError as error:
        message = f"the value is stored, but no function was restarted: {error.message}"
        raise CommandError(message, error.status, f"restart {secret.owner.full_name or 'NAME'}") from error
    if not names:
        _explain_unused(service, secret.owner, args, output)
    elif args.no_restart:
        output.info("  running instances keep the old value")
        conditions.print_next_commands((f"restart {name}" for name in names), output)
        return [Restart(name, "skipped") for name in names]
    deadline = None if args.no_wait else rollout.deadline(args.timeout)
    return restart_consumers(service, names, args.key, deadline, output)


def _explain_unused(service: Service, owner: SecretOwner, args: Namespace, output: Output) -> None:
    """Print how to use a value that no function references."""
    key = args.key
    if not owner.function:
        output.info(f"  next: deploy the functions that have `secrets: [{key}]` under spec in function.yaml")
        return
    if _uses_shared_value(service, owner, key):
        shared = SecretOwner(owner.tenant)
        output.info(f"  {owner.full_name} uses the shared value of {key} until its next deployment")
        output.info(f"  to use the new value: kn-lambda {_deploy_command(owner, args)}")
        output.info(
            f"  to change the shared value instead: kn-lambda {secret_command('rm', *owner, key)} && "
            f"kn-lambda {secret_command('set', *shared, key)}"
        )
    else:
        flag = "" if key in _listed_secrets(owner, args) else f" --secret {key}"
        output.info(f"  next: kn-lambda {_deploy_command(owner, args)}{flag}")


def _uses_shared_value(service: Service, owner: SecretOwner, key: str) -> bool:
    with contextlib.suppress(CommandError):  # The value is stored, so the command must not fail.
        details = service.find(function_path(owner.full_name))
        return bool(details) and f"{SecretOwner(owner.tenant).secret_name}/{key}" in secret_references(
            details
        )
    return False


def _listed_secrets(owner: SecretOwner, args: Namespace) -> list[str]:
    """Return `spec.secrets` of the function's folder, if that folder is known and valid."""
    with contextlib.suppress(CommandError):
        manifest = read_manifest(Path(*shlex.split(folder_of(args.name))), stages.stage_of(owner.tenant))
        return (manifest.get("spec") or {}).get("secrets") or []
    return []


def _deploy_command(owner: SecretOwner, args: Namespace) -> str:
    stage = stages.stage_of(owner.tenant)
    return f"deploy {folder_of(args.name)}" + (f" --stage {stage}" if stage else "")


def list_keys(args: Namespace, output: Output) -> None:
    """List the keys, without their values."""
    with connect_service(args) as service:
        secret = open_secret(args, service, _find_owner(args, service))
        keys = secret.list_keys()
    output.result(keys, "\n".join(keys), keys)
    if not keys:
        owner = secret.owner
        output.info(
            f"{owner.full_name} has no secrets" if owner.function else f"{owner.tenant} has no shared secrets"
        )


def remove(args: Namespace, output: Output) -> None:
    """Delete a value that no function uses."""
    with connect_service(args) as service:
        secret = open_secret(args, service, _find_owner(args, service))
        if args.key not in secret.list_keys():
            raise CommandError(
                f"key {args.key} not found in {secret}",
                Exit.UNKNOWN,
                _format_command(args, "ls"),
            )
        _require_unused(service, secret.owner, args)
        secret.write(args.key, None)
    if args.plan:
        message = f"{args.key} would be deleted from {secret}"
        print_dry_run(output, message, f"{secret.name}/{args.key}", secret=secret.name, key=args.key)
        return
    output.result({"secret": secret.name, "key": args.key}, "", [f"{secret.name}/{args.key}"])
    output.info(f"deleted {args.key}")


def _require_unused(service: Service, owner: SecretOwner, args: Namespace) -> None:
    """Raise CommandError if a function references the key."""
    key, shared = args.key, SecretOwner(owner.tenant)
    if owner.function and key in _keys_in_use(service, owner):
        deploy = _deploy_command(owner, args)
        hint = f"{deploy} --unset {key}"
        if key in _listed_secrets(owner, args):
            hint = (
                f"remove it from secrets in function.yaml, and run: kn-lambda {deploy}\n  or switch to the "
                f"shared value first: kn-lambda {deploy} --secret {key}={shared.secret_name}/{key}"
            )
        raise CommandError(
            f"cannot delete {key}: {owner.full_name} uses it and could not start without it",
            Exit.USAGE_ERROR,
            hint,
        )
    if not owner.function and (names := find_consumers(service, owner, key)):
        raise CommandError(
            f"cannot delete {key}: it is used by {summarize_names(names)}, which could not start without it",
            Exit.USAGE_ERROR,
            "remove it from secrets in the function.yaml of each function, and deploy them first",
        )


def _keys_in_use(service: Service, owner: SecretOwner) -> set[str]:
    """Return the keys of a function's own Secret that its variables reference."""
    references = service.find(function_path(owner.full_name)).get("configuration", {}).get("secrets", ())
    return {reference["key"] for reference in references if reference["secret"] == owner.secret_name}


def _format_command(args: Namespace, action: str, *keys: str) -> str:
    """Return a `secret` command for the Secret that the arguments select, for use in a hint."""
    flags = {"--tenant": args.third_party, "--kube-context": args.kube_context, "--namespace": args.namespace}
    selected = (f"{flag} {shlex.quote(value)}" for flag, value in flags.items() if value)
    return " ".join(["secret", action, "--shared" if args.shared else args.name, *keys, *selected])
