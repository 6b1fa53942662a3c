"""Makes the commands in messages work when they are copied: by the same program, for the same platform."""

import os
import re
import shlex
import shutil
import sys
from collections.abc import Iterator, Sequence
from typing import Final

from kn_lambda.command_list import COMMANDS, FORMER_COMMANDS

NAME: Final = "kn-lambda"
_WORDS: Final = "|".join(sorted([*COMMANDS, *FORMER_COMMANDS, "--help"], key=len, reverse=True))
_HINT: Final = re.compile(rf"(?<![\w/.-]){NAME} ({_WORDS})(?![\w-])(?=(.*))")
_WITHOUT_SERVICE: Final = ("init", "dev", "run", "demo", "env", "context", "completion", "--help")
_PLATFORM_FLAGS: Final = ("--context", "--server")


def program(path: str) -> str:
    """Return what the `kn-lambda` at a path has to be typed as: the path, unless the shell finds this one."""
    found = shutil.which(NAME)
    is_found = found and os.path.realpath(found) == os.path.realpath(path)
    return NAME if is_found or os.path.basename(path) != NAME else shlex.quote(path)


def copyable(text: str) -> str:
    """Return a text whose commands begin as this one was typed, and have its flags that choose a platform."""

    def typed(hint: re.Match[str]) -> str:
        command, rest = hint.groups()
        is_remote = command == "env restore" or command.split()[0] not in _WITHOUT_SERVICE
        needs_flags = is_remote and not any(flag in rest for flag in _PLATFORM_FLAGS)
        return " ".join([program(sys.argv[0]), command, *(_platform(sys.argv[1:]) if needs_flags else ())])

    return _HINT.sub(typed, text)


def _platform(words: Sequence[str]) -> Iterator[str]:
    for word, following in zip(words, [*words[1:], ""], strict=False):
        flag, equals, value = word.partition("=")
        flag = "--context" if flag == "-c" else flag
        if flag in _PLATFORM_FLAGS and (said := value if equals else following):
            yield f"{flag} {shlex.quote(said)}"
