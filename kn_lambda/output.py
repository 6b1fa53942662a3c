"""Results on standard output, messages on standard error.

On a terminal, control characters in texts of users and functions are escaped.
"""

import json
import os
import sys
import unicodedata
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, TextIO

from kn_lambda.hints import copyable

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

            yaml.safe_dump(data, self.out, sort_keys=False, allow_unicode=True)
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


def shown(text: object) -> str:
    """Return a text for one line: what would change the terminal or turn the text around is escaped."""
    return "".join(_escaped(letter) if _is_control(letter) else letter for letter in str(text))


def shown_lines(text: object) -> str:
    """Return a text that may have several lines, such as a compiler's, likewise."""
    return "\n".join(map(shown, str(text).splitlines()))


def _is_control(letter: str) -> bool:
    if letter.isprintable() or letter == "\t":
        return False
    return unicodedata.category(letter) in _CONTROLS or unicodedata.bidirectional(letter) in _TURNING


def _escaped(letter: str) -> str:
    return letter.encode("unicode_escape").decode()


def table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return lines in columns. Empty cells and None are dashes.

    On a terminal the last column goes on below itself; lines in files and pipes stay whole.
    """
    lines = [list(head), *([shown("-" if cell in (None, "") else cell) for cell in row] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    whole = ["  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]
    return "\n".join(_folded(line, sum(widths[:-1]) + 2 * (len(widths) - 1)) for line in whole)


def _folded(line: str, margin: int) -> str:
    """Return a line as wide as the terminal; what does not fit goes on behind the margin."""
    import shutil
    import textwrap

    columns = shutil.get_terminal_size().columns
    if len(line) <= columns or not sys.stdout.isatty():
        return line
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


def age(moment: str | None, *, terminal: bool = True) -> str:
    """Return the age of a time of RFC 3339; without a terminal the time itself."""
    if not moment or not terminal:
        return moment or ""
    import datetime

    from kn_lambda import platform_code

    platform_code.use()

    from automation.functions import texts

    return texts.age(moment, datetime.datetime.now(datetime.UTC))


def when(moment: str | None, output: Output) -> str:
    """Return a time of RFC 3339 as people say it, past or to come; without a terminal the time itself."""
    if not moment or not output.out.isatty():
        return f"{moment[:19]}Z" if moment else ""
    import datetime

    from kn_lambda import platform_code

    platform_code.use()

    from automation.functions import texts

    now = datetime.datetime.now(datetime.UTC)
    is_ahead = datetime.datetime.fromisoformat(moment) > now + datetime.timedelta(seconds=1)
    return texts.ahead(moment, now) if is_ahead else texts.when(moment, now)
