"""Provides missing programs from Debian's packages."""

import os
import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path

from tests.infrastructure.commands import SetupError, is_root, report, run


def install(packages: Mapping[str, str]) -> None:
    """Install the package of each missing program. Use `unpack` for packages that contain a service."""
    if not (missing := _find_missing(packages)):
        return
    names = " ".join(missing.values())
    if not is_root():
        raise SetupError(f"missing: {', '.join(missing)}; run `apt-get install {names}` as root")
    report(f"installing Debian packages: {names}")
    _apt_get("install", "--yes", "--no-install-recommends", *missing.values())


def unpack(packages: Mapping[str, str], folder: Path) -> None:
    """Unpack the package of each missing program into the folder, and add it to this process's PATH.

    Installing such a package would start its system service, and enable it for every boot.
    """
    programs = str(folder / "usr" / "bin")
    if programs not in os.get_exec_path():
        os.environ["PATH"] = os.pathsep.join([*os.get_exec_path(), programs])
    for package in _find_missing(packages).values():
        report(f"unpacking the Debian package {package} into {folder}")
        folder.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory() as downloads:
            _apt_get("download", package, cwd=Path(downloads))
            run("dpkg-deb", "--extract", *Path(downloads).glob("*.deb"), folder)


def _find_missing(packages: Mapping[str, str]) -> dict[str, str]:
    missing = {program: package for program, package in packages.items() if not shutil.which(program)}
    if missing and not shutil.which("apt-get"):
        raise SetupError(
            f"missing: {', '.join(missing)}; install your system's equivalent of the Debian packages "
            + ", ".join(missing.values())
        )
    return missing


def _apt_get(*arguments: str, cwd: Path | None = None) -> None:
    variables = {"DEBIAN_FRONTEND": "noninteractive"}
    try:
        run("apt-get", *arguments, cwd=cwd, env=variables)
    except SetupError:
        if not is_root():
            raise
        run("apt-get", "update")  # container images come without package lists
        run("apt-get", *arguments, cwd=cwd, env=variables)
