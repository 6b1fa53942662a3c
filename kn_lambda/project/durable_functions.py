"""Detects durable functions, whose handlers use an AWS durable execution SDK."""

import re
from collections.abc import Mapping
from pathlib import Path, PurePosixPath
from typing import Any, Final

from automation.api_types.common import ConfigurationJson
from automation.source.code import Code
from automation.source.handler_files import SCRIPTS, is_support_file
from automation.source.upload_notes import DURABLE_SDK
from kn_lambda.project.function_folders import try_select

_IMPORTED: Final = re.compile(
    r"""(?m)^[ \t]*(?:from|import)[ \t]+[\w.]*\b(\w+)|['"]\.[\w./-]*/([\w-]+)(?:\.\w+)?['"]"""
)
"""Captures the last name of each Python import and each relative JavaScript import."""


def file_with_sdk(code: Code, handler: str) -> str:
    """Return the file that uses the SDK: the handler's file or one that it imports.

    Returns an empty string if none does. The dependency list is not checked, because several functions may
    share it.
    """

    def read_source(path: str) -> str:
        return Path(code.members[path].place).read_text("utf-8", "replace")

    detection = try_select(code, handler) or try_select(code)
    if detection is None:
        return ""
    sources = [path for path in code if path.endswith((".py", *SCRIPTS)) and not is_support_file(path)]
    if detection.entry in code:  # Otherwise the project's build has not generated it yet.
        names = {python or script for python, script in _IMPORTED.findall(read_source(detection.entry))}
        sources = [detection.entry, *(path for path in sources if PurePosixPath(path).stem in names)]
    return next((path for path in sources if DURABLE_SDK.search(read_source(path))), "")


def is_durable(spec: Mapping[str, Any], file: str) -> bool:
    """Return whether a function is durable. The spec overrides the result of `file_with_sdk`."""
    declared = spec.get("durable")
    return bool(file) if declared is None else declared is not False


def infer_durable_spec(
    spec: Mapping[str, Any], file: str, current: ConfigurationJson
) -> tuple[dict[str, Any], str]:
    """Return the additions to a spec that omits `durable`, and a notice for the user.

    `file` is the result of `file_with_sdk`. `current` is the function's current configuration.
    """
    if spec.get("durable") is not None or not (file or "durable" in current):
        return {}, ""
    if "durable" not in current:
        return {
            "durable": {}
        }, f"{file} imports the AWS durable execution SDK; deploying the function as durable"
    # Repeat the value. Otherwise it would count as removed from function.yaml.
    if file:
        return {"durable": current["durable"]}, ""
    return {"durable": current["durable"]}, (
        "the function remains durable although its handler does not import an AWS durable execution SDK; "
        "to change that, set `durable: false` under spec in function.yaml"
    )
