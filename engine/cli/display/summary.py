"""The report after an operation: changes, messages, outputs and counts."""

from collections.abc import Iterator, Mapping
from typing import Any

from rich.text import Text

from engine.cli.display import diff
from engine.cli.display.rows import Board, Metadata
from engine.cli.display.step_labels import REPLACEMENT_PARTS, changes_in_order, labels_for, plural
from engine.cli.display.tree import DisplayOptions
from engine.cli.times import duration
from engine.reporting.differences import Change, changes, reason
from engine.reporting.events import Op
from engine.state.urns import STACK_TYPE
from engine.values.paths import ABSENT

_HEADING_STYLE = "bold magenta"


def final_report(board: Board, choices: DisplayOptions, *, outputs: bool) -> list[Text]:
    """Return the report. `outputs` adds the stack's outputs."""
    lines = diagnostics(board, choices)
    if outputs:
        lines += output_lines(board)
    return lines + summary(board)


def diagnostics(board: Board, choices: DisplayOptions) -> list[Text]:
    """Return all messages, grouped by resource."""
    lines: list[Text] = []
    for row in board:
        messages = [m for m in row.persistent_messages if (m.severity != "debug" or choices.debug) and m.text]
        if not messages:
            continue
        lines.append(
            Text(f"  {row.urn if choices.urns else f'{row.type} ({row.name})'}:", style="bright_blue")
        )
        for message in messages:
            lines += _message_lines(message.text, message.severity)
        lines.append(Text())
    return [Text("Diagnostics:", style=_HEADING_STYLE), *lines] if lines else []


def output_lines(board: Board) -> list[Text]:
    """Return the stack's outputs with their changes. A preview shows only the changed outputs."""
    new, old = board.outputs, board.old_outputs
    if new is None:
        return []
    names = sorted(name for name in {**new, **old} if not board.preview or new.get(name) != old.get(name))
    if not names:
        return []
    width = max(map(len, names))
    lines = [
        _output(name.ljust(width), old.get(name, ABSENT), new.get(name, ABSENT), board) for name in names
    ]
    return [Text("Outputs:", style=_HEADING_STYLE), *lines, Text()]


def summary(board: Board) -> list[Text]:
    """Return the number of steps by kind, and the duration."""
    if board.summary is None:
        return []
    ordered = changes_in_order(board.summary.changes)
    lines = [Text("Resources:", style=_HEADING_STYLE)]
    for op, count in ordered:
        labels = labels_for(op)
        text = f"{count} to {op}" if board.preview else f"{count} {labels.done}"
        lines.append(Text(f"    {labels.sign.strip()} {text}", style=labels.style))
    pieces = [plural(sum(count for _, count in ordered), "change")] if len(ordered) > 1 else []
    same = board.summary.changes.get(Op.SAME, 0)
    pieces += [f"{same} unchanged"] if same else []
    lines += [Text(f"    {'. '.join(pieces)}")] if pieces else []
    lines += [Text(f"    {board.errors} errored", style="red")] if board.errors else []
    if not board.preview:
        lines += [
            Text(),
            Text("Duration: ", style=_HEADING_STYLE).append(duration(board.summary.seconds), style="default"),
        ]
    return [*lines, Text()]


def differences(board: Board, choices: DisplayOptions) -> list[Text]:
    """Return every step with its properties, old and new, and the reason for a replacement."""
    lines: list[Text] = []
    for step in board.steps:
        if _is_shown_in_diff(step, choices):
            lines += _step_lines(step, _depth(board, step))
    return lines


def configuration(masked_values: Mapping[str, str]) -> list[Text]:
    """Return the lines for a run's configuration. Secrets must already be masked."""
    return [
        Text("Configuration:", style="dim"),
        *(Text(f"    {key}: {text}") for key, text in masked_values.items()),
    ]


def _message_lines(text: str, severity: str) -> Iterator[Text]:
    style = {"error": "red", "warning": "yellow"}.get(severity, "default")
    prefix = "" if severity.startswith("info") else f"{severity}: "
    for index, line in enumerate(text.rstrip().split("\n")):
        yield Text(f"    {prefix if index == 0 else ''}{line}".rstrip(), style=style)


def _output(name: str, old: Any, new: Any, board: Board) -> Text:
    change = Change(name, old, new)
    if old is ABSENT:
        is_new_stack = board.rows[board.stack_urn].op == Op.CREATE
        return Text(
            f"  {' ' if is_new_stack else '+'} {name}: {diff.format_value(new)}",
            style="default" if is_new_stack else "green",
        )
    if new is ABSENT:
        return Text(f"  - {name}: {diff.format_value(old)}", style="red")
    if old == new:
        return Text(f"    {name}: {diff.format_value(new)}")
    return Text(
        f"  {change.sign} {name}: {diff.format_value(old)} => {diff.format_value(new)}", style="yellow"
    )


def _is_shown_in_diff(step: Metadata, options: DisplayOptions) -> bool:
    if step["op"] in (Op.SAME, Op.REFRESH):
        return options.show_sames and step["op"] == Op.SAME and step["type"] != STACK_TYPE
    if step["op"] in (Op.READ, Op.READ_REPLACEMENT):
        return options.show_reads
    return step["op"] not in REPLACEMENT_PARTS or options.show_replacement_steps


def _step_lines(step: Metadata, depth: int) -> list[Text]:
    labels = labels_for(step["op"])
    indent = "    " * depth
    state = step.get("new") or step.get("old") or {}
    lines = [
        Text(
            f"{indent}{labels.sign.rstrip()} {step['type']}: ({labels.planned or step['op']})",
            style=labels.style,
        )
    ]
    resource_id = (step.get("old") or {}).get("id") or state.get("id")
    lines += [Text(f"{indent}    [id={resource_id}]", style="dim")] if resource_id else []
    lines.append(Text(f"{indent}    [urn={step['urn']}]", style="dim"))
    replace_reason = reason(step)
    lines += (
        [Text(f"{indent}    [replaced because {replace_reason}]", style="magenta")] if replace_reason else []
    )
    if step["op"] == Op.CREATE:
        lines += [Text(f"{indent}    {line}") for line in _properties(state.get("inputs") or {})]
    for change in changes(step):
        lines += _change_lines(change, indent)
    return lines


def _change_lines(change: Change, indent: str) -> Iterator[Text]:
    style = {"+": "green", "-": "red", "~": "yellow"}[change.sign]
    for index, line in enumerate(diff.lines(change)):
        mark = change.sign if index == 0 else " "
        note = "  (replaces)" if change.replaces and index == 0 else ""
        yield Text(f"{indent}  {mark} {line}{note}", style=style)


def _properties(value: Mapping[str, Any]) -> Iterator[str]:
    visible = {name: item for name, item in value.items() if not name.startswith("__")}
    width = max(map(len, visible), default=0)
    for name, item in visible.items():
        yield f"{name.ljust(width)}: {diff.format_value(item)}"


def _depth(board: Board, step: Metadata) -> int:
    depth, urn = 0, step["urn"]
    while urn in board.rows and urn != board.stack_urn and depth < len(board.rows):
        depth, urn = depth + 1, board.rows[urn].parent
    return depth
