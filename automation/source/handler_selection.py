"""Selects the entry point of a deployment. The module has no side effects.

`languages` recognizes web applications, Dockerfiles and Go programs. For an event handler, the first row that
applies to the project's `entry_functions` decides:

| The project | Entry point |
|---|---|
| Declares it | That one |
| Has one entry function | That one |
| Has them all in one file, which defines a `handler` that the others do not use | That `handler` |
| Has several, and a file that defines `handler` imports all other files that have one | That `handler` |
| Has several, and the deployed function runs one of them | The running one |
| Anything else | An error that lists them, with the setting for each |
"""

import contextlib
import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from automation.errors import InvalidEvent
from automation.source import existing_functions, handler_files, languages, monorepos, nodejs_build_scripts
from automation.source.code import Code
from automation.source.entry_functions import EntryFunction, Running, Search, language_of, list_source_files
from automation.source.entry_points import (
    DETECTION_VERSION,
    AmbiguousEntryPoint,
    Likelihood,
    UnknownLanguage,
    ambiguity_error,
)
from automation.source.handler_files import DEFAULT_HANDLER, wrapper_handler_name
from automation.source.languages import DOCKERFILE, GO, LANGUAGES, NODEJS, DetectedHandler
from automation.source.limits import list_paths
from automation.source.web_detection import Detector
from components.manifests.function import OWN_SERVER, WEB

_MAX_RIVALS: Final = 5
"""Each handler that is weighed against a program repeats its detection."""
_RUNS_HANDLER: Final = DETECTION_VERSION + 1
"""The version of a revision that runs a `handler`. In others, `MODULE.handler` may stand for a fallback."""


@dataclass(frozen=True)
class Selection:
    """The entry point of a function's next revision."""

    handler: DetectedHandler
    version: int | None = DETECTION_VERSION
    """The revision's `detection_version`."""
    notes: tuple[str, ...] = ()


def select(
    code: Code,
    language: str | None = None,
    named: str = "",
    *,
    running: str = "",
    version: int | None = DETECTION_VERSION,
    is_stored: bool = False,
) -> Selection:
    """Return the entry point. Raises UnknownLanguage.

    `running` and `version` are the serving revision's. `is_stored` means that the code is that revision's.
    """
    if named or code.start_command:
        return Selection(_locate_named(code, language, named, running))
    if running == DOCKERFILE.manifest and running in code and not language:
        return Selection(DetectedHandler(language=DOCKERFILE, entry=running))
    by_name, rejection = None, UnknownLanguage()
    try:
        if running:
            by_name, is_kept = existing_functions.detect(code, language, running, is_legacy=version is None)
            # `existing_functions` has the last word on web applications and on earlier releases' choices.
            if is_kept or (by_name.web and running.startswith(WEB)):
                return Selection(by_name, None if is_kept else DETECTION_VERSION)
        else:
            by_name = languages.detect(code, language)
    except UnknownLanguage as error:
        rejection = error  # An entry function may still be found.
    program = by_name if by_name and _is_program(by_name) else None
    recorded = _locate_running(code, language, running, version)
    reason = by_name.reason if by_name and not program and by_name.entry == recorded.path else ""
    if is_stored and recorded.path and not (program and program.language is GO):
        return Selection(replace(_to_handler(EntryFunction(*recorded[:2])), reason=reason), version)
    search = Search(code, language, by_name.entry if by_name and not program else "", recorded)
    if program and not search.running and not _has_own_handler(code, language, program, search):
        unused = [each for each in search.functions if each.is_handler and not each.is_imported]
        return Selection(program, DETECTION_VERSION, _describe_unused(code, unused))
    if not (by_name or search.running) and (not search.functions or _has_web_member(code, language)):
        raise rejection  # The caller serves that member, and not a script beside it.
    if chosen := _apply_table(search):
        return _select_function(code, language, search, chosen, recorded, reason)
    choices = _list_choices(code, search)
    if by_name and not choices:
        return Selection(by_name)  # Its validation or its wrapper explains what the file lacks.
    needs_language = len({setting for _, setting in choices}) < len(choices)
    if not by_name and (needs_language or not choices or isinstance(rejection, AmbiguousEntryPoint)):
        raise rejection
    raise ambiguity_error(choices)


def _apply_table(search: Search) -> EntryFunction | None:
    """Return the entry function that runs, or None if the project leaves that open."""
    if len(search.entries) == 1:
        return search.entries[0]
    for function in search.entries:
        if all(_outranks(search, function, other) for other in search.entries if other != function):
            return function
    return search.running


def _select_function(
    code: Code, language: str | None, search: Search, chosen: EntryFunction, recorded: Running, reason: str
) -> Selection:
    """Return the selection for the table's choice. `reason` explains why the recorded file runs."""
    if search.running:  # An event handler stays one.
        handler = replace(_to_handler(chosen), reason=reason if chosen.path == recorded.path else "")
    elif _is_program(handler := languages.detect(code, language, match=_to_handler(chosen))):
        return Selection(handler)
    if chosen != search.running:
        _reject_unusable_files(code, search, chosen, recorded)
    rivals = [each for each in search.entries if each != chosen and not _outranks(search, chosen, each)]
    version = _RUNS_HANDLER if chosen.is_handler and not chosen.is_imported else DETECTION_VERSION
    return Selection(handler, version, _describe_unused(code, rivals, has_handler=True))


def _list_choices(code: Code, search: Search) -> list[tuple[str, str]]:
    """Return the file and the handler setting of each function that the user may have meant."""
    # Most modules have a default export, so one that does not count is no suggestion.
    functions = search.entries or [each for each in search.functions if each.name != "default"]
    return [(each.path, _label(code, each)) for each in functions]


def _outranks(search: Search, handler: EntryFunction, other: EntryFunction) -> bool:
    """Return whether a function is a `handler`, and another is beside it or in an imported file."""
    if not handler.is_handler:
        return False
    if handler.module == other.module:
        return not (handler.is_imported or other.is_handler or search.uses(other, handler))
    # A cycle does not show which file serves the other.
    return other.path in search.list_reached(handler.path) and handler.path not in search.list_reached(
        other.path
    )


def _is_program(detected: DetectedHandler) -> bool:
    is_lambda = detected.language is GO and bool(detected.reason)
    return bool(detected.web) or detected.language is DOCKERFILE or is_lambda


def _has_own_handler(code: Code, language: str | None, program: DetectedHandler, search: Search) -> bool:
    """Return whether a program was only detected, and would not have been beside one of the handlers."""
    if program.language is GO or (program.web and program.web.target is not None):
        return False
    detector, least = Detector(code, []), Likelihood.CERTAIN if program.web else Likelihood.POSSIBLE
    handlers = [each for each in search.functions if each.is_handler and not each.is_imported]
    for handler in handlers[:_MAX_RIVALS]:
        with contextlib.suppress(UnknownLanguage):
            is_likely = detector.event_handler(handler.path).likelihood >= least
            if is_likely and not _is_program(languages.detect(code, language, match=_to_handler(handler))):
                return True
    return False


def _has_web_member(code: Code, language: str | None) -> bool:
    try:
        return monorepos.with_only_web_member(code, language) is not code
    except InvalidEvent:  # It has several.
        return True


def _locate_named(code: Code, language: str | None, named: str, running: str) -> DetectedHandler:
    """Return a configured handler. If it has no module, prefer the only file that defines it."""
    if code.start_command or named == OWN_SERVER or not named.isidentifier():
        return languages.detect(code, language, named)
    with contextlib.suppress(UnknownLanguage):
        by_name = languages.detect(code, language, named)
        is_settled = by_name.web or by_name.language is GO or by_name.entry not in code
        if is_settled or by_name.name_for_wrapper(code) == running:
            return by_name
        if handler_files.defines(code, by_name.entry, named):
            return by_name
    searched = (path for path in list_source_files(code) if language in (None, language_of(path).name))
    paths = [path for path in searched if handler_files.defines(code, path, named)]
    match = DetectedHandler(language=language_of(paths[0]), entry=paths[0]) if len(paths) == 1 else None
    return languages.detect(code, language, named, match)


def _locate_running(code: Code, language: str | None, running: str, version: int | None) -> Running:
    """Return the running event handler, if the code still has its file."""
    if running.startswith(WEB) or "." not in running:
        return Running()
    generated, name = nodejs_build_scripts.generated_entry(code), running.rpartition(".")[2]
    allowed = [LANGUAGES[language]] if language else list(LANGUAGES.values())
    paths = [match.entry for match in languages.find_candidates(code, allowed, running)]
    if (
        not paths
        and generated
        and NODEJS in allowed
        and running == wrapper_handler_name(code, generated, name)
    ):
        paths = [generated]
    if len(paths) != 1 or (paths[0] not in code and paths[0] != generated):
        return Running()
    return Running(paths[0], name, may_be_fallback=version != _RUNS_HANDLER)


def _to_handler(function: EntryFunction) -> DetectedHandler:
    """Return a handler that names its function, so that the wrapper does not fall back to another."""
    name = "" if function.name == DEFAULT_HANDLER and not function.path.endswith(".go") else function.name
    return DetectedHandler(language=language_of(function.path), entry=function.path, function=name)


def _label(code: Code, function: EntryFunction) -> str:
    """Return the handler setting that selects a function."""
    return _to_handler(function).name_for_wrapper(code) or wrapper_handler_name(code, function.path)


def _reject_unusable_files(code: Code, search: Search, chosen: EntryFunction, recorded: Running) -> None:
    """Raise AmbiguousEntryPoint if a helper would stand in for a handler that is mistyped or missing."""
    lost = "" if recorded.may_be_fallback else posixpath.splitext(recorded.path)[0]
    stems = "|".join(map(re.escape, filter(None, ("handler", "lambda_function", lost))))
    pattern = re.compile(rf"(?:{stems})\.(?:py|[cm]?[jt]s)(?:\.txt)?", re.IGNORECASE)
    main = handler_files.package_main(code)
    meant = {
        path
        for path, size in code.sizes.items()
        if pattern.fullmatch(path) or (path.lower() == main.lower() and (path != main or not size))
    }
    stem = posixpath.splitext(chosen.path)[0]
    if paths := [
        path
        for path in meant
        if posixpath.splitext(path)[0] != stem
        and path not in search.list_reached(chosen.path)
        and (not chosen.is_handler or chosen.path in search.list_reached(path))
    ]:
        raise AmbiguousEntryPoint(
            f"no handler was found in {list_paths(sorted(paths))}; check the file's name and its function "
            f"`handler`, or set spec.runtime.handler to {_label(code, chosen)} if that should run"
        )


def _describe_unused(
    code: Code, functions: Sequence[EntryFunction], *, has_handler: bool = False
) -> tuple[str, ...]:
    """Return notes on what does not run, because the function is a program or keeps its entry point."""
    labels = list_paths([_label(code, each) for each in functions])
    notes = [f"not run: {labels}; to change the entry point, set spec.runtime.handler"] if functions else []
    if has_handler and DOCKERFILE.manifest in code:
        notes.append("the Dockerfile is not built; to use it, set spec.runtime.protocol")
    return tuple(notes)
