"""The passphrase of a stack's secrets: from the environment, a file or a prompt."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from engine.cli.exit_codes import CliError, misused
from engine.cli.terminal import Terminal

_UNASKED: Final = (
    "passphrase must be set with PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE "
    "environment variables"
)


def find_passphrase(env: Mapping[str, str], terminal: Terminal, *, new: bool = False) -> str:
    """Return the passphrase from the environment or its file, or ask for it, with `new` twice."""
    if "PULUMI_CONFIG_PASSPHRASE" in env:
        return env["PULUMI_CONFIG_PASSPHRASE"]
    if path := env.get("PULUMI_CONFIG_PASSPHRASE_FILE"):
        return _passphrase_of(Path(path).expanduser(), terminal)
    if not terminal.interactive:
        raise misused(_UNASKED)
    return (
        _asked_twice(terminal)
        if new
        else terminal.ask_secret(
            "Enter your passphrase to unlock config/secrets\n"
            "    (set PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE to remember): "
        )
    )


def _passphrase_of(path: Path, terminal: Terminal) -> str:
    """Return the passphrase in a file, read as Pulumi does."""
    try:
        text = path.read_text(encoding="utf-8").strip()
    except OSError as error:
        raise misused(f"reading PULUMI_CONFIG_PASSPHRASE_FILE: {path}: {error.strerror}") from error
    except UnicodeDecodeError:
        raise misused(f"PULUMI_CONFIG_PASSPHRASE_FILE: {path} is not UTF-8; save it as UTF-8") from None
    if text.startswith("\ufeff"):
        terminal.warn(
            f"warning: {path} starts with a byte order mark, which Pulumi and this program treat as part "
            "of the passphrase"
        )
    return text


def _asked_twice(terminal: Terminal) -> str:
    first = terminal.ask_secret("Enter your passphrase to protect config/secrets: ")
    if terminal.ask_secret("Re-enter your passphrase to confirm: ") != first:
        raise CliError("passphrases do not match")
    return first
