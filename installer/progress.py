"""Shows an update by the platform's parts, instead of by its hundreds of resources."""

import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from types import TracebackType
from typing import Any, Final

from engine.cli import terminal
from engine.cli.display import summary
from engine.cli.display.rows import Board, Row
from engine.cli.display.tree import DisplayOptions
from engine.reporting.events import Op
from installer.pod_watcher import PodWatcher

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
_INTERVAL_SECONDS: Final = 3.0
"""Seconds between checks. A step that ends sooner is not reported as a wait."""


class PartsView:
    """Prints a preview as a table of parts. During an update, prints each wait and each pod's problem."""

    def __init__(self, board: Board, console: terminal.Terminal, title: str, pods: PodWatcher) -> None:
        self._board, self._console, self._title, self._pods = board, console, title, pods
        self._started_at = time.monotonic()
        self._printed: set[str] = set()
        self._awaited: set[str] = set()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __call__(self, event: dict[str, Any]) -> None:
        """Process an event."""
        self._board.apply(event, time.monotonic())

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
            self._report_waits()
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
            self._report_waits()
            namespaces = {_read_metadata(row).get("namespace", "") for row in self._board}
            for problem in self._pods.find_problems(namespaces):
                self._print_once(f"warning: {problem}")

    def _report_waits(self) -> None:
        for row in self._board:
            is_slow = row.began is not None and time.monotonic() - row.began >= _INTERVAL_SECONDS
            if row.running and is_slow and _read_metadata(row):
                self._awaited.add(row.urn)
                self._print_once(f"{self._find_part(row)}: waiting for {_describe(row)}")
            elif row.ended is not None and row.urn in self._awaited:
                outcome = (
                    "failed" if row.failed else "is deleted" if row.op.startswith(Op.DELETE) else "is ready"
                )
                self._print_once(f"{self._find_part(row)}: {_describe(row)} {outcome}")

    def _print_once(self, text: str) -> None:
        if text not in self._printed:
            self._printed.add(text)
            minutes, seconds = divmod(int(time.monotonic() - self._started_at), 60)
            self._console.echo(f"{minutes:3}:{seconds:02}  {text}")


def _read_metadata(row: Row) -> Mapping[str, Any]:
    """Return the metadata of a Kubernetes object. It is empty for other resources."""
    state = (row.metadata or {}).get("new") or (row.metadata or {}).get("old") or {}
    metadata = (state.get("inputs") or {}).get("metadata")
    return metadata if isinstance(metadata, Mapping) else {}


def _describe(row: Row) -> str:
    metadata = _read_metadata(row)
    name = "/".join(metadata[key] for key in ("namespace", "name") if metadata.get(key))
    return f"{row.type.rpartition(':')[2]} {name or row.name}"
