"""Functions' log lines on a terminal: with times, and a runtime's JSON as message, fields and trace."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from kn_lambda import platform_code
from kn_lambda.output import Output, shown_lines

if TYPE_CHECKING:
    from automation.logs.lines import Message


def message_of(raw: str) -> "Message":
    """Return what a line says."""
    platform_code.use()
    from automation.logs.lines import read

    return read(raw)


def painted(message: "Message", output: Output) -> str:
    """Return a message for a terminal, with further lines for an error's trace."""
    text = shown_lines("\n".join(filter(None, (message.text, message.stack))))
    if not message.level:
        return text
    return f"{output.paint('red' if message.is_error else 'dim', message.level)}: {text}"


def has(line: Mapping[str, Any], text: str) -> bool:
    """Return whether a line has a text, as it was written or as it is printed."""
    message = message_of(line["text"])
    return any(text in each for each in (line["text"], message.text, message.stack))


def print_line(line: Mapping[str, Any], place: str, output: Output) -> None:
    """Print a line as the service tells it, after its time and the place that it is from."""
    zone = " UTC" if output.out.isatty() else ""
    place = output.paint("dim", f"{line['time'][11:19]}{zone} {place}", output.out)
    output.line(line, f"{place}  {painted(message_of(line['text']), output)}")
