"""Builds Kustomize folders with the `kustomize` or `kubectl` program on the PATH."""

import shutil
import subprocess

from engine.provider import ProviderError

BUILD_SECONDS = 300.0
_UNRESTRICTED_FLAGS = ("--load-restrictor", "LoadRestrictionsNone", "--enable-helm")


def build(folder: str, *, free: bool = False) -> str:
    """Return the YAML of a kustomization. Raises ProviderError.

    `folder` is a local path or a URL that kustomize can fetch (`https://host/repo//path?ref=v1`). `free`
    allows files outside the folder, and Helm charts if `helm` is on the PATH.
    """
    if folder.startswith("-"):
        raise ProviderError(f"{folder!r} is not a folder: kustomize would read it as an option")
    command = [*_program(), *(_UNRESTRICTED_FLAGS if free else ()), folder]
    try:
        # A fixed program with one argument, no shell.
        result = subprocess.run(command, capture_output=True, text=True, timeout=BUILD_SECONDS, check=False)
    except subprocess.TimeoutExpired as error:
        raise ProviderError(f"kustomize did not finish {folder!r} within {BUILD_SECONDS:.0f} s") from error
    if result.returncode != 0:
        raise ProviderError(f"kustomize failed for {folder!r}: {result.stderr.strip()}")
    return result.stdout


def _program() -> list[str]:
    if executable := shutil.which("kustomize"):
        return [executable, "build"]
    if executable := shutil.which("kubectl"):
        return [executable, "kustomize"]
    raise ProviderError(
        "Kustomize folders require kustomize or kubectl on the PATH; install one of them, or build the "
        "folder elsewhere and declare the result with kubernetes.yaml.v2.ConfigGroup"
    )
