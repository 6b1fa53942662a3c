"""Selects the handler of a deployment. The module has no side effects.

There are three opinions: the entry that the function runs, the best of `handler_candidates`, and the file
that `languages` finds by its name. They count in this order.
"""

import contextlib
import posixpath
import re
from dataclasses import dataclass, replace
from typing import Final

from automation.errors import InvalidEvent
from automation.source import (
    existing_functions,
    handler_candidates,
    handler_files,
    languages,
    monorepos,
    nodejs_build_scripts,
)
from automation.source.code import Code
from automation.source.entry_points import (
    DETECTION_VERSION,
    AmbiguousEntryPoint,
    UnknownLanguage,
    ambiguity_error,
)
from automation.source.handler_candidates import Candidate, Rank, language_of
from automation.source.handler_files import DEFAULT_HANDLER, wrapper_handler_name
from automation.source.handler_signatures import validate_signature
from automation.source.languages import DOCKERFILE, GO, LANGUAGES, NODEJS, DetectedHandler
from automation.source.limits import list_paths
from components.manifests.function import OWN_SERVER, WEB

_RUNS_HANDLER: Final = DETECTION_VERSION + 1
"""The version of a revision that is known to run a handler, and not one of the wrapper's fallbacks.

Both are recorded as `MODULE.handler`. Only this shows that a file with just `parse` has lost its entry.
"""
_DOCKERFILE: Final = DetectedHandler(language=DOCKERFILE, entry=DOCKERFILE.manifest)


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
) -> Selection:
    """Return the entry point. `running` and `version` are the serving revision's. Raises UnknownLanguage."""
    if named or code.start_command:  # What the user declares needs no guess.
        return Selection(_locate_named(code, language, named, running))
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
        rejection = error  # A definition or the running entry may still identify the handler.
    preferred = by_name.entry if by_name and not by_name.web and by_name.language is not DOCKERFILE else ""
    kept = _locate_running(code, language, running, version)
    ranked = handler_candidates.rank_candidates(code, language, preferred, kept.entry if kept else "")
    if not (by_name or kept) and ranked and _has_web_member(code, language):
        raise rejection  # The caller serves that member, and not a script beside it.
    if kept and by_name and not _stays(code, kept, ranked, preferred, version):
        kept = None
    if kept and by_name and kept.entry == preferred:  # Its reason mentions an unused start command.
        kept = replace(kept, reason=by_name.reason)
    chosen = kept or _choose(code, language, ranked, by_name) or by_name
    if chosen is None:
        raise rejection
    own = None if chosen.web else next((each for each in ranked if each.entry == chosen.entry), None)
    runs_handler = own and own.rank is Rank.HANDLER and (chosen.function or not own.shadowed_by)
    nested = handler_candidates.find_nested_handlers(code, language, ranked) if own else []
    notes = _describe_choice(code, chosen, ranked + nested, is_kept=bool(kept))
    if own and (
        unusable := _list_unusable_files(code, own, ranked, running if version == _RUNS_HANDLER else "")
    ):
        problem = (
            f"no handler was found in {list_paths(unusable)}; check the file's name and its function "
            f"`handler`, or set spec.runtime.handler to {_label(code, own.entry, own.function)} if "
            "that should run"
        )
        if not kept:  # The function would keep the fallback even after the file is corrected.
            raise AmbiguousEntryPoint(problem)
        notes += (problem,)
    return Selection(chosen, _RUNS_HANDLER if runs_handler else DETECTION_VERSION, notes)


def _has_web_member(code: Code, language: str | None) -> bool:
    try:
        return monorepos.with_only_web_member(code, language) is not code
    except InvalidEvent:  # It has several.
        return True


def _is_rejected(code: Code, detected: DetectedHandler) -> bool:
    if not detected.web and detected.language is not DOCKERFILE:
        try:
            validate_signature(code, detected.entry, DEFAULT_HANDLER)
        except InvalidEvent:
            return True
    return False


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
    searched = handler_candidates.list_searched_files(code, language)
    paths = [path for path in searched if handler_files.defines(code, path, named)]
    match = DetectedHandler(language=language_of(paths[0]), entry=paths[0]) if len(paths) == 1 else None
    return languages.detect(code, language, named, match)


def _locate_running(
    code: Code, language: str | None, running: str, version: int | None
) -> DetectedHandler | None:
    """Return the running event handler or Dockerfile, if the code still has it."""
    if running == DOCKERFILE.manifest:
        return _DOCKERFILE if running in code and not language else None
    if running.startswith(WEB) or "." not in running:
        return None
    generated = nodejs_build_scripts.generated_entry(code)
    allowed = [LANGUAGES[language]] if language else list(LANGUAGES.values())
    matches, function = languages.find_candidates(code, allowed, running), running.rpartition(".")[2]
    if not matches and generated and NODEJS in allowed and running == _label(code, generated, function):
        matches = [DetectedHandler(language=NODEJS, entry=generated)]
    if len(matches) != 1:
        return None
    match = replace(matches[0], named="")
    if match.entry not in code and match.entry != generated:
        return None
    found = handler_candidates.inspect_file(code, match.entry)
    if found is None:
        # A function that no analysis can see may still work.
        is_gone = match.language is GO or version == _RUNS_HANDLER or _is_rejected(code, match)
        return None if is_gone else match
    if function == found.shadowed_by == DEFAULT_HANDLER and not handler_files.defines(
        code, match.entry, function
    ):
        return match  # It runs a handler that the file gets from `import *`.
    if version == _RUNS_HANDLER:  # A fallback that remains in the file does not replace a lost handler.
        return _to_handler(found) if found.rank is Rank.HANDLER else None
    if function == DEFAULT_HANDLER or match.language is GO:
        return match
    return replace(match, function=function) if handler_files.defines(code, match.entry, function) else None


def _stays(
    code: Code,
    kept: DetectedHandler,
    ranked: list[Candidate],
    preferred: str,
    version: int | None,
) -> bool:
    """Return whether the running entry takes precedence over the file that the names select."""
    if preferred == kept.entry or kept.language is DOCKERFILE:
        return True
    ranks = {each.entry: each.rank for each in ranked}
    if not preferred:  # `existing_functions` has already weighed it against a web application.
        return ranks.get(kept.entry, Rank.HELPER) > Rank.HELPER
    is_better = ranks.get(kept.entry, Rank.HELPER) > ranks.get(preferred, Rank.HELPER)
    if preferred == handler_candidates.find_main(code) and preferred in ranks:
        # Unless a handler has outranked the main file, package.json has only now named it.
        return is_better and version == _RUNS_HANDLER
    return True


def _to_handler(candidate: Candidate) -> DetectedHandler:
    function = candidate.function if candidate.shadowed_by else ""
    return DetectedHandler(language=language_of(candidate.entry), entry=candidate.entry, function=function)


def _choose(
    code: Code, language: str | None, ranked: list[Candidate], by_name: DetectedHandler | None
) -> DetectedHandler | None:
    """Return the best candidate, or None if it does not overrule the names. Raises AmbiguousEntryPoint."""
    if not ranked or ranked[0].rank is Rank.HELPER:
        return None
    best = ranked[0]
    if by_name and (
        by_name.web or by_name.language is DOCKERFILE or (by_name.language is GO and by_name.reason)
    ):
        # A program has many functions, and only an unmistakable handler replaces it.
        is_declared = by_name.web and by_name.web.target is not None
        if is_declared or by_name.language is GO or not (best.rank is Rank.HANDLER and best.is_certain):
            return None
        with contextlib.suppress(UnknownLanguage):
            return languages.detect(code, language, match=_to_handler(best))
        return None
    rivals = [
        each
        for each in ranked
        if each.rank is best.rank
        and (each.name_order == best.name_order or language_of(each.entry) is not language_of(best.entry))
    ]
    # A tie is an error, unless the names or package.json break it.
    if len(rivals) > 1 and best.entry not in (by_name and by_name.entry, handler_candidates.find_main(code)):
        if by_name is None and len({language_of(each.entry) for each in rivals}) > 1:
            return None  # The rejection asks for the language.
        raise ambiguity_error([(each.entry, _label(code, each.entry, each.function)) for each in rivals])
    return languages.detect(code, language, match=_to_handler(best))


def _list_unusable_files(code: Code, chosen: Candidate, ranked: list[Candidate], running: str) -> list[str]:
    """Return the files beside a fallback that seem meant for the handler, such as an empty handler.py."""
    if chosen.rank is Rank.HANDLER:
        return []
    stems = "|".join(map(re.escape, ("handler", "lambda_function", running.rpartition(".")[0])))
    pattern = re.compile(rf"(?:{stems})\.(?:py|[cm]?[jt]s)(?:\.txt)?", re.IGNORECASE)
    main = handler_files.package_main(code)
    meant = {
        path
        for path, size in code.sizes.items()
        if pattern.fullmatch(path) or (path.lower() == main.lower() and (path != main or not size))
    }
    usable = {posixpath.splitext(each.entry)[0] for each in ranked if each.rank or each is chosen}
    return sorted(path for path in meant - chosen.imports if posixpath.splitext(path)[0] not in usable)


def _label(code: Code, entry: str, function: str) -> str:
    return entry if entry.endswith(".go") else wrapper_handler_name(code, entry, function)


def _describe_choice(
    code: Code, chosen: DetectedHandler, ranked: list[Candidate], *, is_kept: bool
) -> tuple[str, ...]:
    """Return a note if anything else could have run."""
    is_program = chosen.web or chosen.language is DOCKERFILE
    selected, others = chosen.entry, []
    for each in ranked:
        names = [name for name in (each.function, each.shadowed_by) if name]
        if each.entry == chosen.entry and not is_program:
            selected = _label(code, each.entry, chosen.function or names[-1])
            others += [label for name in names if (label := _label(code, each.entry, name)) != selected]
            selected += f" in {each.entry}" * (selected != each.entry)
        elif each.rank is Rank.HANDLER or (not is_program and (each.rank or each.is_conventional)):
            others.append(f"{_label(code, each.entry, each.function)} in {each.entry}")
    remedy = "to select another, set spec.runtime.handler"
    if DOCKERFILE.manifest in code and not is_program:
        others.append("the Dockerfile")
        remedy += ", or spec.runtime.protocol for the Dockerfile"
    reason = ", as in earlier revisions" * is_kept
    return (
        (f"the entry point is {selected}{reason}; other candidates: {list_paths(others)}; {remedy}",)
        if others
        else ()
    )
