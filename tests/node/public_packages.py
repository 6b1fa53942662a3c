"""Mirrors public packages into the test registries, the only ones that build pods can reach."""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from tests.support.registries import Registries, npm_package


def mirror_dependencies(registries: Registries, project: Path, folder: Path) -> None:
    """Download a project's dependencies into a folder and add them to the registries."""
    for manifest, downloaded in _TOOLS.items():
        if (project / manifest).exists():
            files = downloaded(project, folder, registries.url)
            registries.files |= {path.lower(): data for path, data in files.items()}


def _python(project: Path, folder: Path, _: str) -> dict[str, bytes]:
    return download_wheels(project / "requirements.txt", folder)


def download_wheels(requirements: Path, folder: Path, *options: str) -> dict[str, bytes]:
    """Return the files of a package index that has the requirements, by path."""
    version = ("--python-version=3.13", "--only-binary=:all:")  # that of the functions' image
    command = (sys.executable, "-m", "pip", "download", "--quiet", *version, f"--dest={folder}")
    _run(*command, *options, "--requirement", requirements)
    files = {}
    for wheel in folder.iterdir():
        page = f"/simple/{re.sub('[-_.]+', '-', wheel.name.partition('-')[0])}/"
        files |= {page: f'<!doctype html><a href="{wheel.name}">{wheel.name}</a>'.encode()}
        files |= {page + wheel.name: wheel.read_bytes()}
    return files


def _npm(project: Path, folder: Path, url: str) -> dict[str, bytes]:
    shutil.copy(project / "package.json", folder)
    _run("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", f"--prefix={folder}")
    served: dict[str, bytes] = {}
    for package in (manifest.parent for manifest in folder.glob("**/node_modules/*/package.json")):
        paths = (path.relative_to(package) for path in package.rglob("*") if path.is_file())
        files = {
            str(path): (package / path).read_bytes() for path in paths if "node_modules" not in path.parts
        }
        (name, metadata), tarball = npm_package(url, files).items()
        if name in served:  # in another version
            packument = json.loads(metadata)
            packument["versions"] |= json.loads(served[name])["versions"]
            metadata = json.dumps(packument).encode()
        served |= dict([(name, metadata), tarball])
    return served


def _go(project: Path, folder: Path, _: str) -> dict[str, bytes]:
    """Download the modules. This also writes go.sum."""
    for verb in ("tidy", "download"):
        _run("go", "mod", verb, cwd=project, GOMODCACHE=str(folder), GOFLAGS="-modcacherw")
    served = folder / "cache" / "download"
    return {f"/{path.relative_to(served)}": path.read_bytes() for path in served.rglob("*") if path.is_file()}


def _run(*command: str | Path, cwd: Path | None = None, **variables: str) -> None:
    done = subprocess.run(
        command, cwd=cwd, env={**os.environ, **variables}, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr


_TOOLS: dict[str, Callable[[Path, Path, str], dict[str, bytes]]] = {
    "requirements.txt": _python,
    "package.json": _npm,
    "go.mod": _go,
}
