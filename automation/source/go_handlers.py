"""Recognizes the event handlers and web applications in a Go package.

The module has no side effects.
"""

import posixpath
import re
from typing import Final

from automation.source import handler_files
from automation.source.code import Code
from automation.source.go_files import PACKAGE_CLAUSE, is_built
from automation.source.handler_files import DEFAULT_HANDLER, GO_NAMES, GO_STRINGS_AND_COMMENTS

_GO_APP: Final = r"""^func[ \t]+{0}\((?:\w+[ \t]+http\.ResponseWriter\b
        | \)[ \t]*\*?(?:http|mux|chi|gin|echo)\.[A-Z]\w*[ \t]*\{{)
    | ^var[ \t]+{0}[ \t]*(?:=[ \t]*)?\*?(?:http|mux|chi|gin|echo)\.
        (?:Handler|ServeMux|New|Default\(|Router|Engine|FileServer)"""
"""Matches a name that is an http.Handler, has its parameters, or returns one."""
_DECLARATION: Final = re.compile(
    rf"^(?:func|var(?=[ \t]+(?:[A-Z]|handler\b)))[ \t]+(main|{'|'.join(GO_NAMES)})\b", re.MULTILINE
)


def list_functions(code: Code, entry: str) -> list[tuple[str, str]]:
    """Return the file and the name of each function in a file's package that the wrapper could call."""
    files, is_main = dict[str, str](), False
    for path, content in code.scan(go_package_files(code, entry)):
        text = content.decode("utf-8-sig", "replace")
        if _DECLARATION.search(text) and is_built(text):
            source = GO_STRINGS_AND_COMMENTS.sub("", text)
            is_main |= (package := PACKAGE_CLAUSE.search(source)) is not None and package[1] == "main"
            files |= dict.fromkeys(_DECLARATION.findall(source), path)
    if is_main and "main" in files:  # It is a program.
        return []
    return [(files[name], name) for name in GO_NAMES if name in files and (is_main or name[0].isupper())]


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
