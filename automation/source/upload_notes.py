"""Notes on uploaded files that their author probably did not mean to deploy as they are."""

import codecs
import contextlib
import posixpath
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Final

from automation.source.archives import SUFFIXES
from automation.source.code import Code
from automation.source.handler_files import SCRIPTS
from automation.source.limits import list_paths
from kn_common import textfiles

DURABLE_SDK: Final = re.compile(r"\baws_durable_execution_sdk_python\b|@aws/durable-execution-sdk-js\b")

_FUNCIGNORE: Final = ".funcignore"
_MAX_PATTERN_CHARACTERS: Final = 2048
_MAX_PATTERNS: Final = 100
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


def describe_misread_files(code: Code, entry: str) -> Iterator[str]:
    """Yield notes on names and encodings that work on Windows, and cause no error in the build."""
    for path in code:
        for name in ("requirements.txt", "package.json"):
            if name not in code and path.lower() in (name, f"{name}.txt"):
                yield f"the packages in {path} are not installed; rename it to {name}"
    if entry.endswith(SCRIPTS) and entry in code:
        try:
            codecs.getincrementaldecoder("utf-8")().decode(code.head(entry))
        except UnicodeDecodeError as error:
            yield f"{entry} is not UTF-8 (byte {error.start + 1}), so its text is garbled; save it as UTF-8"


def _list_ignored(code: Code) -> list[str]:
    """Return the top-level names that .funcignore lists. They suffice to show that it was not applied."""
    lines: list[str] = []
    if _FUNCIGNORE in code:
        with contextlib.suppress(textfiles.UnreadableText):
            lines = textfiles.decode(code.head(_FUNCIGNORE), "")[:_MAX_PATTERN_CHARACTERS].splitlines()
    names, ignored = {path.partition("/")[0] for path in code}, set[str]()
    for line in lines[:_MAX_PATTERNS]:
        pattern = line.strip().removeprefix("!").removeprefix("**/").strip("/")
        if line.startswith("!"):
            ignored -= {name for name in ignored if fnmatchcase(name, pattern.partition("/")[0])}
        else:
            ignored |= {name for name in names if fnmatchcase(name, pattern.removesuffix("/**"))}
    return sorted(ignored)
