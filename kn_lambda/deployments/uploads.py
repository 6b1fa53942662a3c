"""Uploads a folder's code, unless the control plane already has it."""

import contextlib
import math
import tempfile
import threading
from argparse import Namespace
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from automation.api_types.functions import FunctionJson
from automation.source.manifest_files import InvalidManifest
from automation.source.monorepos import FOLDER_FILE
from automation.source.package_credentials import reject_plaintext_credentials
from automation.specs.manifest import MANIFESTS
from components.manifests.function import WEB
from kn_common.uploads.exclusions import FUNCIGNORE
from kn_lambda.api.client import Service
from kn_lambda.api.transport import RECORD_ONLY, function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import durable_functions, git
from kn_lambda.project.monorepo_files import describe_omitted_imports, find_dependencies, merge_contents
from kn_lambda.project.project_files import Contents, collect_contents, pack, resolve_files
from kn_lambda.terminal.output import Output, summarize_names
from kn_lambda.terminal.prompts import can_prompt, confirm

_SOURCE_SUFFIXES: Final = (
    ".py",
    ".js",
    ".mjs",
    ".cjs",
    ".ts",
    ".mts",
    ".cts",
    ".go",
    ".sh",
    ".toml",
    "Dockerfile",
)
_SMALL_ARCHIVE_BYTES: Final = 1024 * 1024
_PACKING: Final = threading.Lock()
"""Packing uses `ast` and `warnings`, which are not thread-safe."""
_LARGE_UPLOAD: Final = threading.Lock()
"""A tenant has few slots for large uploads, and parallel ones would only share the bandwidth."""


@dataclass(frozen=True)
class PackedCode:
    """A folder's code as an archive."""

    archive: Path
    sha256: str
    file_count: int
    contents: Contents
    additions: Mapping[str, Any]
    """The `spec` fields that were detected in the code."""
    sources: Sequence[Path]
    """The folder, followed by the folders and files outside it that the archive includes."""


@dataclass(frozen=True)
class Upload:
    """Code that the control plane has stored."""

    spec: Mapping[str, Any]
    """The `spec` fields that are derived from the code."""
    excluded: Sequence[str] = ()
    sources: Sequence[Path] = ()
    """As in PackedCode."""


def upload(
    folder: Path,
    service: Service,
    name: str,
    spec: Mapping[str, Any],
    current: FunctionJson | None,
    output: Output,
) -> Upload:
    """Upload a function's code."""
    with contextlib.ExitStack() as cleanup:
        with _PACKING:
            code = cleanup.enter_context(pack_code(folder, spec, current, output))
        stored = _store_archive(service, name, code, output)
    fields = {"source": {"type": "s3", "s3": stored}, **code.additions}
    return Upload(fields, code.contents.left_out, code.sources)


def find_current(service: Service, name: str) -> FunctionJson | None:
    """Return a function, or None if it is unknown or deleted. Raises CommandError."""
    function = service.find_function(name, RECORD_ONLY)
    return function if function and not function.get("deleted_at") else None


@contextlib.contextmanager
def pack_code(
    folder: Path, spec: Mapping[str, Any], current: FunctionJson | None, output: Output
) -> Iterator[PackedCode]:
    """Pack the code into a temporary archive.

    `current` is the result of `find_current`. Its handler stays in effect.
    """
    # An explicit handler applies until another one is specified.
    revisions = current.get("revisions", ()) if current else ()
    deployed_handler = next((revision["handler"] for revision in revisions), None)
    handler = (spec.get("runtime") or {}).get("handler") or (deployed_handler or "").removeprefix(WEB)
    contents = collect_contents(folder, handler)
    additions, notice = durable_functions.infer_durable_spec(
        spec, contents.durable, current.get("configuration", {}) if current else {}
    )
    for text in filter(None, (contents.notices, notice)):
        output.info(text)
    if warning := describe_omitted_imports(folder, contents.files.values()):
        output.warn(warning)
    folders = [folder.resolve(), *((folder / link).resolve() for link in contents.linked)]
    with tempfile.TemporaryDirectory() as work_dir:
        if (dependencies := find_dependencies(folder, contents.files.values())).is_needed:
            contents = merge_contents(folder, contents, dependencies, Path(work_dir))
            for message in contents.package_notices:
                output.info(message)
        _reject_plaintext_tokens(contents.files)
        files, archive = _without_manifest(contents.files, folder), Path(work_dir, "code.tar.gz")
        sources = _list_sources([*folders, *dependencies.packages], contents.files)
        yield PackedCode(archive, pack(files, archive), len(files), contents, additions, sources)


def _list_sources(folders: Sequence[Path], files: Mapping[str, Path]) -> list[Path]:
    """Return the folders and the files outside them. Unlike a list of files, a folder covers deletions."""
    paths = resolve_files(path for name, path in files.items() if name != FOLDER_FILE)
    others = (path for path in paths if not any(map(path.is_relative_to, folders)))
    return list(dict.fromkeys([*folders, *others]))


def _store_archive(service: Service, name: str, code: PackedCode, output: Output) -> dict[str, str]:
    """Upload the archive if needed, and return its bucket and key."""
    path = function_path(name, "code", code.sha256)
    response = service.request("HEAD", path, accept=(404,))
    if response.status != 404:
        if "knative-lambda-key" not in response.headers:
            raise response.unexpected_error("the header knative-lambda-key")
        return {key: response.headers[f"knative-lambda-{key}"] for key in ("bucket", "key")}
    size = code.archive.stat().st_size
    with _LARGE_UPLOAD if size > _SMALL_ARCHIVE_BYTES else contextlib.nullcontext():
        stored = service.store_archive(name, code.archive, code.sha256)
    linked = f", including {summarize_names(code.contents.linked)}" if code.contents.linked else ""
    count = "1 file" if code.file_count == 1 else f"{code.file_count} files"
    output.info(f"uploaded {count}, {math.ceil(size / 1024)} KiB{linked}")
    return stored


def _without_manifest(files: Mapping[str, Path], folder: Path) -> Mapping[str, Path]:
    """Exclude function.yaml unless the code mentions it, so that setting changes need no rebuild."""
    manifests = {(folder / name).resolve() for name in MANIFESTS}
    resolved = zip(files.items(), resolve_files(files.values()), strict=True)
    code_files = {name: path for (name, path), real_path in resolved if real_path not in manifests}
    if len(code_files) == len(files):
        return files
    sources = (path.read_bytes() for name, path in code_files.items() if name.endswith(_SOURCE_SUFFIXES))
    return files if any(b"function.y" in text for text in sources) else code_files


def describe_overwrite(function: FunctionJson | None, args: Namespace, name: str) -> str:
    """Return a warning if the deployed commit is missing from the folder, or else an empty string."""
    running = next(iter(function.get("revisions", ())), None) if function else None
    if not running or not (commit := running.get("commit")) or not git.is_commit_missing(args, commit):
        return ""
    return (
        f"revision {running['revision']} of {name} has a commit that is not in this folder: "
        f"{commit['subject']} ({commit['id'][:7]}, {commit['author']})\n"
        f"  to roll back to it: kn-lambda rollback {name} {running['revision']}"
    )


def confirm_overwrite(warnings: Iterable[str], args: Namespace, output: Output) -> None:
    """Warn of what a deployment overwrites, or ask once on a terminal. Raises CommandError."""
    if not (found := list(filter(None, warnings))):
        return
    will_deploy = "yes" in args and not args.plan  # The `plan` command has no --yes flag.
    if will_deploy and not args.yes and can_prompt(args, output):
        lines = [warning.partition("\n")[0] for warning in found]
        confirm("\n".join([*lines, f"overwrite {'them' if found[1:] else 'it'}"]), args, output)
    else:
        for warning in found:
            output.warn(warning)


def _reject_plaintext_tokens(files: Mapping[str, Path]) -> None:
    """Raise CommandError for a plaintext token, so that it is never sent to the control plane."""
    try:
        reject_plaintext_credentials(
            files, lambda paths: ((path, files[path].read_bytes()) for path in paths)
        )
    except InvalidManifest as error:
        raise CommandError(
            str(error), Exit.USAGE_ERROR, f"add the file to {FUNCIGNORE} if the build does not need it"
        ) from error
