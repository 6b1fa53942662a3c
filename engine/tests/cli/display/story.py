"""An operation as its events tell it, for tests of the display."""

import itertools
from typing import Any

from engine.cli.display import tree
from engine.cli.display.rows import Board
from engine.cli.display.tree import DisplayOptions
from engine.state import urns

STACK = urns.make("dev", "shop", "", urns.STACK_TYPE, "shop-dev")


def urn(name: str, type_: str = "fake:index:Thing", parent: str = STACK) -> str:
    return urns.make("dev", "shop", parent, type_, name)


class Story:
    """A board and a clock, told what happens."""

    def __init__(self, *, preview: bool = False, planned: frozenset[tuple[str, str]] | None = None) -> None:
        self.board = Board("shop", "dev", preview=preview, planned=planned)
        self.now = 0.0
        self._sequence = itertools.count()

    def begin(self, name: str, op: str, **metadata: Any) -> "Story":
        return self._tell("resourcePreEvent", {"metadata": self._metadata(name, op, metadata)})

    def end(self, name: str, op: str, **metadata: Any) -> "Story":
        return self._tell("resOutputsEvent", {"metadata": self._metadata(name, op, metadata)})

    def fail(self, name: str, op: str, **metadata: Any) -> "Story":
        return self._tell("resOpFailedEvent", {"metadata": self._metadata(name, op, metadata)})

    def do(self, name: str, op: str, **metadata: Any) -> "Story":
        return self.begin(name, op, **metadata).end(name, op, **metadata)

    def say(self, text: str, severity: str = "info", *, name: str = "", ephemeral: bool = False) -> "Story":
        body = {"message": text, "severity": severity, "ephemeral": ephemeral}
        return self._tell("diagnosticEvent", {**body, **({"urn": urn(name)} if name else {})})

    def finish(self, **changes: int) -> "Story":
        body = {"resourceChanges": changes, "durationSeconds": 61, "result": "succeeded"}
        return self._tell("summaryEvent", body)

    def wait(self, seconds: float) -> "Story":
        self.now += seconds
        return self

    def tree(self, height: int | None = None, **choices: bool) -> list[str]:
        lines = tree.lines(self.board, self.now, DisplayOptions(**choices), height=height)
        return [line.plain.rstrip() for line in lines]

    def _metadata(self, name: str, op: str, more: dict[str, Any]) -> dict[str, Any]:
        named = STACK if name == "stack" else more.pop("urn", urn(name))
        state = {"urn": named, "type": urns.parse(named).type, "custom": True}
        state["parent"] = more.pop("parent", "" if name == "stack" else STACK)
        old = more.pop("old", None if op == "create" else {})
        new = more.pop("new", None if op.startswith("delete") else {})
        return {
            "op": op,
            "urn": named,
            "type": state["type"],
            "old": None if old is None else {**state, **old},
            "new": None if new is None else {**state, **new},
            "keys": [],
            "diffs": [],
            "detailedDiff": None,
            **more,
        }

    def _tell(self, kind: str, body: dict[str, Any]) -> "Story":
        self.board.apply({"sequence": next(self._sequence), kind: body}, self.now)
        return self
