"""A parser that writes down each attempt, and fails where a test tells it to."""

import itertools
import json
from pathlib import Path

_CODE = """\
import json, os


def handler(block, context):
    def note(what):
        with open(LEDGER, "a") as file:
            file.write(json.dumps([what, name]) + "\\n")

    name = block.get("name") or context.event.id
    note("start")
    attempt = open(LEDGER).read().count(json.dumps(["start", name]))
    faults = json.load(open(FAULTS)).get(name, [])
    fault = faults[attempt - 1] if attempt <= len(faults) else None
    if fault == "temporary":
        raise ConnectionResetError("the node has hung up")
    if fault == "permanent":
        raise ValueError("unknown log format")
    if fault == "status":
        return {"statusCode": 500, "body": "no"}
    if fault == "crash":
        os._exit(1)
    note("done")
    return [name, block.get("hash")]
"""
ALWAYS = 1000
"""More attempts than a test sees."""
EXPENSIVE_FILTER = {"cesql": f"EXISTS accounts AND accounts LIKE '%{'a_' * 300}%'"}
MANY_ACCOUNTS = {"accounts": "b" * 10_000}
"""That filter cannot be evaluated for an event with this attribute."""


class OrderedParser:
    def __init__(self, folder: Path, name: str):
        self._ledger, self._faults = folder / f"{name}.ledger", folder / f"{name}.faults"
        self._ledger.touch()
        self.fail({})
        self.code = f"LEDGER, FAULTS = {str(self._ledger)!r}, {str(self._faults)!r}\n{_CODE}"

    def fail(self, faults):
        """Sets the faults of each event's first attempts."""
        self._faults.with_suffix(".new").write_text(json.dumps(faults))
        self._faults.with_suffix(".new").replace(self._faults)

    def read(self, what):
        lines = self._ledger.read_text().split("\n")[:-1]
        return [name for kind, name in map(json.loads, lines) if kind == what]

    @property
    def started(self):
        """The events in the order of their attempts. Repetitions in a row count once."""
        return [name for name, _ in itertools.groupby(self.read("start"))]

    @property
    def done(self):
        return [name for name, _ in itertools.groupby(self.read("done"))]
