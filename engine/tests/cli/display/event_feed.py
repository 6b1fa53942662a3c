"""Builds sequences of engine events for display tests."""

import itertools
from typing import Any

from engine.cli.display import tree
from engine.cli.display.rows import Board
from engine.cli.display.tree import DisplayOptions
from engine.state import urns

STACK = urns.make("dev", "shop", "", urns.STACK_TYPE, "shop-dev")


def urn(name: str, type_: str = "fake:index:Thing", parent: str = STACK) -> str:
    return urns.make("dev", "shop", parent, type_, name)


class EventFeed:
    """Feeds engine events to a board, with a fake clock."""

    def __init__(self, *, preview: bool = False, planned: frozenset[tuple[str, str]] | None = None) -> None:
        self.board = Board("shop", "dev", preview=preview, planned=planned)
        self.now = 0.0
        self._sequence = itertools.count()

    def begin(self, name: str, op: str, **metadata: Any) -> "EventFeed":
        return self._emit("resourcePreEvent", {"metadata": self._metadata(name, op, metadata)})

    def end(self, name: str, op: str, **metadata: Any) -> "EventFeed":
        return self._emit("resOutputsEvent", {"metadata": self._metadata(name, op, metadata)})

    def fail(self, name: str, op: str, **metadata: Any) -> "EventFeed":
        return self._emit("resOpFailedEvent", {"metadata": self._metadata(name, op, metadata)})

    def do(self, name: str, op: str, **metadata: Any) -> "EventFeed":
        return self.begin(name, op, **metadata).end(name, op, **metadata)

    def log(
        self, text: str, severity: str = "info", *, name: str = "", ephemeral: bool = False
    ) -> "EventFeed":
        body = {"message": text, "severity": severity, "ephemeral": ephemeral}
        return self._emit("diagnosticEvent", {**body, **({"urn": urn(name)} if name else {})})

    def finish(self, **changes: int) -> "EventFeed":
        body = {"resourceChanges": changes, "durationSeconds": 61, "result": "succeeded"}
        return self._emit("summaryEvent", body)

    def wait(self, seconds: float) -> "EventFeed":
        self.now += seconds
        return self

    def tree(self, height: int | None = None, **choices: bool) -> list[str]:
        lines = tree.lines(self.board, self.now, DisplayOptions(**choices), height=height)
        return [line.plain.rstrip() for line in lines]

    def _metadata(self, name: str, op: str, overrides: dict[str, Any]) -> dict[str, Any]:
        resource_urn = STACK if name == "stack" else overrides.pop("urn", urn(name))
        state = {"urn": resource_urn, "type": urns.parse(resource_urn).type, "custom": True}
        state["parent"] = overrides.pop("parent", "" if name == "stack" else STACK)
        old = overrides.pop("old", None if op == "create" else {})
        new = overrides.pop("new", None if op.startswith("delete") else {})
        return {
            "op": op,
            "urn": resource_urn,
            "type": state["type"],
            "old": None if old is None else {**state, **old},
            "new": None if new is None else {**state, **new},
            "keys": [],
            "diffs": [],
            "detailedDiff": None,
            **overrides,
        }

    def _emit(self, kind: str, body: dict[str, Any]) -> "EventFeed":
        self.board.apply({"sequence": next(self._sequence), kind: body}, self.now)
        return self
