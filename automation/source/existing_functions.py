"""Keeps the kind and the entry point of a function that is deployed again. The module has no side effects.

An event handler stays one while its file has the handler. A web application that an earlier release detected
stays as it is served. The exception is a function that serves another object than its start command names.
"""

from dataclasses import replace
from typing import NamedTuple

from automation.source import handler_files, languages, nodejs_build_scripts
from automation.source.code import Code
from automation.source.entry_points import AmbiguousEntryPoint, Application, Likelihood, UnknownLanguage
from automation.source.languages import DOCKERFILE, GO, LANGUAGES, DetectedHandler
from automation.source.web_detection import Detector
from components.manifests.function import OWN_SERVER, WEB


class Detection(NamedTuple):
    """The entry point of a function's next revision."""

    handler: DetectedHandler
    is_kept: bool = False
    """Whether it is an earlier release's choice, which today's rules would not make."""


def detect(code: Code, language: str | None, running: str, *, is_legacy: bool) -> Detection:
    """Return the entry point of a function without a configured handler. Raises UnknownLanguage.

    `running` is the handler of its current revision. `is_legacy` means that an earlier release chose it.
    """
    detector = Detector(code, [language] if language else list(LANGUAGES))
    try:
        detected = languages.detect(code, language)
    except UnknownLanguage as error:
        may_keep = is_legacy or isinstance(error, AmbiguousEntryPoint)
        if may_keep and (current := _locate(code, language, running, detector, is_legacy=is_legacy)):
            return Detection(_with_reason(current, running, detector), is_legacy)
        raise
    was_web = running.startswith(WEB)
    if detected.language is DOCKERFILE or not (is_legacy if was_web else detected.web):
        return Detection(detected)
    current = _locate(code, language, running, detector, is_legacy=is_legacy)
    if current is None or _is_equivalent(code, current, detected):
        return Detection(detected)
    if detected.web and _contradicts_command(current, detected.web, detector):
        correction = f"; earlier revisions served {running.removeprefix(WEB)} instead"
        return Detection(replace(detected, reason=detected.reason + correction))
    return Detection(_with_reason(current, running, detector), is_legacy)


def _locate(
    code: Code, language: str | None, running: str, detector: Detector, *, is_legacy: bool
) -> DetectedHandler | None:
    """Return the running entry point if the code still has it."""
    handler = running.removeprefix(WEB)
    if handler == OWN_SERVER:
        server = detector.custom_server()
        if server is None:
            return None
        # Earlier releases ran the command as it is written, and only the script `build` before it.
        web = replace(server, command="", collectstatic=(), runs_build=False) if is_legacy else server
        return DetectedHandler(language=LANGUAGES[server.language], entry=server.entry, web=web)
    dotted = handler_files.dotted_handler(handler)
    candidates = [LANGUAGES[language]] if language else list(LANGUAGES.values())
    matches = languages.find_candidates(code, candidates, dotted) if "." in dotted else []
    if len(matches) != 1:
        return None
    match = replace(matches[0], named="")
    if not running.startswith(WEB):
        least = Likelihood.UNLIKELY if is_legacy else Likelihood.POSSIBLE
        return match if detector.event_handler(match.entry).likelihood >= least else None
    name = handler.partition(":")[2] or dotted.rpartition(".")[2]
    web = Application(language=match.language.name, entry=match.entry, name=name, is_object=":" in handler)
    return replace(match, web=web) if detector.has_application(match.entry, name) else None


def _is_equivalent(code: Code, current: DetectedHandler, detected: DetectedHandler) -> bool:
    old, new = current.web, detected.web
    if old is None or new is None or (current.entry, old.name) != (detected.entry, new.name):
        return False
    earlier_script = nodejs_build_scripts.build_script_name(code) if new.name == OWN_SERVER else ""
    adds_build = new.runs_build and nodejs_build_scripts.server_build_script(code) != earlier_script
    return old.command == new.command and not adds_build


def _contradicts_command(current: DetectedHandler, web: Application, detector: Detector) -> bool:
    """Return whether the start command names another object than the one that is served."""
    if web.target is None or current.application == OWN_SERVER:
        return False
    path, name = web.target
    is_same_file = detector.source_of(path) == detector.source_of(current.entry) if path else False
    if current.web:
        return bool(path) and not (is_same_file and name in ("", current.application))
    # A real event handler receives events that a web application would get in another form.
    likelihood = detector.event_handler(current.entry).likelihood
    is_doubtful = likelihood is Likelihood.POSSIBLE and is_same_file
    return current.language is not GO and (is_doubtful or likelihood is Likelihood.UNLIKELY)


def _with_reason(current: DetectedHandler, running: str, detector: Detector) -> DetectedHandler:
    is_server = current.application == OWN_SERVER
    served = "the server that its start command starts" if is_server else running.removeprefix(WEB)
    note = "" if is_server or current.language is GO else detector.unused_command_note()
    reason = f"{served}, as in earlier revisions (CLI: to detect it again, use --handler auto){note}"
    return replace(current, reason=reason)
