"""Finds what a deployment of a folder leaves out: manifests that it does not read, and folders it skips."""

import contextlib
import os
import re
import shlex
from collections.abc import Callable, Collection, Iterator
from pathlib import Path
from typing import Final

from automation.specs.manifest import MANIFESTS
from kn_common.uploads.exclusions import normalize_nfc
from kn_common.uploads.git_commands import run_git
from kn_lambda.project.applications import list_possible_names
from kn_lambda.project.function_names import DEPENDENCY_FOLDERS

_FOREIGN_MANIFESTS: Final = (
    ("the Serverless Framework", r"serverless\.(?:ya?ml|json)", ""),
    ("the Serverless Framework", r"serverless\.[cm]?[jt]s", r"provider\W*:"),
    ("AWS", r".*\.(?:ya?ml|template)|.*template.*\.json", r"AWS::(?:Serverless|Lambda::Function)"),
    ("OpenFaaS", r".*\.ya?ml", r"provider:\s+name: (?:open)?faas"),
    ("Zappa", r"zappa_settings\.\w+", ""),
    ("Chalice", r"\.chalice", ""),
    ("Cloudflare Workers", r"wrangler\.(?:toml|jsonc?)", ""),
)
"""Each platform, with patterns for the name and the content of its manifest."""
_MAX_READ_BYTES: Final = 256 * 1024


def describe_unused_manifests(root: Path, functions: Collection[Path]) -> Iterator[str]:
    """Yield a warning for each manifest in a folder that is not the function.yaml of one of `functions`."""
    used, found = {folder.resolve() for folder in functions}, []
    for folder, names in _walk(root):
        is_used = folder.resolve() in used
        for name in names:
            if name in MANIFESTS and not is_used:
                owner = next((parent for parent in folder.parents if parent.resolve() in used), None)
                reason = f"{owner} is deployed as a whole" if owner else "a search skips its folder"
                command = f"kn-lambda deploy {shlex.quote(str(folder))}"
                found.append((folder / name, f"because {reason}; to deploy it by itself: {command}"))
            elif (
                platform := "Knative"
                if name == "func.yaml" and not is_used
                else _find_platform(folder / name)
            ):
                reason = f"with the functions, triggers and variables that it declares for {platform}"
                found.append((folder / name, f"{reason}; move them to function.yaml"))
    if found:
        is_ignored = read_git_exclusions(root)
        yield from (f"{path} is ignored, {text}" for path, text in found if not is_ignored(path.parent))


def list_remaining_names(root: Path, functions: Collection[Path]) -> set[str]:
    """Return the names of the functions that a folder may still have, although a search misses them."""
    used, remaining = {folder.resolve() for folder in functions}, set[str]()
    for folder, names in _walk(root):
        is_outside = used.isdisjoint((folder.resolve(), *folder.resolve().parents))
        # Git leaves caches behind when it removes a folder. An empty folder may be a submodule.
        has_files = not names or any(name[0] != "." and name not in DEPENDENCY_FOLDERS for name in names)
        if (is_outside and has_files and folder != root) or not set(MANIFESTS).isdisjoint(names):
            remaining.update(name.rpartition("/")[2] for name in list_possible_names(folder))
    return remaining


def read_git_exclusions(root: Path) -> Callable[[Path], bool]:
    """Return a test for the subfolders that Git ignores entirely. In an ignored root, none counts."""
    listed = run_git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard") or b""
    files = set(map(Path, normalize_nfc(os.fsdecode(listed)).split("\0")[:-1]))
    folders = {parent for file in files for parent in file.parents}

    def is_ignored(folder: Path) -> bool:
        path = Path(normalize_nfc(str(folder.relative_to(root))))
        # Git lists a submodule or a link as one entry.
        return bool(files) and path not in folders and files.isdisjoint((path, *path.parents))

    return is_ignored


def _walk(folder: Path, *, descends: bool = True) -> Iterator[tuple[Path, list[str]]]:
    """Yield each folder with the names in it. An unreadable one has none."""
    try:
        entries = sorted(os.scandir(folder), key=lambda entry: entry.name)
    except OSError:
        entries = []
    yield folder, [entry.name for entry in entries]
    for entry in entries if descends else ():
        if entry.name[0] != "." and entry.name not in DEPENDENCY_FOLDERS and os.path.isdir(entry):
            yield from _walk(folder / entry.name, descends=not entry.is_symlink())


def _find_platform(path: Path) -> str:
    for platform, name, content in _FOREIGN_MANIFESTS:
        if re.fullmatch(name, path.name) and re.search(content, _read_start(path)):
            return platform
    return ""


def _read_start(path: Path) -> str:
    with contextlib.suppress(OSError):
        if path.is_file() and path.name not in MANIFESTS:
            with path.open("rb") as file:
                return file.read(_MAX_READ_BYTES).decode(errors="replace")
    return ""
