"""Confirmation prompts, as in Pulumi."""

from collections.abc import Callable, Iterable
from typing import Final

from rich.text import Text

from engine.cli.exit_codes import CliError, Declined, usage_error
from engine.cli.terminal import Terminal

NEEDS_YES: Final = (
    "--yes or --skip-preview or --preview-only must be passed in to proceed when running in "
    "non-interactive mode"
)


def ask_for_approval(
    terminal: Terminal, verb: str, details: Callable[[], Iterable[Text]] | None, *, note: str = ""
) -> None:
    """Ask until the user answers yes. Raises Declined on no or an empty answer.

    `details` returns the full changes; None if there was no preview.
    """
    choices = "yes/no/details" if details else "yes/no"
    suffix = "" if details else " without a preview"
    while True:
        answer = terminal.ask(f"Do you want to perform this {verb}{suffix}?{note} ({choices}) [no]: ").lower()
        if answer in ("yes", "y"):
            return
        if answer in ("details", "d") and details:
            for line in details():
                terminal.echo(line)
        elif answer in ("no", "n", ""):
            terminal.echo(f"confirmation declined, not proceeding with the {verb}")
            raise Declined("confirmation declined")


def ask_for_confirmation(terminal: Terminal, warning: str, *, yes: bool) -> None:
    """Ask for a confirmation.

    Raises CliError if it is declined. Does not ask without a terminal, as in Pulumi.
    """
    if yes or not terminal.interactive:
        return
    terminal.warn(Text(warning, style="bold yellow"))
    if terminal.ask("Confirm? (yes/no) [no]: ").lower() not in ("yes", "y"):
        raise CliError("confirmation declined")


def ask_for_name(terminal: Terminal, warning: str, name: str, *, yes: bool) -> None:
    """Ask the user to type a name before a destructive command. Without a terminal this needs --yes."""
    if yes:
        return
    if not terminal.interactive:
        raise usage_error("non-interactive mode requires --yes flag")
    terminal.warn(Text(warning, style="bold yellow"))
    answer = terminal.ask(f"Please confirm that this is what you'd like to do by typing `{name}`: ")
    if answer != name:
        raise CliError("confirmation declined")
