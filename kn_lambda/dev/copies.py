"""Copies a project for the steps that write to it, because `dev` must not modify the original."""

import shutil
from collections.abc import Mapping
from pathlib import Path

from automation.source.handler_files import SCRIPTS
from automation.source.monorepos import FOLDER_FILE
from kn_lambda.project.project_files import MODULES


def find_original(folder: Path, copy: Path) -> Path:
    """Return the function's folder, or the parent that was copied together with its shared files."""
    marker = copy / FOLDER_FILE
    has_shared_files = marker.exists() and not (folder / FOLDER_FILE).exists()
    return folder.parents[marker.read_text().count("/")] if has_shared_files else folder


def remove_code(work_dir: Path) -> None:
    """Remove the previous copy, or the links to the project and its packages."""
    (work_dir / MODULES).unlink(missing_ok=True)
    code = work_dir / "code"
    code.unlink() if code.is_symlink() else shutil.rmtree(code, ignore_errors=True)


def mirror_project(folder: Path, files: Mapping[str, Path], target: Path) -> None:
    """Link a project's files, including ignored top-level ones such as a database.

    Modules are copied, because they find the project's folder by resolving their own path.
    """
    top_level = {path.name: path for path in folder.iterdir() if path.is_file()}
    for name, path in {**top_level, **files}.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        is_module = path.suffix in ("", ".py", ".jsx", ".tsx", *SCRIPTS)
        shutil.copy(path, target / name) if is_module else (target / name).symlink_to(path)


def copy_files(files: Mapping[str, Path], target: Path) -> None:
    """Copy files to their names below `target`."""
    for name, path in files.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, target / name)
