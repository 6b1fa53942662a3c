"""Tells of what a project's own build wrote before its sources changed: it is used as it is."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from kn_lambda.gitignore import OWN_FILE

_SOURCES: Final = (".ts", ".mts", ".cts", ".tsx", ".js", ".mjs", ".cjs", ".jsx")
_SLACK_SECONDS: Final = 10
"""Git writes files in any order, and takes some time for many."""


def outdated(files: Mapping[str, Path]) -> str:
    """Return a sentence if a source is newer than all files beside package.json's main; else nothing."""
    from automation.source.handler_files import is_beside, main
    from automation.source.nodejs_project import name_of

    if "package.json" not in files:
        return ""
    package = {"package.json": files["package.json"].read_bytes()}
    built = main(package)
    folder = f"{built.partition('/')[0]}/"
    if built not in files or "/" not in built or not name_of(package):
        return ""
    newest = max(path.stat().st_mtime for name, path in files.items() if name.startswith(folder))
    newer = [
        name
        for name, path in files.items()
        if "/" in name
        and name.endswith(_SOURCES)
        and not name.startswith((folder, "node_modules/"))
        and not is_beside(name)
        and path.stat().st_mtime > newest + _SLACK_SECONDS
    ]
    remedy = (
        f"run `npm run {name_of(package)}`, or name {folder} in {OWN_FILE} to have it built with the function"
    )
    return f"{folder} is older than {newer[0]}: {remedy}" if newer else ""
