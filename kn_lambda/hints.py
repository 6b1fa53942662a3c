"""Rewrites the commands in messages, so that they work when copied to the shell."""

import os
import re
import shlex
import shutil
import sys
from collections.abc import Iterator, Sequence
from typing import Final

from kn_lambda.command_list import COMMANDS, FORMER_COMMANDS, STAGE_COMMANDS

NAME: Final = "kn-lambda"
_COMMAND_PATTERN: Final = "|".join(sorted([*COMMANDS, *FORMER_COMMANDS, "--help"], key=len, reverse=True))
_HINT: Final = re.compile(rf"(?<![\w/.-]){NAME} ({_COMMAND_PATTERN})(?![\w-])(?=(.*))")
_OFFLINE_COMMANDS: Final = ("init", "dev", "run", "demo", "env", "context", "completion", "--help")
_REMOTE_SUBCOMMANDS: Final = ("env restore", "env test")
_PLATFORM_FLAGS: Final = ("--context", "--server")
_NAMES_STAGE: Final = re.compile(r"--stage\b|\w\.\.[a-z0-9-]+/")


def program_name(path: str) -> str:
    """Return how to invoke the `kn-lambda` at a path: by name if on the PATH, else by path."""
    on_path = shutil.which(NAME)
    is_on_path = on_path and os.path.realpath(on_path) == os.path.realpath(path)
    return NAME if is_on_path or os.path.basename(path) != NAME else shlex.quote(path)


def make_copyable(text: str) -> str:
    """Rewrite the commands in a string to use this run's program path, platform and stage."""

    def rewrite(hint: re.Match[str]) -> str:
        command, arguments = hint.groups()
        is_remote = command in _REMOTE_SUBCOMMANDS or command.split()[0] not in _OFFLINE_COMMANDS
        needs_flags = is_remote and not any(flag in arguments for flag in _PLATFORM_FLAGS)
        needs_stage = command in STAGE_COMMANDS and not _NAMES_STAGE.search(arguments)
        flags = [*(_PLATFORM_FLAGS if needs_flags else ()), *(["--stage"] if needs_stage else ())]
        return " ".join([program_name(sys.argv[0]), command, *_find_flags(sys.argv[1:], flags)])

    return _HINT.sub(rewrite, text)


def _find_flags(argv: Sequence[str], flags: Sequence[str]) -> Iterator[str]:
    for word, following in zip(argv, [*argv[1:], ""], strict=False):
        flag, equals, value = word.partition("=")
        flag = "--context" if flag == "-c" else flag
        if flag in flags and (argument := value if equals else following):
            yield f"{flag} {shlex.quote(argument)}"
