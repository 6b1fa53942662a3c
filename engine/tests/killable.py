"""An engine and provider that can be killed at any point, with resources that survive the kill."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from engine import Engine
from engine.provider import CreateResult, Properties, ReadResult
from engine.tests.fake import FakeProvider, World
from tests.support.crash_points import CrashPoints


class FileWorld(World):
    """A World that stores its resources in a file, so that they survive the process."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self._path = path
        if path.exists():
            self.resources = json.loads(path.read_text())

    def save(self) -> None:
        """Writes the resources to the file atomically."""
        temporary = self._path.with_suffix(".new")  # the kill may interrupt another thread's write
        temporary.write_text(json.dumps(self.resources))
        temporary.replace(self._path)

    def next_id(self, name: str) -> str:
        """Returns an ID that is unique across processes."""
        used = {int(id_.rsplit("-", 1)[1]) for id_ in self.resources}
        return f"{name}-{max(used, default=0) + 1}"


class KillableProvider(FakeProvider):
    """The `fake` provider with a kill point before and after each resource call."""

    def __init__(self, world: FileWorld, moments: CrashPoints) -> None:
        super().__init__(world)
        self._file = world
        self._moments = moments

    def create(self, *, preview: bool = False, **arguments: Any) -> CreateResult:
        return self._around(lambda: FakeProvider.create(self, preview=preview, **arguments))

    def update(self, **arguments: Any) -> Properties:
        return self._around(lambda: FakeProvider.update(self, **arguments))

    def delete(self, **arguments: Any) -> None:
        self._around(lambda: FakeProvider.delete(self, **arguments))

    def read(self, **arguments: Any) -> ReadResult:
        return self._around(lambda: FakeProvider.read(self, **arguments))

    def _around(self, call: Callable[[], Any]) -> Any:
        self._moments.passed()
        result = call()
        with self._moments.changing:
            self._file.save()
        self._moments.passed()
        return result


class FindingProvider(KillableProvider):
    """Finds the result of an interrupted create: an unrecorded resource with that name."""

    def __init__(self, world: FileWorld, moments: CrashPoints, recorded: Callable[[], set[str]]) -> None:
        super().__init__(world, moments)
        self._recorded = recorded

    def find_created(self, *, urn: str, inputs: Properties) -> CreateResult | None:
        known, name = self._recorded(), urn.rsplit("::", 1)[-1]
        for id_, outputs in self._file.resources.items():
            if outputs["name"] == name and id_ not in known:
                return CreateResult(id=id_, outputs=outputs)
        return None


def engine_on(
    backend: Any, world: FileWorld, moments: CrashPoints, recorded: Callable[[], set[str]]
) -> Engine:
    """Returns a sequential engine, so that the kill points are the same in each run."""
    return Engine(backend, {"fake": lambda: FindingProvider(world, moments, recorded)}, parallel=1)
