"""Providers of a run, and their configuration."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from pulumi import ResourceOptions as Options

from engine import Engine, StackRef
from engine.options import Options as EngineOptions
from engine.tests.fake import FakeCloud, Thing, World
from tests.support import states


def test_an_explicit_provider_records_its_version(
    engine: Engine, stack: StackRef, root: Path, world: World
) -> None:
    url = "https://example.com/"
    engine.up(stack, lambda: FakeCloud("cloud", Options(version="1.2.3", plugin_download_url=url), zone="z"))

    state = states.named(root, stack, "cloud")
    assert state["inputs"] == {
        "zone": "z",
        "version": "1.2.3",
        "__internal": {"pluginDownloadURL": "https://example.com"},
    }
    assert state["outputs"] == {"zone": "z", "version": "1.2.3"}
    assert world.configs == [{"zone": "z"}]


@pytest.mark.parametrize("preview", [True, False], ids=["preview", "update"])
def test_a_replaced_provider_replaces_its_resources(
    engine: Engine, stack: StackRef, world: World, preview: bool
) -> None:
    def program(region: str) -> Any:
        def run() -> None:
            cloud = FakeCloud("cloud", region=region)
            base = Thing("base", Options(provider=cloud))
            Thing("leaf", Options(provider=cloud), of=base.id)

        return run

    engine.up(stack, program("north"))

    act = engine.preview if preview else engine.up
    assert act(stack, program("south")).changes == {"same": 1, "replace": 3}
    assert len(world.resources) == 2


def test_unknown_provider_config_previews_as_update(engine: Engine, stack: StackRef, world: World) -> None:
    def program(*, known: bool) -> Any:
        def run() -> None:
            zone = "z" if known else Thing("zone", computed=True).answer
            Thing("a", Options(provider=FakeCloud("cloud", zone=zone)), size=1)

        return run

    engine.up(stack, program(known=True))
    world.calls.clear()

    assert engine.preview(stack, program(known=False)).changes == {"same": 1, "create": 1, "update": 2}
    assert world.names("diff") == []


def test_new_config_applies_after_refresh(engine: Engine, stack: StackRef, world: World) -> None:
    def program(zone: str) -> Callable[[], object]:
        return lambda: Thing("a", Options(provider=FakeCloud("cloud", zone=zone)), value=zone)

    engine.up(stack, program("one"))
    world.configs.clear()

    engine.up(stack, program("two"), options=EngineOptions(refresh=True))

    assert world.configs == [{"zone": "one"}, {"zone": "two"}]
