"""Builds and deploys a folder as one function, or shows what that would change."""

import re
import shlex
import time
from argparse import Namespace
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import ReplyJson
from automation.specs.variables import (
    expand_secrets,
    find_platform_names,
    reference_secret,
    variables_as_list,
    variables_of,
)
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.function_secrets import function_secret_name
from kn_lambda.api.targets import announce_targets
from kn_lambda.commands.build import follow_build
from kn_lambda.commands.deploy_members import claim_function
from kn_lambda.commands.missing_secrets import report_missing_values, require_secrets, resolve_secrets
from kn_lambda.commands.runs_check import print_waiting_runs, suggest_check
from kn_lambda.deployments import promotion, rollout
from kn_lambda.deployments.plans import find_effect, list_undone_upgrades, notes_of, print_reply, send_change
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import function_names, git
from kn_lambda.project.function_checks import explain_rejection, find_warnings, translate_spec
from kn_lambda.project.function_yaml import list_declared_functions, read_manifest
from kn_lambda.project.missing_files import remedy_for_missing
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.output import Output

AUTO: Final = "auto"
"""Flag value that restores the default."""
EVENT_TYPE: Final = "service.update"
"""This event type preserves settings that it does not specify. `function.deploy` would reset them."""
_SECRET_FLAG: Final = re.compile(r"[^=]+(=[a-z0-9][a-z0-9.-]*/[\w.-]+)?")


@dataclass
class PreparedDeployment:
    """The event that deploys a function."""

    name: str
    data: dict[str, Any]
    excluded: Sequence[str] = ()
    """The files that were not uploaded."""
    sources: Sequence[Path] = ()
    """The folders and files that were uploaded."""

    def send(self, service: Service, args: Namespace) -> ReplyJson:
        """Send the event, or with `--dry-run` request its plan. Raises CommandError."""
        with _explain_rejection(args, self.name):
            reply = send_change(service, EVENT_TYPE, self.data, args, self.name)
        if notes := reply.get("reply", reply).get("notes"):  # The control plane does not know the folder.
            notes[:] = [note.replace("deploy FOLDER", f"deploy {shlex.quote(args.folder)}") for note in notes]
        return reply

    def request_plan(self, service: Service, args: Namespace) -> ReplyJson:
        """Send the event as a dry run. Raises CommandError."""
        return self.send(service, Namespace(**{**vars(args), "plan": True, "plan_id": ""}))


def deploy(args: Namespace, service: Service, output: Output, root: Path | None = None) -> int:
    """Build and deploy one function, and print its URL when it is ready. `root` is its application."""
    deadline, started_at = rollout.deadline(args.timeout), time.monotonic()
    prepared = prepare_deployment(args, service, output, root=root)
    name = prepared.name
    with rollout.explain_interrupt(name):
        reply = prepared.send(service, args)
    if reply["status"] in ("planned", "parked") or args.no_wait:
        status = print_reply(reply, output, [name], service)
        suggest_check(reply, args, name, output)
        return status
    output.info(f"{reply['message']} ({time.monotonic() - started_at:.1f} s)")
    for note in notes_of(reply):
        output.info(f"  {note}")
    function = wait_for_deployment(
        service, name, reply, deadline, output, prepared.excluded, verbose=args.verbose
    )
    _, new_build, _ = rollout.identify_change(reply)
    replay_test = function.get("trial")
    was_tested = replay_test and replay_test.get("revision") == function["revision"]
    if args.tries and new_build and not was_tested:
        output.info(
            "replay test skipped: there is no earlier revision, or no change that could affect a response"
        )
    url = function.get("url") or reply.get("url") or ""
    print_ready(service, name, function, Path(args.folder), started_at, output)
    details = {
        key: function[key] for key in ("public_url", "phase", "revision", "rollout") if key in function
    }
    output.result({"name": name, "url": url, **details}, function.get("public_url", url), [name])
    return Exit.DONE


def wait_for_deployment(
    service: Service,
    name: str,
    reply: ReplyJson,
    deadline: float,
    output: Output,
    excluded: Sequence[str],
    *,
    verbose: bool = False,
) -> FunctionJson:
    """Follow the build and the rollout that a reply announces, and return the ready function.

    `excluded` has the files that were not uploaded, which may explain a failure. Raises CommandError.
    """
    is_building = reply["status"] in ("started", "queued")
    with rollout.explain_interrupt(name, reply["build_id"] if is_building else ""):
        if reply["status"] == "queued":
            rollout.wait(service, name, None, deadline, output, reply["build_id"], turn=True)
        if is_building:
            follow_build(service, reply["build_id"], deadline, output, verbose=verbose)
        revision, build, replay_test = rollout.identify_change(reply)
        try:
            return rollout.wait(service, name, revision, deadline, output, build, replay_test)
        except CommandError as error:
            error.message += remedy_for_missing(error.message, excluded)
            raise


def print_ready(
    service: Service, name: str, function: FunctionJson, folder: Path, began: float, output: Output
) -> None:
    """Report that a function is ready, how to invoke it, and which runs wait on old revisions."""
    sample = shlex.quote(f"@{event}") if (event := folder / "event.json").is_file() else "'{}'"
    rollout.report(name, function, output, time.monotonic() - began, sample)
    print_waiting_runs(service, name, function, output)


def build_event_data(args: Namespace, service: Service, output: Output) -> tuple[str, dict[str, Any]]:
    """Build the event data from function.yaml and the flags, without the code.

    Return the function name and the data.
    """
    folder = Path(args.folder)
    if not args.image and not folder.exists():
        raise CommandError(
            f"{folder} does not exist; specify a folder that contains code", Exit.USAGE_ERROR, "init hello"
        )
    has_folder = not (args.image and args.folder == ".")
    metadata = dict(read_manifest(_function_folder(args)).get("metadata") or {}) if has_folder else {}
    short_name = args.name or function_names.name_from_metadata(metadata, folder)
    if not (args.name or metadata.get("name")):
        derived_name = short_name.rpartition("/")[2]
        if derived_name not in (folder.resolve().name, folder.resolve().stem):
            output.info(f"using the function name {derived_name}; to choose another, use --name NAME")
    if args.name and metadata.get("namespace") and list_declared_functions(_function_folder(args)):
        # Here `--name` only selects an entry, so the file's tenant still applies.
        is_qualified = args.third_party or "/" in args.name
        short_name = args.name if is_qualified else f"{metadata['namespace']}/{args.name}"
    name = service.qualify_name(_apply_tenant_flag(args, short_name))
    declared, tenant_id = metadata.get("namespace"), name.partition("/")[0]
    is_explicit = args.third_party or "/" in short_name
    if declared and not is_explicit and stages.owner_of(str(declared)) != stages.owner_of(tenant_id):
        raise CommandError(
            f"function.yaml names the tenant {declared}, but the selected tenant is "
            f"{stages.owner_of(tenant_id)}; write --name TENANT/{short_name} with the one that you mean",
            Exit.USAGE_ERROR,
        )
    if args.from_stage is not None:
        promotion.validate_flags(args, name)
    spec = _read_spec(args, name) if has_folder else {}
    function_secret = function_secret_name(name)
    # The control plane stores values from function.yaml and from flags separately.
    layers = {"flags": apply_flags({}, args, function_secret), "unset": _unset_paths(args)}
    if has_folder:
        layers["file"] = {key: value for key, value in spec.items() if key != "source"}
    spec = apply_flags(spec, args, function_secret) | ({"try": True} if args.tries else {})
    metadata["namespace"], metadata["name"] = name.split("/")
    return name, {"metadata": metadata, "spec": spec, "layers": layers, **_time_to_live(args, name)}


def _read_spec(args: Namespace, name: str) -> dict[str, Any]:
    """Return the spec in a folder's function.yaml, as it is sent. Raises CommandError."""
    with _explain_rejection(args, name):
        return translate_spec(read_manifest(*_locate_manifest(args, name)).get("spec") or {})


def _locate_manifest(args: Namespace, name: str) -> tuple[Path, str, str]:
    """Return the folder of a function's function.yaml, and the stage and the function to read it for."""
    return _function_folder(args), _stage_of(name), name.partition("/")[2]


def _explain_rejection(args: Namespace, name: str) -> AbstractContextManager[None]:
    return explain_rejection(*_locate_manifest(args, name))


def _apply_tenant_flag(args: Namespace, name: str) -> str:
    """Return the name with the tenant of `--tenant`, which overrides function.yaml."""
    return f"{args.third_party}/{name.rpartition('/')[2]}" if args.third_party and not args.name else name


def _time_to_live(args: Namespace, name: str) -> dict[str, int]:
    """Return the event's field for `--ttl`, if it is set. Raises CommandError."""
    if args.ttl is None:
        return {}
    if not _stage_of(name):
        raise CommandError(
            "--ttl deletes a stage, so it requires --stage NAME, such as pr-12", Exit.USAGE_ERROR
        )
    seconds = int(parse_duration(args.ttl))
    # Without a unit, `--ttl 3` would delete the stage after three seconds.
    if args.ttl.isdecimal() or not 0 < seconds <= stages.MAX_TTL_SECONDS:
        raise CommandError(
            f"invalid --ttl {args.ttl!r}; allowed: 1s to {stages.MAX_TTL_SECONDS // 86400}d with a unit, "
            "such as 12h or 3d",
            Exit.USAGE_ERROR,
        )
    return {"ttl_seconds": seconds}


def _stage_of(name: str) -> str:
    return stages.stage_of(name.partition("/")[0])


def _function_folder(args: Namespace) -> Path:
    """Return the folder with the function's function.yaml. The argument may also be a single file."""
    path = Path(args.folder)
    return path if path.is_dir() else path.parent


def _fetch_current_variables(service: Service, name: str) -> dict[str, Any]:
    """Fetch a function's current variables."""
    configuration = service.find_configuration(name)
    secrets = {
        secret["name"]: reference_secret(secret["secret"], secret["key"])
        for secret in configuration.get("secrets", ())
    }
    return {**configuration.get("env", {}), **secrets}


def _unset_paths(args: Namespace) -> list[str]:
    """Return the `spec` paths of the settings that flags reset."""
    flags = {
        "scaling.minReplicas": args.min,
        "scaling.maxReplicas": args.max,
        "runtime.handler": args.handler,
        "runtime.version": args.runtime,
    }
    return [
        *(name.removeprefix("spec.") if "." in name else f"env.{name}" for name in args.unset),
        *(name for name, value in flags.items() if value == AUTO),
    ]


def apply_flags(spec: dict[str, Any], args: Namespace, function_secret: str) -> dict[str, Any]:
    """Return the spec with the flags applied. `function_secret` is where `secret set` writes."""
    variables = {**variables_of(spec.get("env")), **_parse_pairs(args.env, "--env", "KEY=VALUE")}
    if not all(map(_SECRET_FLAG.fullmatch, args.secret)):  # Do not print it, because it may have the value.
        raise CommandError(
            "invalid --secret: expected KEY, or KEY=SECRET/ENTRY; store the value with `secret set`",
            Exit.USAGE_ERROR,
        )
    secrets = [entry if "=" in entry else f"{entry}={function_secret}/{entry}" for entry in args.secret]
    for name, reference in _parse_pairs(secrets, "--secret", "KEY, or KEY=SECRET/ENTRY").items():
        secret, _, key = reference.partition("/")
        variables[name] = reference_secret(secret, key)
    for name in args.unset:
        variables.pop(name, None)
    if variables or args.unset:
        spec["env"] = variables_as_list(variables)
    scaling = {"minReplicas": args.min, "maxReplicas": args.max}
    if overrides := {name: value for name, value in scaling.items() if value not in (None, AUTO)}:
        spec["scaling"] = {**(spec.get("scaling") or {}), **overrides}
    if args.canary:
        spec["canary"] = _parse_percentages(args.canary)
    runtime = dict(spec.get("runtime") or {})
    if args.runtime and args.runtime != AUTO:
        named_runtime = args.runtime.removesuffix(".x")  # AWS writes runtimes as nodejs24.x.
        language = named_runtime.rstrip("0123456789.")
        runtime |= {"language": language, "version": named_runtime[len(language) :]}
    if args.handler and args.handler != AUTO:
        runtime["handler"] = args.handler
        runtime.pop("command", None)
        runtime.pop("protocol", None)
    return {
        **spec,
        **({"runtime": runtime} if runtime else {}),
        **({"build": {"forceRebuild": True}} if args.force else {}),
        **({"build": {"noCache": True}} if args.no_cache else {}),
    }


def _parse_pairs(values: Iterable[str], flag: str, form: str) -> dict[str, str]:
    parsed = {}
    for text in values:
        name, equals, value = text.partition("=")
        if not name or not equals:
            raise CommandError(f"invalid {flag} {text!r}: expected {form}", Exit.USAGE_ERROR)
        parsed[name] = value
    return parsed


def _parse_percentages(text: str) -> list[int]:
    try:
        return [int(part) for part in text.split(",")]
    except ValueError:
        raise CommandError(
            f"invalid --canary {text!r}: expected percentages such as 10,50", Exit.USAGE_ERROR
        ) from None


def plan(args: Namespace, service: Service, output: Output, root: Path | None = None) -> int:
    """Show the changes that the deployment of one function would make."""
    prepared = prepare_deployment(args, service, output, root=root)
    reply = prepared.send(service, args)
    print_reply(reply, output, [prepared.name])
    suggest_check(reply, args, prepared.name, output)
    return check_expected_changes([reply], args, output)


def check_expected_changes(plans: Iterable[ReplyJson], args: Namespace, output: Output) -> Exit:
    """Return the exit status of `plan`, which depends on `--expect-no-changes`."""
    changing = [reply for reply in plans if find_effect(reply) == "function"]
    if not (changing and args.expect_no_changes):
        return Exit.DONE
    if all(reply.get("upgrade_only") for reply in changing):
        output.info("the function's code and settings are unchanged; these changes come from the platform")
        return Exit.DONE
    return Exit.CHANGES


def prepare_deployment(
    args: Namespace, service: Service, output: Output, *, announce: bool = True, root: Path | None = None
) -> PreparedDeployment:
    """Check one function and upload its code. `announce` is false if the caller has named the target."""
    name, data = build_event_data(args, service, output)
    if announce:
        announce_targets(service, args, [name])
    report_missing_values(args, name, resolve_settings(args, service, name, data, output), output)
    if args.image:
        data["spec"]["source"] = {"type": "image", "image": _parse_image(args.image)}
        return PreparedDeployment(name, data)
    from kn_lambda.deployments.uploads import confirm_overwrite, describe_overwrite, find_current

    current = find_current(service, name)
    takeover = claim_function(args, root, current, data, output)
    confirm_overwrite([takeover or describe_overwrite(current, args, name)], args, output)
    prepared = add_code(args, service, name, data, current, output)
    if current and args.from_stage is not None and not args.plan:
        confirm_overwrite(list_undone_upgrades(prepared.request_plan(service, args)), args, output)
    return prepared


def resolve_settings(
    args: Namespace, service: Service, name: str, data: dict[str, Any], output: Output
) -> list[str]:
    """Warn about likely mistakes, and resolve `spec.secrets` in the data. Return those without a value."""
    layers = data["layers"]
    if "file" in layers and Path(args.folder).is_dir():
        for warning in find_warnings(*_locate_manifest(args, name)):
            output.warn(warning)
    for warning in _check_variables(args, service, name, layers):
        output.warn(warning)
    require_secrets(args, service, name, layers, output)
    if "file" not in layers:
        return []
    secrets, missing = resolve_secrets(service, name, data["spec"].get("secrets") or ())
    data["spec"] = expand_secrets(data["spec"], secrets)
    layers["file"] = expand_secrets(layers["file"], secrets)
    from_flags = variables_of(layers["flags"].get("env"))
    return [key for key in missing if key not in from_flags]


def add_code(
    args: Namespace,
    service: Service,
    name: str,
    data: dict[str, Any],
    current: FunctionJson | None,
    output: Output,
) -> PreparedDeployment:
    """Upload the code, and return the complete event. `current` is the result of `find_current`."""
    from kn_lambda.deployments.uploads import upload

    folder, spec = Path(args.folder), data["spec"]
    if args.from_stage is None:
        code = upload(folder, service, name, spec, current, output)
        spec |= code.spec
    else:  # The control plane compares the code with the source's, so it is packed as it was there.
        source = promotion.find_source(service, name, args.from_stage)
        code = upload(folder, service, name, spec, source.function, output)
        spec |= {**code.spec, "source": source.as_source(code.spec["source"])}
    if "durable" in code.spec:  # Detected in the code.
        data["layers"]["file"] |= {"durable": code.spec["durable"]}
    return PreparedDeployment(name, data | git.commit_of(code.sources), code.excluded, code.sources)


def _check_variables(
    args: Namespace, service: Service, name: str, layers: Mapping[str, Any]
) -> Iterator[str]:
    """Yield warnings about names of the platform, flags that hide a secret, and flags without an effect."""
    file, from_flags = layers.get("file", {}), variables_of(layers["flags"].get("env"))
    # As in a container's `env`, a plain value is a scalar, and a reference to a Secret is a mapping.
    in_file = {key: {} for key in file.get("secrets") or ()} | variables_of(file.get("env"))
    # A function may need the CLI's other settings, so those in function.yaml are taken as intended.
    yield from find_platform_names(
        [key for key in in_file | from_flags if key in (*from_flags, stages.VARIABLE)]
    )
    plain = [key for key, value in from_flags.items() if not isinstance(value, Mapping)]
    unset = [key for key in args.unset if key in in_file]
    current = _fetch_current_variables(service, name) if plain or unset else {}
    for key in plain:
        is_listed = isinstance(in_file.get(key), Mapping)
        if is_listed or isinstance(current.get(key), Mapping):
            yield (
                f"--env replaces the secret {key} with a plain variable, which is visible in the function's "
                f"revisions and which `secret set` does not change\n  to use the secret again, deploy with "
                f"{'--unset' if is_listed else '--secret'} {key}"
            )
    for key in unset:
        if isinstance(current.get(key, {}), Mapping) or current[key] == str(in_file[key]):
            yield (
                f"{key} stays set, because function.yaml has it and --unset only undoes --env and --secret; "
                "remove it from the file"
            )


def _parse_image(name: str) -> dict[str, str]:
    repository, _, digest = name.partition("@")
    prefix, colon, tag = repository.rpartition(":")
    parts = {"repository": prefix, "tag": tag} if colon and "/" not in tag else {"repository": repository}
    return {key: value for key, value in {**parts, "digest": digest}.items() if value}
