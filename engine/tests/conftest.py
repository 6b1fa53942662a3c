"""Fixtures for engine tests: a file backend, an engine with the `fake` provider, and a stack."""

from collections.abc import Callable
from pathlib import Path

import pytest

from engine import Engine, FileBackend, StackRef
from engine.tests.fake import World
from tests.conftest import *  # noqa: F403 - fixtures and limits of all tests
from tests.state_storage.conftest import s3_credentials, s3_server, s3_url, url  # noqa: F401 - fixtures
from tests.support import salts

salts.preload_known_keys()


@pytest.fixture(autouse=True)
def quick_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes key derivation fast. The tests of secrets cover the real derivation."""
    salts.use_fast_keys(monkeypatch)


@pytest.fixture
def world() -> World:
    return World()


@pytest.fixture
def root(tmp_path: Path) -> Path:
    return tmp_path / "state"


@pytest.fixture
def stack() -> StackRef:
    return StackRef("proj", "dev")


@pytest.fixture
def make_engine(world: World, root: Path) -> Callable[..., Engine]:
    def make(passphrase: str = "", parallel: int = 8, backend: object | None = None) -> Engine:
        return Engine(
            backend or FileBackend(root), {"fake": world.provider}, passphrase=passphrase, parallel=parallel
        )

    return make


@pytest.fixture
def engine(make_engine: Callable[..., Engine]) -> Engine:
    return make_engine()
