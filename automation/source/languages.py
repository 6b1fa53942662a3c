"""Function languages, their versions, and language detection from a folder's files.

End-of-life versions are still accepted and are built on the oldest newer version, so that older clients keep
working. A Dockerfile is detected only if there is no handler, because many folders with a parser.py have one
for other purposes. The build of each language is in the module named after it. This module has no side
effects.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from types import MappingProxyType
from typing import Final

from automation.source import (
    go_programs,
    handler_files,
    language_versions,
    manifest_files,
    nodejs_build_scripts,
    procfiles,
    protocols,
    typescript,
)
from automation.source.code import CHUNK_BYTES, Code, in_memory
from automation.source.entry_points import MAIN, WEB_HINT, AmbiguousEntryPoint, Application, Likelihood
from automation.source.entry_points import UnknownLanguage as UnknownLanguage  # noqa: PLC0414
from automation.source.limits import MAX_TEXT_BYTES, list_paths
from automation.source.start_commands import apply_command, web_command
from automation.source.web_detection import Detector
from components.manifests.function import OWN_SERVER, WEB


@dataclass(frozen=True, kw_only=True)
class Language:
    """A language that functions can be written in."""

    name: str
    """Name in events. With a version appended, it names a runtime, such as `python3.11`."""
    versions: tuple[str, ...]
    """Versions that are built, oldest first."""
    outdated: tuple[str, ...]
    """Older versions that events may name. They are built on the oldest newer version."""
    entries: tuple[str, ...]
    """Files that may contain the handler, in search order."""
    suffixes: tuple[str, ...]
    """Extensions of source files."""
    manifest: str
    """File that lists dependencies."""

    @property
    def runtimes(self) -> tuple[str, ...]:
        """Every runtime that an event may name."""
        return tuple(f"{self.name}{version}" for version in (*self.outdated, *self.versions))

    def resolve_version(self, runtime: str | None, image_version: str = "") -> str | None:
        """Return the version to build for a runtime.

        This is the oldest sufficient version among `versions` and `image_version`, the version of the
        platform's image. Returns None if there is no runtime, or if all versions are older.
        """
        requested = (runtime or "").removeprefix(self.name)
        available = sorted(filter(None, (*self.versions, image_version)), key=language_versions.version_key)
        return next(
            (
                version
                for version in available
                if requested
                and language_versions.version_key(version) >= language_versions.version_key(requested)
            ),
            None,
        )


PYTHON: Final = Language(
    name="python",
    versions=tuple(language_versions.END_OF_LIFE["python"]),
    outdated=language_versions.OUTDATED["python"],
    entries=handler_files.PYTHON_FILES,
    suffixes=(".py",),
    manifest="requirements.txt",
)
NODEJS: Final = Language(
    name="nodejs",
    versions=tuple(language_versions.END_OF_LIFE["nodejs"]),
    outdated=language_versions.OUTDATED["nodejs"],
    entries=handler_files.NODEJS_FILES,
    suffixes=(".js", ".mjs", ".cjs"),
    manifest="package.json",
)
GO: Final = Language(
    name="go",
    versions=tuple(language_versions.END_OF_LIFE["go"]),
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

DEFAULT_OBJECT_NAME: Final = "parser"
"""File name of a single object whose key does not have a language's extension."""

DOCKERFILE: Final = Language(
    name="dockerfile", versions=(), outdated=(), entries=("Dockerfile",), suffixes=(), manifest="Dockerfile"
)
"""Language of a folder that is built with its own Dockerfile. Events cannot specify it."""

_SUFFIXES: Final = (
    *(suffix for language in LANGUAGES.values() for suffix in language.suffixes),
    *handler_files.TYPESCRIPT,
)
_AWS_FILE: Final = "lambda_function.py"


@dataclass(frozen=True, kw_only=True)
class DetectedHandler:
    """The language of a function, and the file that contains its handler."""

    language: Language
    entry: str
    """Path of the file. The project's own build may still have to generate it."""
    named: str = ""
    """The handler that the user configured. Empty if it was detected."""
    function: str = ""
    """The function that `handler_selection` has chosen. Empty means `handler`."""
    web: Application | None = None
    """The web application that is the handler. None if the handler is a function."""
    reason: str = ""
    """What is served and why. Empty for an event handler that is the project's only entry point."""

    @property
    def application(self) -> str:
        """Name of the web application. Empty if the handler is a function."""
        return self.web.name if self.web else ""

    def name_for_wrapper(self, paths: Collection[str]) -> str:
        """Return the handler's name for the wrapper, or "" if the language's build supplies it."""
        if self.application == OWN_SERVER:
            return OWN_SERVER
        if self.web and self.web.is_object:
            module = handler_files.wrapper_handler_name(paths, self.entry).rpartition(".")[0]
            return f"{module}:{self.application}"
        if self.language is GO and self.function and not self.web:
            return f"{self.entry.removesuffix('.go')}.{self.function}"
        name = handler_files.dotted_handler(self.named) or (
            "" if self.language is GO else self.application or self.function
        )
        return handler_files.wrapper_handler_name(paths, self.entry, name) if name else ""

    def with_web_prefix(self, handler: str) -> str:
        """Return a handler as builds and revisions record it, with a prefix for a web application."""
        return f"{WEB}{handler}" if self.application else handler


def detect(
    paths: Collection[str], language: str | None = None, named: str = "", match: DetectedHandler | None = None
) -> DetectedHandler:
    """Return the language and the entry file. `language` and `named` come from the event.

    A configured handler is in the file that its name specifies. Otherwise it is in the entry file, the
    project's main file, the only source file, or the only file with a `handler` function. If several
    languages match, the one whose entry file is named `parser` wins, then one with a top-level entry file. A
    Dockerfile is used if a protocol is set, or if no language is specified and there is no handler.
    `web_detection` decides between a handler, the start command and a web application.
    An event handler that is found by these names is provisional: `handler_selection` decides, and passes its
    choice as `match`. Raises UnknownLanguage.
    """
    if language is not None and language not in LANGUAGES:
        raise UnknownLanguage(f"language {language!r} is not supported; allowed: {', '.join(LANGUAGES)}")
    code = paths if isinstance(paths, Code) else in_memory(dict.fromkeys(paths, b""))
    if protocols.parse_setting(named)[0]:
        return _detect_by_protocol(code, named)
    code, named = apply_command(code, named)
    candidates = [LANGUAGES[language]] if language else list(LANGUAGES.values())
    detector = Detector(code, [candidate.name for candidate in candidates])
    if code.start_command:
        return _detect_from_command(code, candidates, detector)
    if named == OWN_SERVER:
        program = _detect_go_program(code, named) if GO in candidates else None
        return program or _detect_custom_server(detector)
    matches = [match] if match else find_candidates(code, candidates, handler_files.dotted_handler(named))
    has_dockerfile = language is None and not match and DOCKERFILE.manifest in code
    if has_dockerfile and not any(
        match.named or handler_files.has_handler(code, match.entry) for match in matches
    ):
        return DetectedHandler(language=DOCKERFILE, entry=DOCKERFILE.manifest)
    web = None if named else detector.find([match.entry for match in matches])
    go_entry = next((match.entry for match in matches if match.language is GO), "")
    others = [detector.event_handler(match.entry) for match in matches if match.language is not GO]
    may_be_go = web is None or web.language == GO.name or web.name == OWN_SERVER or (go_entry and not others)
    has_other_handler = any(other.likelihood >= Likelihood.POSSIBLE for other in others)
    if (
        GO in candidates
        and may_be_go
        and not has_other_handler
        and (program := _detect_go_program(code, named, go_entry))
    ):
        return program
    if web:
        entry = _compiled_entry(code, web)
        return DetectedHandler(language=LANGUAGES[web.language], entry=entry, web=web, reason=web.reason)
    if not (matches or named) and PYTHON in candidates and _AWS_FILE in code:
        matches = [DetectedHandler(language=PYTHON, entry=_AWS_FILE)]
    if len(matches) > 1:
        raise UnknownLanguage(_ambiguous_language_message(matches))
    if not matches:
        _reject_invalid_package_json(code)
        raise UnknownLanguage(
            _handler_not_found_message(code, candidates, named)
            if named
            else _no_handler_message(code, candidates) + _describe_files(code)
        )
    (only,) = matches
    if named:
        return _detect_configured(code, detector, replace(only, named=named))
    note = "" if only.language is GO else detector.unused_command_note()
    return replace(only, reason=note and f"the event handler in {only.entry}{note}")


def _detect_by_protocol(code: Code, named: str) -> DetectedHandler:
    """Return the Dockerfile, whatever else the folder has. Raises UnknownLanguage."""
    protocol, _ = protocols.parse_setting(named)
    if DOCKERFILE.manifest not in code:
        raise UnknownLanguage(
            f"spec.runtime.protocol is {protocol}, but the function's folder has no Dockerfile; add one, or "
            "remove the protocol"
        )
    reason = f"the Dockerfile's program as {protocols.PROGRAMS[protocol]}"
    return DetectedHandler(language=DOCKERFILE, entry=DOCKERFILE.manifest, named=named, reason=reason)


def describe_served(code: Code, detected: DetectedHandler, folder: str) -> str:
    """Return what a function serves and why, and what it does not run of its Procfile. May be empty."""
    is_dockerfile, notes = detected.language is DOCKERFILE, procfiles.describe_unused_lines(code)
    is_named = detected.named not in ("", OWN_SERVER) and detected.language is not GO
    if (is_dockerfile or is_named or code.start_command) and procfiles.find_web_line(code):
        notes.insert(0, "the Procfile's web command is not run")
    reason = detected.reason
    if notes and not reason:
        reason = "what the Dockerfile starts" if is_dockerfile else f"the event handler in {detected.entry}"
    return "; ".join((f"{reason} (in {folder})" if reason and folder else reason, *notes))


def _detect_go_program(code: Code, named: str, entry: str = "") -> DetectedHandler | None:
    """Return the Go program that serves requests, if there is one. Raises AmbiguousEntryPoint."""
    try:
        program = go_programs.find_program(code, named, entry)
    except manifest_files.InvalidManifest as error:
        raise AmbiguousEntryPoint(str(error)) from error
    if program is None:
        return None
    if program.is_lambda:
        return DetectedHandler(language=GO, entry=program.entry, named=named, reason=program.reason)
    target = (program.entry, "") if web_command(code) else None
    web = Application(language=GO.name, entry=program.entry, name=go_programs.MAIN, target=target)
    return DetectedHandler(language=GO, entry=program.entry, named=named, web=web, reason=program.reason)


def _detect_from_command(code: Code, candidates: list[Language], detector: Detector) -> DetectedHandler:
    """Return what spec.runtime.command starts. Raises UnknownLanguage."""
    if program := _detect_go_program(code, OWN_SERVER) if GO in candidates else None:
        return replace(program, named="")
    web = detector.find_configured()
    if web is None:
        raise UnknownLanguage(
            f"spec.runtime.command is `{code.start_command[:100]}`, but the files have no program in "
            f"{' or '.join(candidate.name for candidate in candidates)} that it could start; add the "
            "project's requirements.txt, package.json or main package, or remove the command"
        )
    return DetectedHandler(language=LANGUAGES[web.language], entry=web.entry, web=web, reason=web.reason)


def _compiled_entry(code: Code, web: Application) -> str:
    """Return the JavaScript file that the project builds from a detected application, or else its source."""
    is_detected_source = web.target is None and web.entry.endswith(handler_files.TYPESCRIPT)
    entry = _runnable_entry(code, web.entry, "") if is_detected_source else web.entry
    return web.entry if entry.endswith(handler_files.TYPESCRIPT) else entry


def _detect_configured(code: Code, detector: Detector, match: DetectedHandler) -> DetectedHandler:
    """Return a configured handler with its kind. Raises UnknownLanguage if its file lacks it."""
    name = handler_files.dotted_handler(match.named).rpartition(".")[2]
    expression = match.named.partition(":")[2] if match.language is PYTHON else ""
    web = detector.named(match.entry, expression or name, is_object=bool(expression))
    if (not web or web.is_object) and handler_files.lacks_function(code, match.entry, name):
        raise UnknownLanguage(
            f"the handler is set to {match.named}, but {match.entry} does not define {name}; add it there"
        )
    kind = "server" if name == MAIN else "application"
    reason = f"the {kind} {match.named}, which spec.runtime.handler names" if web else ""
    return replace(match, web=web, reason=reason)


def _detect_custom_server(detector: Detector) -> DetectedHandler:
    """Return the project's custom server, regardless of other handlers. Raises UnknownLanguage."""
    server = detector.custom_server()
    if server is None:
        raise UnknownLanguage(
            f"the handler is set to {OWN_SERVER}, but no start command for a Python, JavaScript or Go server "
            "was found; add a Procfile with the line `web: COMMAND`, or a `start` script"
        )
    return DetectedHandler(
        language=LANGUAGES[server.language],
        entry=server.entry,
        named=OWN_SERVER,
        web=server,
        reason=server.reason,
    )


def is_folder_significant(code: Code, folder: str, handler: str) -> bool:
    """Return whether a project's only folder is part of the project, not just the archive's root.

    This is the case if the configured handler is found only with the folder, or if the handler's file needs
    the folder as its package.
    """
    folder_code = code.subset({path.removeprefix(folder): path for path in code})
    try:
        entry = detect(folder_code, None, handler).entry
    except UnknownLanguage:
        try:
            return bool(detect(code, None, handler))
        except UnknownLanguage:
            return False
    return "." not in handler_files.dotted_handler(handler) and handler_files.needs_parent_package(
        code, f"{folder}{entry}"
    )


def infer_configured_handler(code: Code, language: str | None, running: str) -> str:
    """Return the running handler if a user must have configured it. Used for older records.

    That is the case if it is in these files and detection would not find it. In Go, a configured name had no
    effect.
    """
    running = running.removeprefix(WEB)
    module, _, function = running.rpartition(".")
    if not module:
        return "" if running in (DOCKERFILE.manifest, OWN_SERVER) else running
    try:
        detected = detect(code, language, running)
    except UnknownLanguage:
        return ""
    if detected.language in (GO, DOCKERFILE):
        return ""
    try:
        is_detectable = (
            detect(code, language).entry == detected.entry and function == handler_files.DEFAULT_HANDLER
        )
    except UnknownLanguage:
        is_detectable = False
    return "" if is_detectable else running


def object_name(key: str) -> str:
    """Return the file name of a single object: the end of its key if that has a language's extension."""
    name = key.rstrip("/").rpartition("/")[2]
    return name if name.endswith(_SUFFIXES) else DEFAULT_OBJECT_NAME


def find_candidates(code: Code, candidates: list[Language], handler: str) -> list[DetectedHandler]:
    """Return the possible languages and entry files. Unambiguous files give one result."""
    function = handler or handler_files.DEFAULT_HANDLER
    entries = {
        candidate.name: handler_files.find_handler_file(code, candidate.name, handler)
        if "." in handler
        else _find_entry(code, candidate, function)
        for candidate in candidates
    }
    if NODEJS in candidates and not any(path for name, path in entries.items() if name != NODEJS.name):
        entries[NODEJS.name] = _runnable_entry(code, entries[NODEJS.name], handler)
    if not handler and not any(entries.values()):  # the only file may be named like a test
        top_level = {
            candidate.name: handler_files.sources(code, "", candidate.suffixes) for candidate in candidates
        }
        entries = {name: paths[0] for name, paths in top_level.items() if len(paths) == 1}
    if "." not in handler and not any(entries.values()) and PYTHON in candidates:
        entries = (
            {} if DOCKERFILE.manifest in code else {PYTHON.name: _find_in_python_package(code, function)}
        )
    matches = [
        DetectedHandler(language=LANGUAGES[name], entry=path, named=handler)
        for name, path in entries.items()
        if path
    ]
    if len(matches) > 1:
        matches = [candidate for candidate in matches if _stem(candidate.entry) == "parser"] or matches
    if len(matches) > 1:
        matches = [
            candidate
            for candidate in matches
            if _conventional_entry(code, candidate.language).endswith(candidate.language.suffixes)
        ] or matches
    return matches


def _find_entry(code: Code, language: Language, function: str) -> str:
    """Return the file with a handler that is named without its module, or "" if it is ambiguous."""
    top_level_entry, folders, main = _conventional_entry(code, language, "", function), [""], ""
    if _stem(top_level_entry) == "parser":
        return top_level_entry
    if language is NODEJS:
        main = handler_files.package_main(code)
        main_script = (
            handler_files.resolve_script(code, main)
            if main and not handler_files.is_support_file(main)
            else ""
        )
        prefers_top = (
            main_script
            and top_level_entry not in ("", main_script)
            and handler_files.defines(code, top_level_entry, function)
            and not handler_files.defines(code, main_script, function)
        )
        if main_script and not prefers_top:
            return main_script
        folders += ["src/"]
    elif language is PYTHON and not top_level_entry:
        folders += handler_files.python_package_folders(code)
    for folder in folders:
        path = _conventional_entry(code, language, folder, function) or _only_file_defining(
            code, language, folder, function
        )
        if path and not (folder and main and _is_compiled(code, path, function)):
            return path
    return _find_in_go_modules(code, function) if language is GO else ""


def _is_compiled(code: Code, path: str, function: str) -> bool:
    """Return whether a script compiles this source to the main file, or the source has no handler."""
    return path.endswith(handler_files.TYPESCRIPT) and (
        bool(nodejs_build_scripts.generated_entry(code)) or not handler_files.defines(code, path, function)
    )


def _runnable_entry(code: Code, entry: str, handler: str) -> str:
    """Return the entry file, or the output of the project's build if the file is its source or cannot run."""
    generated = nodejs_build_scripts.generated_entry(code, handler)
    if not generated or not entry:
        return generated or entry
    is_handler = handler_files.may_export(code, entry)
    is_source = (
        "/" in generated
        and _stem(entry) == _stem(generated)
        and not nodejs_build_scripts.imports_build_output(code, entry)
    )
    is_runnable = (
        is_handler
        and not is_source
        and not nodejs_build_scripts.is_build_tool(code, entry)
        and typescript.is_loadable(code, entry)
    )
    has_default_handler = not handler and handler_files.defines(code, entry, handler_files.DEFAULT_HANDLER)
    return (
        entry
        if is_runnable or (has_default_handler and nodejs_build_scripts.is_library(code, generated, entry))
        else generated
    )


def _find_in_go_modules(code: Code, function: str) -> str:
    """Return the only file with this function in Go modules below the top folder, in a workspace or not."""
    folders = {path.removesuffix(GO.manifest) for path in code if path.endswith(f"/{GO.manifest}")}
    matches = [path for folder in folders if (path := _only_file_defining(code, GO, folder, function))]
    return matches[0] if len(matches) == 1 else ""


def _find_in_python_package(code: Code, function: str) -> str:
    """Return the file in a top-level package that defines this function, if there is only one."""
    folders = sorted({f"{path.partition('/')[0]}/" for path in code if path.count("/") == 1})
    matches = []
    for folder in folders:
        conventional = _conventional_entry(code, PYTHON, folder, function)
        is_defined = conventional and handler_files.defines(code, conventional, function)
        matches.append(conventional if is_defined else _only_file_defining(code, PYTHON, folder, function))
    members = [path for path in matches if path and handler_files.needs_parent_package(code, path)]
    return members[0] if len(members) == 1 else ""


def _conventional_entry(
    code: Code, language: Language, folder: str = "", function: str = handler_files.DEFAULT_HANDLER
) -> str:
    """Return the file in a folder that is named like an entry file, or else its only source file.

    If there are several, the first one with the function wins: a program's main.py may exist next to a new
    handler.py.
    """
    names = (*language.entries, *handler_files.TYPESCRIPT_FILES) if language is NODEJS else language.entries
    sources_in_folder = [
        path
        for path in handler_files.sources(code, folder, _suffixes(language))
        if not handler_files.is_support_file(path)
    ]
    entry_files = [path for name in names if (path := f"{folder}{name}") in code]
    if len(entry_files) > 1 and _stem(entry_files[0]) != "parser":
        return next(
            (path for path in entry_files if handler_files.defines(code, path, function)), entry_files[0]
        )
    return entry_files[0] if entry_files else sources_in_folder[0] if len(sources_in_folder) == 1 else ""


def _only_file_defining(code: Code, language: Language, folder: str, function: str) -> str:
    """Return the only file in a folder that defines this function. Tests and tool files rank last."""
    paths = handler_files.sources(code, folder, _suffixes(language))
    if (
        language is NODEJS
        and sum(min(code.members[path].size, CHUNK_BYTES) for path in paths) > MAX_TEXT_BYTES
    ):
        return ""  # Each script would be parsed, which is far slower than a search.
    matches = [path for path in paths if handler_files.defines(code, path, function)]
    matches = [path for path in matches if not handler_files.is_support_file(path)] or matches
    return matches[0] if len(matches) == 1 else ""


def _suffixes(language: Language) -> tuple[str, ...]:
    return (*language.suffixes, *handler_files.TYPESCRIPT) if language is NODEJS else language.suffixes


def _handler_not_found_message(code: Code, candidates: list[Language], handler: str) -> str:
    sources = [
        path for candidate in candidates for path in sorted(code) if path.endswith(_suffixes(candidate))
    ]
    listed = [path for path in sources if not handler_files.is_support_file(path)]
    return (
        f"the handler is set to {handler}, but its file was not found; source files: "
        f"{list_paths(listed) or 'none'}; set spec.runtime.handler to "
        f"`module.function`"
    )


def _stem(path: str) -> str:
    return PurePosixPath(path).stem


def _ambiguous_language_message(matches: list[DetectedHandler]) -> str:
    entries = ", ".join(match.entry for match in matches)
    names = ", ".join(match.language.name for match in matches)
    return f"{entries} are in different languages; set `language` to one of {names}"


def _reject_invalid_package_json(code: Code) -> None:
    """Raise UnknownLanguage if the file that could name the handler is unreadable."""
    try:
        if code.get(NODEJS.manifest):
            manifest_files.read_json(code, NODEJS.manifest)
    except manifest_files.InvalidManifest as error:
        raise UnknownLanguage(str(error)) from error


def _describe_files(code: Code) -> str:
    """Return the end of the message for files without a handler. Source files are listed first."""
    paths = sorted(code, key=lambda path: (not path.endswith(_SUFFIXES), path.count("/"), path))
    return f"; files found: {list_paths(paths)}{WEB_HINT}" if paths else ""


def _no_handler_message(paths: Code, candidates: list[Language]) -> str:
    if not paths:
        return "no files found; add handler.py, handler.js or handler.go"
    main = handler_files.package_main(paths) if NODEJS in candidates else ""
    if main and not handler_files.resolve_script(paths, main):
        return (
            f"package.json sets main to {main}, which does not exist; add a `build` script that creates "
            f"it, upload it, or name the handler file {NODEJS.entries[0]}"
        )
    for candidate in candidates:
        if candidate.manifest in paths:
            return (
                f"{candidate.manifest} indicates {candidate.name}, but none of "
                f"{', '.join(candidate.entries)} exists; "
                f"name the handler file {candidate.entries[0]}"
            )
    preferred_names = " or ".join(candidate.entries[0] for candidate in candidates)
    return f"no handler file found; name the handler file {preferred_names}"
