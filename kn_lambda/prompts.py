"""Terminal prompts for confirmations and secret values."""

import os
import sys
from argparse import Namespace

from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output


def read_secret(label: str, *, may_ask: bool = True) -> bytes:
    """Read a value from a prompt without echo, or from standard input.

    A trailing newline is removed. Raises CommandError if the value is empty.
    """
    if sys.stdin.isatty():
        if not may_ask:
            raise CommandError(f"cannot prompt for the {label}; pass it on standard input", Exit.USAGE_ERROR)
        import getpass

        value = getpass.getpass(f"{label} (input is hidden): ", sys.stderr).encode()
    else:
        value = sys.stdin.buffer.read().removesuffix(b"\n").removesuffix(b"\r")
    if not value.strip():
        raise CommandError(f"no {label} was provided", Exit.USAGE_ERROR)
    return value


def can_prompt(args: Namespace, output: Output) -> bool:
    """Return whether the session is interactive."""
    is_terminal = sys.stdin.isatty() and output.err.isatty()
    return is_terminal and not args.no_input and not os.environ.get("CI")


def confirm(question: str, args: Namespace, output: Output) -> None:
    """Ask for confirmation, unless `--yes` is set. Raises CommandError if it is not given."""
    if args.yes:
        return
    if not can_prompt(args, output):
        raise CommandError(
            f"{question}: cannot ask for confirmation without a terminal; use --yes", Exit.USAGE_ERROR
        )
    output.err.write(f"{question}? [y/N] ")
    output.err.flush()
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CommandError("nothing was changed", Exit.USAGE_ERROR)
