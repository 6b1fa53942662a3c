"""Prints results to standard output and messages to standard error.

All text may come from tenants, so control characters are escaped here, and by no caller.
"""

import json
import os
import re
import shutil
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final, TextIO

from kn_common.terminal_text import escape_controls, escape_json, to_one_line
from kn_lambda.errors import CommandError
from kn_lambda.redaction import redact
from kn_lambda.terminal.function_labels import label_functions
from kn_lambda.terminal.hints import make_copyable

if TYPE_CHECKING:
    from automation.logs.lines import Message

TABLE: Final = "table"
JSON: Final = "json"
YAML: Final = "yaml"
NAME: Final = "name"

_COLOURS: Final = {"red": 31, "green": 32, "yellow": 33, "bold": 1, "dim": 2}
_STATUS_LABELS: Final = {True: ("green", "ok  "), False: ("red", "fail"), None: ("yellow", "note")}

_COLOUR_KEY: Final = f";{int.from_bytes(os.urandom(8))}"
"""Marks this process's colours until they are written, so that no other text can have any."""
_OWN_COLOUR: Final = re.compile(rf"\\x1b(\[\d+){_COLOUR_KEY}m")
_MIN_COLUMN_WIDTH: Final = 30
"""Minimum width of the last column. If there is less space, it is printed below its row."""
_MAX_LISTED_NAMES: Final = 6


@dataclass
class Output:
    """The output streams of a command."""

    format: str = TABLE
    quiet: bool = False
    colour: str = "auto"
    """When to use colours: always, never or auto."""
    out: TextIO = field(default_factory=lambda: sys.stdout)
    err: TextIO = field(default_factory=lambda: sys.stderr)

    def result(self, data: Any, text: str = "", names: Iterable[str] = ()) -> None:
        """Print a command's result as JSON, YAML, names, or text."""
        if self.format == JSON:
            _write(self.out, escape_json(json.dumps(data, indent=2, ensure_ascii=False)) + "\n")
        elif self.format == YAML:
            import yaml

            plain = json.loads(json.dumps(data))  # YAML cannot represent dict subclasses.
            document = yaml.safe_dump(plain, sort_keys=False, allow_unicode=True)
            is_safe = escape_controls(document) == document
            _write(self.out, document if is_safe else yaml.safe_dump(plain, sort_keys=False))
        elif self.format == NAME:
            _write(self.out, "".join(f"{to_one_line(name)}\n" for name in names))
        elif text:
            _write(self.out, text.rstrip("\n") + "\n")

    def response(self, body: Any, names: Iterable[str] = ()) -> None:
        """Print a function's response as the result. In a pipe or a file, its text is exact."""
        text = body if isinstance(body, str) else escape_json(json.dumps(body, ensure_ascii=False))
        if self.format != TABLE or self.out.isatty() or not text:
            self.result(body, text, names)
        else:
            self.out.write(text.removesuffix("\n") + "\n")
            self.out.flush()

    def as_messages(self) -> "Output":
        """Return an output that prints results as messages, for a part of a command with its own result."""
        return _MessageOutput(quiet=self.quiet, colour=self.colour)

    def line(self, data: Any, text: str) -> None:
        """Print one item of a streamed result, as a line of text or JSON."""
        plain = self.format in (TABLE, NAME)
        _write(self.out, (text if plain else escape_json(json.dumps(data, ensure_ascii=False))) + "\n")

    def info(self, text: str) -> None:
        """Print a message for the user."""
        if not self.quiet:
            _write(self.err, redact(make_copyable(label_functions(text))) + "\n")

    def prompt(self, text: str) -> None:
        """Print a question without ending its line, even with --quiet."""
        _write(self.err, text)

    def colorize(self, colour: str, text: str, stream: TextIO | None = None) -> str:
        """Colour the text if the stream supports colours."""
        if not (text and self.supports_color(stream)):
            return text
        return f"\x1b[{_COLOURS[colour]}{_COLOUR_KEY}m{text}\x1b[0{_COLOUR_KEY}m"

    def format_status(self, ok: bool | None) -> str:
        """Format the result of a check for standard output. None is a note, which is not a failure."""
        return self.colorize(*_STATUS_LABELS[ok], self.out)

    @property
    def is_interactive(self) -> bool:
        """Whether messages go to a terminal that can move its cursor."""
        return self.err.isatty() and os.environ.get("TERM") != "dumb" and not os.environ.get("CI")

    def supports_color(self, stream: TextIO | None = None) -> bool:
        """Return whether a stream supports colours."""
        if self.colour != "auto":
            return self.colour == "always"
        plain = os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb" or os.environ.get("CI")
        return (stream or self.err).isatty() and not plain

    def error(self, error: CommandError, about: str = "") -> None:
        """Print an error and its remedy, even with --quiet."""
        stderr = Output(colour=self.colour)
        stderr.info(f"{stderr.colorize('red', 'error')}: {about and f'{about}: '}{error.message.rstrip()}")
        if error.hint:
            stderr.info(f"  {error.remedy}")

    def warn(self, text: str) -> None:
        """Print a warning, even with --quiet. It does not change the exit status."""
        stderr = Output(colour=self.colour, err=self.err)
        stderr.info(f"{stderr.colorize('yellow', 'warning')}: {text.rstrip()}")

    def format_log_message(self, message: "Message") -> str:
        """Format a function's log message, followed by its stack trace if it has one."""
        text = message.full_text.removesuffix("\n")
        level = self.colorize("red" if message.is_error else "dim", message.level)
        return f"{level}: {text}" if level else text

    def age(self, moment: str | None) -> str:
        """Format an RFC 3339 timestamp as an age. If output is not a terminal, return it unchanged."""
        if not moment or not self.out.isatty():
            return moment or ""
        from automation.functions import time_texts

        return time_texts.format_age(moment, datetime.now(UTC))

    def format_time(self, moment: str | None) -> str:
        """Format an RFC 3339 timestamp as a relative time, or as an absolute time outside a terminal."""
        if not moment or not self.out.isatty():
            return truncate_to_seconds(moment)
        from automation.functions import time_texts

        now = datetime.now(UTC)
        is_future = datetime.fromisoformat(moment) > now + timedelta(seconds=1)
        return (
            time_texts.format_future_time(moment, now)
            if is_future
            else time_texts.format_past_time(moment, now)
        )


class _MessageOutput(Output):
    def result(self, data: Any, text: str = "", names: Iterable[str] = ()) -> None:
        self.info(text)


def _write(stream: TextIO, text: str) -> None:
    """Write text with all control characters escaped, except in the colours of `Output.colorize`."""
    stream.write(_OWN_COLOUR.sub("\x1b\\1m", escape_controls(text)))
    stream.flush()


def table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Format rows as a table, or return an empty string if there are no rows.

    Empty cells and None become dashes. The last column wraps on a terminal. Lines in files and pipes are not
    wrapped.
    """
    lines = [
        list(header),
        *([to_one_line("-" if cell in (None, "") else cell) for cell in row] for row in rows),
    ]
    if not lines[1:]:
        return ""
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    formatted = ["  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]
    return "\n".join(_wrap_row(line, sum(widths[:-1]) + 2 * (len(widths) - 1)) for line in formatted)


def _wrap_row(line: str, margin: int) -> str:
    """Wrap a row to the terminal's width. Continuation lines are indented by `margin`."""
    columns = shutil.get_terminal_size().columns
    if len(line) <= columns or not sys.stdout.isatty():
        return line
    import textwrap

    if columns - margin < _MIN_COLUMN_WIDTH:
        parts = textwrap.wrap(line[margin:], max(columns - 2, _MIN_COLUMN_WIDTH), break_on_hyphens=False)
        return "\n  ".join([line[:margin].rstrip(), *parts])
    parts = textwrap.wrap(line[margin:], columns - margin, break_on_hyphens=False)
    return line[:margin] + ("\n" + " " * margin).join(parts)


def format_pairs(values: Mapping[str, object]) -> str:
    """Format names and values in two columns, omitting empty values and None."""
    present = {name: value for name, value in values.items() if value not in (None, "")}
    width = max(map(len, present), default=0)
    indented = "\n" + " " * (width + 2)
    return "\n".join(
        name.ljust(width) + "  " + str(value).removesuffix("\n").replace("\n", indented)
        for name, value in present.items()
    )


def summarize_names(names: Sequence[str]) -> str:
    """Join names for one line, truncating a long list."""
    more = len(names) - _MAX_LISTED_NAMES
    return ", ".join(names[:_MAX_LISTED_NAMES]) + (f" and {more} more" if more > 0 else "")


def truncate_to_seconds(timestamp: str | None) -> str:
    """Return an RFC 3339 timestamp in UTC without fractional seconds."""
    return f"{timestamp[:19]}Z" if timestamp else ""
