"""Reads the runtime wrappers as files, which are copied into images."""

from pathlib import Path

from automation.source.languages import LANGUAGES

_SUFFIXES = {".py", ".json", ".mod", ".go", ".js", ".mjs", ".sh"}


def read_wrappers(folder: Path) -> dict[str, dict[str, bytes]]:
    """Return the wrappers of all languages by name, from the runtimes folder. Raises FileNotFoundError."""
    return {name: read_wrapper(folder / name / "wrapper") for name in LANGUAGES}


def read_wrapper(folder: Path) -> dict[str, bytes]:
    """Return a wrapper's files by path relative to its folder. Raises FileNotFoundError if there are none."""
    files = {
        path.relative_to(folder).as_posix(): path.read_bytes()
        for path in sorted(folder.rglob("*"))
        if path.suffix in _SUFFIXES and path.is_file()
    }
    if not files:
        raise FileNotFoundError(
            f"no runtime wrapper found in {folder}; set RUNTIMES_FOLDER to the runtimes directory"
        )
    return files
