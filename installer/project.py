"""Finds or creates the Pulumi project, its state backend and its passphrase."""

import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from engine.cli import yaml_file
from engine.cli.backend import named_backend
from engine.cli.exit_codes import usage_error
from engine.cli.project import FILE_NAMES, Project
from engine.cli.session import Session
from engine.cli.stack_file import StackFile
from kn_common import textfiles
from kn_common.atomic_files import PRIVATE, write_atomically
from kn_lambda.scaffolding.environment_project import (
    DEFAULT_FOLDER,
    PASSPHRASE_FILE,
    STATE_FOLDER,
    has_passphrase,
    write_project,
)

PROJECT_NAME: Final = "knative-lambda"


def has_project(folder: Path) -> bool:
    """Return whether the folder or one of its parents is a Pulumi project."""
    return any((parent / name).is_file() for parent in (folder, *folder.parents) for name in FILE_NAMES)


def choose_folder(cwd: str) -> Path:
    """Return the folder in which the project is, or in which it will be created."""
    folder = Path(cwd).expanduser().absolute()
    return folder if cwd or has_project(folder) else folder / DEFAULT_FOLDER


def create_project(folder: Path) -> None:
    """Write a project into a missing or empty folder. An interruption leaves no partial project."""
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise usage_error(f"{folder} is not empty and has no Pulumi.yaml; select another folder with --cwd")
    partial = folder.with_name(f".{folder.name}.partial")
    write_project(partial)
    if not folder.exists():
        partial.rename(folder)
        return
    # The folder is not replaced, because it may be a shell's working directory.
    for path in partial.iterdir():
        path.rename(folder / path.name)
    partial.rmdir()


def list_initialized_stacks(project: Project) -> list[Path]:
    """Return the stack files that belong to a stack in some backend."""
    files = sorted(project.stack_file("*").parent.glob("Pulumi.*.yaml"))
    return [path for path in files if StackFile(path).salt]


def has_explicit_backend(project: Project, flag: str, env: Mapping[str, str]) -> bool:
    """Return whether the backend is set for this project or command, and not only by `pulumi login`."""
    return bool(flag or env.get("PULUMI_BACKEND_URL") or project.backend_url)


def provide_backend(project: Project, flag: str, env: Mapping[str, str]) -> Path | None:
    """Make a folder in the project its state backend, unless it has one. Return that folder."""
    url = named_backend(flag, env, project)
    is_explicit = has_explicit_backend(project, flag, env)
    # A login to Pulumi Cloud is for other projects, because the standalone engine cannot use it.
    if url and (
        is_explicit or not url.startswith(("http://", "https://")) or list_initialized_stacks(project)
    ):
        return None
    folder, text = project.folder / STATE_FOLDER, textfiles.read(project.path)
    folder.mkdir(mode=0o700, exist_ok=True)
    _ignore_in_git(project, f"{STATE_FOLDER}/")
    document = {**yaml_file.load(text, str(project.path)), "backend": {"url": folder.absolute().as_uri()}}
    write_atomically(project.path, yaml_file.update_document(text, document))
    return folder


def provide_passphrase(session: Session) -> Path | None:
    """Generate a passphrase and return its file, unless one is set or other stacks have their own."""
    if has_passphrase(session.env) or list_initialized_stacks(session.project):
        return None
    path = session.project.folder / PASSPHRASE_FILE
    _ignore_in_git(session.project, PASSPHRASE_FILE)
    write_atomically(path, f"{secrets.token_urlsafe(32)}\n", PRIVATE, exclusive=True)
    return path


def _ignore_in_git(project: Project, pattern: str) -> None:
    path = project.folder / ".gitignore"
    text = textfiles.read(path) if path.exists() else ""
    if pattern not in text.splitlines():
        write_atomically(path, f"{text.rstrip()}\n{pattern}\n".lstrip())
