"""The editors: of a function's code, with its differences between revisions, and of a new function.

Converts a revision's archive to texts that people can edit, and back.
"""

import asyncio
import contextlib
import difflib
import hashlib
import tarfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import IO, Any, Final, Self

from starlette.requests import Request
from starlette.responses import Response

import textfiles
from automation.errors import InvalidEvent, PlatformError
from automation.events.field_readers import NAME
from automation.events.model import FunctionId
from automation.events.types import NEWER
from automation.function_stacks.function_list import Query
from automation.source import build_context
from automation.source.build_context import File
from automation.source.code import CHUNK_BYTES
from console.starter_code import LANGUAGES, TEMPLATES, Starter, load_starter
from service.console_pages.change import answer_to, event_of, planned, result_page
from service.console_pages.responses import Console, redirect_to
from service.errors import NotFound
from service.rest.functions import described
from service.rest.parameters import function_of
from service.routing import Endpoint

PATH: Final = "/console/functions/{third_party_id}/{parser_id}/code"
EDITED_BYTES: Final = 256 * 1024
"""Limit for all texts together, since one form sends them all."""

_EXECUTABLE: Final = 0o111
_FILE: Final = "file:"
"""Prefix of form fields with a file's text, before the file's path."""


@dataclass(frozen=True)
class Texts:
    """The files of an archive: those that can be edited, and the sizes of all others."""

    texts: Mapping[str, str]
    others: Mapping[str, int]

    @classmethod
    def of(cls, archive: IO[bytes]) -> Self:
        """Read an archive that `CodeKeeper.of_revision` returned."""
        texts, others, left = {}, {}, EDITED_BYTES
        with tarfile.open(fileobj=archive, mode="r:gz") as files:
            for member in files:
                text = _text(files, member) if member.size <= left else None
                if text is None:
                    others[member.name] = member.size
                else:
                    texts[member.name] = text
                    left -= member.size
        return cls(texts, others)


def edited(archive: IO[bytes], texts: Mapping[str, str]) -> tuple[str, IO[bytes]]:
    """Replace texts in an archive; return the SHA-256 of the new archive, and the archive, to be closed.

    Other files, modes and line endings stay as they are.
    """
    with tarfile.open(fileobj=archive, mode="r:gz") as files:
        members = {member.name: member for member in files}
        executable = {name for name, member in members.items() if member.mode & _EXECUTABLE}

        def contents() -> Iterator[File]:
            for name in sorted({*members, *texts}):
                if name not in texts:
                    yield name, members[name].size, _pieces(files, members[name])
                    continue
                content = texts[name].encode()
                if name in members and b"\r\n" in b"".join(_pieces(files, members[name])):
                    content = content.replace(b"\n", b"\r\n")
                yield name, len(content), (content,)

        return packed(contents(), executable)


def packed(files: Iterable[File], executable: Collection[str] = ()) -> tuple[str, IO[bytes]]:
    """Return the SHA-256 of an archive of files, sorted by path, and the archive, to be closed."""
    _, made = build_context.pack(files, executable)
    digest = hashlib.file_digest(made, "sha256")  # type: ignore[arg-type] # it has `readinto`
    made.seek(0)
    return digest.hexdigest(), made


def differences(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    """Return the lines of a unified diff, by file."""
    return [
        line
        for path in sorted({*before, *after})
        for line in difflib.unified_diff(
            before.get(path, "").splitlines(), after.get(path, "").splitlines(), path, path, lineterm=""
        )
    ]


def _text(files: tarfile.TarFile, member: tarfile.TarInfo) -> str | None:
    try:
        return textfiles.decode(b"".join(_pieces(files, member)), member.name)
    except textfiles.UnreadableText:
        return None


def _pieces(files: tarfile.TarFile, member: tarfile.TarInfo) -> Iterable[bytes]:
    content = files.extractfile(member)
    while content and (piece := content.read(CHUNK_BYTES)):
        yield piece


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    automation = console.automation

    async def texts_of(function: FunctionId, revision: int) -> Texts:
        with await automation.code.open_revision(function, revision) as archive:
            return await asyncio.to_thread(Texts.of, archive)

    async def show(request: Request) -> Response:
        function = function_of(request)
        found = await described(function, automation.describe)
        asked = request.query_params.get("revision") or str(_newest(found)["revision"])
        if not asked.isdecimal():
            raise InvalidEvent("revision: must be a revision number")
        shown = await texts_of(function, int(asked))
        running = shown if int(asked) == found["revision"] else await texts_of(function, found["revision"])
        return editor(
            request, found, shown, revision=int(asked), diff=differences(running.texts, shown.texts)
        )

    def editor(request: Request, found: Mapping[str, Any], shown: Texts, **values: Any) -> Response:
        usual = {"name": str(function_of(request)), "base": _newest(found)["revision"], "outdated": False}
        return console.page(request, "code", found=found, **vars(shown), **usual | values)

    async def change(request: Request) -> Response:
        function = function_of(request)
        form = await console.form(request)
        found = await described(function, automation.describe)
        typed = {name.removeprefix(_FILE): text for name, text in form.items() if name.startswith(_FILE)}
        if form.get("new"):
            typed[form["new"]] = form.get("text", "")
        newest, base = _newest(found), _revision(found, form.get("base", ""))
        present = await texts_of(function, newest["revision"])
        diff = differences(present.texts, {**present.texts, **typed})
        if newest["content_hash"] != base["content_hash"]:
            mine = Texts({**present.texts, **typed}, present.others)
            return editor(request, found, mine, revision=newest["revision"], diff=diff, outdated=True)
        changed = {path: text for path, text in typed.items() if present.texts.get(path) != text}
        with await automation.code.open_revision(function, newest["revision"]) as archive:
            made = await asyncio.to_thread(edited, archive, changed)
        event = event_of({"type": f"{NEWER}command.service.update", "subject": str(function)})
        event["data"] = {
            "metadata": {"namespace": function.third_party_id, "name": function.parser_id},
            "spec": {"source": await _source(console, function, *made)},
        }
        return await planned(console, request, event, edited=True)

    async def show_new(request: Request) -> Response:
        given = dict(request.query_params)
        if "name" not in given:
            given["name"] = await _third_party(console)
        begun = _shown(given)
        schedule = next((one["schedule"] for one in begun.spec.get("schedules", ())), "")
        offered = {
            "packages": begun.packages,
            "on": ", ".join(begun.spec.get("on", ())),
            "schedule": schedule,
        }
        return _new_form(console, request, offered | given)

    async def deploy(request: Request) -> Response:
        given = await console.form(request)
        try:
            function = _function(given.get("name", ""))
            found = await automation.describe(function)
            if found and found["phase"] != "deleted":
                raise InvalidEvent(
                    f"{function} already exists; choose another name, or edit the code on the function's page"
                )
            event = event_of({"type": f"{NEWER}command.function.deploy", "subject": str(function)})
            event["data"] = _data(function, given)
            event["data"]["spec"]["source"] = await _stored(console, function, given)
            answer = await answer_to(console, request, event)
        except PlatformError as error:
            return _new_form(console, request, given, error)
        if answer.get("status") in ("started", "queued"):
            return redirect_to(f"/console/functions/{function}")
        return result_page(console, request, event, answer)

    return [
        Endpoint("GET", PATH, show),
        Endpoint("POST", PATH, change),
        Endpoint("GET", "/console/new", show_new),
        Endpoint("POST", "/console/new", deploy),
    ]


async def _source(console: Console, function: FunctionId, digest: str, archive: IO[bytes]) -> dict[str, Any]:
    """Store and close an archive, and return it as `spec.source`."""
    place = console.automation.code.location(function, digest)
    with archive:
        await console.automation.code.put(place, archive)
    return {"type": "s3", "s3": {"bucket": place.bucket, "key": place.key}}


def _newest(found: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the latest revision. Raises NotFound."""
    if not found["revisions"]:
        raise NotFound("this function has no revision yet, so there is no code to show")
    newest: Mapping[str, Any] = found["revisions"][0]
    return newest


def _revision(found: Mapping[str, Any], number: str) -> Mapping[str, Any]:
    """Return the edited revision; if the history no longer lists it, one without a content hash."""
    known = (one for one in found["revisions"] if str(one["revision"]) == number)
    return next(known, {"content_hash": None})


async def _third_party(console: Console) -> str:
    """Return the beginning of a name: the third party of the first function, as most have one only."""
    try:
        found = (await console.automation.list_functions(Query(limit=1))).functions
    except PlatformError:
        return ""
    return f"{found[0]['third_party_id']}/" if found else ""


def _function(name: str) -> FunctionId:
    third_party, slash, parser = name.strip().partition("/")
    if not slash or not (NAME.accepts(third_party) and NAME.accepts(parser)):
        raise InvalidEvent(
            f"name: must be TENANT/NAME, such as shop/prices; each part must be {NAME.allowed}"
        )
    return FunctionId(third_party, parser)


def _chosen(given: Mapping[str, str]) -> Starter:
    """Return the starter that a form names. Raises InvalidEvent."""
    try:
        return load_starter(given.get("template", "call"), given.get("language", "python"))
    except LookupError as error:
        raise InvalidEvent(str(error)) from None


def _shown(given: Mapping[str, str]) -> Starter:
    """Return the starter that a page shows: as much of the named one as there is."""
    for wanted in (given, {**given, "language": "python"}):
        with contextlib.suppress(InvalidEvent):
            return _chosen(wanted)
    return _chosen({})


async def _stored(console: Console, function: FunctionId, given: Mapping[str, str]) -> dict[str, Any]:
    """Store the form's files, and return them as `spec.source`."""
    language = _chosen(given).language
    if not given.get("code", "").strip():
        raise InvalidEvent(f"{language.file} is empty; it must contain the handler")
    texts = {language.file: given["code"], language.packages: given.get("packages", "")}
    files = {name: text.encode() for name, text in sorted(texts.items()) if text.strip()}
    made = await asyncio.to_thread(packed, [(name, len(data), (data,)) for name, data in files.items()])
    return await _source(console, function, *made)


def _data(function: FunctionId, given: Mapping[str, str]) -> dict[str, Any]:
    """Return the data of the event that deploys what the form says, without the code. Raises InvalidEvent."""
    spec = {key: value for key, value in _chosen(given).spec.items() if key not in ("on", "schedules")}
    if types := given.get("on", "").replace(",", " ").split():
        spec["on"] = types
    if variables := _variables(given.get("variables", "")):
        spec["env"] = variables
    if schedule := given.get("schedule", "").strip():
        spec["schedules"] = [{"name": "regularly", "schedule": schedule}]
    if timeout := given.get("timeout", "").strip():
        spec["timeoutSeconds"] = int(timeout) if timeout.isdecimal() else timeout
    return {
        "metadata": {"namespace": function.third_party_id, "name": function.parser_id},
        "spec": spec,
        **({"reason": given["reason"]} if given.get("reason", "").strip() else {}),
    }


def _variables(text: str) -> dict[str, str]:
    found = {}
    for line in filter(str.strip, text.splitlines()):
        name, equals, value = line.partition("=")
        if not equals:
            raise InvalidEvent(f"variables: {line.strip()!r} has no '='; use one NAME=value per line")
        found[name.strip()] = value.strip()
    return found


def _new_form(
    console: Console, request: Request, given: Mapping[str, str], error: PlatformError | None = None
) -> Response:
    """Answer with the form of a new function as it was filled in."""
    offered = {"starter": _shown(given), "templates": TEMPLATES, "languages": LANGUAGES}
    return console.page(request, "new_function", error, given=given, **offered)
