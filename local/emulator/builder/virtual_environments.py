"""Makes Python's virtual environments independent of their folder.

In a container they stay where they were created. Here an image is moved when it is ready, and contains layers
of other images. Absolute paths into the image that RUN wrote (the first line of commands, `.pth` files, the
finders of editable packages) are therefore replaced by paths relative to the environment.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

_INTERPRETER = b"""#!/bin/sh
'''exec' "$(dirname "$(realpath "$0")")/python" "$0" "$@"
' '''
"""
_FIRST_LINES = re.compile(rb"#![^\n]*/python[^\n]*\n|#!/bin/sh\n'''exec' [^\n]*\n' '''\n")


def make_relocatable(folder: Path) -> None:
    """Convert all environments in this folder, which is part of an image."""
    for settings in folder.resolve().glob("*/pyvenv.cfg"):
        environment = settings.parent
        for command in _files(environment / "bin", "*"):
            if match := _FIRST_LINES.match(text := command.read_bytes()):
                command.write_bytes(_INTERPRETER + text[match.end() :])
        for packages in environment.glob("lib/python*/site-packages"):
            _relocate_packages(packages, environment)


def _relocate_packages(packages: Path, environment: Path) -> None:
    prefix = f"{environment.parent}/"
    for file in _files(packages, "*.pth", "*.py"):
        text = file.read_text(errors="surrogateescape")
        if prefix not in text:
            continue
        if file.suffix == ".pth":
            lines = text.splitlines()
            text = "\n".join(
                os.path.relpath(line, packages) if line.startswith(prefix) else line for line in lines
            )
        else:
            start = f"__file__.rpartition('/{environment.name}/')[0] + "
            text = re.sub(f"(['\"]){re.escape(prefix)}", rf"{start}\1/", text)
        file.write_text(text, errors="surrogateescape")


def _files(folder: Path, *patterns: str) -> Iterator[Path]:
    """Yield the matching regular files. Links and folders such as `__pycache__` are skipped."""
    for pattern in patterns:
        yield from (path for path in folder.glob(pattern) if path.is_file() and not path.is_symlink())
