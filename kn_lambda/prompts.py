"""What commands ask for at the terminal: a confirmation, or a value that nobody else is to see."""

import os
import sys
from argparse import Namespace

from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output


def hidden(what: str, *, may_ask: bool = True) -> bytes:
    """Return a value that is typed without an echo, or comes on the standard input.

    The end of its last line is left out. Raises CommandError if there is none.
    """
    if sys.stdin.isatty():
        if not may_ask:
            raise CommandError(f"cannot prompt for the {what}; pass it on standard input", Exit.MISUSED)
        import getpass

        found = getpass.getpass(f"{what} (input is hidden): ", sys.stderr).encode()
    else:
        found = sys.stdin.buffer.read().removesuffix(b"\n").removesuffix(b"\r")
    if not found.strip():
        raise CommandError(f"no {what} was provided", Exit.MISUSED)
    return found


def can_ask(given: Namespace, output: Output) -> bool:
    """Whether somebody is there to answer a question."""
    there = sys.stdin.isatty() and output.err.isatty()
    return there and not given.no_input and not os.environ.get("CI")


def confirmed(question: str, given: Namespace, output: Output) -> None:
    """Return if the user confirms, or with `--yes`. Raises CommandError otherwise."""
    if given.yes:
        return
    if not can_ask(given, output):
        raise CommandError(
            f"{question}: cannot ask for confirmation without a terminal; use --yes", Exit.MISUSED
        )
    output.err.write(f"{question}? [y/N] ")
    output.err.flush()
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CommandError("nothing was changed", Exit.MISUSED)
