"""The passphrase of a stack's secrets: from the environment, a file or a prompt."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from engine.cli.exit_codes import CliError, usage_error
from engine.cli.terminal import Terminal

_MISSING_MESSAGE: Final = (
    "passphrase must be set with PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE "
    "environment variables"
)


def find_passphrase(env: Mapping[str, str], terminal: Terminal, *, new: bool = False) -> str:
    """Return the passphrase from the environment or a file, or prompt for it (twice if `new`)."""
    if "PULUMI_CONFIG_PASSPHRASE" in env:
        return env["PULUMI_CONFIG_PASSPHRASE"]
    if path := env.get("PULUMI_CONFIG_PASSPHRASE_FILE"):
        return _read_passphrase_file(Path(path).expanduser(), terminal)
    if not terminal.interactive:
        raise usage_error(_MISSING_MESSAGE)
    return (
        _prompt_new_passphrase(terminal)
        if new
        else terminal.ask_secret(
            "Enter your passphrase to unlock config/secrets\n"
            "    (set PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE to remember): "
        )
    )


def _read_passphrase_file(path: Path, terminal: Terminal) -> str:
    """Return the passphrase in a file, read as Pulumi does."""
    try:
        text = path.read_text(encoding="utf-8").strip()
    except OSError as error:
        raise usage_error(f"reading PULUMI_CONFIG_PASSPHRASE_FILE: {path}: {error.strerror}") from error
    except UnicodeDecodeError:
        raise usage_error(f"PULUMI_CONFIG_PASSPHRASE_FILE: {path} is not UTF-8; save it as UTF-8") from None
    if text.startswith("\ufeff"):
        terminal.warn(
            f"warning: {path} starts with a byte order mark, which Pulumi and this program treat as part "
            "of the passphrase"
        )
    return text


def _prompt_new_passphrase(terminal: Terminal) -> str:
    first = terminal.ask_secret("Enter your passphrase to protect config/secrets: ")
    if terminal.ask_secret("Re-enter your passphrase to confirm: ") != first:
        raise CliError("passphrases do not match")
    return first
