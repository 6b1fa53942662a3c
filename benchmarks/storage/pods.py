"""Stand-ins for the pods of busy functions, with their logs and invocation records."""

import json
import random
import uuid
from collections import defaultdict, deque
from collections.abc import Iterable
from typing import Any, Final

from automation.events.model import FunctionId
from automation.runs.batches import Batch, parse_batch
from components.manifests.invocation_records import ANNOTATION
from kn_common.system import REAL

_WORDS: Final = [f"{random.Random(seed).getrandbits(28):07x}" for seed in range(3000)]
_ERROR: Final = {
    "code": "RUNTIME_ERROR",
    "message": "ValueError: bad input",
    "stack": 'Traceback (most recent call last):\n  File "/app/handler.py", line 4\nValueError: bad input',
}


class Pods:
    """One running pod for each function. See PodLogs."""

    def __init__(self, functions: Iterable[FunctionId]) -> None:
        self.manifests = {function: _build_manifest(function) for function in functions}
        self._lines = defaultdict[str, deque[tuple[float, str]]](lambda: deque(maxlen=100))

    def invoke(self, function: FunctionId, *, fails: bool) -> Batch:
        """Log two lines, and return the records of an invocation with an event of 600 bytes."""
        event = {"id": str(uuid.uuid4()), "source": "shop", "type": "order.paid"}
        for nanoseconds, text in enumerate(("handling", json.dumps({"message": "handled", **event}))):
            line = f"{REAL.now():%Y-%m-%dT%H:%M:%S.%f}{nanoseconds:03}Z {text}\n"
            self._lines[self.manifests[function]["metadata"]["name"]].append((REAL.time(), line))
        record = {"at": int(REAL.time() * 1000), "ms": 12.5, "event": event, "correlation_id": event["id"]}
        record |= {"error": _ERROR} if fails else {}
        headers = {f"ce-{name}": value for name, value in event.items()} | {
            "content-type": "application/json"
        }
        body = json.dumps({"text": " ".join(random.choices(_WORDS, k=75))})
        sample = {**record, "subject": "", "headers": headers, "body": body, "answer": "1", "mask": []}
        header = {"id": event["id"], "invocations": 1, "failed": int(fails), "samples": 1}
        lines = (header, record, sample) if fails else (header, sample, record)
        return parse_batch("\n".join(map(json.dumps, lines)).encode())

    def pods(self, function: FunctionId | None, address: str = "") -> list[dict[str, Any]]:
        """See PodLogs."""
        return [pod for owner, pod in self.manifests.items() if function in (None, owner)]

    def read(self, pod: str, *, since: int, tail: int, limit: int, previous: bool) -> bytes:
        """See PodLogs."""
        return "".join(line for at, line in self._lines[pod] if at >= since).encode()[:limit]

    def close(self) -> None:
        """See PodLogs."""


def _build_manifest(function: FunctionId) -> dict[str, Any]:
    metadata = {
        "name": f"{function.name}-00001-deployment-5d8f7c9b6d-x2x7k",
        "creationTimestamp": f"{REAL.now():%Y-%m-%dT%H:%M:%S}Z",
        "annotations": {ANNOTATION: "true"},
        "labels": dict(pair.split("=") for pair in function.selector.split(",")),
    }
    return {"metadata": metadata, "spec": {"containers": []}, "status": {"phase": "Running"}}
