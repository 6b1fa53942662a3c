"""Compiles modules to bytecode during an image build, because a function's files are read-only afterwards.

`precompile.py [--library] [FOLDER...]` compiles the modules in the folders. `--library` adds this Python's
standard library and the packages in its folder, for which the official images have no bytecode. A file that
does not compile is skipped, because it may never be imported. Functions do not use the script at run time.
"""

import compileall
import importlib.util
import os
import sys
import warnings
from collections.abc import Collection
from pathlib import Path
from py_compile import PycInvalidationMode

_LIBRARY = "--library"
_UNUSED_FOLDERS = frozenset(("test", "idlelib", "turtledemo", "pip"))
"""Large parts of a Python installation that no server imports."""


def main(*arguments: str) -> None:
    """Compile the folders that the arguments name."""
    warnings.simplefilter("ignore")
    for argument in arguments:
        if argument == _LIBRARY:
            compile_folder(Path(os.__file__).parent, _UNUSED_FOLDERS)
        else:
            compile_folder(Path(argument))


def compile_folder(folder: Path, skipped: Collection[str] = ()) -> None:
    """Compile the modules without usable bytecode, except those below a folder with a name in `skipped`.

    The bytecode is not checked against its source, so it stays valid if a builder resets the files' times.
    """
    for source in sorted(folder.rglob("*.py")):
        is_skipped = any(name in skipped for name in source.relative_to(folder).parts)
        if not is_skipped and not has_hash_based_bytecode(source):
            # This keeps bytecode whose timestamp is current.
            compileall.compile_file(source, quiet=2, invalidation_mode=PycInvalidationMode.UNCHECKED_HASH)


def has_hash_based_bytecode(source: Path) -> bool:
    """Return whether a module has bytecode that does not depend on its file's time (PEP 552)."""
    try:
        with open(importlib.util.cache_from_source(str(source)), "rb") as file:
            header = file.read(8)
    except OSError:
        return False
    return header[:4] == importlib.util.MAGIC_NUMBER and any(header[4:])


if __name__ == "__main__":
    main(*sys.argv[1:])
