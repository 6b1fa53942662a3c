"""Sends a folder's code to the service, unless that has it already."""

import functools
import tempfile
from argparse import Namespace
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from automation.source.handler_files import InvalidManifest
from automation.source.nodejs_project import reject_plaintext_secrets
from components.manifests.function import WEB
from kn_lambda import durable_functions, git, running_code
from kn_lambda.client import Service, function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_yaml import MANIFESTS
from kn_lambda.gitignore import OWN_FILE
from kn_lambda.monorepo_files import beside, joined
from kn_lambda.output import Output, few, shown
from kn_lambda.project_files import Contents, contents_of, pack
from kn_lambda.prompts import can_ask, confirmed

_SOURCES: Final = (".py", ".js", ".mjs", ".cjs", ".ts", ".mts", ".cts", ".go", ".sh", ".toml", "Dockerfile")


def upload(
    given: Namespace, service: Service, name: str, spec: Mapping[str, Any], output: Output
) -> tuple[dict[str, Any], Sequence[str]]:
    """Return the parts of `spec` that follow from the code, and the names of what was left out."""
    folder, found = Path(given.folder), service.find(function_path(name))
    now = {} if found.get("deleted_at") else found
    _mind_others(now, given, name, output)
    # A handler that was named counts until another is named.
    running = next((one["handler"] for one in now.get("revisions", ())), None)
    has = functools.cache(functools.partial(running_code.files_of, service, name, now))
    handler = (spec.get("runtime") or {}).get("handler") or (running or "").removeprefix(WEB)
    contents = contents_of(folder, handler, running=has)
    more, notice = durable_functions.change_of(spec, contents.durable, now.get("configuration", {}))
    for text in filter(None, (contents.told, notice)):
        output.say(text)
    with tempfile.TemporaryDirectory() as made:
        if (around := beside(folder, contents.files.values())).is_needed:
            contents = joined(folder, contents, around, Path(made), has)
            for told in contents.told_beside:
                output.say(told)
        _refuse_secrets(contents.files)
        stored = _stored(service, name, contents, folder, Path(made, "code.tar.gz"), output)
    return {"source": {"type": "s3", "s3": stored}, **more}, contents.left_out


def _stored(
    service: Service, name: str, contents: Contents, folder: Path, archive: Path, output: Output
) -> dict[str, str]:
    """Return bucket and key of the code, which is packed into `archive`."""
    files = _code(contents.files, folder)
    path = function_path(name, "code", pack(files, archive))
    answer = service.ask("HEAD", path, accept=(404,))
    if answer.status != 404:
        if "knative-lambda-key" not in answer.headers:
            raise answer.unexpected("the header knative-lambda-key")
        return {key: answer.headers[f"knative-lambda-{key}"] for key in ("bucket", "key")}
    stored = service.ask("PUT", path, archive, headers={"Content-Type": "application/gzip"}).json()
    linked = f", including {few(contents.linked)}" if contents.linked else ""
    count = "1 file" if len(files) == 1 else f"{len(files)} files"
    output.say(f"uploaded {count}, {archive.stat().st_size / 1024:.0f} KiB{linked}")
    return {key: stored[key] for key in ("bucket", "key")}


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
        confirmed(f"{told}\noverwrite it", given, output)
    else:
        output.say(f"{told}\n  to roll back to it: kn-lambda rollback {name} {running['revision']}")


def _refuse_secrets(files: Mapping[str, Path]) -> None:
    """Raise CommandError for a token in clear text: the service refuses it too, but then it has been sent."""
    settings = (".npmrc", ".yarnrc", ".yarnrc.yml")
    try:
        reject_plaintext_secrets(
            {name: path.read_bytes() for name, path in files.items() if name.endswith(settings)}
        )
    except InvalidManifest as error:
        raise CommandError(
            str(error), Exit.MISUSED, f"add the file to {OWN_FILE} if the build does not need it"
        ) from error
