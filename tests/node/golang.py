"""Copies this machine's Go into an image, at the official path and with a warm build cache."""

import base64
import os
import shutil
import subprocess
from pathlib import Path

from tests.runtimes.toolchains import GO_SETTINGS, ROOT

INSTRUCTIONS = """\
COPY go /usr/local/go
COPY go-build /root/.cache/go-build
ENV GOTOOLCHAIN=local PATH=/usr/local/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
"""
"""Dockerfile instructions for a context that `copy_toolchain` has prepared."""


def copy_toolchain(context: Path) -> None:
    """Copy Go and the wrapper's build cache entries into a context, which saves a minute per build."""
    ignored = shutil.ignore_patterns("*_test.go", "testdata", "cmd", "test", "api")
    shutil.copytree(_go("env", "GOROOT").strip(), context / "go", ignore=ignored)
    cache = Path(GO_SETTINGS["GOCACHE"])
    for identifier in _go(
        "list", "-deps", "-export", "-f={{.BuildID}}", "."
    ).split():  # compiles what is missing
        action = base64.urlsafe_b64decode(identifier.partition("/")[0]).hex()
        for entry in cache.glob(f"{action[:2]}/{action}*-a"):
            result = entry.read_text().split()[2]
            for file in (entry, cache / result[:2] / f"{result}-d"):
                destination = context / "go-build" / file.relative_to(cache)
                destination.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(file, destination)


def _go(*arguments: str) -> str:
    """Run `go` in the wrapper's folder."""
    folder, environ = ROOT / "runtimes/go/wrapper", {**os.environ, **GO_SETTINGS}
    return subprocess.check_output(["go", *arguments], cwd=folder, env=environ, text=True)
