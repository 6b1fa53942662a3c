"""Shows an update by the platform's parts, instead of by its hundreds of resources."""

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from types import TracebackType
from typing import Any, Final

from engine.cli import terminal
from engine.cli.display import summary
from engine.cli.display.rows import Board, Row
from engine.cli.display.tree import DisplayOptions
from engine.reporting.events import Op
from installer.pod_watcher import PodWatcher, shorten

_COMPONENT: Final = "knative-lambda:components:"
_PARTS: Final[Mapping[str, str]] = {
    "Operators": "operators",
    "Knative": "Knative",
    "Rabbitmq": "RabbitMQ",
    "Topology": "queues",
    "Broker": "Broker",
    "Certificates": "certificates",
    "Stores": "registry and storage",
    "Storage": "registry and storage",
    "Registry": "registry and storage",
    "ServiceImage": "control plane image",
    "Service": "control plane",
    "Consumer": "control plane",
    "DeadLetters": "control plane",
    "Observability": "monitoring",
    "Gitops": "GitOps",
}
"""Parts by the type of a resource's nearest listed ancestor."""
_OTHER: Final = "namespaces and policies"
_COLUMNS: Final = (Op.CREATE, Op.UPDATE, Op.REPLACE, Op.DELETE, Op.SAME)
_INTERVAL_SECONDS: Final = 5.0
"""Seconds between checks. A step that ends sooner is not reported as a wait."""
_EXPLAIN_AFTER_SECONDS: Final = 60.0
"""Seconds until a wait's reason is printed. Earlier reasons are mostly the normal steps of a start."""


class PartsView:
    """Prints a preview as a table of parts. During an update, prints each wait and each pod's problem."""

    def __init__(
        self,
        board: Board,
        console: terminal.Terminal,
        title: str,
        pods: PodWatcher,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._board, self._console, self._title, self._pods = board, console, title, pods
        self._clock = clock
        self._started_at = self._clock()
        self._printed: set[str] = set()
        self._awaited: set[str] = set()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __call__(self, event: dict[str, Any]) -> None:
        """Process an event."""
        self._board.apply(event, self._clock())

    def __enter__(self) -> "PartsView":
        self._console.echo(f"\n{self._title}:")
        if not self._board.preview:
            self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if not self._board.preview:
            self._stopped.set()
            self._thread.join()
            self.report_waits()
        elif error is None:
            self._console.echo(
                terminal.table(("PART", "CREATE", "UPDATE", "REPLACE", "DELETE", "SAME"), self._count())
            )
            for line in self._list_removals():
                self._console.echo(line)
        self._console.echo()
        for text in summary.final_report(self._board, DisplayOptions(), outputs=False):
            self._console.echo(text)

    def _count(self) -> list[tuple[str, ...]]:
        counts: dict[str, Counter[str]] = {}
        for row in self._board:
            if row.why:
                counts.setdefault(self._find_part(row), Counter())[row.why["op"]] += 1
        return [(part, *(str(ops[op] or "-") for op in _COLUMNS)) for part, ops in sorted(counts.items())]

    def _list_removals(self) -> Iterator[str]:
        """Name what can lose data, so that nobody confirms it from a number alone."""
        for row in self._board:
            is_removed = row.why and row.why["op"] in (Op.DELETE, Op.REPLACE)
            if row.why and is_removed and self._find_part(row) != _PARTS["ServiceImage"]:
                yield f"{row.why['op']}: {_describe(row)}"

    def _find_part(self, row: Row) -> str:
        kinds = (kind.removeprefix(_COMPONENT) for kind in reversed(row.urn.split("::")[2].split("$")))
        return next((_PARTS[kind] for kind in kinds if kind in _PARTS), _OTHER)

    def _watch(self) -> None:
        while not self._stopped.wait(_INTERVAL_SECONDS):
            self.report_waits()
            namespaces = {_read_metadata(row).get("namespace", "") for row in self._board}
            for problem in self._pods.find_problems(namespaces):
                self._print_once(f"warning: {problem}")

    def report_waits(self) -> None:
        """Report the objects of one kind in one part together, because there can be dozens."""
        groups: dict[tuple[str, str], list[Row]] = {}
        for row in self._board:
            if row.urn in self._awaited or (
                self._count_seconds(row) >= _INTERVAL_SECONDS and _read_metadata(row)
            ):
                groups.setdefault((self._find_part(row), row.type), []).append(row)
        for (part, _), rows in groups.items():
            urns = {row.urn for row in rows}
            if self._awaited.isdisjoint(urns):
                self._print_once(f"{part}: waiting for {_describe(*rows)}")
            if any(row.running for row in rows):
                self._awaited |= urns
                self._explain(part, max(rows, key=self._count_seconds))
                continue
            self._awaited -= urns
            # A wait that Ctrl-C cancels is a failed step too, so the final report gives the reason.
            failed = [row for row in rows if row.failed]
            verb = f"{'are' if (failed or rows)[1:] else 'is'}{' not' if failed else ''}"
            outcome = "deleted" if rows[0].op.startswith(Op.DELETE) else "ready"
            self._print_once(f"{part}: {_describe(*(failed or rows))} {verb} {outcome}")

    def _explain(self, part: str, row: Row) -> None:
        if self._count_seconds(row) < _EXPLAIN_AFTER_SECONDS:
            return
        reasons = [shorten(message.text) for message in row.messages if message.ephemeral]
        if command := self._pods.find_silent_controller(_read_inputs(row)):
            reasons.append(f"it has no status, so its controller has not processed it; see: {command}")
        if reasons:
            self._print_once(f"{part}: {_describe(row)}: {reasons[-1]}")

    def _count_seconds(self, row: Row) -> float:
        """Return for how long a step has been running, or 0 if none is."""
        return self._clock() - row.began if row.began is not None and row.running else 0

    def _print_once(self, text: str) -> None:
        if text not in self._printed:
            self._printed.add(text)
            minutes, seconds = divmod(int(self._clock() - self._started_at), 60)
            self._console.echo(f"{minutes:3}:{seconds:02}  {text}")


def _read_inputs(row: Row) -> dict[str, Any]:
    state = (row.metadata or {}).get("new") or (row.metadata or {}).get("old") or {}
    return dict(state.get("inputs") or {})


def _read_metadata(row: Row) -> Mapping[str, Any]:
    """Return the metadata of a Kubernetes object. It is empty for other resources."""
    metadata = _read_inputs(row).get("metadata")
    return metadata if isinstance(metadata, Mapping) else {}


def _describe(row: Row, *others: Row) -> str:
    kind, metadata = row.type.rpartition(":")[2], _read_metadata(row)
    if others:
        return f"{len(others) + 1} {kind} objects"
    name = "/".join(metadata[key] for key in ("namespace", "name") if metadata.get(key))
    return f"{kind} {name or row.name}"
