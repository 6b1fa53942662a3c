"""`secret set|import|ls|rm`: manage secret environment variables.

Each function has one Secret, and each stage of a tenant has one that its functions share. See
`kn_lambda.api.function_secrets` for how they are written.
"""

import contextlib
import re
import shlex
from argparse import Namespace
from collections.abc import Collection, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Final

from automation.functions.texts import VARIABLE_NAME, secret_command
from automation.specs.variables import find_platform_names
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.function_secrets import FunctionSecret, SecretOwner, fetch_keys, open_secret
from kn_lambda.commands import secret_rotation
from kn_lambda.deployments import rollout
from kn_lambda.deployments.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import folder_of, name_of, require_tenant
from kn_lambda.project.function_yaml import read_manifest
from kn_lambda.terminal import prompts, secret_input
from kn_lambda.terminal.flags import KEY_ONLY_MESSAGE
from kn_lambda.terminal.output import Output, summarize_names

References = Mapping[str, Collection[str]]
"""The `SECRET/KEY` that each function of a stage uses, by the function's full name."""

_CONVENTIONAL_KEY: Final = re.compile(r"[A-Z][A-Z0-9_]+")
_MAX_INSPECTED_FUNCTIONS: Final = 20
"""The function list has no plain variables, so finding them takes one request for each function."""


def set_value(args: Namespace, output: Output) -> int:
    """Store a value from a prompt or standard input, and restart the functions that use it."""
    if _CONVENTIONAL_KEY.fullmatch(args.name) and args.name in _listed_secrets(Path()):
        raise CommandError(f"{args.name} is a key in function.yaml; {KEY_ONLY_MESSAGE}", Exit.USAGE_ERROR)
    if "=" in args.key:
        raise CommandError(
            KEY_ONLY_MESSAGE, Exit.USAGE_ERROR, _format_command(args, "set", args.key.partition("=")[0])
        )
    if not VARIABLE_NAME.fullmatch(args.key):  # Do not print it, because it may be the value.
        raise CommandError(
            "the key is an invalid environment variable name: use only letters, digits and _",
            Exit.USAGE_ERROR,
        )
    rollout.deadline(args.timeout)  # Reject an invalid timeout before the value is stored.
    with connect_service(args) as service:
        secret = open_secret(args, service, _find_owner(args, service))
        references = _check_target(service, secret, [args.key], output)
        label = f"value for {args.key}"
        if _CONVENTIONAL_KEY.fullmatch(args.name) and secret.owner.full_name not in references:
            label = "value"  # The second argument may be the value.
            output.warn(f"{args.name} is taken as a function, but looks like a key; {KEY_ONLY_MESSAGE}")
            if not args.plan and prompts.can_prompt(args, output):
                question = f"store a secret for the function {args.name}"
                prompts.confirm(question, Namespace(**vars(args), yes=False), output)
        secret_input.check_standard_input(output.warn)
        data = prompts.read_secret(label, may_ask=not args.no_input)
        value = secret_input.parse_value(args.key, data, output.warn)
        if all(f"{secret.owner.tenant}/{word.rpartition('/')[2]}" in references for word in value.split()):
            output.warn(f"the value of {args.key} consists of function names, like the input of a loop")
        fields = {"key": args.key, **secret_input.measure(value)}
        return _store(service, secret, {args.key: value}, references, fields, args, output)


def import_file(args: Namespace, output: Output) -> int:
    """Store all values of a .env file as one change, so that each function restarts once."""
    rollout.deadline(args.timeout)
    values = secret_input.read_env_file(args.file, output.warn)
    with connect_service(args) as service:
        secret = open_secret(args, service, _find_owner(args, service))
        references = _check_target(service, secret, values, output)
        # A .env file usually has the values for development.
        if replaced := ", ".join(key for key in secret.list_keys() if key in values):
            action = f"the stored value of {replaced} in {_describe_owner(secret.owner)}"
            if prompts.can_prompt(args, output) and not args.plan:
                prompts.confirm(f"replace {action}", args, output)
            elif not args.yes:
                output.warn(f"this replaces {action}")
        fields = {"keys": [{"key": key, **secret_input.measure(value)} for key, value in values.items()]}
        return _store(service, secret, values, references, fields, args, output)


def _store(
    service: Service,
    secret: FunctionSecret,
    values: Mapping[str, str],
    references: References,
    fields: Mapping[str, Any],
    args: Namespace,
    output: Output,
) -> Exit:
    """Store values, wait for the restarts, and print the result with `fields`."""
    change = secret_rotation.store(service, secret, values, args, output)
    for note in change.get("notes", ()):
        output.warn(note)
    sizes = "; ".join(f"{key} ({secret_input.describe_size(value)})" for key, value in values.items())
    place, names = _describe_owner(secret.owner), [f"{secret.name}/{key}" for key in values]
    if args.plan:
        restarts = secret_rotation.describe_restarts(change, args)
        for restart in restarts:
            if restart["result"] == "planned":
                output.info(f"{restart['name']} would be restarted")
        if change["gates"]:
            output.info(f"this change requires approval ({', '.join(change['gates'])})")
        details = {"secret": secret.name, **fields, "restarts": restarts}
        print_dry_run(output, f"{sizes} would be stored in {place}", names[0], **details)
        return Exit.DONE
    is_pending_approval = change["status"] == "parked"
    output.info(f"submitted {sizes} for {place}" if is_pending_approval else f"stored {sizes} in {place}")
    if not (is_pending_approval or args.no_wait):
        change = secret_rotation.wait(service, change, rollout.deadline(args.timeout), output)
    status = secret_rotation.report(service, change, args, output)
    hidden = _warn_of_plain_variables(service, secret.owner, values, references, args, output)
    _explain_unused(secret.owner, [key for key in values if key not in hidden], references, args, output)
    restarts = secret_rotation.describe_restarts(change, args)
    output.result(
        {"secret": secret.name, **fields, "status": change["status"], "restarts": restarts}, "", names
    )
    return status


def _describe_owner(owner: SecretOwner) -> str:
    name = stages.format_name(owner.full_name or owner.tenant)
    return f"the secrets of {name}" if owner.function else f"the shared secrets of {name}"


def _find_owner(args: Namespace, service: Service) -> SecretOwner:
    """Return the owner of the Secret that the arguments select. Raises CommandError."""
    if args.shared and args.name:
        raise CommandError(
            f"--shared applies to all functions of a tenant; remove either {args.name} or --shared",
            Exit.USAGE_ERROR,
        )
    if args.shared:
        return SecretOwner(require_tenant(service.settings))
    return SecretOwner(*service.qualify_name(args.name).split("/"))


def _check_target(
    service: Service, secret: FunctionSecret, keys: Collection[str], output: Output
) -> References:
    """Warn if a value would not reach the function that the user probably means. Return the references.

    After a leak, such a mistake would leave the old value in use.
    """
    owner, references = secret.owner, dict[str, Collection[str]]()
    with contextlib.suppress(CommandError):  # The cluster can be used without the control plane.
        functions = service.list_functions(third_party_id=owner.tenant)
        references = {
            name_of(function): function.get("secrets", ())
            for function in functions
            if function["third_party_id"] == owner.tenant and function["phase"] != "deleted"
        }
    if owner.function and references and owner.full_name not in references:
        similar = _suggest_function(owner, references)
        (output.warn if similar else output.info)(f"{owner.full_name} is not deployed{similar}")
    for warning in find_platform_names(keys):
        output.warn(warning)
    for key in keys:
        if similar := _suggest_key(owner, key, keys, references):
            output.warn(f"no function uses {key}{similar}")
        for name in () if owner.function else references:
            own = SecretOwner(*name.split("/"))
            if f"{own.secret_name}/{key}" in references[name]:
                output.warn(
                    f"{name} has its own value of {key}, which this does not change\n"
                    f"  to change it: kn-lambda {secret_command('set', *own, key)}"
                )
    return references


def _suggest_function(owner: SecretOwner, references: References) -> str:
    names = [name.partition("/")[2] for name in references]
    return "" if owner.function in ("", *names) else _suggest(owner.function, names)


def _suggest_key(owner: SecretOwner, key: str, keys: Collection[str], references: References) -> str:
    """Return a suggestion if no function uses a key, but one uses a similar key that is not in `keys`."""
    if owner.function:
        used = list(references.get(owner.full_name, ()))
    else:
        prefix = f"{owner.secret_name}/"
        used = [entry for each in references.values() for entry in each if entry.startswith(prefix)]
    known = {reference.partition("/")[2] for reference in used}
    return "" if key in known else _suggest(key, known.difference(keys))


def _suggest(name: str, candidates: Collection[str]) -> str:
    by_lower_case = {candidate.lower(): candidate for candidate in candidates}
    matches = get_close_matches(name.lower(), by_lower_case, n=1, cutoff=0.8)
    return f"; did you mean {by_lower_case[matches[0]]}?" if matches else ""


def _warn_of_plain_variables(
    service: Service,
    owner: SecretOwner,
    keys: Collection[str],
    references: References,
    args: Namespace,
    output: Output,
) -> set[str]:
    """Warn about the keys that a function has as plain variables, and return them."""
    hidden, stored = set[str](), {f"{owner.secret_name}/{key}" for key in keys}
    names = [name for name, used in references.items() if owner.full_name in ("", name) and stored - {*used}]
    with contextlib.suppress(CommandError):  # The values are already stored.
        for name in names[:_MAX_INSPECTED_FUNCTIONS]:
            function, typed_name = SecretOwner(*name.split("/")), args.name or name
            plain = service.find_configuration(name).get("env", ())
            for key in (key for key in keys if key in plain):
                hidden.add(key)
                source = "" if owner.function else f"={owner.secret_name}/{key}"
                is_listed = key in _listed_secrets(_find_folder(typed_name), function)
                flag = f"--unset {key}" if is_listed else f"--secret {key}{source}"
                output.warn(
                    f"{name} does not get this value, because it has {key} as a plain variable\n"
                    f"  to use the secret: kn-lambda {_deploy_command(function, typed_name)} {flag}"
                )
    return hidden


def _explain_unused(
    owner: SecretOwner, keys: Collection[str], references: References, args: Namespace, output: Output
) -> None:
    """Print how to use the values that no function references."""
    shared, used = SecretOwner(owner.tenant), {entry for each in references.values() for entry in each}
    used |= {
        entry.replace(shared.secret_name, owner.secret_name) for entry in references.get(owner.full_name, ())
    }
    unused = [key for key in keys if f"{owner.secret_name}/{key}" not in used]
    # After a likely typo, the next step would build on the mistake.
    if _suggest_function(owner, references):
        return
    unused = [key for key in unused if not _suggest_key(owner, key, keys, references)]
    if unused and owner.function:
        in_file = _listed_secrets(_find_folder(args.name), owner)
        flags = "".join(f" --secret {key}" for key in unused if key not in in_file)
        output.info(f"  next: kn-lambda {_deploy_command(owner, args.name)}{flags}")
    elif unused:
        listed = ", ".join(unused)
        output.info(
            f"  next: deploy the functions that have `secrets: [{listed}]` under spec in function.yaml"
        )


def _find_folder(name: str) -> Path:
    return Path(*shlex.split(folder_of(name)))


def _listed_secrets(folder: Path, owner: SecretOwner | None = None) -> list[str]:
    """Return `spec.secrets` in the owner's stage, if the folder has a valid function.yaml."""
    with contextlib.suppress(CommandError):
        manifest = read_manifest(folder, stages.stage_of(owner.tenant) if owner else "")
        return (manifest.get("spec") or {}).get("secrets") or []
    return []


def _deploy_command(owner: SecretOwner, name: str) -> str:
    stage = stages.stage_of(owner.tenant)
    return f"deploy {folder_of(name)}" + (f" --stage {stage}" if stage else "")


def list_keys(args: Namespace, output: Output) -> None:
    """List the keys, without their values."""
    with connect_service(args) as service:
        secret = open_secret(args, service, _find_owner(args, service))
        keys, owner = secret.list_keys(), secret.owner
        shared_keys = _keys_in_use(service, owner, SecretOwner(owner.tenant)) if owner.function else set()
    output.result(keys, "\n".join(keys), keys)
    for key, time in secret.restored.items():
        output.warn(
            f"the last change of {key} was rolled back after a failed restart ({output.format_time(time)})"
        )
    if shared_keys:
        output.info(f"{owner.full_name} uses the shared value of {', '.join(sorted(shared_keys))}")
    elif not keys:
        output.info(
            f"{owner.full_name} has no secrets" if owner.function else f"{owner.tenant} has no shared secrets"
        )


def remove(args: Namespace, output: Output) -> None:
    """Delete a value that no function uses."""
    with connect_service(args) as service:
        secret = open_secret(args, service, _find_owner(args, service))
        if args.key not in secret.list_keys():
            raise CommandError(
                f"key {args.key} not found in {_describe_owner(secret.owner)}",
                Exit.UNKNOWN,
                _format_command(args, "ls"),
            )
        _require_unused(service, secret.owner, args)
        with secret_rotation.warn_of_superseded(service, secret, [args.key], output):
            secret.write({args.key: None})
    if args.plan:
        message = f"{args.key} would be deleted from {_describe_owner(secret.owner)}"
        print_dry_run(output, message, f"{secret.name}/{args.key}", secret=secret.name, key=args.key)
        return
    output.result({"secret": secret.name, "key": args.key}, "", [f"{secret.name}/{args.key}"])
    output.info(f"deleted {args.key}")


def _require_unused(service: Service, owner: SecretOwner, args: Namespace) -> None:
    """Raise CommandError if a function references the key."""
    key, shared = args.key, SecretOwner(owner.tenant)
    if owner.function and key in _keys_in_use(service, owner, owner):
        deploy = _deploy_command(owner, args.name)
        hint = f"{deploy} --unset {key}"
        if key in _listed_secrets(_find_folder(args.name), owner):
            hint = f"remove it from secrets in function.yaml, and run: kn-lambda {deploy}"
            with contextlib.suppress(CommandError):
                if key in fetch_keys(service, shared, args.kube_context):
                    switch = f"{deploy} --secret {key}={shared.secret_name}/{key}"
                    hint += f"\n  or switch to the shared value first: kn-lambda {switch}"
        raise CommandError(
            f"cannot delete {key}: {owner.full_name} uses it and could not start without it",
            Exit.USAGE_ERROR,
            hint,
        )
    if not owner.function and (names := secret_rotation.find_consumers(service, owner, [key])):
        raise CommandError(
            f"cannot delete {key}: it is used by {summarize_names(names)}, which could not start without it",
            Exit.USAGE_ERROR,
            "remove it from secrets in the function.yaml of each function, and deploy them first",
        )


def _keys_in_use(service: Service, function: SecretOwner, owner: SecretOwner) -> set[str]:
    """Return the keys of `owner`'s Secret that a function's variables reference."""
    references = service.find_configuration(function.full_name).get("secrets", ())
    return {reference["key"] for reference in references if reference["secret"] == owner.secret_name}


def _format_command(args: Namespace, action: str, *keys: str) -> str:
    """Return a `secret` command for the Secret that the arguments select, for use in a hint."""
    flags = {"--tenant": args.third_party, "--kube-context": args.kube_context, "--namespace": args.namespace}
    selected = (f"{flag} {shlex.quote(value)}" for flag, value in flags.items() if value)
    return " ".join(["secret", action, "--shared" if args.shared else args.name, *keys, *selected])
