"""Notes on uploaded files that their author probably did not mean to deploy as they are."""

import contextlib
import posixpath
import re
from collections.abc import Iterator
from fnmatch import translate
from typing import Final

from automation.source.archives import SUFFIXES
from automation.source.code import Code
from automation.source.limits import list_paths
from kn_common import textfiles

DURABLE_SDK: Final = re.compile(r"\baws_durable_execution_sdk_python\b|@aws/durable-execution-sdk-js\b")

_FUNCIGNORE: Final = ".funcignore"
_MAX_PATTERN_CHARACTERS: Final = 2048
_ENV_FILE: Final = re.compile(r"\.env(?!.*\.(?:example|sample|template|dist)$)")


def describe_files(code: Code) -> Iterator[str]:
    """Yield the notes for code that the CLI has not selected."""
    if paths := [path for path in code if _ENV_FILE.match(posixpath.basename(path))]:
        yield f"the image contains {list_paths(paths)}; keep secrets out of the upload, and use spec.secrets"
    if paths := _list_ignored(code):
        yield (
            f"the image contains {list_paths(paths)}, because {_FUNCIGNORE} does not apply to an archive or "
            "a bucket; remove such files before the upload"
        )
    if paths := [path for path in code if "/" not in path and path.lower().endswith(SUFFIXES)]:
        yield f"not extracted: {list_paths(paths)}; to deploy an archive, remove the code beside it"


def _list_ignored(code: Code) -> list[str]:
    """Return the top-level names that .funcignore lists. They suffice to show that it was not applied."""
    lines: list[str] = []
    if _FUNCIGNORE in code:
        with contextlib.suppress(textfiles.UnreadableText):
            lines = textfiles.decode(code.head(_FUNCIGNORE), "")[:_MAX_PATTERN_CHARACTERS].splitlines()
    names, ignored = {path.partition("/")[0] for path in code}, set[str]()
    for line in lines:
        pattern = line.strip().removeprefix("!").removeprefix("**/").strip("/")
        if line.startswith("!"):
            ignored -= set(filter(re.compile(translate(pattern.partition("/")[0])).match, ignored))
        else:
            ignored |= set(filter(re.compile(translate(pattern.removesuffix("/**"))).match, names))
    return sorted(ignored)
