"""Finds a project's entry functions, among which `handler_selection` chooses. No code is run.

An entry function can take an event. It is named `handler`, or has a fallback name such as `parse`. If a file
with a conventional name defines one, a fallback in another file counts only if it is running, or its file
imports a file with an entry function. The names of parameters are never read.
"""

import contextlib
import functools
import posixpath
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from automation.source import go_handlers, handler_files, name_uses, nodejs_build_scripts, python_applications
from automation.source.code import CHUNK_BYTES, Code
from automation.source.entry_points import AmbiguousEntryPoint
from automation.source.handler_files import DEFAULT_HANDLER, SCRIPTS, TYPESCRIPT
from automation.source.languages import GO, NODEJS, PYTHON, Language
from automation.source.nodejs_modules import HANDLER_NAMES, Script
from automation.source.nodejs_syntax import MAX_OUTLINE_BYTES
from automation.source.python_modules import Import, Modules
from kn_common import textfiles

_HANDLER_NAMES: Final = (DEFAULT_HANDLER, "lambda_handler", "lambdaHandler")
_CONVENTIONAL_STEMS: Final = ("parser", "main", "handler", "index", "lambda_function")
_MAX_PARSED_BYTES: Final = 2 * CHUNK_BYTES
_MAX_PARSED_FILES: Final = 200
"""Further files are only searched as text for a function named `handler`."""
_MAX_SCRIPT_BYTES: Final = 2 * _MAX_PARSED_BYTES
"""Limit on the scripts that are parsed, including those that others import."""
_MAX_NESTED_FILES: Final = 10
_NESTED_ENTRY: Final = re.compile(
    r"(?!(?:tests?|examples?|docs)/)[a-z]\w*/(?:handler|index|lambda_function|main)\.(?:py|[cm]?[jt]s)"
)
_MAY_HAVE_FUNCTION: Final = re.compile(
    r"\b(?:[Hh]andler?|lambda_handler|lambdaHandler|main|[Pp]arse|default|exports|__getattr__|globals"
    r"|(?:im|ex)port\s*\*)(?!\w)"
)
_EXPORTED_HANDLER: Final = re.compile(
    r"\b(?:exports\.|export [\w ]{1,20} |as )handler\b|\bhandler\"?: ?\(\) ?=>"
)


@dataclass(frozen=True)
class EntryFunction:
    """A function that a runtime wrapper could call with an event."""

    path: str
    name: str
    is_imported: bool = False
    """Whether the file only gets it from another module, or may do so."""

    @property
    def is_handler(self) -> bool:
        """Whether its name is `handler` or an equivalent, and not a fallback."""
        return self.name == "Handler" if self.path.endswith(".go") else self.name in _HANDLER_NAMES

    @property
    def module(self) -> str:
        """Its file. In Go, the folder of its package."""
        return _module_of(self.path)


class Running(NamedTuple):
    """The recorded handler of a deployed function."""

    path: str = ""
    name: str = ""
    may_be_fallback: bool = False
    """Whether the name `handler` may stand for whichever function the wrapper finds in the file."""


class Search:
    """The entry functions of one project."""

    def __init__(self, code: Code, language: str | None, by_name: str, running: Running) -> None:
        """`by_name` is the file that the names of the files suggest, if any."""
        self._language, self._by_name, self._main = language, by_name, _find_main(code)
        named = (
            path for path in (by_name, self._main) if not nodejs_build_scripts.is_unwritten_main(code, path)
        )
        self._expected = expected = list(filter(None, (running.path, *named)))
        nested = sorted(filter(_NESTED_ENTRY.fullmatch, code))[:_MAX_NESTED_FILES]
        self._paths = paths = self._without_copies([*expected, *list_source_files(code)])
        self._nested = self._without_copies([*paths, *nested])[len(paths) :]
        self._code, self._parsed, mentioning = _read_sources(code, [*paths, *self._nested])
        self._modules = Modules(self._code)
        self._script_bytes = 0
        self._script = functools.cache(self._parse_script)
        self._list_imports = functools.cache(self._read_imports)
        self.list_reached = functools.cache(self._trace_imports)
        searched = {_module_of(path): path for path in paths if path in mentioning or path in expected}
        self.functions = [each for path in searched.values() for each in self._list_functions(path)]
        """All functions with such a name, including the fallbacks that do not count."""
        self.running = self._find_running(running)
        """The function that the deployed handler calls in this code, if it has one."""

    @functools.cached_property
    def entries(self) -> list[EntryFunction]:
        """The functions that count."""
        found = [each for each in self.functions if each.is_handler or self._is_expected(each)]
        found = found or [each for each in self.functions if each.path == self._by_name]
        own = [each for each in self.functions if not each.is_imported]
        if not any(self._is_entry_file(each.path) for each in own) and (found or self._has_unimported(own)):
            # Imported ones compete too, because only an import by a `handler` shows which one is the helper.
            found = list(dict.fromkeys([*found, *own]))
        counted, modules = set(found), {each.module for each in found}
        found += [
            each
            for each in self.functions
            if each not in counted and not each.is_imported and modules & self.list_reached(each.path)
        ]
        if found and not any(each.is_handler for each in found):
            # These files may belong to a vendored package, so they cannot compete with a `handler`.
            found += [each for path in self._nested for each in self._list_functions(path) if each.is_handler]
        return [each for each in found if each == self.running or not self._is_duplicate(each, found)]

    def _has_unimported(self, functions: Sequence[EntryFunction]) -> bool:
        """Return whether nothing imports the top-level file of one, and no likelier file is unused too."""
        paths = {each.path for each in functions if "/" not in each.path}
        unused = set(self._paths).difference(*map(self._list_imports, self._paths)) if paths else set()
        return bool(paths & unused) and not any(map(self._may_be_entry, unused))

    def uses(self, user: EntryFunction, used: EntryFunction) -> bool:
        """Return whether a function uses another one of its file."""
        path = user.path if user.path in self._code else self._find_source(user.path)
        return name_uses.uses(self._code, self._modules, path, user.name, used.name)

    def _is_expected(self, function: EntryFunction) -> bool:
        is_go = function.path.endswith(".go")  # A package has no name that could show more.
        return is_go or function == self.running or self._is_entry_file(function.path)

    def _is_entry_file(self, path: str) -> bool:
        return PurePosixPath(path).stem in _CONVENTIONAL_STEMS or path == self._main

    def _is_duplicate(self, function: EntryFunction, found: Sequence[EntryFunction]) -> bool:
        """Return whether a function is imported for use, and not to be passed on as the file's handler."""
        if not function.is_imported:
            return False
        own = [each for each in found if each.path == function.path and not each.is_imported]
        if own and (not function.is_handler or any(each.is_handler for each in own)):
            return True
        reached = self.list_reached(function.path) - {function.path}
        if not any(each.name == function.name and each.path in reached for each in found):
            return False
        module = self._modules.get(function.path) if function.path.endswith(".py") else None
        is_used = module is not None and module.uses(function.name)
        return bool(own) or is_used or not (function.is_handler and self._is_entry_file(function.path))

    def _find_running(self, running: Running) -> EntryFunction | None:
        functions = [each for each in self.functions if each.module == _module_of(running.path)]
        matches = [each for each in functions if each.name == running.name]
        if running.name == DEFAULT_HANDLER:
            matches += [each for each in functions if each.is_handler or running.may_be_fallback]
        return next(iter(matches), None)

    def _without_copies(self, paths: Iterable[str]) -> list[str]:
        """Return the files in the project's language, each once and without its source or compiled form."""
        kept: dict[str, None] = {}
        scripts: dict[str, list[str]] = {}
        for path in paths:
            namesakes = scripts.setdefault(PurePosixPath(path).stem, []) if path.endswith(SCRIPTS) else []
            is_copy = any(
                _is_compiled_from(*pair) for each in namesakes for pair in ((each, path), (path, each))
            )
            if self._language in (None, language_of(path).name) and not is_copy:
                kept[path] = None
                namesakes.append(path)
        return list(kept)

    def _find_source(self, path: str) -> str:
        """Return the script that a build turns into this one, or "" if there is none or it is unknown."""
        inner = posixpath.splitext(path.partition("/")[2] or path)[0]
        stems = (f"src/{inner}", inner, f"src/{posixpath.basename(inner)}", posixpath.basename(inner), "src")
        sources = (handler_files.resolve_script(self._code, stem) for stem in stems)
        return next((source for source in sources if source not in ("", path)), "")

    def _is_built(self, path: str) -> bool:
        if path not in self._code:
            return True
        is_output = path == self._main and "/" in path and not path.startswith("src/")
        return is_output and nodejs_build_scripts.has_build(self._code)

    def _parse_script(self, path: str) -> Script:
        self._script_bytes += (
            min(self._code.members[path].size, MAX_OUTLINE_BYTES) if path in self._code else 0
        )
        if self._script_bytes > _MAX_SCRIPT_BYTES:
            raise AmbiguousEntryPoint(
                "the scripts are too large to search for an entry point; set spec.runtime.handler to "
                "`module.function`"
            )
        return Script(self._code, path)

    def _trace_imports(self, path: str) -> frozenset[str]:
        """Return the files that a file imports, directly or not. In a cycle, it is among them."""
        files = handler_files.reachable_files(self._code, path, self._list_imports)
        return frozenset().union(*map(self._list_imports, files))

    def _read_imports(self, path: str) -> set[str]:
        if path.endswith((".py", ".go")):
            return self._modules.imported_files(path) if path.endswith(".py") else set()
        imported = self._script(path).imported_files()
        if self._is_built(path):
            source = self._find_source(path)
            imported |= {source} if source else set(handler_files.sources(self._code, "src/", SCRIPTS))
        return imported

    def _list_functions(self, path: str) -> list[EntryFunction]:
        """Return the functions of a file or a Go package, in the order in which its wrapper tries them."""
        if path.endswith(".go"):
            return [EntryFunction(*each) for each in go_handlers.list_functions(self._code, path)]
        if path in self._code and path not in self._parsed:
            return self._search_text(path)
        return self._list_in_module(path) if path.endswith(".py") else self._list_in_script(path)

    def _search_text(self, path: str) -> list[EntryFunction]:
        """Return the functions of a file that is not parsed. A large bundle may export one anywhere."""
        if path.endswith(".py"):
            names = python_applications.HANDLER_NAMES
            return [
                EntryFunction(path, each) for each in names if handler_files.defines(self._code, path, each)
            ]
        if _EXPORTED_HANDLER.search(self._code.text(path)):
            return [EntryFunction(path, DEFAULT_HANDLER)]
        is_bundle = self._code.members[path].size > CHUNK_BYTES and self._may_be_entry(path)
        return [EntryFunction(path, DEFAULT_HANDLER, is_imported=True)] if is_bundle else []

    def _may_be_entry(self, path: str) -> bool:
        return self._is_entry_file(path) or path in self._expected

    def _list_in_module(self, path: str) -> list[EntryFunction]:
        module = self._modules.get(path)
        if module is None:
            return self._search_text(path)
        found = [
            EntryFunction(path, name, is_imported)
            for name, is_imported in python_applications.list_event_functions(self._modules, module).items()
        ]
        stars = [item.module for item in module.bindings.get("*", ()) if isinstance(item, Import)]
        is_dynamic = "__getattr__" in module.bindings or "globals()" in self._code.text(path)
        is_unknown = is_dynamic or not all(self._modules.locate(name, path) for name in stars)
        if is_unknown and not found and self._may_be_entry(path):
            return [EntryFunction(path, DEFAULT_HANDLER, is_imported=True)]
        return found

    def _list_in_script(self, path: str) -> list[EntryFunction]:
        code = self._code
        source = path if path in code else self._find_source(path)
        if not source or code.members[source].size > CHUNK_BYTES:
            return [EntryFunction(path, DEFAULT_HANDLER, is_imported=True)]
        script = self._script(source)
        found = [EntryFunction(path, *each) for each in script.list_event_functions().items()]
        if not script.has_hidden_exports or any(each.is_handler for each in found):
            return found
        if _EXPORTED_HANDLER.search(code.text(source)):
            return [EntryFunction(path, DEFAULT_HANDLER), *found]
        if not self._may_be_entry(path):
            return found
        # It passes on the exports of other files, or of a package.
        others = self.list_reached(source) - {source}
        names = {name for other in others for name in self._script(other).exports} - {"default"}
        passed = [name for name in HANDLER_NAMES if name in names] if others else [DEFAULT_HANDLER]
        own = [each for each in found if not each.is_imported]
        if own and not others:
            return own
        imported = [
            EntryFunction(path, name, is_imported=True) for name in passed if name not in script.exports
        ]
        return imported + own or found


def language_of(path: str) -> Language:
    """Return the language of a source file."""
    return next((each for each in (PYTHON, GO) if path.endswith(each.suffixes)), NODEJS)


def list_source_files(code: Code) -> list[str]:
    """Return the files in the searched folders, without tests and tools. Conventional names come first."""
    paths = handler_files.sources(code, "", (".py", ".go", *SCRIPTS))
    paths += handler_files.sources(code, "src/", SCRIPTS)
    for folder in handler_files.python_package_folders(code):
        paths += handler_files.sources(code, folder, (".py",))
    return sorted(
        (path for path in dict.fromkeys(paths) if not handler_files.is_support_file(path)),
        key=lambda path: (PurePosixPath(path).stem not in _CONVENTIONAL_STEMS, path.count("/")),
    )


def _module_of(path: str) -> str:
    return f"{posixpath.dirname(path)}/" if path.endswith(".go") else path


def _find_main(code: Code) -> str:
    """Return the main file of package.json, if it exists or the project's build generates it."""
    main = handler_files.package_main(code)
    if not main or handler_files.is_support_file(main):
        return ""
    return handler_files.resolve_script(code, main) or nodejs_build_scripts.generated_entry(code)


def _is_compiled_from(output: str, source: str) -> bool:
    """Return whether the first of two scripts with the same name is the compiled form of the second."""
    is_elsewhere = "/" in output and not output.startswith("src/") and source.startswith("src/")
    return not output.endswith(TYPESCRIPT) and (source.endswith(TYPESCRIPT) or is_elsewhere)


def _read_sources(code: Code, paths: Sequence[str]) -> tuple[Code, set[str], set[str]]:
    """Read files in one stream. Return the code, the files to parse, and all that may have a function.

    In that code, a file that was saved as UTF-16 is legible, so that it is rejected and not overlooked.
    """
    sizes, held, held_bytes = dict[str, int](), dict[str, bytes](), 0
    for path, content in code.scan(path for path in paths if path in code):
        text = content[:CHUNK_BYTES].decode("utf-8", "replace")
        with contextlib.suppress(textfiles.UnreadableText):
            text = textfiles.decode(content[:CHUNK_BYTES], path)
        if len(content) > CHUNK_BYTES or _MAY_HAVE_FUNCTION.search(text):
            sizes[path] = len(content)
            if held_bytes + len(content) <= _MAX_PARSED_BYTES:
                held[path], held_bytes = text.encode(errors="replace"), held_bytes + len(content)
    parsed, total = set[str](), 0
    for path in (path for path in paths if path in sizes):
        if sizes[path] <= min(CHUNK_BYTES, _MAX_PARSED_BYTES - total) and len(parsed) < _MAX_PARSED_FILES:
            parsed.add(path)
            total += sizes[path]
    return replace(code, held=code.held | held), parsed, set(sizes)
