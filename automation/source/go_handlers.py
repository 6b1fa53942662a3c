"""Recognizes the event handlers and web applications in a Go package.

The module has no side effects.
"""

import posixpath
import re
from typing import Final

from automation.source import handler_files
from automation.source.code import Code
from automation.source.handler_files import (
    DEFAULT_HANDLER,
    GO_NAMES,
)

_GO_APP: Final = r"""^func[ \t]+{0}\((?:\w+[ \t]+http\.ResponseWriter\b
        | \)[ \t]*\*?(?:http|mux|chi|gin|echo)\.[A-Z]\w*[ \t]*\{{)
    | ^var[ \t]+{0}[ \t]*(?:=[ \t]*)?\*?(?:http|mux|chi|gin|echo)\.
        (?:Handler|ServeMux|New|Default\(|Router|Engine|FileServer)"""
"""Matches a name that is an http.Handler, has its parameters, or returns one."""


def has_go_event_handler(code: Code, entry: str) -> bool:
    """Return whether the package of a Go file, or in a folder such as `lib/`, has a handler for events."""
    return not go_application(code, entry) and any(
        handler_files.defines(code, path, DEFAULT_HANDLER) for path in go_package_files(code, entry)
    )


def go_package_files(code: Code, entry: str) -> list[str]:
    """Return the source files in the package of a Go file."""
    return handler_files.sources(code, entry.removesuffix(posixpath.basename(entry)), (".go",))


def go_application(code: Code, entry: str, handler_name: str = "") -> str:
    """Return the name of the web application in the package of a Go file, or "" if it has none."""
    names = (handler_name, handler_name[0].upper() + handler_name[1:]) if handler_name else GO_NAMES
    declaration = re.compile(rf"\n(?:func|var)[ \t]+({'|'.join(map(re.escape, names))})\b")
    is_application: dict[str, bool] = {}
    for text in map(code.text, go_package_files(code, entry)):
        for name in set(declaration.findall(f"\n{text}")):
            match = re.search(_GO_APP.format(re.escape(name)), text, re.MULTILINE | re.VERBOSE)
            is_application[name] = is_application.get(name) or match is not None
    name = next(filter(is_application.__contains__, names), "")
    return name if is_application.get(name) else ""
