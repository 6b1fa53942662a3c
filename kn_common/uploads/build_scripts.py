"""Finds the build script in a package.json."""

import posixpath
import re
from collections.abc import Mapping
from typing import Any, Final

_BUILD: Final = "build"
_BUILD_SCRIPT_NAME: Final = re.compile(r"build|compile|transpile|bundle|tsc|dist|prepack|prepare|prepublish")
"""Name prefixes of scripts that generate a project's files."""
_COMPILER_COMMAND: Final = re.compile(
    r"(?:^|[&;|]|\bnpx)\s*(?:tsc|tsup|tsdown|esbuild|swc|babel|rollup|webpack|ncc|unbuild|vite build)\b"
)
_NO_OUTPUT_FLAGS: Final = re.compile(r"\s(?:-w|--watch|--noEmit)\b")
"""Compiler options that never exit or write no output."""
_RUN_SCRIPT_NAME: Final = re.compile(r"(?:pre|post)?(?:start|dev|serve|test|watch)")


def find_build_script(package: Mapping[str, Any]) -> str:
    """Return the name of the script that generates the project's main file, or "".

    That is `build`, or else a script that names the file as its output, or one with a build-like name that
    runs a compiler.
    """
    scripts = package.get("scripts")
    if not isinstance(scripts, dict):
        return ""
    if scripts.get(_BUILD):
        return _BUILD
    texts = {name: str(text or "") for name, text in scripts.items()}
    terminating = {
        name: text
        for name, text in texts.items()
        if not _RUN_SCRIPT_NAME.match(name) and not _NO_OUTPUT_FLAGS.search(text)
    }
    main = posixpath.normpath(str(package.get("main") or "/"))
    output = re.compile(rf"(?:>|\s-o|\s--out[\w-]*)[ =]*(?:\./)?{re.escape(main)}(?![\w./-])")
    by_output = (name for name, text in terminating.items() if output.search(text))
    by_name = (
        name
        for name, text in terminating.items()
        if _BUILD_SCRIPT_NAME.match(name) and _COMPILER_COMMAND.search(text)
    )
    return next(by_output, "") or next(by_name, "")


def find_server_build_script(package: Mapping[str, Any]) -> str:
    """Return the name of the script that builds a web application, as buildpacks choose it, or ""."""
    scripts = package.get("scripts")
    names = ("heroku-postbuild", "gcp-build") if isinstance(scripts, dict) else ()
    return next((name for name in names if scripts and scripts.get(name)), "") or find_build_script(package)
