"""Finds and reads the `.env` files of `kn-lambda dev`."""

import io
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

from dotenv.parser import parse_stream

from components.manifests.function_variables import RESERVED
from kn_common import textfiles
from kn_common.uploads.gitignore import folders_up_to_root
from kn_lambda.errors import CommandError, Exit

_NAMES: Final = (".env", ".env.local")
"""Personal values override shared ones, whichever folder has them."""


def list_env_files(folder: Path, root: Path) -> list[Path]:
    """Return the files that a function may have, lowest precedence first. `dev` was started for `root`."""
    below_root = [parent for parent in folder.parents if parent.is_relative_to(root)]
    folders = list(dict.fromkeys([folder, *below_root, *folders_up_to_root(root)]))
    paths = (parent / name for name in _NAMES for parent in reversed(folders))
    return [path for path in paths if not path.is_dir()]


def read_env_file(path: Path, warn: Callable[[str], None]) -> dict[str, str]:
    """Return a file's variables, without those that `dev` must set itself. Raises CommandError."""
    try:
        text = textfiles.read(path)
    except (OSError, textfiles.UnreadableText) as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error
    variables = {}
    for name, value, original, has_error in parse_stream(io.StringIO(text)):
        leading_space = original.string.removesuffix(original.string.lstrip())
        line = original.line + leading_space.count("\n")
        place = f"{os.path.relpath(path)}:{line}"
        if has_error:
            warn(f"{place}: the line is ignored; expected NAME=VALUE")
        elif name is not None and value is not None and name not in (*RESERVED, "HOST"):
            variables[name] = value
            if "${" in value:
                warn(f"{place}: `dev` does not expand ${{...}} in the value of {name}; write the whole value")
    return variables
