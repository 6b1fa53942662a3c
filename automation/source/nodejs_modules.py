"""Reads what a JavaScript or TypeScript module exports, and whether it starts a server. No code is run.

The module is scanned without its comments, strings and regular expressions, so only code counts.
"""

import posixpath
import re
from collections.abc import Iterator
from typing import Final

from automation.source.code import CHUNK_BYTES, Code
from automation.source.entry_points import (
    CONTEXT_PARAMETERS,
    EVENT_PARAMETERS,
    EventHandler,
    Likelihood,
)
from automation.source.handler_files import resolve_script
from automation.source.nodejs_project import IMPORT

HANDLER_NAMES: Final = ("handler", "main", "parse", "default", "lambdaHandler")
"""Functions that the wrapper falls back to if the configured one is missing, in order."""

_LITERAL: Final = re.compile(
    r"""(?P<comment>//[^\n]*+|/\*(?:.*?\*/|.*))
    | "(?:\\.|[^"\\\n])*+"? | '(?:\\.|[^'\\\n])*+'? | `(?:\\.|[^`\\])*+`?
    | (?:(?<=[(,=:\[!&|?])|(?<=[(,=:\[!&|?][ ])|(?<=return[ ]))
      /(?![/*])(?:\\.|\[[^\]\n]*+\]?|[^/\\\n])*+/?""",
    re.VERBOSE | re.DOTALL,
)
_NAME: Final = r"[\w$]++"
_NAMED_EXPORT: Final = re.compile(
    rf"(?<![\w$.])(?:(?:module\.)?exports|this(?=\.handler))\.({_NAME})\s*+=(?!=)\s*+"
    rf"|(?<![\w$.])export\s++(?:const|let|var)\s++({_NAME})[^=;\n]{{0,200}}=\s*+"
    rf"|(?<![\w$.])export\s++(?=(?:async\s++)?function\b[\s*]*+({_NAME}))"
)
_DEFAULT_EXPORT: Final = re.compile(
    r"(?<![\w$.])(?:export\s++default\b|export\s*+=|module\.exports\s*+=(?!=)(?:\s*+exports\s*+=)?)\s*+"
)
_EXPORT_LIST: Final = re.compile(r"(?<![\w$.])export\s*+(?:const\s*+)?\{([^{}]*+)\}")
_UNKNOWN_EXPORTS: Final = re.compile(r"(?<![\w$.])export\s*+\*|\bexports\s*+[\[,]|\b__export\w*\(")
_MEMBER: Final = re.compile(rf"\s*+(?:async\s++)?({_NAME})\s*+(:\s*+)?")
_BRACKET: Final = re.compile(r"[(){}\[\],]")
_FUNCTION: Final = re.compile(
    rf"(?:async\b\s*+)?(?:function\b[\s*]*+[\w$]*+\s*+\(([^()]*+)|\(([^()]*+)\)[^=;(]{{0,100}}=>|({_NAME})\s*+=>)"
)
_CONSTRUCTOR: Final = (
    r"(?:express\(|require\(\"express\"\)\(|new\s++(?:\w*Hono|Koa)\b|(?:http\.)?createServer\()"
)
_APPLICATION: Final = re.compile(
    rf"\b(?:const|let|var)\s++({_NAME})\s*+(?::[^=\n]{{1,80}})?=\s*+(?:module\.exports\s*+=\s*+)?{_CONSTRUCTOR}"
)
_LISTEN: Final = re.compile(r"\.listen\((?!\s*+\")|(?:^|[=;{])[ \t]*+serve\(", re.MULTILINE)
_LISTEN_DEPENDS_ON_VARIABLE: Final = re.compile(r"\bif\s*+\([^{;]{0,80}process\.env\b[^}]{0,300}?\.listen\(")
_FETCH_EXPORTS: Final = ("fetch", "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
_REQUEST: Final = ("req", "request", "_req", "_request")
_MAX_EXPORTS: Final = 200
_EXPRESSION_CHARACTERS: Final = 400


class Script:
    """The outline of a module."""

    def __init__(self, code: Code, path: str) -> None:
        self.path, self._code = path, code
        source = code.text(path)
        self.specifiers = {match[3] for match in IMPORT.finditer(source)}
        """The names of the modules that it imports."""
        self.text = _LITERAL.sub(_mask, source)
        self.listens = _LISTEN.search(self.text) is not None
        self.application_variables = set(_APPLICATION.findall(self.text))
        self.exports: dict[str, str] = {}
        """The beginning of each exported value, by name."""
        for name, expression in self._find_exports():
            if len(self.exports) < _MAX_EXPORTS:
                self.exports[name] = expression

    @property
    def always_listens(self) -> bool:
        """Whether it starts a server whatever the environment variables are."""
        return self.listens and not _LISTEN_DEPENDS_ON_VARIABLE.search(self.text)

    def imported_files(self) -> set[str]:
        """Return the project's files that it imports directly."""
        folder = posixpath.dirname(self.path)
        paths = (
            posixpath.normpath(posixpath.join(folder, name)) for name in self.specifiers if name[0] == "."
        )
        return {
            resolve_script(self._code, path) or resolve_script(self._code, posixpath.splitext(path)[0])
            for path in paths
        } - {""}

    def exported_application(self) -> str:
        """Return the name of the export that is an application, or "" if there is none."""
        names = (*HANDLER_NAMES, *(name for name in self.exports if name not in HANDLER_NAMES))
        if name := next(filter(self.is_application, names), ""):
            return name
        if self._takes_fetch_request(self._value("default")):
            return "fetch"
        return next((name for name in _FETCH_EXPORTS if name in self.exports), "")

    def is_application(self, name: str) -> bool:
        """Return whether an export is an application, or a default handler of `req` and `res`."""
        expression = self.exports.get(name, "")
        variable = _variable(expression)
        if variable in self.application_variables or re.match(_CONSTRUCTOR, expression):
            return True
        if name == "default" and variable and (variable == "app" or f"{variable}.listen(" in self.text):
            return _parameters(self._value(name)) is None
        names = _parameters(self._value(name)) if name in ("default", "handler") else None
        return bool(names and len(names) == 2 and names[0] in _REQUEST and names[1].startswith("res"))

    def event_handler(self) -> EventHandler:
        """Return the most likely event handler."""
        if self._code.members[self.path].size > CHUNK_BYTES:
            return EventHandler(self.path, "handler", Likelihood.CERTAIN)
        handlers = [
            EventHandler(self.path, name, self._likelihood(name))
            for name in HANDLER_NAMES
            if name in self.exports
        ]
        if _UNKNOWN_EXPORTS.search(self.text):
            handlers.append(EventHandler(self.path, "handler", Likelihood.POSSIBLE))
        return max(handlers, key=lambda handler: handler.likelihood, default=EventHandler(self.path))

    def _likelihood(self, name: str) -> Likelihood:
        value = self._value(name)
        names, is_reserved = _parameters(value), name.lower().endswith("handler")
        if self.is_application(name) and names is None:
            return Likelihood.NONE
        if self.is_application(name) or (name == "default" and self._takes_fetch_request(value)):
            return Likelihood.UNLIKELY
        if names is None:
            arguments = re.match(r"[\w$.]++\(([^()]*+)", value)
            is_adapter = arguments and {"app", *self.application_variables} & {
                *re.findall(_NAME, arguments[1])
            }
            return Likelihood.CERTAIN if is_reserved or is_adapter else Likelihood.POSSIBLE
        if names[:1] == ["event"] or CONTEXT_PARAMETERS.intersection(names[1:2]):
            return Likelihood.CERTAIN
        is_parser = posixpath.basename(self.path).startswith("parser.")
        if is_reserved and (is_parser or {"", *EVENT_PARAMETERS}.issuperset(names[:1])):
            return Likelihood.CERTAIN
        return Likelihood.UNLIKELY if len(names) > 2 else Likelihood.POSSIBLE

    def _takes_fetch_request(self, value: str) -> bool:
        """Return whether a function takes a Request and returns a Response, as in the Fetch API."""
        names = _parameters(value)
        if not names or names[0] not in _REQUEST or not re.search(r"\bResponse\b", self.text):
            return False
        members = rf"\b{names[0]}\.(?:url\b|method\b|headers\.get\(|(?:json|text|formData|arrayBuffer)\()"
        return len(re.findall(rf"\b{names[0]}\b", self.text)) == 1 or bool(re.search(members, self.text))

    def _value(self, name: str) -> str:
        """Return the beginning of an export's value. A variable is replaced with its definition."""
        expression = self.exports.get(name, "")
        if not (variable := re.escape(_variable(expression))):
            return expression
        definition = re.search(
            rf"\b(?:const|let|var)\s++{variable}\s*+(?::[^=\n]{{1,80}})?=\s*+|(?=\bfunction\s++{variable}\s*+\()",
            self.text,
        )
        return self._excerpt(definition.end()) if definition else expression

    def _excerpt(self, start: int) -> str:
        return self.text[start : start + _EXPRESSION_CHARACTERS]

    def _find_exports(self) -> Iterator[tuple[str, str]]:
        for match in _NAMED_EXPORT.finditer(self.text):
            yield next(filter(None, match.groups())), self._excerpt(match.end())
        for match in _EXPORT_LIST.finditer(self.text):
            yield from ((words[-1], words[0]) for item in match[1].split(",") if (words := item.split()))
        if default := _DEFAULT_EXPORT.search(self.text):
            expression = self._excerpt(default.end())
            variable = re.escape(_variable(expression))
            literal = variable and re.search(rf"\b(?:const|let|var)\s++{variable}\s*+=\s*+(?=\{{)", self.text)
            if literal or expression.startswith("{"):
                yield from self._members((literal or default).end())
            else:
                yield "default", expression

    def _members(self, start: int) -> Iterator[tuple[str, str]]:
        """Yield the members of the object literal that begins at `start`."""
        depth = 0
        for bracket in _BRACKET.finditer(self.text, start):
            depth += (bracket[0] in "({[") - (bracket[0] in ")}]")
            if not depth:
                return
            if depth == 1 and bracket[0] in "{," and (member := _MEMBER.match(self.text, bracket.end())):
                rest = self._excerpt(member.end())
                method = f"function {rest}" if rest.startswith("(") else member[1]
                yield member[1], rest if member[2] else method


def _mask(match: re.Match[str]) -> str:
    if match["comment"]:
        return " "
    return '"express"' if match[0][1:-1] == "express" else '""'


def _variable(expression: str) -> str:
    """Return the name of the variable that is the whole expression, or ""."""
    match = re.match(rf"({_NAME})[ \t\r]*+(?:[;,}}\n]|$)", expression)
    return match[1] if match else ""


def _parameters(expression: str) -> list[str] | None:
    """Return the parameter names of a function, or None for another value. A pattern's name is empty."""
    match = _FUNCTION.match(expression)
    if match is None:
        return None
    listed = re.sub(
        r"\{[^{}]*+\}|<[^<>]*+>", "#", next(group for group in match.groups() if group is not None)
    )
    return [re.split(r"[^\w$]", item.strip())[0] for item in listed.split(",") if item.strip()]
