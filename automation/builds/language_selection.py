"""Selects a function's language version, from the event or from the project's own files.

The default is the function's current version, or else the environment's. If the project's files do not
accept it, the nearest accepted version is used. However, a function that was already built with a
conflicting version keeps it until the files change. Files that require an unsupported version get the
oldest newer one, and the reply says so.
"""

import posixpath
from collections.abc import Callable, Mapping
from typing import NamedTuple

from automation.functions.inputs import CodeRequest
from automation.functions.state import Build, Deployment
from automation.settings import AutomationSettings
from automation.source import language_versions
from automation.source.languages import GO, DetectedHandler, Language
from automation.source.version_constraints import (
    VersionConstraint,
    outdated_constraints,
    require_version,
    version_constraints,
)


class RuntimeChoice(NamedTuple):
    """The version that a function is built on."""

    runtime: str | None
    """None means the stack's image, or the version in Go's own files."""
    asked: str = ""
    """The unsupported version that the files require, with the file's name."""


def choose_runtime(
    code: Mapping[str, bytes],
    detected: DetectedHandler,
    request: CodeRequest,
    settings: AutomationSettings,
    previous_constraints: Callable[[Build | Deployment, DetectedHandler], list[VersionConstraint]],
) -> RuntimeChoice:
    """Return the version to build on.

    `previous_constraints` returns the constraints in the files of what the new code replaces.
    Raises PlatformError.
    """
    language, last = detected.language, request.base
    image = settings.stack_image(language)
    stack_version = _known_version(language, language_versions.tag_version(image))
    last_runtime = (last and last.spec.runtime) or ""
    last_version = last_runtime.removeprefix(language.name) if last_runtime.startswith(language.name) else ""
    if language is GO or (image and not stack_version):
        is_from_flag = last and last.spec.is_runtime_from_flag and not request.resets_runtime
        return RuntimeChoice(last_runtime if is_from_flag and last_version else None)
    defaults = language_versions.LEGACY_DEFAULTS if last else language_versions.DEFAULTS
    preferred = last_version or stack_version or defaults[language.name]
    constraints = version_constraints(code, language, detected.entry)
    offered = sorted({*language.versions, *filter(None, [stack_version])}, key=language_versions.version_key)
    unsupported_request = " and ".join(
        f"version {constraint.text} in {constraint.file}"
        for constraint in outdated_constraints(offered, constraints)
    )
    if all(constraint.accepts(preferred) for constraint in constraints) or (
        last
        and not request.resets_runtime
        and _constraint_keys(constraints) == _constraint_keys(previous_constraints(last, detected))
    ):
        return RuntimeChoice(
            f"{language.name}{preferred}" if last_version or not image else None, unsupported_request
        )
    version = require_version(language, offered, preferred, constraints)
    return RuntimeChoice(f"{language.name}{version}", unsupported_request)


def find_upgrade_obstacle(code: Mapping[str, bytes], detected: DetectedHandler, request: CodeRequest) -> str:
    """Return why the code cannot move to the event's runtime, or why its next deployment would move back."""
    language, runtime = detected.language, request.event.runtime or ""
    name, version = language_versions.split_runtime(runtime)
    if name != language.name:
        return f"its language is {language.name}"
    for constraint in version_constraints(code, language, detected.entry):
        if not constraint.accepts(version):
            return f"{constraint.file} requires {name} {constraint.text}; change the version there"
    is_from_flag = request.base is not None and request.base.spec.is_runtime_from_flag
    return "go.mod selects its version; change the `go` line" if language is GO and not is_from_flag else ""


def runtime_of_image(language: Language, image: str) -> str:
    """Return the runtime of a language's base image. Empty if the image's tag does not tell."""
    version = _known_version(language, language_versions.tag_version(image))
    return version and f"{language.name}{version}"


def _known_version(language: Language, tag: str) -> str:
    """Return the known language version that an image tag belongs to, or an empty string."""
    known = (*language.outdated, *language.versions)
    return next((version for version in known if f"{tag}.".startswith(f"{version}.")), "")


def _constraint_keys(constraints: list[VersionConstraint]) -> list[tuple[str, str]]:
    """Return file names and constraints without folders, as uploads may include parent folders."""
    return [(posixpath.basename(constraint.file), constraint.text) for constraint in constraints]
