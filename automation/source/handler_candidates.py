"""Ranks the files that could contain a project's event handler by what they define. No code is run.

A function named `handler` or `lambda_handler` outranks the wrappers' fallbacks, such as `parse`. A file that
another candidate uses as its helper ranks last. File names only break ties.
"""

import contextlib
import enum
import functools
import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Final

from automation.source import go_handlers, handler_files, nodejs_build_scripts, python_applications
from automation.source.code import CHUNK_BYTES, Code
from automation.source.entry_points import EventHandler, Likelihood
from automation.source.handler_files import DEFAULT_HANDLER, SCRIPTS, TYPESCRIPT
from automation.source.languages import GO, NODEJS, PYTHON, Language
from automation.source.nodejs_modules import Script
from automation.source.python_modules import Import, Modules, names_in
from automation.source.web_detection import Detector
from kn_common import textfiles

_STEMS: Final = ("parser", "main", "handler", "index", "lambda_function")
_MAX_FILES: Final = 200
_MAX_BYTES: Final = 2 * CHUNK_BYTES
_MAX_TRACED_CANDIDATES: Final = 5
"""Indirect imports are followed from this many candidates, because that reads further files."""
_MAX_NESTED_FILES: Final = 10
_MAX_NESTED_BYTES: Final = CHUNK_BYTES // _MAX_NESTED_FILES
_NESTED_ENTRY: Final = re.compile(
    r"(?!(?:tests?|examples?|docs)/)[a-z]\w*/(?:handler|index|lambda_function|main)\.(?:py|[cm]?[jt]s)"
)
_MAY_HAVE_HANDLER: Final = re.compile(
    r"\b(?:handler?|lambda_handler|lambdaHandler|main|parse|default|exports|(?:im|ex)port\s*\*)(?!\w)"
)
_EXPORTED_HANDLER: Final = re.compile(
    r"\b(?:exports\.|export [\w ]{1,20} |as )handler\b|\bhandler\"?: ?\(\) ?=>"
)


class Rank(enum.IntEnum):
    """How clearly a file defines a handler."""

    HELPER = 0
    FALLBACK = 1
    HANDLER = 2


@dataclass(frozen=True, kw_only=True)
class Candidate:
    """A file with a function that a runtime wrapper could call."""

    entry: str
    function: str
    rank: Rank
    is_certain: bool = False
    """Whether the function's parameters are those of an event handler."""
    shadowed_by: str = ""
    """Another function of the file, which the wrapper calls unless this one is named."""
    imports: frozenset[str] = frozenset()
    """The files that the function may use as helpers."""

    @property
    def is_conventional(self) -> bool:
        """Whether the file is named like an entry file."""
        return PurePosixPath(self.entry).stem in _STEMS

    @property
    def name_order(self) -> tuple[int, int]:
        """The position of the file's name among the conventional ones."""
        return _order_by_name(self.entry)


def rank_candidates(code: Code, language: str | None, preferred: str, running: str) -> list[Candidate]:
    """Return the candidates, best first. `preferred` is the file that the names select, which wins a tie.

    `running` is the file that a deployed function runs. It never becomes a helper, so the function keeps it.
    """
    main = find_main(code)
    paths = list_searched_files(code, language, preferred, main)
    reader = _Reader(_read_sources(code, paths), preferred)
    found = [each for path in paths if (each := reader.inspect(path, is_expected=path in (preferred, main)))]
    if any(each.entry == preferred for each in found) and all(each.rank < Rank.HANDLER for each in found):
        # A handler that does not import the fallback may belong to a vendored package.
        found += [each for each in find_nested_handlers(code, language, found) if preferred in each.imports]
    users = [each for each in found if each.rank][:_MAX_TRACED_CANDIDATES] if len(found) > 1 else []
    helpers = {path for user in users for path in reader.list_helpers(user, found, main)} - {running}
    found = [replace(each, rank=Rank.HELPER) if each.entry in helpers else each for each in found]
    helpers = {each.entry for each in found for user in found if _is_helper(each, user)} - {running}
    found = [replace(each, rank=Rank.HELPER) if each.entry in helpers else each for each in found]
    distinct: list[Candidate] = []
    for each in sorted(found, key=lambda each: -each.rank):
        if not any(_is_same_module(each.entry, other.entry, main) for other in distinct):
            distinct.append(each)
    return distinct


def find_nested_handlers(code: Code, language: str | None, known: Sequence[Candidate]) -> list[Candidate]:
    """Return handlers such as app/handler.py, apart from known candidates and their build output."""
    main = find_main(code)
    paths = [
        path
        for path in sorted(filter(_NESTED_ENTRY.fullmatch, code))
        if language in (None, language_of(path).name)
        and not any(path == each.entry or _is_same_module(path, each.entry, main) for each in known)
    ]
    paths = paths[:_MAX_NESTED_FILES]
    small = [path for path in paths if code.members[path].size <= _MAX_NESTED_BYTES]
    reader = _Reader(_read_sources(code, small), "")
    found = (reader.inspect(path, is_expected=False) for path in small)
    # Bundles are too large to read here, so their names alone make them candidates.
    bundles = [path for path in paths if path not in small and path.endswith(SCRIPTS)]
    return [each for each in found if each and each.rank is Rank.HANDLER] + [
        Candidate(entry=path, function=DEFAULT_HANDLER, rank=Rank.FALLBACK) for path in bundles
    ]


def inspect_file(code: Code, path: str) -> Candidate | None:
    """Return what one file defines, regardless of the others."""
    return _Reader(code, path).inspect(path, is_expected=True)


def language_of(path: str) -> Language:
    """Return the language of a source file."""
    return next((each for each in (PYTHON, GO) if path.endswith(each.suffixes)), NODEJS)


def list_searched_files(code: Code, language: str | None, *expected: str) -> list[str]:
    """Return the expected files, and then the other sources in the order of their names, up to a limit."""
    sources = handler_files.sources(code, "", (".py", ".go", *SCRIPTS)) + handler_files.sources(
        code, "src/", SCRIPTS
    )
    for folder in handler_files.python_package_folders(code):
        sources += handler_files.sources(code, folder, (".py",))
    paths, remaining_bytes = [path for path in expected if path], _MAX_BYTES
    for path in sorted(sources, key=_order_by_name)[:_MAX_FILES]:
        size = min(code.members[path].size, CHUNK_BYTES)
        if size <= remaining_bytes and not handler_files.is_support_file(path):
            paths.append(path)
            remaining_bytes -= size
    return [path for path in dict.fromkeys(paths) if language in (None, language_of(path).name)]


def _order_by_name(path: str) -> tuple[int, int]:
    stem = PurePosixPath(path).stem
    return _STEMS.index(stem) if stem in _STEMS else len(_STEMS), path.count("/")


def find_main(code: Code) -> str:
    """Return the main file of package.json, if it exists or the project's build generates it."""
    main = handler_files.package_main(code)
    return main and (handler_files.resolve_script(code, main) or nodejs_build_scripts.generated_entry(code))


def _read_sources(code: Code, paths: Sequence[str]) -> Code:
    """Read small files in one batch. Return code in which those that were saved as UTF-16 are legible."""
    batch = code.subset(
        {path: path for path in paths if path in code and code.members[path].size <= CHUNK_BYTES}
    )
    decoded = {}
    for path, chunks in zip(sorted(batch), batch.stream(), strict=True):
        code.held[path] = b"".join(chunks)
        with contextlib.suppress(textfiles.UnreadableText):
            decoded[path] = textfiles.decode(code.held[path], path).encode(errors="replace")
    return replace(code, held=code.held | decoded)


def _is_helper(candidate: Candidate, user: Candidate) -> bool:
    """Return whether a candidate is imported by one that looks at least as much like an entry point."""
    if candidate.entry not in user.imports or user.entry in candidate.imports:
        return False  # A cycle does not show which file serves the other.
    is_plausible = candidate.is_certain or candidate.is_conventional
    if user.rank is Rank.HELPER or (user.rank < candidate.rank and is_plausible):
        return False  # Scripts and tools also import the real handler.
    if candidate.is_certain:  # Only another event handler wraps one, and its name must be no worse.
        return user.is_certain and (user.is_conventional or not candidate.is_conventional)
    return user.is_certain or user.is_conventional


def _is_parser(path: str) -> bool:
    return PurePosixPath(path).stem == "parser"


def _is_same_module(first: str, second: str, main: str) -> bool:
    """Return whether two files are one Go package, or a source and the output of its build."""
    if first.endswith(".go") and second.endswith(".go"):
        return posixpath.dirname(first) == posixpath.dirname(second)
    is_compiled = main in (first, second) or first.endswith(TYPESCRIPT) != second.endswith(TYPESCRIPT)
    are_scripts = first.endswith(SCRIPTS) and second.endswith(SCRIPTS)
    return is_compiled and are_scripts and PurePosixPath(first).stem == PurePosixPath(second).stem


def _rank(handler: EventHandler) -> Rank:
    if handler.likelihood < Likelihood.POSSIBLE:
        return Rank.HELPER
    return Rank.HANDLER if handler.name.lower().endswith(DEFAULT_HANDLER) else Rank.FALLBACK


def _choose_function(path: str, handlers: Sequence[EventHandler], imports: set[str]) -> Candidate | None:
    """Return the best of a file's functions, which are in the order in which the wrapper tries them."""
    best = max((each for each in handlers if each.likelihood), key=_rank, default=None)
    return best and Candidate(
        entry=path,
        function=best.name,
        rank=_rank(best),
        is_certain=best.likelihood is Likelihood.CERTAIN,
        shadowed_by="" if best.name in (DEFAULT_HANDLER, handlers[0].name) else handlers[0].name,
        imports=frozenset(imports),
    )


class _Reader:
    """Finds the best function in each file of one project."""

    def __init__(self, code: Code, preferred: str) -> None:
        self._preferred = preferred
        self._code, self._python = code, python_applications.Project(Modules(code))
        self._list_imports = functools.cache(self._read_imports)
        self._has_go_handler = functools.cache(functools.partial(go_handlers.has_go_event_handler, code))

    def inspect(self, path: str, *, is_expected: bool) -> Candidate | None:
        """Return a file as a candidate. Only an expected file gets the benefit of the doubt."""
        if path.endswith(".go"):  # The build chooses among the functions of the whole package.
            is_defined = is_expected or handler_files.defines(self._code, path, DEFAULT_HANDLER)
            is_handler = is_defined and self._has_go_handler(path[: path.rfind("/") + 1])
            return Candidate(entry=path, function="Handler", rank=Rank.HANDLER) if is_handler else None
        if not (is_expected or _MAY_HAVE_HANDLER.search(self._code.text(path))):
            return None
        if path.endswith(".py"):
            return self._inspect_module(path)
        return self._inspect_script(path, is_expected=is_expected)

    def list_helpers(self, user: Candidate, candidates: Sequence[Candidate], main: str) -> Iterator[str]:
        """Yield the files of the candidates that serve another one, which imports them directly or not."""
        imports = user.imports | self._trace_imports(user)
        is_entry = user.is_conventional or user.entry == main or user.function == "parse"
        for each in (each for each in candidates if each.entry in imports and each is not user):
            # Parameters prove nothing here: a parser's helper often handles one `event` of a block.
            is_outranked = is_entry and not each.is_conventional
            if user.entry in imports and user.entry in each.imports | self._trace_imports(each):
                # In a cycle, the file that uses the other's function is the entry point.
                text = handler_files.strip_python_literals(self._code.text(each.entry))
                if is_outranked and not re.search(rf"(?<!JSON\.)(?<!urllib\.)\b{user.function}\b", text):
                    yield each.entry
            elif is_outranked or _is_parser(user.entry) or _is_helper(each, replace(user, imports=imports)):
                yield each.entry

    def _trace_imports(self, user: Candidate) -> set[str]:
        """Return what a candidate's helpers import. That includes its own file if there is a cycle."""
        files = handler_files.reachable_files(
            self._code,
            user.entry,
            lambda path: set(user.imports) if path == user.entry else self._list_imports(path),
        )
        return {imported for path in files[1:] for imported in self._list_imports(path)}

    def _read_imports(self, path: str) -> set[str]:
        if path.endswith(".py"):
            return self._python.modules.imported_files(path)
        return Script(self._code, path).imported_files()

    def _inspect_module(self, path: str) -> Candidate | None:
        module = self._python.modules.get(path)
        if module is None:  # It is too large to parse.
            names = (
                name
                for name in python_applications.HANDLER_NAMES
                if handler_files.defines(self._code, path, name)
            )
            return _choose_function(
                path, [EventHandler(path, name, Likelihood.POSSIBLE) for name in names], set()
            )
        handlers = self._python.list_handlers(path)
        imported = {
            each.name
            for each in handlers
            if all(isinstance(value, Import) for value in module.bindings.get(each.name, ()))
        }
        own = {each.name for each in handlers if _rank(each)} - imported
        # A script that runs another file's handler locally does not make that file its helper.
        is_script = bool(module.main_block) and own <= {"main"} and not _is_parser(path)
        called = imported.intersection(name for each in module.statements for name in names_in(each))
        if own and not is_script and called:
            # After `from transfer import handler`, the wrapper would call the helper instead of `parse`.
            helpers = [EventHandler(path, name, Likelihood.UNLIKELY) for name in sorted(called)]
            handlers = helpers + [each for each in handlers if each.name not in called]
        found = _choose_function(path, handlers, self._list_imports(path))
        if found is None:
            return None
        if found.function in imported and not found.is_certain:
            found = replace(found, rank=min(found.rank, Rank.FALLBACK))
        is_runner = found.function in imported or (is_script and not found.is_certain)
        return replace(found, imports=frozenset()) if is_runner and not _is_parser(path) else found

    def _inspect_script(self, path: str, *, is_expected: bool) -> Candidate | None:
        code = self._code
        if ".config." in posixpath.basename(path) or nodejs_build_scripts.is_unwritten_main(code, path):
            return None
        source = Detector(code, []).source_of(path) or handler_files.resolve_script(code, "src")
        if is_expected and (not source or code.members[source].size > CHUNK_BYTES):
            # Nothing is known about it, so it neither gains nor loses the first place.
            rank = Rank.HANDLER if path == self._preferred else Rank.FALLBACK
            return Candidate(entry=path, function=DEFAULT_HANDLER, rank=rank)
        script, outline = Script(code, source), handler_files.outline_script(code, source)
        found = _choose_function(path, script.list_handlers(), script.imported_files())
        is_opaque = outline.has_unknown_exports or outline.has_spread_exports or outline.has_errors
        is_opaque |= "default" in script.exports and script.exports["default"].parameters is None
        is_plausible = is_expected or PurePosixPath(path).stem in _STEMS
        if found and found.function == "default" and not (is_plausible or found.is_certain):
            return replace(found, rank=Rank.HELPER)  # Most modules have a default export.
        if (found and found.rank is Rank.HANDLER) or not is_opaque:
            return found
        # It is a bundle, passes on the exports of other files, or has a syntax error.
        if _EXPORTED_HANDLER.search(code.text(source)) or (is_plausible and self._reaches_handler(source)):
            return Candidate(entry=path, function=DEFAULT_HANDLER, rank=Rank.HANDLER)
        return found or (
            Candidate(entry=path, function=DEFAULT_HANDLER, rank=Rank.FALLBACK) if is_expected else None
        )

    def _reaches_handler(self, path: str) -> bool:
        reachable = handler_files.reachable_files(self._code, path, self._list_imports)
        return any(DEFAULT_HANDLER in Script(self._code, each).exports for each in reachable)
