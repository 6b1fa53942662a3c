"""Runs a command and returns the exit status. `--help` imports nothing, so it is fast."""

from __future__ import annotations

import sys

from kn_lambda.command_list import ALIASES, COMMANDS, overview

TYPE_CHECKING = False
if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Sequence


def main(words: Sequence[str] | None = None) -> int:
    """Run a command and return the exit status."""
    words = list(sys.argv[1:] if words is None else words)
    if words[:1] == ["help"]:
        words = [*words[1:], "--help"]
    if not words or words[0] in ("-h", "--help"):
        return _printed(overview())
    from kn_lambda import platform_code

    platform_code.use()
    if words[0] == "--version":
        from kn_lambda.commands.version import overview as version

        return _printed(version())
    if words[0] == "__complete":  # Asked by the scripts of `completion`.
        from kn_lambda.commands.completion import print_offers

        return print_offers(words[1:])
    from kn_lambda.errors import CommandError

    try:
        return _carried_out(words)
    except CommandError as error:
        from kn_lambda.output import Output

        Output().error(error)
        return error.status


def _carried_out(words: list[str]) -> int:
    command, rest = _command(words)
    _, does = COMMANDS[command]
    if not does:
        return _printed(overview(command))
    if command == "env":  # The remaining arguments belong to another program.
        from kn_lambda.commands.env import env

        return env(rest)
    from kn_lambda.flags import parser

    given = parser(command).parse_intermixed_args(rest)
    if not {"name", "build", "all"}.isdisjoint(vars(given)):
        from kn_lambda.function_names import complete

        complete(given)
    return _run(does, given)


def _command(words: list[str]) -> tuple[str, list[str]]:
    """Return the command and its arguments. Raises CommandError."""
    name = ALIASES.get(words[0], words[0])
    if name == "env" and (both := " ".join(words[:2])) in COMMANDS:
        return both, words[2:]  # the others are the engine's
    if name in COMMANDS and COMMANDS[name][1]:
        return name, words[1:]
    if name in COMMANDS and (not words[1:] or words[1] in ("-h", "--help")):
        return name, []
    within = f"{name} " if name in COMMANDS else ""
    said = words[1] if within else words[0]
    found = ALIASES.get(f"{within}{said}", f"{within}{said}")
    if within and found in COMMANDS:
        return found, words[2:]
    from difflib import get_close_matches

    from kn_lambda.errors import CommandError, Exit

    if said.startswith("-"):
        raise CommandError(f"{said} must come after the command", Exit.MISUSED, f"{within}--help")
    known = [one[len(within) :] for one in (*COMMANDS, *ALIASES) if one.startswith(within)]
    near = get_close_matches(said, known, 1)
    meant = f"; did you mean {near[0]}?" if near else ""
    raise CommandError(f'unknown command "{within}{said}"{meant}', Exit.MISUSED, f"{within}--help")


def _run(does: str, given: Namespace) -> int:
    import os
    from importlib import import_module
    from io import TextIOWrapper

    from kn_lambda.errors import CommandError, Exit
    from kn_lambda.output import Output

    if isinstance(sys.stdout, TextIOWrapper):  # Texts of users may have halves of characters.
        sys.stdout.reconfigure(errors="backslashreplace")
    output = Output(format=given.output, quiet=given.quiet, colour=given.color)
    module, _, function = does.partition(":")
    try:
        return int(
            getattr(import_module(f"kn_lambda.commands.{module}"), function)(given, output) or Exit.DONE
        )
    except CommandError:
        raise
    except KeyboardInterrupt as end:
        output.say("\n".join(["", *map(str, end.args)]))
        return Exit.INTERRUPTED
    except BrokenPipeError:  # The reader of the output has closed it.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return Exit.DONE
    except Exception as error:
        if given.verbose:
            raise
        output.say(f"{output.paint('red', 'error')}: {type(error).__name__}: {error}")
        output.say("  this is a bug in kn-lambda; run it again with --verbose for details")
        return Exit.DEFECT


def _printed(text: str) -> int:
    sys.stdout.write(f"{text}\n")
    return 0
