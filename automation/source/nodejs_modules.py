"""Decides from a script's outline whether it has a web application or an event handler."""

import posixpath
import re
from typing import Final

from automation.source.code import CHUNK_BYTES, Code
from automation.source.entry_points import (
    CONTEXT_PARAMETERS,
    EVENT_PARAMETERS,
    EventHandler,
    Likelihood,
)
from automation.source.handler_files import outline_script, resolve_script
from automation.source.nodejs_syntax import Value

HANDLER_NAMES: Final = ("handler", "main", "parse", "default", "lambdaHandler")
"""Functions that the wrapper falls back to if the configured one is missing, in order."""

_APPLICATION_FACTORY: Final = re.compile(r"express|\w*Hono|[Kk]oa|(?:http\.)?createServer")
_OTHER_SERVER_FACTORY: Final = re.compile(r"(?:https|http2|net)\.create\w*Server")
_FETCH_EXPORTS: Final = ("fetch", "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
_REQUEST: Final = ("req", "request", "_req", "_request")
_REQUEST_MEMBERS: Final = ("url", "method", "headers.get", "json", "text", "formData", "arrayBuffer")


class Script:
    """A module of a project."""

    def __init__(self, code: Code, path: str) -> None:
        self.path, self._code = path, code
        self._outline = outline = outline_script(code, path)
        self.exports = outline.exports
        self.listens = outline.listens
        self.always_listens = outline.listens_unconditionally
        self.application_variables = {
            name for name, callee in outline.variables if _APPLICATION_FACTORY.fullmatch(callee)
        }

    @property
    def needs_own_process(self) -> bool:
        """Whether it starts a server in a way that the runtime wrapper cannot take over."""
        modules = {name.removeprefix("node:") for name in self._outline.specifiers}
        return self.listens and (
            bool(modules & {"cluster", "throng"})
            or "import.meta.main" in self._outline.members
            or any(map(_OTHER_SERVER_FACTORY.fullmatch, self._outline.calls))
        )

    def imported_files(self) -> set[str]:
        """Return the project's files that it imports directly."""
        folder = posixpath.dirname(self.path)
        names = (name for name in self._outline.specifiers if name[0] == ".")
        paths = (posixpath.normpath(posixpath.join(folder, name)) for name in names)
        return {
            resolve_script(self._code, path) or resolve_script(self._code, posixpath.splitext(path)[0])
            for path in paths
        } - {""}

    def exported_application(self) -> str:
        """Return the name of the export that is an application, or "" if there is none."""
        names = (*HANDLER_NAMES, *(name for name in self.exports if name not in HANDLER_NAMES))
        if name := next(filter(self.is_application, names), ""):
            return name
        if self._takes_fetch_request(self.exports.get("default", Value())):
            return "fetch"
        return next((name for name in _FETCH_EXPORTS if name in self.exports), "")

    def is_application(self, name: str) -> bool:
        """Return whether an export is an application, or a default handler of `req` and `res`."""
        value = self.exports.get(name, Value())
        if value.variable in self.application_variables or _APPLICATION_FACTORY.fullmatch(value.callee):
            return True
        if value.parameters is None:
            is_served = bool(value.variable) and f"{value.variable}.listen" in self._outline.calls
            return name == "default" and (value.variable == "app" or is_served)
        names = value.parameters if name in ("default", "handler") else ()
        return len(names) == 2 and names[0] in _REQUEST and names[1].startswith("res")

    @property
    def has_hidden_exports(self) -> bool:
        """Whether it may export functions that its text does not show."""
        outline, default = self._outline, self.exports.get("default")
        is_computed = default is not None and default.parameters is None
        return is_computed or outline.has_unknown_exports or outline.has_spread_exports or outline.has_errors

    def list_event_functions(self) -> dict[str, bool]:
        """Return the exports that the wrapper could call, in its order, and whether each is imported."""
        found, seen = {}, set[str]()
        for name in sorted(self.exports.keys() & HANDLER_NAMES, key=HANDLER_NAMES.index):
            value, is_handler = self.exports[name], name.lower().endswith("handler")
            is_application = value.parameters is None and self.is_application(name)
            # The third parameter may be AWS Lambda's callback.
            if (
                value.required <= 3
                and not is_application
                and (is_handler or (value.variable or name) not in seen)
            ):
                found[name] = (value.is_imported or value.callee == "require") and not is_handler
            seen |= {name, value.variable}
        return found

    def event_handler(self) -> EventHandler:
        """Return the export that is most likely an event handler, and not part of a web application."""
        if self._code.members[self.path].size > CHUNK_BYTES:
            return EventHandler(self.path, "handler", Likelihood.CERTAIN)
        names = (name for name in HANDLER_NAMES if name in self.exports)
        handlers = [EventHandler(self.path, name, self._likelihood(name)) for name in names]
        if self._outline.has_unknown_exports:
            handlers.append(EventHandler(self.path, "handler", Likelihood.POSSIBLE))
        return max(handlers, key=lambda handler: handler.likelihood, default=EventHandler(self.path))

    def _likelihood(self, name: str) -> Likelihood:
        value = self.exports[name]
        names, is_reserved = value.parameters, name.lower().endswith("handler")
        if self.is_application(name) and names is None:
            return Likelihood.NONE
        if self.is_application(name) or (name == "default" and self._takes_fetch_request(value)):
            return Likelihood.UNLIKELY
        if names is None:
            is_adapter = value.arguments & {"app", *self.application_variables}
            return Likelihood.CERTAIN if is_reserved or is_adapter else Likelihood.POSSIBLE
        if names[:1] == ("event",) or CONTEXT_PARAMETERS.intersection(names[1:2]):
            return Likelihood.CERTAIN
        is_parser = posixpath.basename(self.path).startswith("parser.")
        if is_reserved and (is_parser or {"", *EVENT_PARAMETERS}.issuperset(names[:1])):
            return Likelihood.CERTAIN
        return Likelihood.UNLIKELY if len(names) > 2 else Likelihood.POSSIBLE

    def _takes_fetch_request(self, value: Value) -> bool:
        """Return whether a function takes a Request and returns a Response, as in the Fetch API."""
        request, outline = next(iter(value.parameters or ()), ""), self._outline
        if request not in _REQUEST or "Response" not in outline.names:
            return False
        is_read_as_request = any(f"{request}.{member}" in outline.members for member in _REQUEST_MEMBERS)
        return is_read_as_request or request not in outline.used_variables
