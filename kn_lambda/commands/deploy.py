"""`deploy` and `plan`: build and deploy a folder as a function, or show what that would change."""

import contextlib
import shlex
import time
from argparse import Namespace
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from kn_lambda import function_names, git, rollout
from kn_lambda.client import Service, function_path, service_of
from kn_lambda.commands.build import follow_build
from kn_lambda.commands.missing_secrets import require_secrets
from kn_lambda.commands.runs_check import suggest_check, tell_waiting
from kn_lambda.commands.secret import secret_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_yaml import manifest_of, variables_of
from kn_lambda.gitignore import remedy_for_missing
from kn_lambda.output import Output
from kn_lambda.plans import change, told

AUTO: Final = "auto"
"""Takes back what a flag has set."""
_KIND: Final = "service.update"
"""This event keeps all options that are not given. `function.deploy` would reset them."""


def deploy(given: Namespace, output: Output, shared: Service | None = None) -> int:
    """Build and deploy a folder, and print the function's URL when it is ready.

    Several folders use one `shared` client: it retries refused connections once the service has responded.
    """
    deadline, began = rollout.deadline(given.timeout), time.monotonic()
    with contextlib.nullcontext(shared) if shared else service_of(given) as service:
        name, data, left_out = _with_code(given, service, output)
        data |= git.commit_of(given)
        with rollout.going_on(name):
            answer = change(service, _KIND, data, given, name)
        if answer["status"] in ("planned", "parked") or given.no_wait:
            status = told(answer, output, [name], service)
            suggest_check(answer, given, name, output)
            return status
        output.say(f"{answer['message']} ({time.monotonic() - began:.1f} s)")
        for note in answer.get("notes", ()):
            output.say(f"  {note}")
        builds = answer["status"] in ("started", "queued")
        with rollout.going_on(name, answer["build_id"] if builds else ""):
            if answer["status"] == "queued":
                rollout.wait(service, name, None, deadline, output, answer["build_id"], turn=True)
            if builds:
                follow_build(service, answer["build_id"], deadline, output, verbose=given.verbose)
            # A revision is not known by its build: one that is restored in its place may have the same.
            is_new = "build_id" in answer and "revision" not in answer and answer["status"] != "skipped"
            try:
                revision, build = answer.get("revision"), answer["build_id"] if is_new else ""
                own = None if is_new else revision
                found = rollout.wait(service, name, own, deadline, output, build, answer.get("trial_id", ""))
            except CommandError as error:
                error.message += remedy_for_missing(error.message, left_out)
                raise
        if given.tries and is_new and (found.get("trial") or {}).get("revision") != found["revision"]:
            output.say(
                "replay test skipped: there is no earlier revision, or no change that could affect a response"
            )
        url = found.get("url") or answer.get("url") or ""
        tell_ready(service, name, found, Path(given.folder), began, output)
    known = {key: found[key] for key in ("public_url", "phase", "revision", "rollout") if key in found}
    output.result({"name": name, "url": url, **known}, found.get("public_url", url), [name])
    return Exit.DONE


def tell_ready(
    service: Service, name: str, found: dict[str, Any], folder: Path, began: float, output: Output
) -> None:
    """Say that a folder's function is ready, how to call it, and which runs wait on its earlier revisions."""
    sample = shlex.quote(f"@{event}") if (event := folder / "event.json").is_file() else "'{}'"
    rollout.report(name, found, output, time.monotonic() - began, sample)
    if found["revision"] > 1:
        tell_waiting(service, name, found["revision"], output)


def specification(given: Namespace, service: Service, output: Output) -> tuple[str, dict[str, Any]]:
    """Return the function's name and the event's data without its code, from function.yaml and flags."""
    folder = Path(given.folder)
    if not given.image and not folder.exists():
        raise CommandError(
            f"{folder} does not exist; specify a folder that contains code", Exit.MISUSED, "init hello"
        )
    has_folder = not (given.image and given.folder == ".")
    written = manifest_of(folder if folder.is_dir() else folder.parent) if has_folder else {}
    metadata, spec = dict(written.get("metadata") or {}), dict(written.get("spec") or {})
    said = given.name or function_names.in_metadata(metadata)
    if not said:
        said = function_names.of_folder(folder)
        if said not in (folder.resolve().name, folder.resolve().stem):
            output.say(f"using the function name {said}; to choose another, use --name NAME")
    name = service.named(said)
    own_secret = secret_of(name)
    # The service keeps apart what function.yaml says and what flags set; earlier ones take the whole `spec`.
    layers = {"flags": _merged({}, given, own_secret), "unset": _taken_back(given)}
    if has_folder:
        layers["file"] = {key: value for key, value in spec.items() if key != "source"}
    if "env" not in spec and (given.env or given.secret or given.unset):
        spec["env"] = _present(service, name)
    spec = _merged(spec, given, own_secret) | ({"try": True} if given.tries else {})
    metadata["namespace"], metadata["name"] = name.split("/")
    return name, {"metadata": metadata, "spec": spec, "layers": layers}


def _present(service: Service, name: str) -> dict[str, Any]:
    """Return a function's current variables, because flags change single ones."""
    configuration = service.find(function_path(name)).get("configuration", {})
    secrets = {
        one["name"]: {"valueFrom": {"secretKeyRef": {"name": one["secret"], "key": one["key"]}}}
        for one in configuration.get("secrets", ())
    }
    return {**configuration.get("env", {}), **secrets}


def _taken_back(given: Namespace) -> list[str]:
    """Return the settings that flags take back, by their places in `spec`."""
    flags = {
        "scaling.minReplicas": given.min,
        "scaling.maxReplicas": given.max,
        "runtime.handler": given.handler,
    }
    return [*(f"env.{name}" for name in given.unset), *(name for name, said in flags.items() if said == AUTO)]


def _merged(spec: dict[str, Any], given: Namespace, own_secret: str) -> dict[str, Any]:
    """Return the specification with the flags applied. `own_secret` has what `secret set` stores."""
    variables = {**variables_of(spec.get("env")), **_pairs(given.env, "--env", "KEY=VALUE")}
    secrets = [one if "=" in one else f"{one}={own_secret}/{one}" for one in given.secret]
    for name, place in _pairs(secrets, "--secret", "KEY, or KEY=SECRET/ENTRY").items():
        secret, _, key = place.partition("/")
        variables[name] = {"valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}
    for name in given.unset:
        variables.pop(name, None)
    if variables or given.unset:
        spec["env"] = [
            {"name": name, **value} if isinstance(value, Mapping) else {"name": name, "value": value}
            for name, value in variables.items()
        ]
    scaling = {"minReplicas": given.min, "maxReplicas": given.max}
    if said := {name: value for name, value in scaling.items() if value not in (None, AUTO)}:
        spec["scaling"] = {**(spec.get("scaling") or {}), **said}
    if given.canary:
        spec["canary"] = _percents(given.canary)
    runtime = dict(spec.get("runtime") or {})
    if given.runtime:
        named_runtime = given.runtime.removesuffix(".x")  # as AWS writes nodejs24.x
        language = named_runtime.rstrip("0123456789.")
        runtime |= {"language": language, "version": named_runtime[len(language) :]}
    if given.handler and given.handler != AUTO:
        runtime["handler"] = given.handler
    return {
        **spec,
        **({"runtime": runtime} if runtime else {}),
        **({"build": {"forceRebuild": True}} if given.force else {}),
    }


def _pairs(given: Iterable[str], flag: str, form: str) -> dict[str, str]:
    found = {}
    for text in given:
        name, equals, value = text.partition("=")
        if not name or not equals:
            raise CommandError(f"invalid {flag} {text!r}: expected {form}", Exit.MISUSED)
        found[name] = value
    return found


def _percents(text: str) -> list[int]:
    try:
        return [int(part) for part in text.split(",")]
    except ValueError:
        raise CommandError(
            f"invalid --canary {text!r}: expected percentages such as 10,50", Exit.MISUSED
        ) from None


def plan(given: Namespace, output: Output) -> int:
    """Show the changes of a deployment."""
    vars(given).update(plan=True, plan_id="", id="", reason="")
    with service_of(given) as service:
        name, data, _ = _with_code(given, service, output)
        answer = change(service, _KIND, data, given, name)
    told(answer, output, [name])
    suggest_check(answer, given, name, output)
    changes = bool(answer["changes"] or answer.get("configuration"))
    if not (changes and given.expect_no_changes):
        return Exit.DONE
    if answer.get("upgrade_only"):
        output.say("the function's code and settings are unchanged; these changes come from the platform")
        return Exit.DONE
    return Exit.CHANGES


def _with_code(
    given: Namespace, service: Service, output: Output
) -> tuple[str, dict[str, Any], Sequence[str]]:
    """Return the function's name, the event's data, and the names of the files that were left out."""
    name, data = specification(given, service, output)
    require_secrets(given, service, name, data["layers"], output)
    if given.image:
        data["spec"]["source"] = {"type": "image", "image": _image(given.image)}
        return name, data, ()
    from kn_lambda.uploads import upload

    code, left_out = upload(given, service, name, data["spec"], output)
    data["spec"] |= code
    if "durable" in code:  # as the code says
        data["layers"]["file"] |= {"durable": code["durable"]}
    return name, data, left_out


def _image(name: str) -> dict[str, str]:
    repository, _, digest = name.partition("@")
    place, colon, tag = repository.rpartition(":")
    parts = {"repository": place, "tag": tag} if colon and "/" not in tag else {"repository": repository}
    return {key: value for key, value in {**parts, "digest": digest}.items() if value}
