"""Page with a function's code, its differences between revisions, and an editor.

Converts a revision's archive to texts that people can edit, and back.
"""

import asyncio
import difflib
import hashlib
import tarfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import IO, Any, Final, Self

from starlette.requests import Request
from starlette.responses import Response

import textfiles
from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from automation.events.types import NEWER
from automation.source import build_context
from automation.source.build_context import File
from automation.source.code import PIECE_BYTES
from service.console_pages.change import event_of, planned
from service.console_pages.responses import Console
from service.errors import NotFound
from service.rest.authorization import Endpoint
from service.rest.functions import described
from service.rest.parameters import function_of

EDITED_BYTES: Final = 256 * 1024
"""Limit for all texts together, since one form sends them all."""

_EXECUTABLE: Final = 0o111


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
    executable: set[str] = set()
    with tarfile.open(fileobj=archive, mode="r:gz") as files:
        members = {member.name: member for member in files}
        executable.update(name for name, member in members.items() if member.mode & _EXECUTABLE)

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
    digest = hashlib.sha256()
    while piece := made.read(PIECE_BYTES):
        digest.update(piece)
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
    while content and (piece := content.read(PIECE_BYTES)):
        yield piece


PATH: Final = "/console/functions/{third_party_id}/{parser_id}/code"

_FILE: Final = "file:"
"""Prefix of form fields with a file's text, before the file's path."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    automation = console.automation

    async def texts_of(function: FunctionId, revision: int) -> Texts:
        with await automation.code.of_revision(function, revision) as archive:
            return await asyncio.to_thread(Texts.of, archive)

    async def show(request: Request) -> Response:
        function = function_of(request)
        found = await described(function, automation.describe)
        asked = request.query_params.get("revision") or str(_newest(found)["revision"])
        if not asked.isdecimal():
            raise InvalidEvent("revision: allowed is the number of a revision")
        shown = await texts_of(function, int(asked))
        running = shown if int(asked) == found["revision"] else await texts_of(function, found["revision"])
        return editor(request, function, found, int(asked), shown, differences(running.texts, shown.texts))

    def editor(
        request: Request,
        function: FunctionId,
        found: Mapping[str, Any],
        revision: int,
        shown: Texts,
        diff: list[str],
        *,
        outdated: bool = False,
    ) -> Response:
        return console.page(
            request,
            "code",
            name=str(function),
            found=found,
            revision=revision,
            base=_newest(found)["revision"],
            texts=shown.texts,
            others=shown.others,
            diff=diff,
            outdated=outdated,
        )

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
            return editor(request, function, found, newest["revision"], mine, diff, outdated=True)
        changed = {path: text for path, text in typed.items() if present.texts.get(path) != text}
        with await automation.code.of_revision(function, newest["revision"]) as archive:
            digest, made = await asyncio.to_thread(edited, archive, changed)
        place = automation.code.place(function, digest)
        with made:
            await automation.code.put(place, made)
        event = event_of({"type": f"{NEWER}command.service.update", "subject": str(function)})
        event["data"] = {
            "metadata": {"namespace": function.third_party_id, "name": function.parser_id},
            "spec": {"source": {"type": "s3", "s3": {"bucket": place.bucket, "key": place.key}}},
        }
        return await planned(console, request, event, edited=True)

    return [
        Endpoint("GET", PATH, show),
        Endpoint("POST", PATH, change),
    ]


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
