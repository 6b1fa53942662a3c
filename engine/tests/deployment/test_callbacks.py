"""Functions of the program that the engine calls."""

import threading
from typing import Any

import pytest
from pulumi import ResourceOptions as Options
from pulumi.runtime.settings import SETTINGS

from engine import Engine, StackRef
from engine.tests.fake import Thing, add_props_transform


def test_callbacks_start_no_grpc_server(
    engine: Engine, stack: StackRef, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: Any, **__: Any) -> None:
        raise AssertionError("a gRPC server was made")

    monkeypatch.setattr("grpc.aio.server", fail)

    engine.up(stack, lambda: Thing("a", Options(transforms=[add_props_transform(size=1)])))


def test_callbacks_do_not_leak_to_other_threads(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, lambda: Thing("a", Options(transforms=[add_props_transform(size=1)])))
    callbacks: list[object] = []
    thread = threading.Thread(target=lambda: callbacks.append(SETTINGS.callbacks))
    thread.start()
    thread.join()

    assert callbacks == [None]
