"""The engines under the contract tests, and helpers that query their state."""

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

from automation.adapters.automation_api import AutomationApiEngine
from automation.adapters.automation_api.worker_pool import Workers
from components.constants.engines import EMBEDDED
from engine import Engine, StackRef, UpdateFailed, open_backend
from engine.protocol import StackEngine
from tests.contract.fake_cloud import FakeCloud
from tests.contract.provider import PACKAGE, TestbedProvider

PASSPHRASE = "correct horse"


def make_engine(
    kind: str, backend: str, world: FakeCloud, passphrase: str = PASSPHRASE, workers: Workers | None = None
) -> StackEngine:
    """Return an engine of a kind, on a backend given by its address, for the cloud of a test."""
    if kind == EMBEDDED:
        providers = {PACKAGE: lambda: TestbedProvider(world)}
        return Engine(open_backend(backend), providers, passphrase=passphrase)
    return AutomationApiEngine(backend, passphrase=passphrase, workers=workers)


def states(engine: StackEngine, stack: StackRef) -> list[dict[str, Any]]:
    """Return the recorded resources as they are in the checkpoint, in its order."""
    return engine.export(stack)["deployment"].get("resources", [])


def state(engine: StackEngine, stack: StackRef, name: str) -> dict[str, Any]:
    """Return the one live resource of a name."""
    [resource] = [item for item in states(engine, stack) if name_of(item) == name and not item.get("delete")]
    return resource


def recorded_names(engine: StackEngine, stack: StackRef) -> list[str]:
    """Return the names of the recorded resources of the package `testbed`, sorted."""
    resources = states(engine, stack)
    return sorted(name_of(item) for item in resources if item["type"].startswith(f"{PACKAGE}:"))


def pending_operations(engine: StackEngine, stack: StackRef) -> list[tuple[str, str]]:
    """Return the pending operations: (type, name)."""
    operations = engine.export(stack)["deployment"].get("pending_operations", [])
    return [(operation["type"], name_of(operation["resource"])) for operation in operations]


def name_of(item: dict[str, Any]) -> str:
    """Return a resource's name, the last part of its URN."""
    return item["urn"].rsplit("::", 1)[-1]


def urn(stack: StackRef, name: str, kind: str = f"{PACKAGE}:index:Thing") -> str:
    """Return the URN of a resource without a parent of its own."""
    return f"urn:pulumi:{stack.name}::{stack.project}::{kind}::{name}"


@contextlib.contextmanager
def expect_failure(*texts: str) -> Iterator[None]:
    """Expect an operation to fail, with a diagnostic that has all of these texts."""
    with pytest.raises(UpdateFailed) as caught:
        yield
    assert any(all(text in diagnostic for text in texts) for diagnostic in caught.value.diagnostics)
