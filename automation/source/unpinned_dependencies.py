"""Finds dependencies whose versions a rebuild of the same code can change."""

import re
from typing import Final

from automation.source import monorepos, python_dependencies
from automation.source.code import Code
from automation.source.languages import NODEJS, PYTHON, Language
from automation.source.manifest_files import read_package_json
from automation.source.nodejs_project import LOCKS

_PINNED_REQUIREMENT: Final = re.compile(r"[-./]|[^;@]*+@|(?>[^;]*==)[^;*]*+(?:;|$)")
"""Matches an option, a local path, an exact version or a URL."""


def find_unpinned_manifest(repository: Code, folder: str, language: Language) -> str:
    """Return the name of the file that lists unpinned packages, or an empty string.

    `folder` is the function's folder in a monorepo. Go always builds the versions in go.mod.
    """
    if language is NODEJS:
        root = monorepos.find_project_root(repository, folder, NODEJS.manifest) or ""
        package = read_package_json(monorepos.files_under(repository, root))
        has_lock = monorepos.find_project_root(repository, folder, *LOCKS) is not None
        return NODEJS.manifest if package.get("dependencies") and not has_lock else ""
    if language is not PYTHON:
        return ""
    root = monorepos.find_project_root(repository, folder, *python_dependencies.MANIFESTS) or ""
    project = monorepos.with_workspace_lock(monorepos.files_under(repository, root), repository, root)
    files = [name for name in python_dependencies.detect_dependencies(project, "").files if name in project]
    if files == [python_dependencies.REQUIREMENTS]:
        lines = python_dependencies.requirement_lines(project, files[0], follow=True)
        return "" if all(map(_PINNED_REQUIREMENT.match, lines)) else files[0]
    return files[0] if files and not any("lock" in name for name in files) else ""
