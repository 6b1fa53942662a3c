"""Packages that others have published, for builds in pods, which reach the tests' own registries only."""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from tests.registries import Registries, npm_package


def offer(registries: Registries, project: Path, folder: Path) -> None:
    """Put what a project's manifest names into the registries; its own tool gets it, into a folder."""
    for manifest, downloaded in _TOOLS.items():
        if (project / manifest).exists():
            found = downloaded(project, folder, registries.url)
            registries.files |= {path.lower(): data for path, data in found.items()}


def _python(project: Path, folder: Path, _: str) -> dict[str, bytes]:
    version = ("--python-version=3.13", "--only-binary=:all:")  # that of the functions' image
    command = (sys.executable, "-m", "pip", "download", "--quiet", *version, f"--dest={folder}")
    _run(*command, "--requirement", project / "requirements.txt")
    found = {}
    for wheel in folder.iterdir():
        page = f"/simple/{re.sub('[-_.]+', '-', wheel.name.partition('-')[0])}/"
        found |= {page: f'<!doctype html><a href="{wheel.name}">{wheel.name}</a>'.encode()}
        found |= {page + wheel.name: wheel.read_bytes()}
    return found


def _npm(project: Path, folder: Path, url: str) -> dict[str, bytes]:
    shutil.copy(project / "package.json", folder)
    _run("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", f"--prefix={folder}")
    found: dict[str, bytes] = {}
    for package in (each.parent for each in folder.glob("**/node_modules/*/package.json")):
        paths = (path.relative_to(package) for path in package.rglob("*") if path.is_file())
        files = {
            str(path): (package / path).read_bytes() for path in paths if "node_modules" not in path.parts
        }
        (name, about), tarball = npm_package(url, files).items()
        if name in found:  # in another version
            packument = json.loads(about)
            packument["versions"] |= json.loads(found[name])["versions"]
            about = json.dumps(packument).encode()
        found |= dict([(name, about), tarball])
    return found


def _go(project: Path, folder: Path, _: str) -> dict[str, bytes]:
    """Write go.sum, too, as people do."""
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
