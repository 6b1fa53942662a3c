"""Builds static programs from Go modules."""

import json
import os
from collections.abc import Iterable
from pathlib import Path

from tests.infrastructure.commands import SetupError, report, require_program, run

_VARIABLES = {"GOFLAGS": "-mod=mod -buildvcs=false", "CGO_ENABLED": "0", "GOWORK": "off"}
# Without debug information and with fewer garbage collections, the compiler needs a fifth less CPU time.
# Optimizations stay enabled, because the benchmarks measure these programs.
_COMPILER_FLAGS = "-gcflags=all=-dwarf=false"
_COMPILER_VARIABLES = {**_VARIABLES, "GOGC": "400", "GOMEMLIMIT": "6GiB"}


def download(module: str) -> Path:
    """Download `path@version` into the module cache, and return its folder."""
    require_program("go", f"download {module}")
    # A go.mod in the working directory would be read and modified.
    description = run("go", "mod", "download", "-json", module, cwd=Path("/"), env=_VARIABLES)
    return Path(json.loads(description)["Dir"])


def build(
    target: Path,
    package: str,
    workspace: Path,
    directives: Iterable[str] = (),
    linker_flags: str = "",
    *,
    toolchain: str = "",
) -> Path:
    """Build a package unless the target exists, and return the target.

    The workspace becomes a module with the given `require` and `replace` directives. `toolchain` names a
    release of Go to download and use, for a module that the installed one may be too old for.
    """
    if target.exists():
        return target
    if run_name := os.environ.get("RELEASE_RUN"):  # set by .ci/run, whose time limit excludes compiling
        raise SetupError(f"{target.name} is not built; run `make release-tools RUN={run_name}` first")
    require_program("go", f"build {target.name}")
    report(f"building {target.name} (cached for later runs)")
    for folder in (workspace, target.parent):
        folder.mkdir(parents=True, exist_ok=True)
    (workspace / "go.mod").write_text("\n".join(["module build", "go 1.24", *directives, ""]))
    partial = target.with_name(f"{target.name}.partial")  # an interrupted build must not look cached
    flags = (_COMPILER_FLAGS, f"-ldflags=-s -w {linker_flags}")
    variables = _COMPILER_VARIABLES | ({"GOTOOLCHAIN": toolchain} if toolchain else {})
    run("go", "build", *flags, "-o", partial, package, cwd=workspace, env=variables)
    return partial.replace(target)


def build_source(target: Path, source: str, workspace: Path, directives: Iterable[str] = ()) -> Path:
    """Build the text of a main.go unless the target was built from it, and return the target."""
    main = workspace / "main.go"
    if main.exists() and main.read_text() != source:
        target.unlink(missing_ok=True)
    if not target.exists():
        workspace.mkdir(parents=True, exist_ok=True)
        main.write_text(source)
    return build(target, ".", workspace, directives)
