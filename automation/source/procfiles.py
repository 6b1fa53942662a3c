"""Parses Procfiles. Only the first `web` line can run, so every other line is reported."""

import posixpath
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from automation.source.code import Code
from automation.source.limits import invalid_source_error
from kn_common.textfiles.encoding import UnreadableText, decode

PROCFILE: Final = "Procfile"
_PROCESS: Final = re.compile(r"([\w-]{1,63})[ \t]*:[ \t]*(\S.*)", re.ASCII)
"""The Python and Node.js wrappers accept the same form for `web`, in `own_server`."""
_REMEDIES: Final = {"release": "run it yourself, or add it to the web command"}
_DEFAULT_REMEDY: Final = "deploy it as a function that events or a schedule invoke"
_MAX_NOTES: Final = 10
_MAX_BYTES: Final = 16 * 1024


class Line(NamedTuple):
    """A line that is neither blank nor a comment."""

    number: int
    process: str
    """The process type in lowercase. Empty if the line is not `TYPE: COMMAND`."""
    command: str


def parse(code: Code, folder: str = "") -> Iterator[Line]:
    """Yield the lines of a folder's Procfile, if it has one."""
    path = posixpath.join(folder, PROCFILE)
    content = code.head(path) if path in code else b""
    if len(content) > _MAX_BYTES:
        raise invalid_source_error(
            [f"{path} exceeds the limit of {_MAX_BYTES} bytes; move commands to a script"]
        )
    try:
        text = decode(content, path)
    except UnreadableText as error:
        raise invalid_source_error([str(error)]) from error
    for number, written in enumerate(text.split("\n"), 1):
        if (line := written.strip(" \t")) and not line.startswith(("#", "//")):
            match = _PROCESS.fullmatch(line)
            yield Line(number, match[1].lower(), match[2]) if match else Line(number, "", "")


def find_web_line(code: Code, folder: str = "") -> Line | None:
    """Return the line that starts the web process."""
    return next((line for line in parse(code, folder) if line.process == "web"), None)


def describe_unused_lines(code: Code) -> list[str]:
    """Return a note on each line other than the one that starts the web process."""
    web = find_web_line(code)
    unused = [line for line in parse(code) if line != web]
    notes = [_describe(line) for line in unused[:_MAX_NOTES]]
    if len(unused) > _MAX_NOTES:
        notes.append(f"{len(unused) - _MAX_NOTES} more lines of the Procfile are not run")
    return notes


def _describe(line: Line) -> str:
    if not line.process:
        return f"line {line.number} of the Procfile is not run (write `TYPE: COMMAND`)"
    if line.process == "web":
        return f"line {line.number} of the Procfile is not run (an earlier line has the web command)"
    remedy = _REMEDIES.get(line.process, _DEFAULT_REMEDY)
    return f"the Procfile's {line.process} command is not run ({remedy})"
