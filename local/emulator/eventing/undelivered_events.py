"""A broker's undelivered events, in a file of JSON lines.

  {"put": 7, "queues": ["t1", "t2"], "message": {…}}    accepted for these Triggers
  {"ack": 7, "queue": "t1"}                             delivered, dead-lettered or dropped

An event is acknowledged after its line is written. Unlike with RabbitMQ's quorum queues, a power failure may
lose events.
"""

from collections.abc import Collection, Iterator
from pathlib import Path

from local.emulator.json_lines import LineFile
from local.emulator.objects import Json


class Journal:
    """One broker's journal. Synchronous; for one process and one thread."""

    def __init__(self, path: Path) -> None:
        self._pending: dict[int, tuple[set[str], Json]] = {}
        self._next = 1
        self._file = LineFile(path, self._lines)
        for entry in self._file.read():
            self._replay(entry)

    def put(self, message: Json, queues: Collection[str]) -> int:
        """Record a message for some queues and return its number.

        Raises OSError, in which case the message is not accepted.
        """
        number = self._next
        self._file.append(_put(number, queues, message))
        self._next += 1
        self._pending[number] = set(queues), message
        return number

    def ack(self, number: int, queue: str) -> None:
        """Record that a queue is done with a message. A message that is not pending there is ignored."""
        if self._forget(number, queue):
            self._file.append({"ack": number, "queue": queue})

    def pending(self) -> Iterator[tuple[int, str, Json]]:
        """Yield number, queue and message of all pending deliveries, in the order of arrival."""
        for number, (queues, message) in self._pending.items():
            for queue in sorted(queues):
                yield number, queue, message

    def close(self) -> None:
        """Close the file. The journal cannot be used after that."""
        self._file.close()

    def remove(self) -> None:
        """Close the journal and delete its file, because the broker was deleted."""
        self._file.remove()

    def _replay(self, entry: Json) -> None:
        if "put" in entry:
            self._pending[entry["put"]] = set(entry["queues"]), entry["message"]
            self._next = max(self._next, entry["put"] + 1)
        else:
            self._forget(entry["ack"], entry["queue"])

    def _forget(self, number: int, queue: str) -> bool:
        """Remove a message from a queue, and return whether it was there."""
        queues = self._pending[number][0] if number in self._pending else set()
        if queue not in queues:
            return False
        queues.remove(queue)
        if not queues:
            del self._pending[number]
        return True

    def _lines(self) -> Iterator[Json]:
        for number, (queues, message) in self._pending.items():
            yield _put(number, queues, message)


def _put(number: int, queues: Collection[str], message: Json) -> Json:
    return {"put": number, "queues": sorted(queues), "message": message}
