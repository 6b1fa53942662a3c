"""Languages of parsers: their versions, and how a folder's files identify them.

Pure. Versions without security fixes are still accepted, and built on the oldest newer version, so that older
senders go on working. A Dockerfile is used only if there is no handler: many folders with a parser.py have
one for other purposes. The build of each language is in the module of its name.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from types import MappingProxyType
from typing import Final

from automation.source import handler_code, handler_files, language_versions, nodejs_project
from automation.source.code import Code, held
from components.manifests.function import OWN_SERVER, WEB


@dataclass(frozen=True, kw_only=True)
class Language:
    """One language that parsers are written in."""

    name: str
    """Name in events; with a version behind it the name of a runtime, such as `python3.11`."""
    versions: tuple[str, ...]
    """Versions that are built, oldest first."""
    outdated: tuple[str, ...]
    """Older versions that events may name; built on the oldest newer one."""
    entries: tuple[str, ...]
    """Files that hold the handler, in the order in which they are looked for."""
    suffixes: tuple[str, ...]
    """Extensions of source files."""
    manifest: str
    """File that lists dependencies."""

    @property
    def runtimes(self) -> tuple[str, ...]:
        """Every runtime that an event may name."""
        return tuple(f"{self.name}{version}" for version in (*self.outdated, *self.versions))

    def version_of(self, runtime: str | None, present: str = "") -> str | None:
        """Return the version that is built for a runtime; None without a runtime, or if all are older.

        It is the oldest that is new enough, of `versions` and `present`, the version of the platform's own
        image.
        """
        asked = (runtime or "").removeprefix(self.name)
        known = sorted(filter(None, (*self.versions, present)), key=language_versions.order)
        return next(
            (
                each
                for each in known
                if asked and language_versions.order(each) >= language_versions.order(asked)
            ),
            None,
        )


PYTHON: Final = Language(
    name="python",
    versions=tuple(language_versions.ENDS["python"]),
    outdated=language_versions.OUTDATED["python"],
    entries=handler_files.PYTHON_FILES,
    suffixes=(".py",),
    manifest="requirements.txt",
)
NODEJS: Final = Language(
    name="nodejs",
    versions=tuple(language_versions.ENDS["nodejs"]),
    outdated=language_versions.OUTDATED["nodejs"],
    entries=handler_files.NODEJS_FILES,
    suffixes=(".js", ".mjs", ".cjs"),
    manifest="package.json",
)
GO: Final = Language(
    name="go",
    versions=tuple(language_versions.ENDS["go"]),
    outdated=language_versions.OUTDATED["go"],
    entries=handler_files.GO_FILES,
    suffixes=(".go",),
    manifest="go.mod",
)
LANGUAGES: Final[Mapping[str, Language]] = MappingProxyType(
    {each.name: each for each in (PYTHON, NODEJS, GO)}
)
"""All languages by name."""

RUNTIMES: Final[Mapping[str, tuple[str, ...]]] = MappingProxyType(
    {name: language.runtimes for name, language in LANGUAGES.items()}
)
"""Accepted languages, and the runtimes of each."""

UNNAMED: Final = "parser"
"""File name of a single object whose key does not have a language's extension."""

DOCKERFILE: Final = Language(
    name="dockerfile", versions=(), outdated=(), entries=("Dockerfile",), suffixes=(), manifest="Dockerfile"
)
"""Language of a folder that is built by its own Dockerfile; events cannot name it."""

_SUFFIXES: Final = (
    *(suffix for language in LANGUAGES.values() for suffix in language.suffixes),
    *handler_files.TYPESCRIPT,
)
_SHOWN: Final = 10


@dataclass(frozen=True, kw_only=True)
class Detected:
    """Language of a parser, and the file that holds its handler."""

    language: Language
    entry: str
    """Its path; the project's own build may be yet to write it."""
    named: str = ""
    """Handler that the user has named; empty: it was detected."""
    application: str = ""
    """Name of the web application that is the handler; empty: that is a function."""

    def called(self, paths: Collection[str]) -> str:
        """Return the handler's name for the wrapper; empty: its language's build has one for it."""
        if self.application == OWN_SERVER:
            return OWN_SERVER
        name = self.named or ("" if self.language is GO else self.application)
        return handler_files.called(paths, self.entry, name) if name else ""

    def marked(self, handler: str) -> str:
        """Return a handler as builds and revisions have it, which tells a web application."""
        return f"{WEB}{handler}" if self.application else handler


class UnknownLanguage(Exception):
    """The files do not identify a language; the message gives the remedy."""


def detect(paths: Collection[str], language: str | None = None, named: str = "") -> Detected:
    """Return the language and the entry file; `language` and `named` are those in the event, if any.

    A named handler is in the file that its name gives. Otherwise it is in the entry file, in the project's
    main file, in the only source file, or in the only one with a function `handler`. If several languages
    match, the one whose entry file is named `parser` wins, then one with an entry file at the top. A
    Dockerfile is used if no language is named and there is no handler. Without both a web application is
    looked for, and last a command that starts a server. Raises UnknownLanguage.
    """
    if language is not None and language not in LANGUAGES:
        raise UnknownLanguage(f"language {language!r} is not supported; allowed: {', '.join(LANGUAGES)}")
    code = paths if isinstance(paths, Code) else held(dict.fromkeys(paths, b""))
    candidates = [LANGUAGES[language]] if language else list(LANGUAGES.values())
    if named == OWN_SERVER:
        return _own_server(code, candidates)
    found = _found(code, candidates, named)
    own = language is None and DOCKERFILE.manifest in code
    if own and not any(each.named or handler_files.is_there(code, each.entry) for each in found):
        return Detected(language=DOCKERFILE, entry=DOCKERFILE.manifest)
    if not named and (web := _application(code, found, candidates)):
        return web
    if len(found) == 1:
        (only,) = found
        if named and handler_files.lacks(code, only.entry, function := named.rpartition(".")[2]):
            raise UnknownLanguage(
                f"the handler is set to {named}, but {only.entry} does not define {function}; add it there"
            )
        name = named.rpartition(".")[2]
        is_web = name and handler_code.is_application(code, only.entry, name)
        return replace(only, application=name) if is_web else only
    if found:
        raise UnknownLanguage(_ambiguous(found))
    raise UnknownLanguage(_misnamed(code, candidates, named) if named else _nothing(code, candidates))


def _application(code: Code, found: list[Detected], candidates: list[Language]) -> Detected | None:
    """Return the project's web application, unless one of the files found may have a handler."""
    web = handler_code.find_application(
        code, [each.entry for each in found], [each.name for each in candidates]
    )
    if web is None:
        return None
    language = LANGUAGES[web.language]
    entry = _built(code, web.entry, "") if language is NODEJS and web.name != OWN_SERVER else web.entry
    return Detected(language=language, entry=entry, application=web.name)


def _own_server(code: Code, candidates: list[Language]) -> Detected:
    """Return the project's own server, which is asked for whatever else it has. Raises UnknownLanguage."""
    web = handler_code.own_server(code, [each.name for each in candidates])
    if web is None:
        raise UnknownLanguage(
            f"the handler is set to {OWN_SERVER}, but no start command for a Python or JavaScript server "
            "was found; add a Procfile with the line `web: COMMAND`, or a `start` script"
        )
    return Detected(language=LANGUAGES[web.language], entry=web.entry, named=OWN_SERVER, application=web.name)


def is_part(code: Code, folder: str, named: str) -> bool:
    """Return whether the only folder of a project is a part of it, and not just what it was packed in.

    It is if the named handler is found only with it, or if the handler's file is a member of it as a package.
    """
    inner = code.chosen({path.removeprefix(folder): path for path in code})
    try:
        entry = detect(inner, None, named).entry
    except UnknownLanguage:
        try:
            return bool(detect(code, None, named))
        except UnknownLanguage:
            return False
    return "." not in named and handler_files.is_member(code, f"{folder}{entry}")


def named_before(code: Code, language: str | None, running: str) -> str:
    """Return the running handler if a user must have named it; for records without that information.

    A user has named it if it is in these files and detection would not find it. In Go a name had no effect.
    """
    running = running.removeprefix(WEB)
    module, _, function = running.rpartition(".")
    if not module:
        return "" if running in (DOCKERFILE.manifest, OWN_SERVER) else running
    try:
        there = detect(code, language, running)
    except UnknownLanguage:
        return ""
    if there.language in (GO, DOCKERFILE):
        return ""
    try:
        guessed = detect(code, language).entry == there.entry and function == handler_files.USUAL
    except UnknownLanguage:
        guessed = False
    return "" if guessed else running


def object_name(key: str) -> str:
    """Return the file name of a single object: the end of its key if that has a language's extension."""
    name = key.rstrip("/").rpartition("/")[2]
    return name if name.endswith(_SUFFIXES) else UNNAMED


def _found(code: Code, candidates: list[Language], named: str) -> list[Detected]:
    """Return the possible languages and entry files: one, if the files are unambiguous."""
    function = named or handler_files.USUAL
    entries = {
        each.name: handler_files.located(code, each.name, named)
        if "." in named
        else _entry(code, each, function)
        for each in candidates
    }
    if NODEJS in candidates and not any(path for name, path in entries.items() if name != NODEJS.name):
        entries[NODEJS.name] = _built(code, entries[NODEJS.name], named)
    if not named and not any(entries.values()):  # a test may be all there is
        alone = {each.name: handler_files.sources(code, "", each.suffixes) for each in candidates}
        entries = {name: paths[0] for name, paths in alone.items() if len(paths) == 1}
    if "." not in named and not any(entries.values()) and PYTHON in candidates:
        entries = {} if DOCKERFILE.manifest in code else {PYTHON.name: _in_package(code, function)}
    found = [
        Detected(language=LANGUAGES[name], entry=path, named=named) for name, path in entries.items() if path
    ]
    if len(found) > 1:
        found = [each for each in found if _stem(each.entry) == "parser"] or found
    if len(found) > 1:
        found = [
            each for each in found if _usual(code, each.language).endswith(each.language.suffixes)
        ] or found
    return found


def _entry(code: Code, language: Language, function: str) -> str:
    """Return the file with a handler that is named without its module; empty if the files are ambiguous."""
    top, folders, main = _usual(code, language, "", function), [""], ""
    if _stem(top) == "parser":
        return top
    if language is NODEJS:
        main = handler_files.main(code)
        stated = handler_files.script(code, main) if main and not handler_files.is_beside(main) else ""
        better = (
            stated
            and top not in ("", stated)
            and handler_files.defines(code, top, function)
            and not handler_files.defines(code, stated, function)
        )
        if stated and not better:
            return stated
        folders += ["src/"]
    elif language is PYTHON and not top:
        folders += handler_files.packages(code)
    for folder in folders:
        path = _usual(code, language, folder, function) or _telling(code, language, folder, function)
        if path and not (folder and main and _is_compiled(code, path, function)):
            return path
    return _in_module(code, function) if language is GO else ""


def _is_compiled(code: Code, path: str, function: str) -> bool:
    """Return whether a source is what a script makes the project's main file of, or has no handler."""
    return path.endswith(handler_files.TYPESCRIPT) and (
        bool(nodejs_project.written(code)) or not handler_files.defines(code, path, function)
    )


def _built(code: Code, entry: str, named: str) -> str:
    """Return the entry file, or the one that the project's own build is to write if no other can run."""
    written = nodejs_project.written(code, named)
    if not written or not entry:
        return written or entry
    is_handler = handler_files.exports(code.text(entry))
    runs = is_handler and not nodejs_project.is_tool(code, entry) and nodejs_project.is_plain(code, entry)
    beside = not named and handler_files.defines(code, entry, handler_files.USUAL)
    return entry if runs or (beside and nodejs_project.is_library(code, written, entry)) else written


def _in_module(code: Code, function: str) -> str:
    """Return the only file with this function in Go modules below the top folder, in a workspace or not."""
    folders = {path.removesuffix(GO.manifest) for path in code if path.endswith(f"/{GO.manifest}")}
    has = [path for folder in folders if (path := _telling(code, GO, folder, function))]
    return has[0] if len(has) == 1 else ""


def _in_package(code: Code, function: str) -> str:
    """Return the file with this function that is a member of a package at the top, if there is only one."""
    folders = sorted({f"{path.partition('/')[0]}/" for path in code if path.count("/") == 1})
    found = []
    for folder in folders:
        usual = _usual(code, PYTHON, folder, function)
        has = usual and handler_files.defines(code, usual, function)
        found.append(usual if has else _telling(code, PYTHON, folder, function))
    members = [path for path in found if path and handler_files.is_member(code, path)]
    return members[0] if len(members) == 1 else ""


def _usual(code: Code, language: Language, folder: str = "", function: str = handler_files.USUAL) -> str:
    """Return the file of a folder that is named like an entry file, else its only source file.

    Of several the first one with the function counts: a program's main.py stays beside a new handler.py.
    """
    names = (*language.entries, *handler_files.TYPESCRIPT_FILES) if language is NODEJS else language.entries
    there = [
        path
        for path in handler_files.sources(code, folder, _suffixes(language))
        if not handler_files.is_beside(path)
    ]
    named = [path for name in names if (path := f"{folder}{name}") in code]
    if len(named) > 1 and _stem(named[0]) != "parser":
        return next((path for path in named if handler_files.defines(code, path, function)), named[0])
    return named[0] if named else there[0] if len(there) == 1 else ""


def _telling(code: Code, language: Language, folder: str, function: str) -> str:
    """Return the only file of a folder with this function; files named like tests or tools come last."""
    has = [
        path
        for path in handler_files.sources(code, folder, _suffixes(language))
        if handler_files.defines(code, path, function)
    ]
    has = [path for path in has if not handler_files.is_beside(path)] or has
    return has[0] if len(has) == 1 else ""


def _suffixes(language: Language) -> tuple[str, ...]:
    return (*language.suffixes, *handler_files.TYPESCRIPT) if language is NODEJS else language.suffixes


def _misnamed(code: Code, candidates: list[Language], named: str) -> str:
    sources = [path for each in candidates for path in sorted(code) if path.endswith(_suffixes(each))]
    there = [path for path in sources if not handler_files.is_beside(path)]
    rest = f" and {len(there) - _SHOWN} more" if len(there) > _SHOWN else ""
    return (
        f"the handler is set to {named}, but its file was not found; source files: "
        f"{', '.join(there[:_SHOWN]) or 'none'}{rest}; set spec.runtime.handler to `module.function`"
    )


def _stem(path: str) -> str:
    return PurePosixPath(path).stem


def _ambiguous(found: list[Detected]) -> str:
    entries = ", ".join(each.entry for each in found)
    names = ", ".join(each.language.name for each in found)
    return f"{entries} are in different languages; set `language` to one of {names}"


def _nothing(paths: Code, candidates: list[Language]) -> str:
    if not paths:
        return "no files found; add parser.py, parser.js or parser.go"
    main = handler_files.main(paths) if NODEJS in candidates else ""
    if main and not handler_files.script(paths, main):
        return (
            f"package.json sets main to {main}, which does not exist; add a `build` script that creates "
            f"it, upload it, or name the handler file {NODEJS.entries[0]}"
        )
    usual = ", ".join(name for each in candidates for name in each.entries)
    for each in candidates:
        if each.manifest in paths:
            return (
                f"{each.manifest} indicates {each.name}, but none of {', '.join(each.entries)} exists; "
                f"name the handler file {each.entries[0]}"
            )
    first = " or ".join(each.entries[0] for each in candidates)
    return f"no handler file found (looked for {usual}); name the handler file {first}"
