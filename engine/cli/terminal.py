"""The command line's standard streams and prompts."""

import getpass
import io
import os
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TextIO, cast

from rich.console import Console
from rich.text import Text

from engine.cli.exit_codes import CliError
from engine.reporting.masking import masked
from kn_common import textfiles
from kn_common.terminal_text import escape_controls


@dataclass(frozen=True)
class Terminal:
    """Output goes to `out`, messages go to `err`. Prompts are allowed only if `interactive`."""

    out: Console
    err: Console
    interactive: bool
    read_line: Callable[[str], str] = input
    read_secret: Callable[[str], str] = getpass.getpass
    hidden: set[str] = field(default_factory=set)
    """Secrets to mask in stack traces."""

    def echo(self, text: str | Text = "") -> None:
        """Write to the standard output.

        Outside a terminal, plain strings are written unchanged, because other programs may read them.
        """
        if isinstance(text, str):
            self.out.file.write(f"{escape_controls(text) if self.out.is_terminal else text}\n")
            self.out.file.flush()
        else:
            self.out.print(_escape(text), markup=False, soft_wrap=True)

    def warn(self, text: str | Text) -> None:
        """Write to the standard error."""
        self.err.print(_escape(text), markup=False, highlight=False, soft_wrap=True)

    def trace(self, error: BaseException) -> None:
        """Write a stack trace to the standard error, including the causes."""
        self.warn(masked("".join(traceback.format_exception(error)).rstrip(), self.hidden))

    def ask(self, question: str) -> str:
        """Prompt for input and return it stripped. Raises CliError on EOF or an interrupt."""
        return self._prompt(self.read_line, question).strip()

    def ask_secret(self, question: str) -> str:
        """Prompt for input without echoing it."""
        return self._prompt(self.read_secret, question)

    @staticmethod
    def read_stdin() -> str:
        """Return the text of the standard input."""
        return textfiles.decode(sys.stdin.buffer.read(), "standard input")

    @staticmethod
    def _prompt(read: Callable[[str], str], question: str) -> str:
        try:
            return read(question)
        except (EOFError, KeyboardInterrupt) as error:
            raise CliError("confirmation cancelled: no input") from error


def connect(env: Mapping[str, str], *, color: str, non_interactive: bool) -> Terminal:
    """Return the terminal of this process's standard streams.

    `color` is always, never or auto. There are no prompts if `CI` is set, as in Pulumi.
    """
    interactive = sys.stdin.isatty() and sys.stdout.isatty() and not non_interactive and not env.get("CI")
    return Terminal(_console(sys.stdout, color), _console(sys.stderr, color), interactive)


class PipeTolerantStream(io.TextIOBase):
    """A stream that drops its output after the reader has closed it, as `head` does.

    A broken pipe would otherwise stop a deployment.
    """

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    @property
    def encoding(self) -> str:  # type: ignore[override]
        """The encoding of the stream."""
        return self._stream.encoding

    def writable(self) -> bool:
        """Return True, because the stream is writable."""
        return True

    def isatty(self) -> bool:
        """Return whether the stream is a terminal."""
        return self._stream.isatty()

    def fileno(self) -> int:
        """Return the stream's descriptor."""
        return self._stream.fileno()

    def write(self, text: str) -> int:
        """Write the text, or drop it if the pipe is closed."""
        try:
            return self._stream.write(text)
        except BrokenPipeError:
            return self._drop(text)

    def flush(self) -> None:
        """Flush the stream."""
        try:
            self._stream.flush()
        except BrokenPipeError:
            self._drop("")

    def _drop(self, text: str) -> int:
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, self._stream.fileno())
        os.close(devnull)
        return len(text)


def _console(stream: TextIO, color: str) -> Console:
    # Programs may read output that does not go to a terminal, so its lines must not be wrapped.
    width = None if stream.isatty() else 10_000
    force = True if color == "always" else None
    return Console(
        file=cast(TextIO, PipeTolerantStream(stream)),
        no_color=True if color == "never" else None,
        force_terminal=force,
        width=width,
        emoji=False,
    )


def table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return aligned columns, two spaces apart."""
    cells = [header, *rows]
    widths = [max(len(row[column]) for row in cells) for column in range(len(header))]
    return "\n".join(
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in cells
    )


def _escape(text: str | Text) -> str | Text:
    """Escape control characters. Text that has any loses its styles."""
    escaped = escape_controls(str(text))
    return text if escaped == str(text) else escaped
