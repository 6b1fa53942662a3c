"""Terminal prompts for confirmations and secret values."""

import os
import re
import sys
from argparse import Namespace
from typing import Final

from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.function_labels import label_functions
from kn_lambda.terminal.output import Output

_CONTROL_CHARACTER: Final = re.compile(rb"[\x00-\x08\x0b-\x1f]")


def read_secret(label: str, *, may_ask: bool = True) -> bytes:
    """Read a whole value from a prompt without echo, or from standard input. Raises CommandError.

    A single line loses the line break that Enter or `echo` adds. Several lines keep the last one, because
    some formats, such as OpenSSH keys, need it.
    """
    if sys.stdin.isatty():
        if not may_ask:
            raise CommandError(f"cannot prompt for the {label}; pass it on standard input", Exit.USAGE_ERROR)
        value = _read_hidden(f"{label} (input is hidden): ") + b"\n"
        if _CONTROL_CHARACTER.search(value):
            raise CommandError(
                f"the {label} has a control character, for example from an arrow key; enter it again, or "
                "pass it on standard input",
                Exit.USAGE_ERROR,
            )
    else:
        value = sys.stdin.buffer.read()
    if not value.strip():
        raise CommandError(f"no {label} was provided", Exit.USAGE_ERROR)
    return value if b"\n" in value.rstrip(b"\r\n") else value.removesuffix(b"\n").removesuffix(b"\r")


def _read_hidden(prompt: str) -> bytes:
    if sys.platform == "win32":
        import getpass
        import msvcrt

        lines = [getpass.getpass(prompt, sys.stderr)]
        while msvcrt.kbhit():  # The rest of a pasted value.
            lines.append(getpass.getpass("", sys.stderr))
        return "\n".join(lines).encode()
    from kn_lambda.terminal import hidden_input

    return hidden_input.read(prompt)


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
    output.prompt(f"{label_functions(question)}? [y/N] ")
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CommandError("nothing was changed", Exit.USAGE_ERROR)
