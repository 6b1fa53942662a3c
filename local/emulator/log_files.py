"""Container log files: paths, reading, following and the size limit.

Containers write directly to the files, so logging adds no work for the platform. A container has one file per
start. `previous` is the file before the latest one. Lines have no timestamps.
"""

import asyncio
import os
import re
from collections.abc import AsyncIterator, Callable
from pathlib import Path

TRUNCATION_MARKER = re.compile(rb"\[(\d+) earlier lines are left out\]\n")
"""The first line of a truncated log."""
MAX_BYTES = 10 * 1024 * 1024
"""The size in bytes above which the older half of a log file is removed."""
_FOLLOW_SECONDS = 0.05
_CHUNK_BYTES = 64 * 1024


def tail(path: Path, max_bytes: int) -> bytes:
    """Return the last bytes of a file, or empty bytes if it does not exist."""
    try:
        with path.open("rb") as file:
            file.seek(max(0, file.seek(0, os.SEEK_END) - max_bytes))
            return file.read()
    except FileNotFoundError:
        return b""


async def read(path: Path, ended: Callable[[], bool], *, follow: bool = False) -> AsyncIterator[bytes]:
    """Yield the log in chunks, which end at a line boundary where possible.

    With `follow`, continue until `ended` reports that nothing more will be written.
    """
    position = 0
    while True:
        done = not follow or ended()
        if path.exists() and path.stat().st_size < position:
            # The file was truncated. New lines are appended after the remaining ones.
            position = path.stat().st_size
        while chunk := _read_chunk(path, position):
            position += len(chunk)
            yield chunk
        if done:
            return
        await asyncio.sleep(_FOLLOW_SECONDS)


def _read_chunk(path: Path, position: int) -> bytes:
    if not path.exists():
        return b""
    with path.open("rb") as file:
        file.seek(position)
        data = file.read(_CHUNK_BYTES)
    return data[: data.rfind(b"\n") + 1] or data if len(data) == _CHUNK_BYTES else data


def shorten(path: Path) -> None:
    """Remove the older half of a file above MAX_BYTES. Lines written concurrently may be lost."""
    if path.stat().st_size > MAX_BYTES:
        content = path.read_bytes()
        end = content.find(b"\n", len(content) - MAX_BYTES // 2) + 1
        marker = TRUNCATION_MARKER.match(content)
        line_count = content.count(b"\n", 0, end) + (int(marker[1]) - 1 if marker else 0)
        with path.open("r+b") as file:
            # Containers have the file open for appending, so they continue after these lines.
            file.truncate(0)
            file.write(b"[%d earlier lines are left out]\n" % line_count + content[end:])
