"""Finds the Python or Node.js on this machine that is closest to the one that a cluster would use."""

import contextlib
import functools
import os
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from automation.errors import InvalidEvent
from automation.source.code import Code
from automation.source.language_versions import DEFAULTS
from automation.source.languages import NODEJS, PYTHON, Language
from automation.source.version_constraints import (
    list_accepted_versions,
    select_cluster_version,
    version_constraints,
)
from kn_lambda import child_processes
from kn_lambda.errors import CommandError, Exit

_PROBES: Final = {
    PYTHON.name: ("-I", "-c", "import sys; print(sys.version.split()[0], sys.executable)"),
    NODEJS.name: ("-p", "process.versions.node + ' ' + process.execPath"),
}
"""Arguments that print the release and the path, because a version manager's shim depends on the folder."""


class Interpreter(NamedTuple):
    """An installed Python or Node.js."""

    version: str
    """The version as a runtime names it, such as 3.14."""
    release: str
    path: str


def select_interpreter(
    language: Language,
    code: Code,
    entry: str,
    runtime: str | None,
    folder: Path,
    packages: Path | None,
    report: Callable[[str], None],
) -> Interpreter:
    """Return the interpreter for a function, and warn if a cluster would use another. Raises CommandError.

    `packages` is the project's own node_modules, or the Python of its virtual environment.
    """
    constraints = [] if runtime else version_constraints(code, language, entry)
    try:
        wanted = select_cluster_version(language, runtime, constraints)
    except InvalidEvent as error:
        _warn_once(f"a new function would be rejected: {error.message}", report)
        wanted = DEFAULTS[language.name]
    accepted = list_accepted_versions(language, constraints)
    if packages and language is PYTHON:
        found, remedy = _probe(language, str(packages), folder), f"recreate {packages.parents[1]} with it"
    # Native modules work only with the Node.js that has installed them.
    elif packages and not runtime and accepted == language.versions:
        found, remedy = _probe(language, "node", folder), f"write {wanted} to .nvmrc"
    else:
        found = _find_closest(language, wanted, accepted, folder, tuple(os.get_exec_path()))
        remedy = "add it to the PATH, and run this command again"
    if found.version != wanted:
        warn_about_version(language, found.version, wanted, remedy, report)
    return found


def warn_about_version(
    language: Language, used: str, wanted: str, remedy: str, report: Callable[[str], None]
) -> None:
    """Warn that a cluster would use another version."""
    name = language.name
    _warn_once(f"using {name}{used}, but a cluster would use {name}{wanted}; to match it, {remedy}", report)


@functools.cache
def _warn_once(text: str, report: Callable[[str], None]) -> None:
    """Print a warning. The cache keeps each restart from repeating it."""
    report(f"warning: {text}")


@functools.cache
def _find_closest(
    language: Language, wanted: str, accepted: Sequence[str], folder: Path, search_path: Sequence[str]
) -> Interpreter:
    """Return the wanted version, or else the first accepted one, or else the first. Raises CommandError."""
    installed = []
    for program in dict.fromkeys(_list_programs(language, (wanted, "", *accepted), search_path)):
        with contextlib.suppress(CommandError):  # A shim fails if its version is not selected.
            installed.append(_probe(language, program, folder))
            if installed[-1].version == wanted:
                return installed[-1]
    if not installed:  # Python is never missing, because this program runs on it.
        raise CommandError("node is not installed or not on the PATH", Exit.USAGE_ERROR)
    return min(installed, key=lambda interpreter: interpreter.version not in accepted)


def _list_programs(language: Language, versions: Sequence[str], search_path: Sequence[str]) -> Iterator[str]:
    """Yield the programs that may have these versions. An empty version stands for the default program."""
    for version in versions:
        name = f"python{version or 3}" if language is PYTHON else f"node{version}"
        yield from filter(None, (shutil.which(name, path=folder) for folder in search_path))
    if language is PYTHON:
        yield sys.executable


def _probe(language: Language, program: str, folder: Path) -> Interpreter:
    printed = child_processes.run([program, *_PROBES[language.name]], folder)
    release, _, path = printed.rpartition("\n")[2].partition(" ")
    return Interpreter(".".join(release.split(".")[: 2 if language is PYTHON else 1]), release, path)
