"""The tree of resources as text lines: sign, type, name, status and information."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from rich.text import Text

from engine.cli.display import diff
from engine.cli.display.rows import Board, Row
from engine.cli.display.step_labels import REPLACEMENT_PARTS, labels_for, plural
from engine.cli.times import step_seconds
from engine.reporting.differences import reason
from engine.reporting.events import Op

_SEVERITIES = (("error", "error", "red"), ("warning", "warning", "yellow"), ("info", "message", "default"))
_GAP = "  "


@dataclass(frozen=True)
class DisplayOptions:
    """Display options."""

    show_sames: bool = False
    show_reads: bool = False
    show_replacement_steps: bool = False
    urns: bool = False
    debug: bool = False


def lines(board: Board, now: float, choices: DisplayOptions, *, height: int | None = None) -> list[Text]:
    """Return the tree with its header.

    `height` limits the number of lines. Running resources are preferred.
    """
    visible_rows = _with_ancestors(board, [row for row in board if visible(row, board, choices)])
    fitted = _fit_to_height(board, visible_rows, height)
    cells = [_header(board, choices), *_cells(board, fitted, now, choices)]
    widths = [max(row[column].cell_len for row in cells) for column in range(len(cells[0]))]
    result = [_line(row, widths) for row in cells]
    if len(fitted) < len(visible_rows):
        result.append(Text(f"     … and {len(visible_rows) - len(fitted)} more", style="dim"))
    return result


def line(row: Row, board: Board, now: float, choices: DisplayOptions) -> Text:
    """Return one resource as a line for a log."""
    name = row.urn if choices.urns else f"{row.type} {row.name}"
    parts = (
        _sign(row, board, choices),
        Text(name),
        status(row, board, now, choices),
        info(row, board, choices),
    )
    return Text(" ").append_text(Text(" ").join(part for part in parts if part.plain))


def visible(row: Row, board: Board, choices: DisplayOptions) -> bool:
    """Return whether a resource has its own line."""
    if (
        row.urn == board.stack_urn
        or row.failed
        or any(_is_shown(m.severity, choices) for m in row.persistent_messages)
    ):
        return True
    if row.op == Op.REFRESH:  # the next step shows the changes that a refresh found
        return row.running and not board.done
    if row.op == Op.SAME:
        return choices.show_sames or _protection_changed(row.metadata or {})
    return choices.show_reads if row.op in (Op.READ, Op.READ_REPLACEMENT) else True


def status(row: Row, board: Board, now: float, choices: DisplayOptions) -> Text:
    """Return the status of the resource's step, and its duration."""
    op = _shown_op(row, board, choices)
    labels = labels_for(op)
    if row.urn == board.stack_urn and op == Op.SAME:
        return Text("" if board.done else "running")
    if row.failed:
        return Text(f"**{labels.failed}**", style="bold red")
    if board.preview or row.metadata is None:
        return Text("" if row.metadata is None else labels.planned, style=labels.style)
    if row.running:
        return _running_status(row, board, now, labels.running, labels.style)
    if op == Op.SAME or row.began is None or row.ended is None:
        return Text(labels.done, style=labels.style)
    return Text(f"{labels.done} ({step_seconds(row.ended - row.began)})", style=labels.style)


def info(row: Row, board: Board, choices: DisplayOptions) -> Text:
    """Return the Info column: the diff, the replacement reason and the last message.

    After the operation, message counts replace the last message.
    """
    parts = []
    if row.why is not None and row.op != Op.SAME:
        short = diff.short(row.why)
        parts += [Text(f"[diff: {short}]")] if short else []
        replace_reason = reason(row.why)
        parts += [Text(replace_reason, style="magenta")] if replace_reason else []
    parts += _counts(row) if board.done else _last_message(row, choices)
    return Text("; ").join(parts)


def _with_ancestors(board: Board, rows: Iterable[Row]) -> list[Row]:
    included_urns = set()
    for row in rows:
        urn = row.urn
        while urn in board.rows and urn not in included_urns:
            included_urns.add(urn)
            urn = board.rows[urn].parent
    return [row for row in board if row.urn in included_urns]


def _fit_to_height(board: Board, rows: list[Row], height: int | None) -> list[Row]:
    max_rows = len(rows) if height is None else max(height - 2, 1)
    if len(rows) <= max_rows:
        return rows
    by_priority = sorted(rows, key=lambda row: (row.urn != board.stack_urn, not row.running, not row.failed))
    selected_urns = {row.urn for row in by_priority[:max_rows]}
    return [row for row in rows if row.urn in selected_urns]


def _cells(board: Board, rows: list[Row], now: float, options: DisplayOptions) -> list[list[Text]]:
    children: dict[str, list[Row]] = {}
    row_urns = {row.urn for row in rows}
    for row in rows:
        if row.urn != board.stack_urn:
            children.setdefault(row.parent if row.parent in row_urns else board.stack_urn, []).append(row)
    cells: list[list[Text]] = []

    def add(row: Row, prefix: str, child_prefix: str) -> None:
        cells.append(_row_cells(row, board, now, options, prefix))
        child_rows = children.get(row.urn, [])
        for child in child_rows:
            last = child is child_rows[-1]
            add(
                child,
                f"{child_prefix}{'└─ ' if last else '├─ '}",
                f"{child_prefix}{'   ' if last else '│  '}",
            )

    add(board.rows[board.stack_urn], "", "")
    return cells


def _row_cells(row: Row, board: Board, now: float, options: DisplayOptions, branch: str) -> list[Text]:
    names = [Text(branch + row.urn)] if options.urns else [Text(branch + row.type), Text(row.name)]
    return [
        _sign(row, board, options),
        *names,
        status(row, board, now, options),
        info(row, board, options),
    ]


def _header(board: Board, options: DisplayOptions) -> list[Text]:
    names = ["URN"] if options.urns else ["Type", "Name"]
    titles = ["", *names, "Plan" if board.preview else "Status", "Info"]
    return [Text(title, style="bold blue") for title in titles]


def _line(cells: list[Text], widths: list[int]) -> Text:
    text = Text(" ")
    for cell, width in zip(cells, widths, strict=True):
        text.append_text(cell).append(" " * (width - cell.cell_len)).append(_GAP)
    text.rstrip()
    return text


def _sign(row: Row, board: Board, options: DisplayOptions) -> Text:
    labels = labels_for(_shown_op(row, board, options))
    return Text(labels.sign, style=labels.style)


def _shown_op(row: Row, board: Board, options: DisplayOptions) -> str:
    merged = (board.preview or board.done) and not options.show_replacement_steps and not row.failed
    return Op.REPLACE.value if merged and row.op in REPLACEMENT_PARTS else row.op


def _running_status(row: Row, board: Board, now: float, text: str, style: str) -> Text:
    if not board.done:
        started_at = now if row.began is None else row.began
        return Text(f"{text} ({int(now - started_at)}s)" if text else "", style=style)
    custom = ((row.metadata or {}).get("new") or (row.metadata or {}).get("old") or {}).get("custom")
    return Text(f"{text} (interrupted)" if custom and text else "", style="yellow")


def _counts(row: Row) -> list[Text]:
    counts = []
    for severity, noun, style in _SEVERITIES:
        count = row.count(severity) + (row.count("info#err") if severity == "info" else 0)
        counts += [Text(plural(count, noun), style=style)] if count else []
    return counts


def _last_message(row: Row, options: DisplayOptions) -> list[Text]:
    # Progress messages are dropped when the step ends.
    messages = [
        m
        for m in (row.messages if row.ended is None else row.persistent_messages)
        if _is_shown(m.severity, options)
    ]
    errors = [m for m in messages if m.severity == "error"]
    for message in (errors or messages)[-1:]:
        first_line = message.text.strip().split("\n")[0]
        prefix = "" if message.severity.startswith("info") else f"{message.severity}: "
        return [Text(prefix + first_line, style="red" if errors else "default")]
    return []


def _is_shown(severity: str, options: DisplayOptions) -> bool:
    return severity != "debug" or options.debug


def _protection_changed(metadata: Mapping[str, object]) -> bool:
    old, new = metadata.get("old"), metadata.get("new")
    if not isinstance(old, Mapping) or not isinstance(new, Mapping):
        return False
    return bool(old.get("protect")) != bool(new.get("protect"))
