"""Validates function names, qualifies them with a tenant and a stage, and derives them from folders."""

import contextlib
import os
import re
import shlex
import unicodedata
from argparse import Namespace
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from automation.api_types.common import OwnedJson
from automation.specs.manifest import MANIFESTS
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_yaml import list_declared_functions, read_manifest
from kn_lambda.terminal.function_labels import remember_tenant

if TYPE_CHECKING:
    from kn_lambda.config.settings import Settings

_DATA_PREFIXES: Final = ("{", "[", '"', "@", "-")
"""Prefixes that mark an argument as data. No function name starts with them."""
_NUMERIC_ARGUMENTS: Final = ("data", "revision", "percent", "revisions")
"""Arguments that follow the name and can be a number."""
DEPENDENCY_FOLDERS: Final = ("node_modules", "vendor", "venv", "site-packages", "__pycache__")
_HANDLER_FILES: Final = (
    "handler.py",
    "lambda_function.py",
    "app.py",
    "handler.js",
    "handler.mjs",
    "handler.ts",
)
"""A folder with one of these is named if it is not a function, for example because it is a Python package."""
_SKIPPED_FOLDERS: Final = (*DEPENDENCY_FOLDERS, "test", "tests")
"""Folders that are not searched for functions. Hidden folders are also skipped."""
_SOURCE_FOLDERS: Final = ("src", "lib", "dist", "build")
"""A handler in one of these folders belongs to the parent project."""


def name_error(name: str) -> str:
    """Return why a string is not a valid function or tenant name, or "" if it is valid."""
    from automation.events.function_ids import NAME

    return "" if NAME.accepts(name) else f"invalid name {name!r}; allowed: {NAME.allowed}"


def qualify_name(name: str, settings: "Settings") -> str:
    """Return a function's full name, including its tenant and stage. Raises CommandError."""
    tenant, _, function = name.rpartition("/")
    tenant = tenant or settings.third_party
    if not function or "/" in tenant:
        raise CommandError(f"invalid function name {name!r}: use NAME or TENANT/NAME", Exit.USAGE_ERROR)
    if not tenant:
        raise CommandError(
            f"no tenant specified for {name!r}: use TENANT/NAME or --tenant, or set KN_LAMBDA_TENANT",
            Exit.USAGE_ERROR,
        )
    tenant_id = qualify_tenant(tenant, settings)
    if problem := name_error(function):
        raise CommandError(problem, Exit.USAGE_ERROR)
    return f"{tenant_id}/{function}"


def qualify_tenant(tenant: str, settings: "Settings") -> str:
    """Return a tenant's ID in the selected stage, unless it already names a stage. Raises CommandError."""
    from automation.events.function_ids import TENANT_ID
    from components import naming
    from components.naming import stages

    owner, stage = stages.split_tenant(tenant)
    if not TENANT_ID.accepts(tenant):
        raise CommandError(f"invalid name {tenant!r}; allowed: {TENANT_ID.allowed}", Exit.USAGE_ERROR)
    if stage and stage != settings.stage and settings.origins.get("stage") == "flag":
        raise CommandError(
            f"{tenant} names the stage {stage}, but --stage is {settings.stage or stages.PRODUCTION}; "
            "remove one of them",
            Exit.USAGE_ERROR,
        )
    tenant_id = stages.join_tenant(owner, stage or settings.stage)
    if not TENANT_ID.accepts(tenant_id):
        raise CommandError(
            f"the tenant and the stage are too long together: {tenant_id} has {len(tenant_id)} characters; "
            f"allowed: {naming.MAX_LABEL}; choose a shorter stage name",
            Exit.USAGE_ERROR,
        )
    remember_tenant(tenant_id)
    return tenant_id


def require_tenant(settings: "Settings", flags: str = "--tenant TENANT") -> str:
    """Return the ID of the selected tenant and stage. Raises CommandError."""
    if tenant := settings.third_party:
        return qualify_tenant(tenant, settings)
    raise CommandError(f"no tenant specified: use {flags}, or set KN_LAMBDA_TENANT", Exit.USAGE_ERROR)


def select_scope(args: Namespace, settings: "Settings") -> str:
    """Return the ID of the selected tenant and stage, or "" for `--all-tenants`. Raises CommandError."""
    return "" if args.all_tenants else require_tenant(settings, "--tenant TENANT or --all-tenants")


def listed_stage(settings: "Settings") -> str:
    """Return the stage that lists show: the selected one, or else that of the default tenant."""
    from components.naming import stages

    return settings.stage or stages.stage_of(settings.third_party)


def is_in_stage(tenant_id: str, settings: "Settings") -> bool:
    """Return whether a tenant ID belongs to the stage that lists show."""
    from components.naming import stages

    return stages.stage_of(tenant_id) == listed_stage(settings)


def name_of(record: OwnedJson | dict[str, Any]) -> str:
    """Return the name of the function that a build, a run or a similar record belongs to."""
    remember_tenant(record["third_party_id"])
    return f"{record['third_party_id']}/{record['parser_id']}"


def ids_of(name: str) -> dict[str, str]:
    """Return the query parameters for a full name. An empty name selects all functions."""
    tenant, _, function = name.partition("/")
    return {"third_party_id": tenant, "parser_id": function}


def name_from_folder(folder: Path) -> str:
    """Derive a function name from a folder or a single file. Raises CommandError.

    A valid folder name is used as it is. Otherwise it is converted to lowercase letters and hyphens. It is
    never truncated, because two functions could then get the same name.
    """
    path = folder.resolve()
    name = path.stem if path.is_file() else path.name
    if not name_error(name):
        return name
    normalized = unicodedata.normalize("NFKD", name.casefold())
    letters = "".join(character for character in normalized if not unicodedata.combining(character))
    slug = re.sub(r"[\W_]+", "-", letters).strip("-")
    if name_error(slug):
        raise CommandError(
            name_error(name), Exit.USAGE_ERROR, "rename the folder, or deploy it with --name NAME"
        )
    return slug


def name_from_metadata(metadata: Mapping[str, Any], folder: Path) -> str:
    """Return the name from function.yaml or else the folder, with its tenant if set. Raises CommandError."""
    name, tenant = str(metadata.get("name") or name_from_folder(folder)), metadata.get("namespace")
    return f"{tenant}/{name}" if tenant else name


def reject_other_tenant(args: Namespace) -> None:
    """Raise CommandError if a full name in the arguments contradicts `--tenant`."""
    if not (flag := vars(args).get("third_party")):
        return
    from components.naming import stages

    values = vars(args)
    for name in (*values.get("names", ()), values.get("name"), values.get("build"), values.get("all")):
        is_name = isinstance(name, str) and not name.startswith(_DATA_PREFIXES)
        tenant = name.rpartition("/")[0] if is_name else ""
        if tenant and not stages.includes(flag, tenant):
            raise CommandError(
                f"{name} has the tenant {tenant}, but --tenant is {flag}; remove one of them",
                Exit.USAGE_ERROR,
            )


def fill_default_name(args: Namespace) -> None:
    """Default an omitted name to the function in the current folder.

    Raises CommandError if the current folder is not a function.
    """
    values, tenant = vars(args), vars(args).get("third_party") or ""
    for name in ("name", "build", "all"):
        if values.get(name, "") is None:
            spans_functions = any(map(values.get, ("correlation", "event_id", "shared", "everywhere")))
            spans_functions = spans_functions or values.get("release") is not None
            values[name] = "" if spans_functions else _require_function_name(Path.cwd(), tenant)
    first = str(values.get("name") or "")
    is_data = first.startswith(_DATA_PREFIXES) or (first and (values.get("text") or values.get("bytes")))
    if "data" in values and not args.data and is_data:
        args.name, args.data = _require_function_name(Path.cwd(), tenant), first
    elif first.startswith("@"):  # `why @4`
        args.name = _require_function_name(Path.cwd(), tenant) + first
    elif first.isdecimal() and (
        next_argument := next((name for name in _NUMERIC_ARGUMENTS if name in values), "")
    ):
        _shift_numeric_argument(args, first, next_argument)


def current_function_name(tenant: str = "") -> str:
    """Return the name of the function in the current folder, or "" if there is none."""
    return _require_function_name(Path.cwd(), tenant) if _is_one_function(Path.cwd()) else ""


def folder_of(name: str) -> str:
    """Return a function's folder for a hint: `.`, a folder with its name, or `FOLDER`."""
    short_name = name.rpartition("/")[2]
    with contextlib.suppress(CommandError, OSError):
        if current_function_name() in (name, short_name):
            return "."
    return shlex.quote(short_name) if Path(short_name).is_dir() else "FOLDER"


def _shift_numeric_argument(args: Namespace, number: str, next_argument: str) -> None:
    """In a function's folder, treat a number in the name's position as the next argument."""
    current_value = vars(args)[next_argument]
    is_taken = len(current_value) > 1 if isinstance(current_value, list) else current_value
    if is_taken or not _is_one_function(Path.cwd()):
        return
    args.name = _require_function_name(Path.cwd(), vars(args).get("third_party") or "")
    value = number if next_argument == "data" else int(number)
    vars(args)[next_argument] = [value, *current_value] if isinstance(current_value, list) else value


def _require_function_name(folder: Path, tenant: str) -> str:
    """Return the name under which the folder is deployed. `tenant` overrides the one in function.yaml."""
    if not _is_one_function(folder):
        declared = ", ".join(list_declared_functions(folder))
        reason = f"has the functions {declared}" if declared else "is not a function folder"
        raise CommandError(
            f"the following arguments are required: NAME ({folder} {reason})", Exit.USAGE_ERROR, "ls"
        )
    metadata = read_manifest(folder).get("metadata") or {}
    return name_from_metadata({**metadata, "namespace": tenant} if tenant else metadata, folder)


def _is_one_function(folder: Path) -> bool:
    return is_function(folder) and not list_declared_functions(folder)


def is_function(folder: Path) -> bool:
    """Return whether a folder has a function.yaml, a conventional handler or a web application."""
    if any((folder / name).exists() for name in MANIFESTS):
        return True
    from automation.source.code import Code, Member
    from kn_lambda.project.function_folders import find_entry_file, try_detect

    files = {
        path.name: Member(size=path.stat().st_size, place=str(path))
        for path in folder.iterdir()
        if path.is_file()
    }
    code = Code(files, lambda members: iter([(Path(member.place).read_bytes(),) for member in members]))
    detection = try_detect(code)
    return bool(find_entry_file(code) or (detection and detection.application and "__init__.py" not in code))


def find_function_folders(folder: Path, unrecognized: list[Path]) -> list[Path]:
    """Return the folder if it is a function, otherwise the function folders below it.

    Projects without a function are added to `unrecognized`. They may be libraries, or have deeply nested
    handlers.
    """
    if not os.access(folder, os.R_OK | os.X_OK):
        return []
    if is_function(folder):
        return [folder]
    function_folders = search_subfolders(folder, unrecognized)
    return [folder] if list_source_folders(folder, function_folders) else function_folders


def list_source_folders(folder: Path, function_folders: list[Path]) -> list[Path]:
    """Return those of the function folders that usually hold their parent's code, such as `src`."""
    return [folder / name for name in _SOURCE_FOLDERS if folder / name in function_folders]


def search_subfolders(folder: Path, unrecognized: list[Path]) -> list[Path]:
    """Like `find_function_folders`, but never return the folder itself."""
    from kn_lambda.project.function_folders import PROJECT_FILES

    subfolders = (child for child in sorted(folder.iterdir()) if child.is_dir() and not child.is_symlink())
    candidates = (
        child for child in subfolders if child.name[0] != "." and child.name not in _SKIPPED_FOLDERS
    )
    function_folders = [path for child in candidates for path in find_function_folders(child, unrecognized)]
    markers = (name for names in (_HANDLER_FILES, *PROJECT_FILES.values()) for name in names)
    if not function_folders and any((folder / name).exists() for name in markers):
        unrecognized.append(folder)
    return function_folders
