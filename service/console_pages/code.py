"""The code editor, with diffs between revisions.

It converts a revision's archive to editable text files, and back.
"""

import asyncio
import contextlib
import hashlib
import posixpath
import tarfile
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import IO, Any, Final, Self

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionJson
from automation.errors import InvalidEvent, PlatformError, RevisionNotFound
from automation.events.model import FunctionId
from automation.events.types import TYPE_PREFIX
from automation.functions.duplicates import SUPERSEDED
from automation.functions.plan_ids import EXPIRED
from automation.functions.remedies import revision_entry
from automation.plans.line_diffs import LineDiffs
from automation.source import build_context
from automation.source.build_context import File
from automation.source.code import CHUNK_BYTES, in_memory
from automation.source.ignored_files import select_source_files
from automation.source.limits import path_problems
from automation.source.monorepos import FOLDER_FILE
from automation.specs.manifest import MANIFESTS
from components.manifests.function import WEB
from kn_common import textfiles
from kn_common.uploads.exclusions import find_excluded
from service.console.scope import Scope
from service.console_pages.change import event_from_form, plan_page
from service.console_pages.responses import Console, redirect_to
from service.http.errors import NotFound
from service.rest.functions import require_function
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

PATH: Final = "/console/functions/{third_party_id}/{parser_id}/code"
MAX_EDITABLE_BYTES: Final = 256 * 1024
"""Limit for all editable files together, because one form submits them all."""

LAST_BUILD: Final = "build"
"""Selects the code of the last build, in place of a revision's number."""

_EXECUTABLE: Final = 0o111
_FILE_FIELD_PREFIX: Final = "file:"
"""Prefix of the form fields that contain a file's text. The file's path follows it."""


@dataclass(frozen=True)
class ArchiveFiles:
    """The files of an archive: the content of editable ones, and the sizes of all others."""

    texts: Mapping[str, str]
    others: Mapping[str, int]

    @classmethod
    def from_archive(cls, archive: IO[bytes]) -> Self:
        """Read a revision's code archive."""
        texts, sizes, remaining = {}, {}, MAX_EDITABLE_BYTES
        with tarfile.open(fileobj=archive, mode="r:gz") as files:
            for member in files:
                text = _read_text(files, member) if member.size <= remaining else None
                if text is None:
                    sizes[member.name] = member.size
                else:
                    texts[member.name] = text
                    remaining -= member.size
        return cls(texts, sizes)


def edit_archive(archive: IO[bytes], texts: Mapping[str, str]) -> tuple[str, IO[bytes]]:
    """Replace files in an archive. Return its SHA-256 and the new archive, which the caller closes.

    Other files, modes and line endings are preserved.
    """
    with tarfile.open(fileobj=archive, mode="r:gz") as files:
        members = {member.name: member for member in files}
        executable = {name for name, member in members.items() if member.mode & _EXECUTABLE}

        def contents() -> Iterator[File]:
            for name in sorted({*members, *texts}):
                if name not in texts:
                    yield name, members[name].size, _read_chunks(files, members[name])
                    continue
                content = texts[name].encode()
                if name in members and b"\r\n" in b"".join(_read_chunks(files, members[name])):
                    content = content.replace(b"\n", b"\r\n")
                yield name, len(content), (content,)

        return pack_archive(contents(), executable)


def pack_archive(files: Iterable[File], executable: Collection[str] = ()) -> tuple[str, IO[bytes]]:
    """Pack files that are sorted by path. Return the SHA-256 and the archive, which the caller closes."""
    _, archive = build_context.pack(files, executable)
    digest = hashlib.file_digest(archive, "sha256")  # type: ignore[arg-type] # it has `readinto`
    archive.seek(0)
    return digest.hexdigest(), archive


def diff_files(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    """Return the lines of a unified diff, by file."""
    diffs, lines = LineDiffs(), list[str]()
    for path in sorted({*before, *after}):
        old, new = (files.get(path, "").splitlines() for files in (before, after))
        if old != new:
            hunks = diffs.compare(old, new) or ("@@ too many changes to show @@",)
            lines += (f"--- {path}", f"+++ {path}", *hunks)
    return lines


def _read_text(files: tarfile.TarFile, member: tarfile.TarInfo) -> str | None:
    try:
        return textfiles.decode(b"".join(_read_chunks(files, member)), member.name)
    except textfiles.UnreadableText:
        return None


def _read_chunks(files: tarfile.TarFile, member: tarfile.TarInfo) -> Iterable[bytes]:
    content = files.extractfile(member)
    while content and (chunk := content.read(CHUNK_BYTES)):
        yield chunk


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def open_code(function: FunctionId, source: str) -> IO[bytes]:
        if not (source == LAST_BUILD or source.isdecimal()):
            raise InvalidEvent("revision: must be a revision number")
        return await console.code.open_revision(function, None if source == LAST_BUILD else int(source))

    async def load_files(function: FunctionId, source: str) -> ArchiveFiles:
        with await open_code(function, source) as archive:
            return await asyncio.to_thread(ArchiveFiles.from_archive, archive)

    async def load_running(description: FunctionJson, source: str, files: ArchiveFiles) -> Mapping[str, str]:
        """Return the newest revision's editable files, if it has code. `files` are those of `source`."""
        newest = str(description["revision"])
        if source == newest:
            return files.texts
        has_code = _running_hash(description)
        return (await load_files(FunctionId.from_json(description), newest)).texts if has_code else {}

    async def show(request: Request) -> Response:
        function = function_from_path(request)
        description = await require_function(function, console.live_status.describe)
        source = request.query_params.get("revision")
        if not source and (unapplied := _find_unapplied(description)):
            with contextlib.suppress(RevisionNotFound):  # The code of a failed build expires.
                return await editor(request, description, unapplied, {})
        if not description["revision"]:
            return redirect_to(Scope(function.third_party_id).url("/console/new", name=str(function)))
        return await editor(request, description, source or str(description["revision"]), {})

    async def editor(
        request: Request, description: FunctionJson, source: str, edits: Mapping[str, str], **values: Any
    ) -> Response:
        function = function_from_path(request)
        files = await load_files(function, source)
        running = await load_running(description, source, files) or files.texts
        texts = {**files.texts, **edits}
        handler = next((revision["handler"] for revision in description["revisions"]), "handler.handler")
        return console.page(
            request,
            "code",
            name=str(function),
            found=description,
            expires_at=await console.read_expiry(request.state.scope),
            source=source,
            unapplied=_find_unapplied(description),
            base=_identify_base(description, source),
            undecided_events=list_undecided(description),
            manifest=_find_manifest(texts),
            texts=sort_files(texts, handler),
            others=files.others,
            diff=diff_files(running, texts),
            **{"outdated": False, **values},
        )

    async def build_update(
        description: FunctionJson, source: str, edits: Mapping[str, str], form: Mapping[str, str]
    ) -> dict[str, Any]:
        """Store the edited code, and return the data of the event that deploys it. Raises PlatformError."""
        function = FunctionId.from_json(description)
        files = await load_files(function, source)
        texts = dict.fromkeys(files.others, "") | {**files.texts, **edits}
        changed = {path: text for path, text in edits.items() if files.texts.get(path) != text}
        changed |= _parse_new_file(form, texts)
        with await open_code(function, source) as archive:
            packed_archive = await asyncio.to_thread(edit_archive, archive, changed)
        stored = await store_archive(console, function, *packed_archive)
        metadata = {"namespace": function.third_party_id, "name": function.parser_id}
        data = {"metadata": metadata, "spec": {"source": stored, **_parse_canary(form.get("canary", ""))}}
        if not (manifest := _find_manifest(texts | changed)):
            return data
        # An unchanged file stays as it is applied, because its sender may have limited or overridden it.
        running = await load_running(description, source, files)
        if (dict(files.texts) | changed).get(manifest) != running.get(manifest):
            stored["useFunctionYaml"] = True
        return {**data, "layers": {"flags": {}}}  # Variables from the console continue to override the file.

    async def change(request: Request) -> Response:
        function, form = function_from_path(request), await console.form(request)
        description = await require_function(function, console.live_status.describe)
        if not (description["revision"] or description["build"]):
            raise NotFound(f"{function} has no code any more; create it again as a new function")
        edits = {
            name.removeprefix(_FILE_FIELD_PREFIX): text
            for name, text in form.items()
            if name.startswith(_FILE_FIELD_PREFIX)
        }
        unapplied = _find_unapplied(description)
        edits_unapplied = unapplied and (form.get("source") == unapplied or not description["revision"])
        source = unapplied if edits_unapplied else str(description["revision"])
        if form.get("base", "") != _identify_base(description, form.get("source", "")):
            return await editor(request, description, source, edits, outdated=True)
        try:
            event = event_from_form(
                {"type": f"{TYPE_PREFIX}command.service.update", "subject": str(function)}
            )
            event["data"] = await build_update(description, source, edits, form)
            return await plan_page(console, request, event, edited=True)
        except PlatformError as error:
            return await editor(request, description, source, edits, error=error)

    return [Endpoint("GET", PATH, show), Endpoint("POST", PATH, change)]


def sort_files(texts: Mapping[str, str], handler: str) -> dict[str, str]:
    """Return the handler's file first, then the function's other files, shared code, and hidden files."""
    folder, module = texts.get(FOLDER_FILE, "").strip(), handler.removeprefix(WEB).partition(":")[0]
    # A handler such as `app.main.handler` ends with the name of its object.
    stems = {module, module.rpartition(".")[0], module.rpartition(".")[0].replace(".", "/")}

    def rank(path: str) -> tuple[bool, bool, bool, str]:
        is_own = not folder or path.startswith(f"{folder}/")
        is_handler = is_own and posixpath.splitext(path.removeprefix(f"{folder}/"))[0] in stems
        return not is_handler, "/." in f"/{path}", not is_own, path

    return {path: texts[path] for path in sorted(texts, key=rank)}


async def store_archive(
    console: Console, function: FunctionId, digest: str, archive: IO[bytes]
) -> dict[str, Any]:
    """Store and close an archive, and return it as `spec.source`."""
    location = console.code.location(function, digest)
    with archive:
        await console.code.put(function, location, archive)
    return {"type": "s3", "s3": {"bucket": location.bucket, "key": location.key}}


def list_undecided(description: FunctionJson) -> list[str]:
    """Return the IDs of the events that were neither applied nor rejected. Their drafts are still needed."""
    pending = [description["parked"]["event_id"]] if description["parked"] else []
    return pending + [each["id"] for each in description["events"] if each["status"] in (EXPIRED, SUPERSEDED)]


def _identify_base(description: FunctionJson, source: str) -> str:
    """Return the content hashes that an edit depends on. It is outdated once they have changed."""
    build = description["build"] if source == LAST_BUILD else None
    return _running_hash(description) + (build["content_hash"] if build else "")


def _running_hash(description: FunctionJson) -> str:
    return next((revision["content_hash"] or "" for revision in description["revisions"]), "")


def _find_unapplied(description: FunctionJson) -> str:
    """Return the code that a user would fix: LAST_BUILD, a revision that was rolled back, or ""."""
    build, aborted = description["build"], description["given_up"]
    if build and (build["status"] == "failed" or not description["revision"]):
        return LAST_BUILD
    test = description.get("trial")
    is_blocked = build and test and test["status"] == "waiting" and test["build_id"] == build["build_id"]
    if build and is_blocked and build["content_hash"] != _running_hash(description):
        return LAST_BUILD
    failed = revision_entry(description, aborted["revision"]) if aborted else None
    is_other_code = failed and failed["content_hash"] not in (None, _running_hash(description))
    return str(failed["revision"]) if failed and is_other_code else ""


def _find_manifest(texts: Mapping[str, str]) -> str:
    """Return the path of the function's function.yaml, or an empty string."""
    paths = (posixpath.join(texts.get(FOLDER_FILE, "").strip(), name) for name in MANIFESTS)
    return next((path for path in paths if path in texts), "")


def _parse_canary(text: str) -> dict[str, list[int | str]]:
    """Return the field of `spec` for a list such as `10, 50`. The event's parser checks the values."""
    steps = [step.removesuffix("%") for step in text.replace(",", " ").split()]
    return (
        {"canary": [int(step) if step.isdecimal() and len(step) < 4 else step for step in steps]}
        if steps
        else {}
    )


def _parse_new_file(form: Mapping[str, str], texts: Mapping[str, str]) -> dict[str, str]:
    """Return the file that a form adds, if any. Raises InvalidEvent."""
    path, text = form.get("new", "").strip(), form.get("text", "")
    if not path:
        if text.strip():
            raise InvalidEvent("new: the new file needs a path, such as helpers.py")
        return {}
    if problems := [f"{path} already exists; edit it above"] if path in texts else path_problems(path):
        raise InvalidEvent(f"new: {problems[0]}")
    if reason := _explain_ineffective(path, {**texts, path: text}):
        raise InvalidEvent(f"new: {path} {reason}")
    return {path: text}


def _explain_ineffective(path: str, texts: Mapping[str, str]) -> str:
    """Return why a deployment would ignore a file, or an empty string."""
    if posixpath.basename(path) in MANIFESTS and path != _find_manifest(texts):
        read = _find_manifest(texts) or posixpath.join(texts.get(FOLDER_FILE, "").strip(), MANIFESTS[0])
        return f"would have no effect, because the function's settings come from {read}"
    code = in_memory({name: text.encode() for name, text in texts.items()})
    with contextlib.suppress(ValueError):  # The plan reports an invalid .funcignore.
        if path in find_excluded(code, code.__getitem__):
            return (
                "is not deployed, because such files contain credentials or .funcignore lists it; "
                "set variables and secrets under Settings"
            )
    is_source = unicodedata.normalize("NFC", path) in select_source_files(code)
    return "" if is_source else "is not deployed, because it belongs to a tool or to installed packages"
