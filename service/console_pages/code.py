"""The code editor, with diffs between revisions, and the form for a new function.

It converts a revision's archive to editable text files, and back.
"""

import asyncio
import contextlib
import hashlib
import os.path
import tarfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import IO, Any, Final, Self

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionJson, RevisionJson
from automation.errors import InvalidEvent, PlatformError
from automation.events.function_ids import NAME, is_function_id
from automation.events.model import FunctionId
from automation.events.types import TYPE_PREFIX
from automation.function_stacks.function_list import Query
from automation.plans.line_diffs import LineDiffs
from automation.source import build_context
from automation.source.build_context import File
from automation.source.code import CHUNK_BYTES
from automation.source.monorepos import FOLDER_FILE
from components.manifests.function import WEB
from kn_common import textfiles
from service.auth.tenant_scope import select_tenant
from service.console.starter_code import LANGUAGES, TEMPLATES, Starter, load_starter
from service.console_pages.change import event_from_form, plan_page, result_page, send_for_reply
from service.console_pages.responses import Console, redirect_to
from service.http.errors import NotFound
from service.rest.functions import require_function
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

PATH: Final = "/console/functions/{third_party_id}/{parser_id}/code"
MAX_EDITABLE_BYTES: Final = 256 * 1024
"""Limit for all editable files together, because one form submits them all."""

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

    async def load_files(function: FunctionId, revision: int) -> ArchiveFiles:
        with await console.code.open_revision(function, revision) as archive:
            return await asyncio.to_thread(ArchiveFiles.from_archive, archive)

    async def show(request: Request) -> Response:
        function = function_from_path(request)
        description = await require_function(function, console.live_status.describe)
        revision_text = request.query_params.get("revision") or str(_latest_revision(description)["revision"])
        if not revision_text.isdecimal():
            raise InvalidEvent("revision: must be a revision number")
        files = await load_files(function, int(revision_text))
        running_files = (
            files
            if int(revision_text) == description["revision"]
            else await load_files(function, _latest_revision(description)["revision"])
        )
        return await editor(
            request,
            description,
            files,
            revision=int(revision_text),
            diff=diff_files(running_files.texts, files.texts),
        )

    async def editor(
        request: Request, description: FunctionJson, files: ArchiveFiles, **values: Any
    ) -> Response:
        defaults: dict[str, Any] = {
            "name": str(function_from_path(request)),
            "base": _latest_revision(description)["revision"],
            "outdated": False,
            "expires_at": await console.read_expiry(request.state.scope),
        }
        texts = sort_files(files.texts, _latest_revision(description)["handler"])
        return console.page(
            request, "code", found=description, texts=texts, others=files.others, **defaults | values
        )

    async def change(request: Request) -> Response:
        function = function_from_path(request)
        form = await console.form(request)
        description = await require_function(function, console.live_status.describe)
        submitted = {
            name.removeprefix(_FILE_FIELD_PREFIX): text
            for name, text in form.items()
            if name.startswith(_FILE_FIELD_PREFIX)
        }
        if form.get("new"):
            submitted[form["new"]] = form.get("text", "")
        newest, base_hash = _latest_revision(description), _content_hash_of(description, form.get("base", ""))
        current = await load_files(function, newest["revision"])
        diff = diff_files(current.texts, {**current.texts, **submitted})
        if newest["content_hash"] != base_hash:
            draft = ArchiveFiles({**current.texts, **submitted}, current.others)
            return await editor(
                request, description, draft, revision=newest["revision"], diff=diff, outdated=True
            )
        changed = {path: text for path, text in submitted.items() if current.texts.get(path) != text}
        with await console.code.open_revision(function, newest["revision"]) as archive:
            packed_archive = await asyncio.to_thread(edit_archive, archive, changed)
        event = event_from_form({"type": f"{TYPE_PREFIX}command.service.update", "subject": str(function)})
        event["data"] = {
            "metadata": {"namespace": function.third_party_id, "name": function.parser_id},
            "spec": {"source": await _store_archive(console, function, *packed_archive)},
        }
        return await plan_page(console, request, event, edited=True)

    async def show_new(request: Request) -> Response:
        fields = dict(request.query_params)
        if "name" not in fields:
            tenant = request.state.scope.tenant_id or request.state.holder.tenant
            fields["name"] = f"{tenant}/" if tenant else await _default_name_prefix(console)
        selected = _displayed_starter(fields)
        schedule = next((entry["schedule"] for entry in selected.spec.get("schedules", ())), "")
        defaults = {
            "packages": selected.packages,
            "on": ", ".join(selected.spec.get("on", ())),
            "schedule": schedule,
        }
        return _render_new_form(console, request, defaults | fields)

    async def deploy(request: Request) -> Response:
        fields = await console.form(request)
        try:
            function = _parse_function_id(fields.get("name", ""))
            select_tenant(request, function.third_party_id)
            existing = await console.live_status.describe(function)
            if existing and existing["phase"] != "deleted":
                raise InvalidEvent(
                    f"{function} already exists; choose another name, or edit the code on the function's page"
                )
            event = event_from_form(
                {"type": f"{TYPE_PREFIX}command.function.deploy", "subject": str(function)}
            )
            event["data"] = _deploy_data(function, fields)
            event["data"]["spec"]["source"] = await _store_form_files(console, function, fields)
            reply = await send_for_reply(console, request, event)
        except PlatformError as error:
            return _render_new_form(console, request, fields, error)
        if reply.get("status") in ("started", "queued"):
            return redirect_to(f"/console/functions/{function}")
        return result_page(console, request, event, reply)

    return [
        Endpoint("GET", PATH, show),
        Endpoint("POST", PATH, change),
        Endpoint("GET", "/console/new", show_new),
        Endpoint("POST", "/console/new", deploy),
    ]


def sort_files(texts: Mapping[str, str], handler: str) -> dict[str, str]:
    """Return the handler's file first, then the function's other files, shared code, and hidden files."""
    folder, module = texts.get(FOLDER_FILE, "").strip(), handler.removeprefix(WEB).partition(":")[0]
    # A handler such as `app.main.handler` ends with the name of its object.
    stems = {module, module.rpartition(".")[0], module.rpartition(".")[0].replace(".", "/")}

    def rank(path: str) -> tuple[bool, bool, bool, str]:
        is_own = not folder or path.startswith(f"{folder}/")
        is_handler = is_own and os.path.splitext(path.removeprefix(f"{folder}/"))[0] in stems
        return not is_handler, "/." in f"/{path}", not is_own, path

    return {path: texts[path] for path in sorted(texts, key=rank)}


async def _store_archive(
    console: Console, function: FunctionId, digest: str, archive: IO[bytes]
) -> dict[str, Any]:
    """Store and close an archive, and return it as `spec.source`."""
    location = console.code.location(function, digest)
    with archive:
        await console.code.put(function, location, archive)
    return {"type": "s3", "s3": {"bucket": location.bucket, "key": location.key}}


def _latest_revision(description: FunctionJson) -> RevisionJson:
    """Return the latest revision. Raises NotFound."""
    if not description["revisions"]:
        raise NotFound("this function has no revision yet, so there is no code to show")
    return description["revisions"][0]


def _content_hash_of(description: FunctionJson, number: str) -> str | None:
    """Return the content hash of the edited revision, or None if it has left the history."""
    matches = (revision for revision in description["revisions"] if str(revision["revision"]) == number)
    return next((revision["content_hash"] for revision in matches), None)


async def _default_name_prefix(console: Console) -> str:
    """Return the first function's tenant as a name prefix, because most users have only one."""
    try:
        functions = (await console.live_status.page(Query(limit=1))).functions
    except PlatformError:
        return ""
    return f"{functions[0]['third_party_id']}/" if functions else ""


def _parse_function_id(name: str) -> FunctionId:
    tenant, slash, function = name.strip().partition("/")
    if not slash or not is_function_id(tenant, function):
        raise InvalidEvent(
            f"name: must be TENANT/NAME, such as shop/prices; each part must be {NAME.allowed}"
        )
    return FunctionId(tenant, function)


def _selected_starter(fields: Mapping[str, str]) -> Starter:
    """Return the starter that is selected in a form. Raises InvalidEvent."""
    try:
        return load_starter(fields.get("template", "call"), fields.get("language", "python"))
    except LookupError as error:
        raise InvalidEvent(str(error)) from None


def _displayed_starter(fields: Mapping[str, str]) -> Starter:
    """Return the starter to display: the selected one, or the closest that exists."""
    for candidate in (fields, {**fields, "language": "python"}):
        with contextlib.suppress(InvalidEvent):
            return _selected_starter(candidate)
    return _selected_starter({})


async def _store_form_files(
    console: Console, function: FunctionId, fields: Mapping[str, str]
) -> dict[str, Any]:
    """Store the form's files, and return them as `spec.source`."""
    language = _selected_starter(fields).language
    if not fields.get("code", "").strip():
        raise InvalidEvent(f"{language.file} is empty; it must contain the handler")
    texts = {language.file: fields["code"], language.packages: fields.get("packages", "")}
    files = {name: text.encode() for name, text in sorted(texts.items()) if text.strip()}
    packed_archive = await asyncio.to_thread(
        pack_archive, [(name, len(data), (data,)) for name, data in files.items()]
    )
    return await _store_archive(console, function, *packed_archive)


def _deploy_data(function: FunctionId, fields: Mapping[str, str]) -> dict[str, Any]:
    """Return the deployment event's data for a form, without the code. Raises InvalidEvent."""
    spec = {
        key: value for key, value in _selected_starter(fields).spec.items() if key not in ("on", "schedules")
    }
    if types := fields.get("on", "").replace(",", " ").split():
        spec["on"] = types
    if variables := _parse_variables(fields.get("variables", "")):
        spec["env"] = variables
    if schedule := fields.get("schedule", "").strip():
        spec["schedules"] = [{"name": "regularly", "schedule": schedule}]
    if timeout := fields.get("timeout", "").strip():
        spec["timeoutSeconds"] = int(timeout) if timeout.isdecimal() else timeout
    return {
        "metadata": {"namespace": function.third_party_id, "name": function.parser_id},
        "spec": spec,
        **({"reason": fields["reason"]} if fields.get("reason", "").strip() else {}),
    }


def _parse_variables(text: str) -> dict[str, str]:
    variables = {}
    for line in filter(str.strip, text.splitlines()):
        name, equals, value = line.partition("=")
        if not equals:
            raise InvalidEvent(f"variables: {line.strip()!r} has no '='; use one NAME=value per line")
        variables[name.strip()] = value.strip()
    return variables


def _render_new_form(
    console: Console, request: Request, fields: Mapping[str, str], error: PlatformError | None = None
) -> Response:
    """Render the form for a new function with the submitted values."""
    options = {"starter": _displayed_starter(fields), "templates": TEMPLATES, "languages": LANGUAGES}
    return console.page(request, "new_function", error, given=fields, **options)
