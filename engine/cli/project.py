"""Finds and reads Pulumi.yaml, searching upwards from the working directory."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from engine.cli import yaml_file
from engine.cli.exit_codes import usage_error
from kn_common import textfiles

FILE_NAMES: Final = ("Pulumi.yaml", "Pulumi.yml", "Pulumi.json")


@dataclass(frozen=True, kw_only=True)
class Project:
    """A project's folder and settings."""

    path: Path
    """The project file."""
    name: str
    main: str = "."
    """The program, a file or a folder with `__main__.py`, relative to the project's folder."""
    stack_config_dir: str = "."
    """Folder of the stacks' files, relative to the project's folder."""
    backend_url: str = ""
    """The state backend. Empty if the project has none."""
    refresh: bool = False
    """Whether operations refresh first, unless `--refresh` overrides it."""
    config: Mapping[str, Any] = field(default_factory=dict)
    """Configuration that the project declares: a value, or a map with type, default, value and secret."""

    @property
    def folder(self) -> Path:
        """The project's folder."""
        return self.path.parent

    def stack_file(self, stack: str) -> Path:
        """Return the path of a stack's configuration file."""
        return self.folder / self.stack_config_dir / f"Pulumi.{stack}.yaml"


def find(folder: Path) -> Project:
    """Return the project of a folder."""
    for candidate in (folder, *folder.parents):
        for name in FILE_NAMES:
            if (candidate / name).is_file():
                return read(candidate / name)
    raise usage_error(
        f"no Pulumi.yaml project file found (searching upwards from {folder}). Change to a project "
        "folder, or specify one with --cwd"
    )


def read(path: Path) -> Project:
    """Read a project file. Raises CliError if it does not describe a Python project."""
    document = yaml_file.load(textfiles.read(path), str(path))
    if not isinstance(document, dict):
        raise usage_error(f"{path} is not a project file: expected a map with at least `name` and `runtime`")
    name = document.get("name")
    if not isinstance(name, str) or not name:
        raise usage_error(f"{path} has no `name`: add one")
    _check_runtime(path, document.get("runtime"))
    return Project(
        path=path,
        name=name,
        main=_string_field(path, document, "main") or ".",
        stack_config_dir=_string_field(path, document, "stackConfigDir") or ".",
        backend_url=_string_field(path, document.get("backend") or {}, "url"),
        refresh=_always_refreshes(path, document.get("options") or {}),
        config=document.get("config") or {},
    )


def _check_runtime(path: Path, runtime: Any) -> None:
    name = runtime.get("name") if isinstance(runtime, dict) else runtime
    if name != "python":
        raise usage_error(
            f"{path} has the runtime {name!r}; this engine runs Python programs only (`runtime: python`)"
        )


def _always_refreshes(path: Path, options: Any) -> bool:
    """Return whether `options` sets `refresh: always`, the only option that Pulumi has."""
    if options not in ({}, {"refresh": "always"}):
        raise usage_error(f"{path}: `options` is {options!r}: only `refresh: always` is allowed")
    return bool(options)


def _string_field(path: Path, document: Any, key: str) -> str:
    value = document.get(key) if isinstance(document, dict) else document
    if value is not None and not isinstance(value, str):
        raise usage_error(f"{path}: `{key}` is {value!r}: expected a string")
    return value or ""
