"""Pulumi's names, signs and colours for steps."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from engine.reporting.events import Op


@dataclass(frozen=True)
class StepLabels:
    """Names, sign and style for one kind of step."""

    sign: str
    """Two characters before the resource."""
    planned: str
    running: str
    done: str
    failed: str
    style: str
    """A `rich` style."""


STEP_LABELS: Final[Mapping[str, StepLabels]] = {
    Op.SAME: StepLabels("  ", "", "", "", "failed", "dim"),
    Op.CREATE: StepLabels("+ ", "create", "creating", "created", "creating failed", "green"),
    Op.UPDATE: StepLabels("~ ", "update", "updating", "updated", "updating failed", "yellow"),
    Op.DELETE: StepLabels("- ", "delete", "deleting", "deleted", "deleting failed", "red"),
    Op.REPLACE: StepLabels("+-", "replace", "replacing", "replaced", "replacing failed", "magenta"),
    Op.CREATE_REPLACEMENT: StepLabels(
        "++", "create replacement", "creating replacement", "created replacement", "creating failed", "green"
    ),
    Op.DELETE_REPLACED: StepLabels(
        "--", "delete original", "deleting original", "deleted original", "deleting failed", "red"
    ),
    Op.READ: StepLabels("> ", "read", "reading", "read", "reading failed", "cyan"),
    Op.READ_REPLACEMENT: StepLabels(
        ">>",
        "read for replacement",
        "reading for replacement",
        "read for replacement",
        "reading failed",
        "cyan",
    ),
    Op.REFRESH: StepLabels("~ ", "refresh", "refreshing", "refreshed", "refreshing failed", "yellow"),
    Op.DISCARD: StepLabels("< ", "discard", "discarding", "discarded", "discarding failed", "red"),
    Op.DISCARD_REPLACED: StepLabels(
        "<<", "discard original", "discarding original", "discarded original", "discarding failed", "magenta"
    ),
    "import": StepLabels("= ", "import", "importing", "imported", "importing failed", "cyan"),
    "import-replacement": StepLabels(
        "=>",
        "import replacement",
        "importing replacement",
        "imported replacement",
        "importing failed",
        "cyan",
    ),
    Op.REMOVE_PENDING_REPLACE: StepLabels("~ ", "", "", "", "", "dim"),
}

REPLACEMENT_PARTS: Final = frozenset(
    {
        Op.CREATE_REPLACEMENT.value,
        Op.DELETE_REPLACED.value,
        Op.READ_REPLACEMENT.value,
        Op.DISCARD_REPLACED.value,
        "import-replacement",
    }
)
"""Steps of a replacement. They are shown as one `replace` without --show-replacement-steps."""

_SUMMARY_ORDER: Final = ("create", "update", "delete", "replace", "refresh", "discard", "import")
"""Kinds of steps that count as changes, in the order of the summary."""


def labels_for(op: str) -> StepLabels:
    """Return the labels for a kind of step. An unknown kind uses its own name."""
    labels = STEP_LABELS.get(op)
    return labels or StepLabels("? ", op, op, op, f"{op} failed", "default")


def changes_in_order(counts: Mapping[str, int]) -> list[tuple[str, int]]:
    """Return the counts in the order of the summary, without zeros, sames and reads."""
    unchanged = {Op.SAME.value, Op.READ.value}
    order = [*_SUMMARY_ORDER, *(op for op in counts if op not in _SUMMARY_ORDER and op not in unchanged)]
    return [(op, counts[op]) for op in order if counts.get(op)]


def plural(count: int, noun: str) -> str:
    """Return `1 change`, `2 changes`."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"
