"""Selects the function's files in an upload, ignoring files left by systems, editors and tools.

Bucket folders, archives and the local uploader all use this module, so a folder has the same content hash
however it is uploaded. Hidden files that configure a tool are kept.

Names are normalized to Unicode NFC. macOS may send them decomposed, while editors write them composed, and
a name in the code must match its file on systems that distinguish the two.
"""

import unicodedata
from collections.abc import Iterator
from typing import Final

from automation.source.code import Code
from automation.source.limits import display_path, invalid_source_error, list_paths
from automation.source.manifest_files import read_package_json
from kn_common.uploads.exclusions import describe_excluded, find_excluded, summarize_paths
from kn_common.uploads.tool_files import DEPENDENCY_KEYS, NODE_MODULES, is_tool_file

_MAX_COMPARISONS: Final = 2 * 10**9
"""Limit on the size of all patterns times the size of all paths, which takes a few seconds at worst."""
_VENV: Final = "pyvenv.cfg"


def select_source_files(code: Code) -> Code:
    """Return a folder's source files. Raises as `without_ignored` and `without_installed` do."""
    return without_installed(without_ignored(code))


def without_excluded(code: Code) -> Code:
    """Return an upload without what .funcignore lists, and credential files that Git ignores.

    Raises InvalidEvent, also for any other credential file. The CLI and Pulumi have removed those.
    """
    folders = sum(len(folder) * folder.count("/") for folder in code.paths_by_folder)
    max_characters = _MAX_COMPARISONS // max(1, folders + sum(map(len, code)))
    try:
        excluded = find_excluded(code, code.__getitem__, max_characters=max_characters, may_guess=False)
    except ValueError as error:
        raise invalid_source_error([str(error)]) from error
    if not excluded:
        return code
    kept = code.subset({path: path for path in code if path not in excluded})
    note = describe_excluded(list_paths(summarize_paths(excluded, kept)))
    if not kept:
        raise invalid_source_error([f"no file is left; {note}"])
    return kept.with_note(note)


def without_ignored(code: Code) -> Code:
    """Return the files that no system, editor or tool has left. Backslashes in paths become slashes.

    Raises InvalidEvent if two paths become equal.
    """
    original_paths: dict[str, str] = {}
    problems = []
    for original in code:
        path = unicodedata.normalize("NFC", original.replace("\\", "/"))
        if is_tool_file(path):
            continue
        if path in original_paths:
            problems.append(
                f"duplicate path {display_path(path)!r}: two names differ only in Unicode normalization or "
                f"in \\ "
                "versus /; delete one of them"
            )
        original_paths[path] = original
    if problems:
        raise invalid_source_error(problems)
    return code.subset(original_paths)


def without_installed(code: Code) -> Code:
    """Return the files without virtual environments, and without packages that the build installs itself.

    Other folders of packages stay, because the build does not install them. Raises the errors of reading.
    """
    installed = {path for folder in _installed_folders(code) for path in code.list_under(folder[:-1])}
    return code.subset({path: path for path in code if path not in installed}) if installed else code


def _installed_folders(code: Code) -> Iterator[str]:
    """Yield the folders of installed packages, with trailing slashes."""
    yield from (path.removesuffix(_VENV) for path in code if path.endswith(f"/{_VENV}"))
    modules = {path.partition(NODE_MODULES)[0] for path in code if f"/{NODE_MODULES}" in f"/{path}"}
    package = read_package_json(code) if modules else {}
    if any(package.get(key) for key in DEPENDENCY_KEYS):
        yield NODE_MODULES
    if package.get("workspaces") or "pnpm-workspace.yaml" in code:
        yield from (f"{folder}{NODE_MODULES}" for folder in modules if f"{folder}package.json" in code)
