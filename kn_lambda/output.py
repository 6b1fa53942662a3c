"""Results on standard output, messages on standard error.

On a terminal, control characters in texts of users and functions are escaped.
"""

import json
import os
import shutil
import sys
import unicodedata
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Final, TextIO

from kn_lambda.errors import CommandError
from kn_lambda.hints import copyable

if TYPE_CHECKING:
    from automation.logs.lines import Message

TABLE: Final = "table"
JSON: Final = "json"
YAML: Final = "yaml"
NAME: Final = "name"

_COLOURS: Final = {"red": 31, "green": 32, "yellow": 33, "bold": 1, "dim": 2}

_CONTROLS: Final = {"Cc", "Cs", "Zl", "Zp"}
"""Categories of control characters, lone surrogates and separators of lines.

Other characters without a picture of their own stay: emoji and many scripts are joined by them.
"""
_TURNING: Final = {"LRE", "RLE", "LRO", "RLO", "PDF", "LRI", "RLI", "FSI", "PDI"}
"""Classes of characters that change the direction of the text after them."""
_NARROWEST: Final = 30
"""Characters of a column; a narrower one is put below its row."""
_FEW: Final = 6


@dataclass
class Output:
    """The output streams of a command."""

    format: str = TABLE
    quiet: bool = False
    colour: str = "auto"
    """Use of colours: always, never or auto."""
    out: TextIO = field(default_factory=lambda: sys.stdout)
    err: TextIO = field(default_factory=lambda: sys.stderr)

    def result(self, data: Any, text: str = "", names: Iterable[str] = ()) -> None:
        """Print a command's result as JSON, YAML, names, or text."""
        if self.format == JSON:
            self.out.write(json.dumps(data, indent=2, ensure_ascii=False) + "\n")
        elif self.format == YAML:
            import yaml

            plain = json.loads(json.dumps(data))  # YAML knows no subclasses of dict
            yaml.safe_dump(plain, self.out, sort_keys=False, allow_unicode=True)
        elif self.format == NAME:
            self.out.writelines(f"{shown(name)}\n" for name in names)
        elif text:
            self.out.write(text.rstrip("\n") + "\n")
        self.out.flush()

    def line(self, data: Any, text: str) -> None:
        """Print an item of a continuous result: a line of text or JSON."""
        plain = self.format in (TABLE, NAME)
        self.out.write((text if plain else json.dumps(data, ensure_ascii=False)) + "\n")
        self.out.flush()

    def say(self, text: str) -> None:
        """Print a message for the user."""
        if not self.quiet:
            self.err.write(copyable(text) + "\n")
            self.err.flush()

    def paint(self, colour: str, text: str, stream: TextIO | None = None) -> str:
        """Return the text in a colour if the stream shows colours."""
        return f"\x1b[{_COLOURS[colour]}m{text}\x1b[0m" if text and self.coloured(stream) else text

    def coloured(self, stream: TextIO | None = None) -> bool:
        """Return whether a stream shows colours."""
        if self.colour != "auto":
            return self.colour == "always"
        plain = os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb" or os.environ.get("CI")
        return (stream or self.err).isatty() and not plain

    def error(self, error: CommandError, about: str = "") -> None:
        """Say an error with its remedy, however quiet the command is."""
        loud = Output(colour=self.colour)
        loud.say(f"{loud.paint('red', 'error')}: {about and f'{about}: '}{shown_lines(error.message)}")
        if error.hint:
            loud.say(f"  {error.remedy}")

    def warn(self, text: str) -> None:
        """Print a warning, also with --quiet. It does not change the exit status."""
        loud = Output(colour=self.colour, err=self.err)
        loud.say(f"{loud.paint('yellow', 'warning')}: {shown_lines(text)}")

    def logged(self, message: "Message") -> str:
        """Return a function's log message, with further lines for an error's trace."""
        text = shown_lines("\n".join(filter(None, (message.text, message.stack))))
        level = self.paint("red" if message.is_error else "dim", message.level)
        return f"{level}: {text}" if level else text

    def age(self, moment: str | None) -> str:
        """Return the age of a time of RFC 3339; without a terminal the time itself."""
        if not moment or not self.out.isatty():
            return moment or ""
        from automation.functions import texts

        return texts.format_age(moment, datetime.now(UTC))

    def when(self, moment: str | None) -> str:
        """Return a time of RFC 3339 as people say it, past or to come; without a terminal the time itself."""
        if not moment or not self.out.isatty():
            return second(moment)
        from automation.functions import texts

        now = datetime.now(UTC)
        is_ahead = datetime.fromisoformat(moment) > now + timedelta(seconds=1)
        return texts.format_future_time(moment, now) if is_ahead else texts.format_past_time(moment, now)


def shown(text: object) -> str:
    """Return a text for one line: what would change the terminal or turn the text around is escaped."""
    return "".join(one.encode("unicode_escape").decode() if _is_control(one) else one for one in str(text))


def shown_lines(text: object) -> str:
    """Return a text that may have several lines, such as a compiler's, likewise."""
    return "\n".join(map(shown, str(text).splitlines()))


def _is_control(letter: str) -> bool:
    if letter.isprintable() or letter == "\t":
        return False
    return unicodedata.category(letter) in _CONTROLS or unicodedata.bidirectional(letter) in _TURNING


def table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return lines in columns; nothing without rows. Empty cells and None are dashes.

    On a terminal the last column goes on below itself; lines in files and pipes stay whole.
    """
    lines = [list(head), *([shown("-" if cell in (None, "") else cell) for cell in row] for row in rows)]
    if not lines[1:]:
        return ""
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    whole = ["  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]
    return "\n".join(_folded(line, sum(widths[:-1]) + 2 * (len(widths) - 1)) for line in whole)


def _folded(line: str, margin: int) -> str:
    """Return a line as wide as the terminal; what does not fit goes on behind the margin."""
    columns = shutil.get_terminal_size().columns
    if len(line) <= columns or not sys.stdout.isatty():
        return line
    import textwrap

    if columns - margin < _NARROWEST:
        parts = textwrap.wrap(line[margin:], max(columns - 2, _NARROWEST), break_on_hyphens=False)
        return "\n  ".join([line[:margin].rstrip(), *parts])
    parts = textwrap.wrap(line[margin:], columns - margin, break_on_hyphens=False)
    return line[:margin] + ("\n" + " " * margin).join(parts)


def pairs(found: Mapping[str, object]) -> str:
    """Return names and values below each other, without empty values and None."""
    said = {name: value for name, value in found.items() if value not in (None, "")}
    width = max(map(len, said), default=0)
    indented = "\n" + " " * (width + 2)
    return "\n".join(
        name.ljust(width) + "  " + shown_lines(value).replace("\n", indented) for name, value in said.items()
    )


def few(names: Sequence[str]) -> str:
    """Return names for one line."""
    more = len(names) - _FEW
    return ", ".join(names[:_FEW]) + (f" and {more} more" if more > 0 else "")


def second(moment: str | None) -> str:
    """Return a time of RFC 3339 in UTC without its fraction."""
    return f"{moment[:19]}Z" if moment else ""
