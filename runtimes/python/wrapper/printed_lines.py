"""Adds the invocation's ID to each line that a handler prints, to tell concurrent invocations apart.

The ID is the line's last field, in JSON if the line is a JSON object and otherwise in logfmt. The control
plane removes it for display. Output from outside of a running invocation, and binary output, is unchanged.
"""

import contextlib
import io
import re
import sys
from typing import TextIO

from .context import Context, current_invocation

MAX_UNFINISHED_CHARACTERS = 256 * 1024
"""A line is ended when it reaches this length."""

_SAFE_ID = r"[A-Za-z0-9_.:-]{1,64}"
"""An event's sender can choose the ID. With any other ID, the output is unchanged."""
_unfinished_lines: dict[Context, dict[TextIO, io.StringIO]] = {}
"""For each running invocation, the start of its current line in each stream.

`print` writes a line in several parts, which would otherwise mix with those of other invocations.
"""


def install() -> None:
    """Patch the standard streams in place, so that they keep their type and existing references work."""
    for stream in (sys.stdout, sys.stderr):
        _patch(stream)


def begin(context: Context) -> None:
    """Start to add an invocation's ID to its output."""
    _unfinished_lines[context] = {}


def end(context: Context) -> None:
    """End an invocation's unfinished lines.

    Later output of its threads gets no ID, because a thread that lives on may work for other invocations.
    """
    if _unfinished_lines.get(context):
        flush(context)
    _unfinished_lines.pop(context, None)


def flush(context: Context | None = None) -> None:
    """Write the unfinished lines of an invocation, or of all. They may show where a handler has stopped."""
    for invocation in [context] if context else list(_unfinished_lines):
        unfinished = _unfinished_lines.get(invocation, {})
        for stream in tuple(unfinished):
            # The handler may still be running, and end the line itself.
            if buffer := unfinished.pop(stream, None):
                with contextlib.suppress(OSError, ValueError):
                    type(stream).write(stream, add_id(buffer.getvalue(), invocation) + "\n")
    for standard_stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(Exception):  # The function can replace or close a stream.
            standard_stream.flush()


def add_id(text: str, context: Context) -> str:
    """Add an invocation's ID to each line of a text."""
    return "\n".join(_add_id_to_line(line, context.invocation_id) for line in text.split("\n"))


def _patch(stream: TextIO) -> None:
    write = stream.write

    def write_with_id(text: str) -> int:
        context = current_invocation()
        unfinished = _unfinished_lines.get(context) if context else None
        if context is None or unfinished is None or not (isinstance(text, str) and text):
            return write(text)
        buffer = unfinished.pop(stream, None) or io.StringIO()
        buffer.write(text)
        if "\n" not in text and buffer.tell() < MAX_UNFINISHED_CHARACTERS:
            unfinished[stream] = buffer
            return len(text)
        *lines, rest = buffer.getvalue().split("\n")
        if len(rest) >= MAX_UNFINISHED_CHARACTERS:
            lines.append(rest)
        elif rest:
            unfinished.setdefault(stream, io.StringIO()).write(rest)
        write(add_id("\n".join(lines), context) + "\n")
        return len(text)

    stream.write = write_with_id  # type: ignore[method-assign]


def _add_id_to_line(line: str, invocation_id: str) -> str:
    if not re.fullmatch(_SAFE_ID, invocation_id):
        return line
    line = line.removesuffix("\r")  # After a carriage return, the ID would overwrite the line in a terminal.
    if line.startswith('{"') and line.endswith("}"):
        return f'{line[:-1]},"kn_invocation":"{invocation_id}"}}'
    return f"{line} kn_invocation={invocation_id}"
