"""The model of a running operation, built from engine events."""

import re
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from engine.cli.display.step_labels import REPLACEMENT_PARTS
from engine.reporting.events import Op
from engine.state import urns

_READ_ONLY_OPS: Final = frozenset({Op.SAME.value, Op.READ.value, Op.REFRESH.value})
"""Steps that change nothing and need no confirmation."""

_CONTROL: Final = re.compile(
    r"\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)|.)|[\x00-\x08\x0b-\x1f\x7f]"
)
"""Control sequences in a program's output, such as colours and cursor movements. They are removed."""

Event = Mapping[str, Any]
Metadata = Mapping[str, Any]


@dataclass(frozen=True)
class Message:
    """A message about a resource. `severity` is info, info#err, warning, error or debug."""

    text: str
    severity: str
    ephemeral: bool = False


@dataclass
class Row:
    """A resource and its last step. Times are in seconds on the caller's clock."""

    urn: str
    type: str
    name: str
    parent: str = ""
    op: str = Op.SAME.value
    metadata: Metadata | None = None
    """Metadata of the last step. None if there were only messages."""
    why: Metadata | None = None
    """Metadata of the step that has the changes and reasons.

    For a replacement, this is the `replace` step.
    """
    began: float | None = None
    ended: float | None = None
    failed: bool = False
    messages: list[Message] = field(default_factory=list)

    @property
    def running(self) -> bool:
        """Whether a step is running."""
        return self.began is not None and self.ended is None

    @property
    def persistent_messages(self) -> list[Message]:
        """Messages that are not ephemeral. They are also shown in the final report."""
        return [message for message in self.messages if not message.ephemeral]

    def count(self, severity: str) -> int:
        """Return the number of persistent messages with a severity."""
        return sum(message.severity == severity for message in self.persistent_messages)


@dataclass
class Summary:
    """Result of an operation. `changes` counts steps by kind."""

    changes: dict[str, int]
    seconds: float
    result: str


class Board:
    """The rows of one operation, in the order of their first events. Thread-safe.

    `planned` has the steps of the confirmed preview, as (URN, kind of step). Other steps cause a warning when
    they begin.
    """

    def __init__(
        self, project: str, stack: str, *, preview: bool, planned: frozenset[tuple[str, str]] | None = None
    ) -> None:
        self.preview = preview
        self.stack = stack
        self.stack_urn = urns.make(stack, project, "", urns.STACK_TYPE, f"{project}-{stack}")
        self.rows: dict[str, Row] = {}
        self.steps: list[Metadata] = []
        """Metadata of the steps, in order. Updated when a step ends."""
        self.summary: Summary | None = None
        self.notice = ""
        """An urgent message, such as the response to an interrupt."""
        self._planned = planned
        self._lock = threading.RLock()
        self._get_or_add_row(self.stack_urn, {})

    def __iter__(self) -> Iterator[Row]:
        with self._lock:
            return iter(list(self.rows.values()))

    @property
    def done(self) -> bool:
        """Whether the operation has finished."""
        return self.summary is not None

    @property
    def errors(self) -> int:
        """Number of failed resources."""
        return sum(row.failed or row.count("error") > 0 for row in self)

    @property
    def outputs(self) -> dict[str, Any] | None:
        """The stack's outputs in event format, or None if the operation did not register them."""
        metadata = self.rows[self.stack_urn].metadata or {}
        new = metadata.get("new")
        return dict(new.get("outputs") or {}) if new else None

    @property
    def old_outputs(self) -> dict[str, Any]:
        """The stack's outputs before the operation."""
        metadata = self.rows[self.stack_urn].metadata or {}
        return dict((metadata.get("old") or {}).get("outputs") or {})

    @property
    def changed(self) -> bool:
        """Whether there are or would be changes."""
        counts = self.summary.changes if self.summary else {}
        return any(count and op not in (Op.SAME, Op.READ) for op, count in counts.items())

    def plan(self) -> frozenset[tuple[str, str]]:
        """Return the steps of a preview, to compare the operation with them."""
        return frozenset((step["urn"], step["op"]) for step in self.steps)

    def apply(self, event: Event, now: float) -> Row | None:
        """Process one event. Return the row that changed, or None if no visible row changed."""
        with self._lock:
            if "diagnosticEvent" in event:
                return self._on_diagnostic(event["diagnosticEvent"])
            if "summaryEvent" in event:
                body = event["summaryEvent"]
                self.summary = Summary(
                    dict(body["resourceChanges"]), float(body["durationSeconds"]), body["result"]
                )
            for kind, handler in (
                ("resourcePreEvent", self._on_step_started),
                ("resOutputsEvent", self._on_step_finished),
                ("resOpFailedEvent", self._on_step_failed),
            ):
                if kind in event and not _is_hidden(event[kind]["metadata"]):
                    return handler(event[kind]["metadata"], now)
            return None

    def _on_step_started(self, metadata: Metadata, now: float) -> Row:
        row = self._get_or_add_row(metadata["urn"], metadata)
        if not (metadata["op"] in REPLACEMENT_PARTS and row.op in REPLACEMENT_PARTS | {Op.REPLACE}):
            row.began = now
        row.ended = None
        self._record_step(row, metadata)
        self.steps.append(metadata)
        if (
            self._planned is not None
            and row.op not in _READ_ONLY_OPS
            and (row.urn, row.op) not in self._planned
        ):
            row.messages.append(Message(f"this step was not in the preview: {row.op}", "warning"))
        return row

    def _on_step_finished(self, metadata: Metadata, now: float) -> Row:
        row = self._get_or_add_row(metadata["urn"], metadata)
        self._record_step(row, metadata)
        row.ended = now
        for index in range(len(self.steps) - 1, -1, -1):
            if (self.steps[index]["urn"], self.steps[index]["op"]) == (row.urn, row.op):
                self.steps[index] = metadata
                break
        else:
            self.steps.append(metadata)
        return row

    def _on_step_failed(self, metadata: Metadata, now: float) -> Row:
        row = self._get_or_add_row(metadata["urn"], metadata)
        self._record_step(row, metadata)
        row.ended, row.failed = now, True
        return row

    def _record_step(self, row: Row, metadata: Metadata) -> None:
        row.op = metadata["op"]
        row.metadata = metadata
        # The `replace` step has more information than its create and delete steps.
        if row.op not in REPLACEMENT_PARTS or row.why is None or row.why["op"] != Op.REPLACE:
            row.why = metadata

    def _on_diagnostic(self, body: Mapping[str, Any]) -> Row | None:
        row = self._get_or_add_row(body.get("urn") or self.stack_urn, {})
        ephemeral = bool(body.get("ephemeral"))
        text = _CONTROL.sub("", body["message"]).rstrip()
        row.messages.append(Message(text, body["severity"], ephemeral))
        return row

    def _get_or_add_row(self, urn: str, metadata: Metadata) -> Row:
        state = metadata.get("new") or metadata.get("old") or {}
        if urn not in self.rows:
            parsed = urns.parse(urn)
            self.rows[urn] = Row(urn, parsed.type, parsed.name)
        self.rows[urn].parent = state.get("parent") or self.rows[urn].parent
        return self.rows[urn]


def _is_hidden(metadata: Metadata) -> bool:
    return urns.is_default_provider(metadata["urn"])
