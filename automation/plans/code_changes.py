"""Compares the code that a plan would deploy with the code of the running revision."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import IO, Final

from automation.builds import revision_code
from automation.builds.preparation import PreparedContext
from automation.errors import PlatformError, SourceNotFound
from automation.functions.plan_model import CHANGED, NEW, REMOVED, CodeChange, FileChange
from automation.functions.state import Deployment, FunctionState
from automation.plans.line_diffs import LineDiffs
from automation.ports import SourceStore
from automation.settings import AutomationSettings
from automation.source import build_context
from kn_common import textfiles

_MAX_FILE_BYTES: Final = 512 * 1024
_MAX_FILE_LINES: Final = 10_000
"""Larger files are not compared by line, because nobody would review the result."""
_MAX_TOTAL_BYTES: Final = 4 * 1024 * 1024
"""Maximum size of one context's text that is held in memory."""


@dataclass(frozen=True)
class FileContent:
    """Content of one file."""

    digest: str
    """Digest of the bytes and the executable bit."""
    text: str | None
    """None if the file is binary or too large."""


def compare_code(
    old: Deployment | None,
    after: FunctionState,
    prepared: PreparedContext | None,
    store: SourceStore,
    settings: AutomationSettings,
) -> CodeChange | None:
    """Return the differences between the code of a revision and that of a later state.

    Returns None if both have the same code, or if the state runs no code or a prebuilt image.
    `prepared` is the build that leads to that state, if any.
    """
    new = after.deployment
    if new is None or not new.content_hash or (old and old.content_hash == new.content_hash):
        return None
    since = old.number if old else 0
    if old and not old.content_hash:
        return CodeChange(since=since, unknown=f"revision {since} runs a prebuilt image")

    def read(deployment: Deployment) -> dict[str, FileContent]:
        if prepared and prepared.build.content_hash == deployment.content_hash:
            return read_files(prepared.archive, deployment.handler)
        try:
            code = revision_code.read_code(store, settings, after.function, deployment.content_hash)
        except SourceNotFound:
            raise SourceNotFound(f"the code of revision {deployment.number} is no longer stored") from None
        with revision_code.spool_to_file(code) as context:
            return read_files(context, deployment.handler)

    try:
        return CodeChange(since=since, files=diff_files(read(old) if old else {}, read(new)))
    except PlatformError as error:
        return CodeChange(since=since, unknown=error.message)


def read_files(context: IO[bytes], handler: str) -> dict[str, FileContent]:
    """Return the function's files in a build context, by path.

    The context must be at its start, and is rewound afterwards. `handler` is the build's. Raises
    DependencyUnavailable.
    """
    by_path: dict[str, FileContent] = {}
    executable: set[str] = set()
    budget = _MAX_TOTAL_BYTES
    with build_context.open_source_files(context, handler, executable) as files:
        for path, size, chunks in files:
            digest, data = hashlib.sha256(), bytearray()
            keeps_text = size <= min(budget, _MAX_FILE_BYTES)
            for chunk in chunks:
                digest.update(chunk)
                data += chunk if keeps_text else b""
            budget -= len(data)
            mode = "x" if path in executable else ""
            by_path[path] = FileContent(
                digest.hexdigest() + mode, _decode_text(bytes(data), path) if keeps_text else None
            )
    context.seek(0)
    return by_path


def diff_files(before: Mapping[str, FileContent], after: Mapping[str, FileContent]) -> tuple[FileChange, ...]:
    """Return the files that differ, sorted by path."""
    diffs = LineDiffs()
    return tuple(
        _diff_file(path, before.get(path), after.get(path), diffs)
        for path in sorted({*before, *after})
        if before.get(path) != after.get(path)
    )


def _diff_file(path: str, old: FileContent | None, new: FileContent | None, diffs: LineDiffs) -> FileChange:
    texts = [content.text if content else "" for content in (old, new)]
    lines = None
    if None not in texts:
        before, after = ((text or "").splitlines() for text in texts)
        if max(len(before), len(after)) <= _MAX_FILE_LINES:
            lines = diffs.compare(before, after)
    return FileChange(path=path, change=NEW if not old else CHANGED if new else REMOVED, lines=lines)


def _decode_text(data: bytes, path: str) -> str | None:
    try:
        return textfiles.decode(data, path)
    except textfiles.UnreadableText:
        return None
