"""Tracks and displays the phases of deployments, live and as a final table."""

import enum
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from rich.console import Console, Group
from rich.live import Live
from rich.spinner import Spinner
from rich.table import Table
from rich.text import Text

from kn_common.terminal_text import escape_controls


class Phase(enum.StrEnum):
    """The phases from upload to deletion, in order."""

    UPLOAD = "upload"
    START = "start"
    BUILD = "build"
    ROLLOUT = "rollout"
    FIRST_CALL = "first call"
    WARM = "warm call"
    DELETE = "delete"


_PHASE_DESCRIPTIONS: Final = {
    Phase.UPLOAD: "upload of the code to the bucket",
    Phase.START: "service.update to Job",
    Phase.BUILD: "Job to image",
    Phase.ROLLOUT: "build.complete to ready",
    Phase.FIRST_CALL: "parser.start to first response",
    Phase.WARM: "parser.start to response, on a running instance",
    Phase.DELETE: "service.delete until all objects are deleted",
}


@dataclass
class Timeline:
    """Durations of a function's phases, which run sequentially."""

    name: str
    clock: Callable[[], float] = time.monotonic
    seconds: dict[Phase, float] = field(default_factory=dict)
    notes: dict[Phase, str] = field(default_factory=dict)
    running: Phase | None = None
    failure: str | None = None
    _since: float = 0.0

    def begin(self, phase: Phase) -> None:
        """Start a phase."""
        self.running, self._since = phase, self.clock()

    def end(self, note: str = "") -> None:
        """End the running phase, with a note."""
        assert self.running is not None
        self.seconds[self.running] = self.clock() - self._since
        self.notes[self.running] = note
        self.running = None

    @property
    def elapsed(self) -> float:
        """Seconds since the start of the running phase; 0 if none is running."""
        return self.clock() - self._since if self.running else 0.0


def duration(seconds: float) -> str:
    """Format a duration in milliseconds below one second, otherwise in seconds with two decimals."""
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.2f} s"


@contextmanager
def renderer(console: Console) -> Iterator[Callable[[Timeline], None]]:
    """Yield a callback that displays timelines: a live table on a terminal, otherwise plain lines."""
    if not console.is_terminal:
        yield _plain_lines(console)
        return
    timelines: dict[str, Timeline] = {}
    spinner = Spinner("dots")
    with Live(
        console=console,
        refresh_per_second=12,
        get_renderable=lambda: _live_table([*timelines.values()], spinner),
    ):
        yield lambda timeline: timelines.update({timeline.name: timeline})


def _plain_lines(console: Console) -> Callable[[Timeline], None]:
    """Return a callback that prints each finished phase, and a failure, once."""
    printed: set[str] = set()

    def show(timeline: Timeline) -> None:
        texts = [
            f"{phase:<12} {duration(seconds):>9}  {timeline.notes[phase]}"
            for phase, seconds in timeline.seconds.items()
        ]
        for text in texts + ([f"failed: {timeline.failure}"] if timeline.failure else []):
            if (line := f"{timeline.name:<16} {text}".rstrip()) not in printed:
                printed.add(line)
                console.print(literal_text(line), soft_wrap=True)

    return show


def _live_table(timelines: Collection[Timeline], spinner: Spinner) -> Table:
    def cell(timeline: Timeline, phase: Phase) -> str:
        if phase in timeline.seconds:
            return f"[green]{duration(timeline.seconds[phase])}[/green]"
        if timeline.running is not phase:
            return ""
        return "[red]failed[/red]" if timeline.failure else f"[yellow]{timeline.elapsed:.1f} s …[/yellow]"

    phases = [phase for phase in Phase if any(cell(timeline, phase) for timeline in timelines)]
    table = _table(phases)
    table.add_column("")
    for timeline in timelines:
        state = spinner if timeline.running else "[green]ok[/green]"
        note = literal_text(timeline.failure.partition("\n")[0], "red") if timeline.failure else state
        table.add_row(literal_text(timeline.name), *(cell(timeline, phase) for phase in phases), note)
    return table


def phase_table(timelines: Collection[Timeline]) -> Group:
    """Return a table of durations by function and phase, with a description of each phase below it."""
    phases = [phase for phase in Phase if any(phase in timeline.seconds for timeline in timelines)]
    table = _table(phases, "duration of each phase")
    for timeline in timelines:
        cells = [duration(timeline.seconds[phase]) if phase in timeline.seconds else "-" for phase in phases]
        table.add_row(literal_text(timeline.name), *cells)
    return Group(table, *(Text(f"{phase}: {_PHASE_DESCRIPTIONS[phase]}", style="dim") for phase in phases))


def _table(phases: list[Phase], title: str | None = None) -> Table:
    table = Table(title=title, title_justify="left", pad_edge=False, box=None)
    table.add_column("function", style="bold", no_wrap=True)
    for phase in phases:
        table.add_column(phase.value, justify="right", no_wrap=title is None)
    return table


def literal_text(value: object, style: str = "") -> Text:
    """Return text without markup. Brackets are literal, and control characters are escaped."""
    return Text(escape_controls(str(value)), style)
