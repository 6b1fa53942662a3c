"""Durable functions: their handlers are written with one of AWS's SDKs for that."""

import re
from collections.abc import Mapping
from pathlib import Path, PurePosixPath
from typing import Any, Final

from automation.source.code import Code
from automation.source.handler_files import SCRIPTS, is_support_file
from kn_lambda.function_folders import detected

_SDK: Final = re.compile(r"\baws_durable_execution_sdk_python\b|@aws/durable-execution-sdk-js\b")
_IMPORTED: Final = re.compile(
    r"""(?m)^[ \t]*(?:from|import)[ \t]+[\w.]*\b(\w+)|['"]\.[\w./-]*/([\w-]+)(?:\.\w+)?['"]"""
)
"""The last names of modules that a file imports, in Python, and from its project in JavaScript."""


def file_with_sdk(code: Code, handler: str) -> str:
    """Return the file by which a function is durable: its handler's, or one that this imports; else nothing.

    Functions may share a folder with its packages: that an SDK is among these says nothing of one of them.
    """

    def text(path: str) -> str:
        return Path(code.members[path].place).read_text("utf-8", "replace")

    found = detected(code, handler) or detected(code)
    if found is None:
        return ""
    sources = [path for path in code if path.endswith((".py", *SCRIPTS)) and not is_support_file(path)]
    if found.entry in code:  # else the project's own build is yet to write it
        names = {python or script for python, script in _IMPORTED.findall(text(found.entry))}
        sources = [found.entry, *(path for path in sources if PurePosixPath(path).stem in names)]
    return next((path for path in sources if _SDK.search(text(path))), "")


def is_durable(spec: Mapping[str, Any], file: str) -> bool:
    """Return whether a function is durable: its specification says so, or else a `file_with_sdk` is there."""
    said = spec.get("durable")
    return bool(file) if said is None else said is not False


def change_of(spec: Mapping[str, Any], file: str, now: Mapping[str, Any]) -> tuple[dict[str, Any], str]:
    """Return what a deployment adds to a specification that does not say `durable`, and the notice for that.

    `file` is the `file_with_sdk`, `now` the function's present configuration.
    """
    if spec.get("durable") is not None or not (file or "durable" in now):
        return {}, ""
    if "durable" not in now:
        return {
            "durable": {}
        }, f"{file} imports the AWS durable execution SDK; deploying the function as durable"
    # It is said again, as what a deployment added last time would else count as taken out of function.yaml.
    if file:
        return {"durable": now["durable"]}, ""
    return {"durable": now["durable"]}, (
        "the function remains durable although its handler does not import an AWS durable execution SDK; "
        "to change that, set `durable: false` under spec in function.yaml"
    )
