"""Finds arguments that have no effect, and so would let a command fall back to a default."""

from argparse import ArgumentParser, Namespace
from collections.abc import Iterator, Sequence
from typing import Final

from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.flags import list_options

_TARGET_FLAGS: Final = (
    *("--stage", "--tenant", "--outcomes", "--name", "--event", "--cause"),
    *("--context", "--server", "--kube-context", "--namespace"),
)
_UNREPORTED_FLAGS: Final = ("--ttl", "--reason")
"""An empty value of these is either an error or harmless."""


def find_empty_arguments(command: str, arguments: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each empty argument, which is usually an unset shell variable."""
    options = list_options(command).values()
    flags = {name for option in options if option.default is not False for name in option.names}
    for previous, word in zip(["", *arguments], arguments, strict=False):
        if not word:
            name = previous if previous in flags else "an argument"
        elif word.endswith("=") and word[:-1] in flags:
            name = word[:-1]
        else:
            continue
        if name not in _UNREPORTED_FLAGS:
            yield f"{name} is empty; check for an unset shell variable"


def reject_unclear_target(command: str, arguments: Sequence[str], args: Namespace) -> None:
    """Raise CommandError if the flags that select a target are empty or contradict each other."""
    parser = ArgumentParser(add_help=False, allow_abbrev=False)
    for option in list_options(command).values():
        if flag := next((name for name in option.names if name in _TARGET_FLAGS), ""):
            parser.add_argument(*option.names, dest=flag, action="append", default=[])
    given = vars(parser.parse_known_args(arguments)[0])
    for flag, values in given.items():
        if not all(map(str.strip, values)):
            raise CommandError(f"{flag} is empty; check for an unset shell variable", Exit.USAGE_ERROR)
        if len(set(values)) > 1:
            raise CommandError(f"{flag} is repeated, with {' and '.join(values)}; keep one", Exit.USAGE_ERROR)
    if vars(args).get("all_tenants"):
        narrower = {
            "--tenant": given["--tenant"],
            "--stage": command != "upgrade" and given["--stage"],
            "the name or ID": vars(args).get("names") or vars(args).get("letter"),
        }
        if other := next((name for name, value in narrower.items() if value), ""):
            raise CommandError(f"--all-tenants contradicts {other}; remove one of them", Exit.USAGE_ERROR)
