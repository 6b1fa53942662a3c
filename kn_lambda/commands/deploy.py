"""`deploy`: builds and deploys a folder as a function."""

import contextlib
import functools
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from kn_lambda import (
    durable_functions,
    function_names,
    git,
    missing_files,
    platform_code,
    rollout,
    running_code,
)
from kn_lambda.client import Service, path_of, service_of
from kn_lambda.commands.build import follow_build
from kn_lambda.commands.runs_check import suggest_check, tell_waiting
from kn_lambda.commands.secret import secret_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import named
from kn_lambda.function_yaml import MANIFESTS, manifest_of, variables_of
from kn_lambda.gitignore import OWN_FILE
from kn_lambda.monorepo_files import beside, joined
from kn_lambda.output import Output, shown
from kn_lambda.plans import change, told
from kn_lambda.project_files import contents_of, few, pack
from kn_lambda.prompts import can_ask, confirmed

AUTO: Final = "auto"
"""Takes back what a flag has set."""
_SOURCES: Final = (".py", ".js", ".mjs", ".cjs", ".ts", ".mts", ".cts", ".go", ".sh", ".toml", "Dockerfile")
KIND: Final = "service.update"
"""This event keeps all options that are not given. `function.deploy` would reset them."""


def deploy(given: Namespace, output: Output) -> int:
    """Build and deploy a folder, and print the function's URL when it is ready."""
    deadline, began = rollout.deadline(given.timeout), time.monotonic()
    with service_of(given) as service:
        name, data = specification(given, service, output)
        with code_of(given, service, name, data["spec"], output) as (code, left_out):
            data["spec"] |= code
            if "file" in data["layers"] and "durable" in code:  # as the code says
                data["layers"]["file"] |= {"durable": code["durable"]}
            data |= git.commit_of(given)
            with going_on(name):
                answer = change(service, KIND, data, given, name)
        if answer["status"] in ("planned", "parked") or given.no_wait:
            status = told(answer, output, [name], service)
            suggest_check(answer, given, name, output)
            return status
        output.say(f"{answer['message']} ({time.monotonic() - began:.1f} s)")
        for note in answer.get("notes", ()):
            output.say(f"  {note}")
        builds = answer["status"] in ("started", "queued")
        with going_on(name, answer["build_id"] if builds else ""):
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
                error.message += missing_files.remedy(error.message, left_out)
                raise
        if given.tries and is_new and (found.get("trial") or {}).get("revision") != found["revision"]:
            output.say(
                "it was not tried: nothing ran before it, or nothing is new that could change an answer"
            )
        url = found.get("url") or answer.get("url") or ""
        sample = rollout.sample_in(Path(given.folder))
        rollout.report(name, found, output, time.monotonic() - began, sample)
        if found["revision"] > 1:
            tell_waiting(service, name, found["revision"], output)
        public = {"public_url": found["public_url"]} if "public_url" in found else {}
        result = {"name": name, "url": url, **public, **_told(found)}
        output.result(result, found.get("public_url", url), [name])
    return Exit.DONE


@contextlib.contextmanager
def going_on(name: str, build: str = "") -> Iterator[None]:
    """Have Ctrl-C say that it ends the waiting only, and how to go on with that."""
    try:
        yield
    except KeyboardInterrupt:
        stopping = f"\n  to stop it: kn-lambda build cancel {build}" if build else ""
        raise KeyboardInterrupt(
            f"the deployment of {name} goes on\n  to follow it: kn-lambda get {name} --watch{stopping}"
        ) from None


def specification(given: Namespace, service: Service, output: Output) -> tuple[str, dict[str, Any]]:
    """Return the function's name and the event's data without its code, from function.yaml and flags."""
    folder = Path(given.folder)
    if not given.image and not folder.exists():
        raise CommandError(f"{folder} does not exist; give a folder with code", Exit.MISUSED, "init hello")
    written = (
        {}
        if given.image and given.folder == "."
        else manifest_of(folder if folder.is_dir() else folder.parent)
    )
    metadata, spec = dict(written.get("metadata") or {}), dict(written.get("spec") or {})
    said = given.name or function_names.in_metadata(metadata)
    if not said:
        said = function_names.of_folder(folder)
        if said not in (folder.resolve().name, folder.resolve().stem):
            output.say(f"the function is called {said}; --name NAME gives it another name")
    third_party, parser = named(said, service.settings)
    name = f"{third_party}/{parser}"
    own_secret = secret_of((third_party, parser))
    # The service keeps apart what function.yaml says and what flags set; earlier ones take the whole `spec`.
    layers = {"flags": _merged({}, given, own_secret), "unset": _taken_back(given)}
    if not (given.image and given.folder == "."):
        layers["file"] = {key: value for key, value in spec.items() if key != "source"}
    if "env" not in spec and (given.env or given.secret or given.unset):
        spec["env"] = _present(service, name)
    spec = _merged(spec, given, own_secret) | ({"try": True} if given.tries else {})
    metadata |= {"namespace": third_party, "name": parser}
    return name, {"metadata": metadata, "spec": spec, "layers": layers}


def _function(service: Service, name: str) -> dict[str, Any]:
    """Return what the service knows of a function; empty if there is none."""
    answer = service.ask("GET", path_of("functions", *name.split("/")), accept=(404,))
    return dict(answer.json()) if answer.status == 200 else {}


def _present(service: Service, name: str) -> dict[str, Any]:
    """Return a function's current variables, because flags change single ones."""
    configuration = _function(service, name).get("configuration", {})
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
            raise CommandError(f"{flag} {text!r}: give {form}", Exit.MISUSED)
        found[name] = value
    return found


def _percents(text: str) -> list[int]:
    try:
        return [int(part) for part in text.split(",")]
    except ValueError:
        raise CommandError(f"--canary {text!r}: give percents such as 10,50", Exit.MISUSED) from None


@contextlib.contextmanager
def code_of(
    given: Namespace, service: Service, name: str, spec: Mapping[str, Any], output: Output
) -> Iterator[tuple[dict[str, Any], Sequence[str]]]:
    """Yield the parts of `spec` that follow from the code, and the names of what was left out.

    The archive is uploaded unless the service has it.
    """
    if given.image:
        repository, _, digest = given.image.partition("@")
        place, colon, tag = repository.rpartition(":")
        tagged = colon and "/" not in tag
        image = {
            "repository": place if tagged else repository,
            "tag": tag if tagged else None,
            "digest": digest or None,
        }
        shown = {key: value for key, value in image.items() if value}
        yield {"source": {"type": "image", "image": shown}}, ()
        return
    platform_code.use()
    from components.manifests.function import WEB

    with tempfile.TemporaryDirectory() as folder:
        found = _function(service, name)
        now = {} if found.get("deleted_at") else found
        _mind_others(now, given, name, output)
        # A handler that was named counts until another is named.
        running = next((one["handler"] for one in now.get("revisions", ())), None)
        has = functools.cache(partial(running_code.files_of, service, name.split("/"), now))
        handler = (spec.get("runtime") or {}).get("handler") or (running or "").removeprefix(WEB)
        contents = contents_of(Path(given.folder), handler, running=has)
        more, notice = durable_functions.change_of(spec, contents.durable, now.get("configuration", {}))
        for text in filter(None, (contents.told, notice)):
            output.say(text)
        around = beside(Path(given.folder), contents.files.values())
        if around.is_needed:
            contents = joined(Path(given.folder), contents, around, Path(folder), has)
            for told in contents.told_beside:
                output.say(told)
        _refuse_secrets(contents.files)
        packed = pack(_code(contents.files, Path(given.folder)), Path(folder) / "code.tar.gz")
        path = path_of("functions", *name.split("/"), "code", packed.sha256)
        answer = service.ask("HEAD", path, accept=(404,))
        if answer.status == 404:
            stored = service.ask(
                "PUT", path, packed.path, headers={"Content-Type": "application/gzip"}
            ).json()
            linked = f", with {few(contents.linked)}" if contents.linked else ""
            count = "1 file" if packed.files == 1 else f"{packed.files} files"
            output.say(f"{count} sent, {packed.path.stat().st_size / 1024:.0f} KiB{linked}")
        else:
            stored = {key: answer.headers[f"knative-lambda-{key}"] for key in ("bucket", "key")}
        archive = {"bucket": stored["bucket"], "key": stored["key"]}
        yield {"source": {"type": "s3", "s3": archive}, **more}, contents.left_out


def _code(files: Mapping[str, Path], folder: Path) -> Mapping[str, Path]:
    """Return the files without function.yaml, unless one names it: a changed setting needs no build."""
    own = {(folder / name).resolve() for name in MANIFESTS}
    others = {name: path for name, path in files.items() if path.resolve() not in own}
    if len(others) == len(files):
        return files
    texts = (path.read_bytes() for name, path in others.items() if name.endswith(_SOURCES))
    return files if any(b"function.y" in text for text in texts) else others


def _mind_others(found: Mapping[str, Any], given: Namespace, name: str, output: Output) -> None:
    """Ask, or say without a terminal, if a colleague's change is running that the folder does not have."""
    running = next(iter(found.get("revisions", ())), None)
    if not running or not running.get("commit") or not git.lacks(given, running["commit"]):
        return
    commit = running["commit"]
    told = (
        f"revision {running['revision']} of {name} has a commit that is not in this folder: "
        f"{shown(commit['subject'])} ({commit['id'][:7]}, {shown(commit['author'])})"
    )
    changes = "yes" in given and not given.plan  # `plan` has no such flag
    if changes and not given.yes and can_ask(given, output):
        confirmed(f"{told}\ndeploy over it", given, output)
    else:
        output.say(f"{told}\n  to go back to it: kn-lambda rollback {name} {running['revision']}")


def _refuse_secrets(files: Mapping[str, Path]) -> None:
    """Raise CommandError for a token in clear text: the service refuses it too, but then it has been sent."""
    from automation.source.handler_files import InvalidManifest
    from automation.source.nodejs_project import refuse_secrets

    settings = (".npmrc", ".yarnrc", ".yarnrc.yml")
    try:
        refuse_secrets({name: path.read_bytes() for name, path in files.items() if name.endswith(settings)})
    except InvalidManifest as error:
        raise CommandError(str(error), Exit.MISUSED, f"name it in {OWN_FILE} if no build needs it") from error


def _told(found: Mapping[str, Any]) -> dict[str, Any]:
    return {key: found[key] for key in ("phase", "revision", "rollout")}
