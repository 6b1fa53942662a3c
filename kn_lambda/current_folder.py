"""The function of the current folder, which is meant where a command names none."""

import contextlib
from argparse import Namespace
from pathlib import Path
from typing import Final

from kn_lambda import function_names
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_yaml import MANIFESTS, manifest_of

_DATA: Final = ("{", "[", '"', "@", "-")
"""How data begins, and no function's name."""
_NUMBERS: Final = ("data", "revision", "percent", "revisions")
"""Arguments after the name that begin with a number."""


def complete(given: Namespace) -> None:
    """Add the name that was left out. Raises CommandError if the current folder is no function's."""
    said = vars(given)
    for name in ("name", "build", "all"):
        if said.get(name, "") is None:
            # An event's way leads through all functions.
            said[name] = "" if said.get("correlation") else _name_in(Path.cwd())
    first = str(said.get("name") or "")
    is_data = first.startswith(_DATA) or (first and (said.get("text") or said.get("bytes")))
    if "data" in said and not given.data and is_data:
        given.name, given.data = _name_in(Path.cwd()), first
    elif first.startswith("@"):  # `why @4`
        given.name = _name_in(Path.cwd()) + first
    elif first.isdecimal() and (after := next((name for name in _NUMBERS if name in said), "")):
        _take_number(given, first, after)


def function_name() -> str:
    """Return the name of the current folder's function; empty if it is no function's."""
    return _name_in(Path.cwd()) if is_function(Path.cwd()) else ""


def folder_of(name: str) -> str:
    """Return a function's folder for a hint: the current one, or one of its name; else `FOLDER`."""
    own = name.rpartition("/")[2]
    with contextlib.suppress(CommandError, OSError):
        if function_name() in (name, own):
            return "."
    return own if Path(own).is_dir() else "FOLDER"


def _take_number(given: Namespace, number: str, after: str) -> None:
    """Take a number in the place of the name for what comes after the name, in a function's folder."""
    rest = vars(given)[after]
    if (len(rest) > 1 if isinstance(rest, list) else rest) or not is_function(Path.cwd()):
        return
    given.name = _name_in(Path.cwd())
    value = number if after == "data" else int(number)
    vars(given)[after] = [value, *rest] if isinstance(rest, list) else value


def _name_in(folder: Path) -> str:
    """Return the name that a deployment of the folder has."""
    if not is_function(folder):
        raise CommandError(
            f"the following arguments are required: NAME ({folder} is no function's folder)",
            Exit.MISUSED,
            "ls",
        )
    metadata = manifest_of(folder).get("metadata") or {}
    return function_names.in_metadata(metadata) or function_names.of_folder(folder)


def is_function(folder: Path) -> bool:
    """Return whether a folder has function.yaml, a handler by its usual name, or a web application."""
    if any((folder / name).exists() for name in MANIFESTS):
        return True
    from kn_lambda import platform_code

    platform_code.use()
    from automation.source.code import Code, Member
    from kn_lambda.function_folders import detected, entry_of

    files = {
        path.name: Member(size=path.stat().st_size, place=str(path))
        for path in folder.iterdir()
        if path.is_file()
    }
    code = Code(files, lambda wanted: iter([(Path(each.place).read_bytes(),) for each in wanted]))
    found = detected(code)
    return bool(entry_of(code) or (found and found.application and "__init__.py" not in code))
