"""Views of a running operation: a live tree for terminals, lines for logs, or JSON events."""

import contextlib
import io
import json
import threading
import time
from collections.abc import Callable, Collection, Iterator
from types import TracebackType
from typing import Any, Protocol

from rich.console import Console, ConsoleOptions, RenderResult
from rich.live import Live
from rich.text import Text

from engine.cli.display import summary, tree
from engine.cli.display.rows import Board, Row
from engine.cli.display.tree import DisplayOptions
from engine.cli.terminal import Terminal
from engine.reporting.events import EventSink, Op
from engine.reporting.masking import masked

FRAMES_PER_SECOND = 10


class View(Protocol):
    """Shows one operation. Used as a context manager around it."""

    def __call__(self, event: dict[str, Any]) -> None:
        """Process an event. Called by one thread at a time."""

    def __enter__(self) -> "View":
        """Start the output."""

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Show the result."""


class _ReportView:
    """Base class for human-readable views: prints a title at the start and the report at the end."""

    def __init__(
        self, board: Board, terminal: Terminal, display_options: DisplayOptions, title: str, *, outputs: bool
    ) -> None:
        self._board = board
        self._terminal = terminal
        self._display_options = display_options
        self._title = title
        self._outputs = outputs

    def _print_title(self) -> None:
        self._terminal.echo(Text(f"{self._title}:", style="bold magenta"))

    def _print_report(self) -> None:
        for line in summary.final_report(self._board, self._display_options, outputs=self._outputs):
            self._terminal.echo(line)


class LineView(_ReportView):
    """Output for a log: one line for each change of a resource."""

    def __init__(
        self, board: Board, terminal: Terminal, choices: DisplayOptions, title: str, *, outputs: bool
    ) -> None:
        super().__init__(board, terminal, choices, title, outputs=outputs)
        self._last_lines: dict[str, str] = {}

    def __enter__(self) -> "LineView":
        self._print_title()
        return self

    def __call__(self, event: dict[str, Any]) -> None:
        """Process an event."""
        row = self._board.apply(event, time.monotonic())
        # Refreshing a resource is not shown, only the changes that it finds.
        if row is None or (row.op == Op.REFRESH and not row.failed):
            return
        if tree.visible(row, self._board, self._display_options):
            self._print_row(row)

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._print_report()

    def _print_row(self, row: Row) -> None:
        line = tree.line(row, self._board, time.monotonic(), self._display_options)
        if self._last_lines.get(row.urn) != line.plain:
            self._last_lines[row.urn] = line.plain
            self._terminal.echo(line)


class LiveView(_ReportView):
    """A terminal view: a tree that is redrawn 10 times per second and printed in full at the end."""

    def __init__(
        self, board: Board, terminal: Terminal, choices: DisplayOptions, title: str, *, outputs: bool
    ) -> None:
        super().__init__(board, terminal, choices, title, outputs=outputs)
        self._live = Live(
            self,
            console=terminal.out,
            refresh_per_second=FRAMES_PER_SECOND,
            transient=True,
            redirect_stdout=False,
            redirect_stderr=False,
        )

    def __enter__(self) -> "LiveView":
        self._print_title()
        self._live.start()
        return self

    def __call__(self, event: dict[str, Any]) -> None:
        """Process an event."""
        self._board.apply(event, time.monotonic())

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._live.stop()
        for line in tree.lines(self._board, time.monotonic(), self._display_options):
            self._terminal.echo(line)
        self._terminal.echo()
        self._print_report()

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        height = max(console.size.height - 3, 4)
        for line in tree.lines(self._board, time.monotonic(), self._display_options, height=height):
            line.truncate(options.max_width, overflow="ellipsis")
            yield line
        if self._board.notice:
            yield Text(self._board.notice, style="bold yellow")


class JsonView:
    """A machine-readable view: one JSON event per line.

    The events are renumbered, because the program's output is inserted between them.
    """

    def __init__(self, board: Board, terminal: Terminal) -> None:
        self._board = board
        self._terminal = terminal
        self._sequence = 0
        self._deferred_cancel_event: dict[str, Any] | None = None
        self._lock = threading.Lock()

    def __enter__(self) -> "JsonView":
        return self

    def __call__(self, event: dict[str, Any]) -> None:
        """Process an event."""
        with self._lock:
            self._board.apply(event, time.monotonic())
            if "cancelEvent" in event:
                self._deferred_cancel_event = event  # must be the last event, but the program may still print
            else:
                self._write(event)

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._deferred_cancel_event is not None:
            self._write(self._deferred_cancel_event)

    def _write(self, event: dict[str, Any]) -> None:
        body = {**event, "sequence": self._sequence}
        self._sequence += 1
        stream = self._terminal.out.file
        stream.write(json.dumps(body, separators=(",", ":"), ensure_ascii=False) + "\n")
        stream.flush()


@contextlib.contextmanager
def capture_output(sink: EventSink, hidden: Collection[str] = ()) -> Iterator[None]:
    """Convert the program's output to stack diagnostics, as Pulumi's language host does.

    Strings in `hidden` are masked.
    """
    streams = (_DiagnosticStream(sink, "info", hidden), _DiagnosticStream(sink, "info#err", hidden))
    with contextlib.redirect_stdout(streams[0]), contextlib.redirect_stderr(streams[1]):
        try:
            yield
        finally:
            for stream in streams:
                stream.end()


class _DiagnosticStream(io.TextIOBase):
    """A stream that converts each line to a diagnostic event."""

    def __init__(
        self, sink: Callable[[dict[str, Any]], None], severity: str, hidden: Collection[str]
    ) -> None:
        self._sink = sink
        self._severity = severity
        self._hidden = hidden
        self._partial_line = ""
        self._lock = threading.RLock()

    @property
    def encoding(self) -> str:  # type: ignore[override]
        """UTF-8, for programs that check the encoding."""
        return "utf-8"

    def writable(self) -> bool:
        """Return True, because the stream is writable."""
        return True

    def write(self, text: str) -> int:
        """Add text, and emit each completed line."""
        with self._lock:
            *lines, self._partial_line = (self._partial_line + text).split("\n")
            for line in lines:
                self._emit(line)
        return len(text)

    def end(self) -> None:
        """Emit the last line if it has no line break."""
        with self._lock:
            rest, self._partial_line = self._partial_line, ""
            if rest:
                self._emit(rest)

    def _emit(self, line: str) -> None:
        line = masked(line, self._hidden)
        body = {"message": f"{line}\n", "prefix": "", "color": "never", "severity": self._severity}
        self._sink({"sequence": 0, "timestamp": int(time.time()), "diagnosticEvent": body})


def is_live(terminal: Terminal) -> bool:
    """Return whether the terminal can show a live tree."""
    return terminal.interactive and terminal.out.is_terminal and not terminal.out.is_dumb_terminal
