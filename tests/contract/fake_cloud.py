"""A fake cloud for the test provider, stored in files.

The provider and the test share the folder, even from different processes. Tests use it to inject faults and
to read which calls were made.
"""

import json
import uuid
from pathlib import Path
from typing import Any

from tests.support.waiting import eventually

"""How long a call or a test waits for the other side."""


class FakeCloud:
    """One test's cloud: resources by id, recorded calls and injected faults."""

    def __init__(self, root: Path) -> None:
        self.root = root
        for folder in ("resources", "faults", "begun", "released"):
            (root / folder).mkdir(parents=True, exist_ok=True)

    # Fault injection.

    def fail(self, call: str, name: str, text: str = "it broke") -> None:
        """Make a call for the named resource fail without any effect."""
        self._inject_fault(call, name, {"kind": "fail", "text": text})

    def fail_partially(self, call: str, name: str, text: str = "not ready") -> None:
        """Make a create or update take effect and report that the resource is not ready."""
        self._inject_fault(call, name, {"kind": "partial", "text": text})

    def hang(self, call: str, name: str) -> None:
        """Make a call block, before it has any effect, until it is released."""
        (self.root / "released" / f"{call}.{name}").unlink(missing_ok=True)
        # The CLI cancels its plugins at the end of every operation, too.
        (self.root / "begun" / "cancel.plugin").unlink(missing_ok=True)
        self._inject_fault(call, name, {"kind": "hang"})

    def heal(self) -> None:
        """Remove all injected faults."""
        for path in (self.root / "faults").iterdir():
            path.unlink()

    def release(self, call: str, name: str) -> None:
        """Unblock a hanging call."""
        (self.root / "released" / f"{call}.{name}").touch()

    def wait_for(self, call: str, name: str) -> None:
        """Wait until a hanging call has started."""
        _wait_for_file(self.root / "begun" / f"{call}.{name}", f"{call} of {name} did not begin")

    def forget(self, name: str) -> None:
        """Delete the resource out of band."""
        for id_, outputs in self.resources.items():
            if outputs["name"] == name:
                self.remove(id_)

    def edit(self, name: str, **values: Any) -> None:
        """Change the resource out of band."""
        for id_, outputs in self.resources.items():
            if outputs["name"] == name:
                self.put(id_, {**outputs, **values})

    # Queries for tests.

    @property
    def resources(self) -> dict[str, dict[str, Any]]:
        """The outputs of everything that exists, by id."""
        return {path.stem: json.loads(path.read_text()) for path in (self.root / "resources").glob("*.json")}

    @property
    def names(self) -> list[str]:
        """The names of everything that exists, sorted; twice where there are two."""
        return sorted(outputs["name"] for outputs in self.resources.values())

    def calls(self, *kinds: str) -> list[dict[str, Any]]:
        """The calls of these kinds, in the order in which they began; all kinds if none is given."""
        path = self.root / "calls.jsonl"
        recorded = [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []
        return [call for call in recorded if not kinds or call["call"] in kinds]

    def called(self, *kinds: str) -> list[str]:
        """Return the names for which calls of these kinds were made, in order."""
        return [call["name"] for call in self.calls(*kinds)]

    def forget_calls(self) -> None:
        """Clear the recorded calls."""
        (self.root / "calls.jsonl").unlink(missing_ok=True)

    # Operations for the provider.

    def begin(self, call: str, name: str, **details: Any) -> dict[str, Any] | None:
        """Record a call, block if it must hang, and return its injected fault, if any."""
        line = json.dumps({"call": call, "name": name, **details})
        with (self.root / "calls.jsonl").open("a") as file:
            file.write(line + "\n")  # one write: appending is atomic between processes
        path = self.root / "faults" / f"{call}.{name}"
        try:
            fault: dict[str, Any] = json.loads(path.read_text())
        except FileNotFoundError:
            return None
        if fault["kind"] != "hang":
            return fault
        (self.root / "begun" / f"{call}.{name}").touch()
        _wait_for_file(self.root / "released" / f"{call}.{name}", f"nobody released {call} of {name}")
        return None

    def note_cancel(self) -> None:
        """Record that the CLI cancelled its plugins."""
        (self.root / "begun" / "cancel.plugin").touch()

    def get(self, id_: str) -> dict[str, Any] | None:
        """Return a resource's outputs, None if it is not there."""
        return self.resources.get(id_)

    def put(self, id_: str, outputs: dict[str, Any]) -> None:
        """Store a resource's outputs."""
        target = self.root / "resources" / f"{id_}.json"
        temporary = target.with_suffix(f".{uuid.uuid4().hex}")
        temporary.write_text(json.dumps(outputs))
        temporary.replace(target)

    def remove(self, id_: str) -> None:
        """Remove a resource if it exists."""
        (self.root / "resources" / f"{id_}.json").unlink(missing_ok=True)

    def _inject_fault(self, call: str, name: str, fault: dict[str, Any]) -> None:
        (self.root / "begun" / f"{call}.{name}").unlink(missing_ok=True)
        (self.root / "faults" / f"{call}.{name}").write_text(json.dumps(fault))


def _wait_for_file(path: Path, message: str) -> None:
    # The folder is removed when its test ends.
    eventually(lambda: path.exists() or not path.parent.exists(), describe=lambda: message)
