"""Names of functions: which are allowed, whose they are, and which one a folder gives, or the current one."""

import contextlib
import re
import shlex
import unicodedata
from argparse import Namespace
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_yaml import MANIFESTS, manifest_of

if TYPE_CHECKING:
    from kn_lambda.settings import Settings

_DATA: Final = ("{", "[", '"', "@", "-")
"""How data begins, and no function's name."""
_NUMBERS: Final = ("data", "revision", "percent", "revisions")
"""Arguments after the name that begin with a number."""


def problem_of(name: str) -> str:
    """Return why a text cannot be the name of a function or a third party; empty if it can."""
    from automation.events.field_readers import NAME

    return "" if NAME.accepts(name) else f"invalid name {name!r}; allowed: {NAME.allowed}"


def named(name: str, settings: "Settings") -> str:
    """Return a function's whole name, with its third party. Raises CommandError."""
    third_party, _, parser = name.rpartition("/")
    third_party = third_party or settings.third_party
    if not parser or "/" in third_party:
        raise CommandError(f"invalid function name {name!r}: use NAME or TENANT/NAME", Exit.MISUSED)
    if not third_party:
        raise CommandError(
            f"no tenant specified for {name!r}: use TENANT/NAME, or set KN_LAMBDA_THIRD_PARTY",
            Exit.MISUSED,
        )
    if problem := problem_of(third_party) or problem_of(parser):
        raise CommandError(problem, Exit.MISUSED)
    return f"{third_party}/{parser}"


def name_of(found: Mapping[str, Any]) -> str:
    """Return the name of the function that a build, a run or the like belongs to."""
    return f"{found['third_party_id']}/{found['parser_id']}"


def ids_of(name: str) -> dict[str, str]:
    """Return a whole name as requests have it. Without a name a list is of all functions."""
    third_party, _, parser = name.partition("/")
    return {"third_party_id": third_party, "parser_id": parser}


def of_folder(folder: Path) -> str:
    """Return the name that a folder, or a single file, gives its function.

    It is the folder's own if that is allowed, else the same in small letters and hyphens. Nothing is cut or
    left out, because two functions could get the same name. Raises CommandError.
    """
    path = folder.resolve()
    said = path.stem if path.is_file() else path.name
    if not problem_of(said):
        return said
    plain = unicodedata.normalize("NFKD", said.casefold())
    letters = "".join(each for each in plain if not unicodedata.combining(each))
    made = re.sub(r"[\W_]+", "-", letters).strip("-")
    if problem_of(made):
        raise CommandError(problem_of(said), Exit.MISUSED, "rename the folder, or deploy it with --name NAME")
    return made


def in_metadata(metadata: Mapping[str, Any]) -> str:
    """Return the name that function.yaml gives, with its third party if there is one; empty: none."""
    name, third_party = str(metadata.get("name") or ""), str(metadata.get("namespace") or "")
    return f"{third_party}/{name}" if third_party and name else name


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
    return shlex.quote(own) if Path(own).is_dir() else "FOLDER"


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
            f"the following arguments are required: NAME ({folder} is not a function folder)",
            Exit.MISUSED,
            "ls",
        )
    metadata = manifest_of(folder).get("metadata") or {}
    return in_metadata(metadata) or of_folder(folder)


def is_function(folder: Path) -> bool:
    """Return whether a folder has function.yaml, a handler by its usual name, or a web application."""
    if any((folder / name).exists() for name in MANIFESTS):
        return True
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
