"""History entries of operations."""

from pathlib import Path

import pytest

from engine import Engine, EngineError, FileBackend, StackRef
from engine.tests.fake import Thing, World


def test_history_records_environment_and_failure(root: Path, stack: StackRef, world: World) -> None:
    engine = Engine(
        FileBackend(root), {"fake": world.provider}, environment={"git.head": "abc", "exec.kind": "cli"}
    )
    world.fail("create", "b")

    with pytest.raises(EngineError):
        engine.up(stack, lambda: (Thing("a"), Thing("b")), message="two", secret_config={"proj:key": "word"})

    [entry] = engine.history(stack)
    assert entry["environment"] == {"git.head": "abc", "exec.kind": "cli"}
    assert (entry["result"], entry["message"]) == ("failed", "two")
    assert set(entry["config"]["proj:key"]) == {"secure"}
    assert engine.secrets(stack).decrypt(entry["config"]["proj:key"]["secure"]) == "word"
