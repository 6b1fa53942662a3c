"""Selects the files whose extended tests a change needs, for `.ci/run changed`.

extended_tests.toml has the tests of each source folder. A changed test file selects itself, and any other
file among the tests selects the test files of its folder.
"""

import argparse
import sys
import tomllib
from collections.abc import Iterable, Sequence
from pathlib import Path

from tests.support.git_files import GitError, is_test_file, list_changes, list_files

TABLE = Path(__file__).with_suffix(".toml")
PREFIXES_BY_FOLDER: dict[str, list[str]] = tomllib.loads(TABLE.read_text())
_TEST_FOLDERS = ("tests/", "engine/tests/")


def select_files(changes: Iterable[str]) -> dict[str, list[str]]:
    """Return the selected test files by the folder or test file that changed."""
    test_files = [path for path in list_files(*_TEST_FOLDERS) if is_test_file(path)]
    selection = {}
    for path in sorted(changes):
        if path in test_files:
            selection[path] = [path]
        elif folders := [folder for folder in PREFIXES_BY_FOLDER if _is_governed_by(path, folder)]:
            folder = max(folders, key=len)
            prefixes = tuple(PREFIXES_BY_FOLDER[folder])
            selection[folder] = [file for file in test_files if file.startswith(prefixes)]
        elif path.startswith(_TEST_FOLDERS) and not Path(path).name.startswith("test_"):
            selection |= _select_neighbors(path, test_files)
    return selection


def _is_governed_by(path: str, folder: str) -> bool:
    return path.startswith(folder) and not path.startswith(_TEST_FOLDERS)


def _select_neighbors(path: str, test_files: Sequence[str]) -> dict[str, list[str]]:
    """Return the nearest folder above a helper or a data file that has test files, with those files."""
    for folder in Path(path).parents:
        if neighbors := [file for file in test_files if Path(file).parent == folder]:
            return {f"{folder}/": neighbors}
    return {}


def list_orphans(test_files: Iterable[str]) -> list[str]:
    """Return those test files that belong to no source folder."""
    prefixes = tuple(prefix for prefixes in PREFIXES_BY_FOLDER.values() for prefix in prefixes)
    return sorted(file for file in test_files if not file.startswith(prefixes))


def _expand(paths: Sequence[str]) -> list[str]:
    """Return the files of these paths. A misspelled one would select nothing, and so pass."""
    if unknown := [path for path in paths if not list_files(path)]:
        raise GitError(f"the repository has no {unknown[0]}; name a folder, a file or --since=COMMIT")
    return list_files(*paths)


def main(arguments: Sequence[str]) -> None:
    """Print what has changed, and write the selected files."""
    parser = argparse.ArgumentParser(prog=".ci/run changed", description=__doc__, add_help=False)
    parser.add_argument("--output", type=Path, required=True, help=argparse.SUPPRESS)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--since", default="main", metavar="COMMIT")
    source.add_argument("paths", nargs="*", default=[], metavar="PATH")
    options = parser.parse_args(arguments)
    try:
        selection = select_files(_expand(options.paths) if options.paths else list_changes(options.since))
    except GitError as error:
        sys.exit(f"error: {error}")
    print("Changed:", ", ".join(selection) or "no folder with extended tests")  # noqa: T201
    selected = sorted({file for files in selection.values() for file in files})
    options.output.write_text("".join(f"{file}\n" for file in selected))


if __name__ == "__main__":
    main(sys.argv[1:])
