"""Notes on uploaded files that their author probably did not mean to deploy as they are."""

import re
from collections.abc import Iterator
from typing import Final

from automation.source.archives import SUFFIXES
from automation.source.code import Code
from automation.source.limits import list_paths

DURABLE_SDK: Final = re.compile(r"\baws_durable_execution_sdk_python\b|@aws/durable-execution-sdk-js\b")


def describe_files(code: Code) -> Iterator[str]:
    """Yield the notes for code that the CLI has not selected."""
    if paths := [path for path in code if "/" not in path and path.lower().endswith(SUFFIXES)]:
        yield f"not extracted: {list_paths(paths)}; to deploy an archive, remove the code beside it"


def describe_misread_files(code: Code) -> Iterator[str]:
    """Yield notes on names that work on Windows, and cause no error in the build."""
    for path in code:
        for name in ("requirements.txt", "package.json"):
            if name not in code and path.lower() in (name, f"{name}.txt"):
                yield f"the packages in {path} are not installed; rename it to {name}"
