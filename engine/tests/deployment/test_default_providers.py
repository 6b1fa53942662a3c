"""Naming, configuration and disabling of default providers."""

from pathlib import Path
from typing import Any

import pulumi
import pytest
from pulumi import ResourceOptions as Options
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.settings import get_monitor

from engine import Engine, StackRef, UpdateFailed
from engine.deployment.default_providers import Package, default_provider
from engine.tests.fake import FakeCloud, Thing, World
from tests.support import states


@pytest.mark.parametrize(
    ("version", "url", "name"),
    [
        ("", "", "default"),
        ("0.18.1", "", "default_0_18_1"),
        ("0.17.7-dev.1555435978+gb7030aa4.dirty", "", "default_0_17_7_dev_1555435978_gb7030aa4_dirty"),
        ("1.0.0-alpha-1", "", "default_1_0_0_alpha-1"),
        ("0.18.1", "pulumi.com/pkg", "default_0_18_1_pulumi.com/pkg"),
        ("", "https://example.com/a?b=c/", "default_https_/example.com/a_b_c"),
    ],
)
def test_default_provider_names_match_pulumi(version: str, url: str, name: str) -> None:
    assert default_provider(Package.of("fake", version, url), {}, ()).name == name


@pytest.mark.parametrize("version", ["1.2", "v1.2.3", "01.2.3", "1.2.3-", "latest"])
def test_rejects_invalid_version(engine: Engine, stack: StackRef, world: World, version: str) -> None:
    with pytest.raises(UpdateFailed, match=f"'{version}' is not a valid version of package 'fake'"):
        engine.up(stack, lambda: Thing("a", Options(version=version)))

    assert world.resources == {}


def test_uses_registered_package_reference(engine: Engine, stack: StackRef, root: Path) -> None:
    async def package() -> str:
        request = resource_pb2.RegisterPackageRequest(name="fake", version="2.0.0")
        return str(get_monitor().RegisterPackage(request).ref)  # type: ignore[union-attr]

    def program() -> None:
        pulumi.CustomResource("fake:index:Thing", "a", {}, package_ref=package())

    engine.up(stack, program)

    assert states.named(root, stack, "a")["provider"].split("::")[-2] == "default_2_0_0"


@pytest.mark.parametrize("barred", ['["fake"]', '["other", "*"]'])
def test_default_providers_can_be_disabled(
    engine: Engine, stack: StackRef, world: World, barred: str
) -> None:
    config = {"pulumi:disable-default-providers": barred}

    with pytest.raises(
        UpdateFailed, match=r"Default provider for 'fake' disabled\. 'fake:index:Thing' must use"
    ):
        engine.up(stack, lambda: Thing("a"), config=config)

    engine.up(stack, lambda: Thing("a", Options(provider=FakeCloud("cloud"))), config=config)
    assert world.names("create") == ["a"]


@pytest.mark.parametrize(
    ("key", "remedy"),
    [("pulumi:autonaming", "set resource names explicitly in the program"), ("pulumi:colour", "remove it")],
)
def test_rejects_unsupported_pulumi_keys(
    engine: Engine, stack: StackRef, world: World, key: str, remedy: str
) -> None:
    engine.up(stack, lambda: Thing("a"), config={"pulumi:tags": '{"team": "a"}'})
    world.calls.clear()

    for act in (engine.preview, engine.up):
        with pytest.raises(UpdateFailed, match=f"{key} is not supported by this engine: {remedy}"):
            act(stack, lambda: Thing("a", size=2), config={key: '{"mode": "verbatim"}'})
    assert world.calls == []
    engine.destroy(stack, config={key: "{}"})


def test_disable_default_providers_requires_list(engine: Engine, stack: StackRef) -> None:
    with pytest.raises(UpdateFailed, match="expected a JSON list of package names"):
        engine.up(stack, lambda: Thing("a"), config={"pulumi:disable-default-providers": "fake"})


def test_the_built_in_provider_cannot_be_disabled(engine: Engine, stack: StackRef) -> None:
    config = {"pulumi:disable-default-providers": '["*"]'}

    assert engine.up(stack, lambda: pulumi.Stash("s", input=1), config=config).changes == {"create": 2}


def single_resource(name: str = "a", opts: Options | None = None, **props: Any) -> Any:
    """Return a program with one resource."""

    def program() -> None:
        Thing(name, opts, **props)

    return program


def test_package_config_reaches_default_provider(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, single_resource(), config={"fake:zone": "z1", "proj:other": "x"})

    assert world.configs == [{"zone": "z1"}]


def test_each_version_gets_its_own_provider(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, single_resource(opts=Options(version="1.0.0-alpha.1+b1")))

    provider = states.resources(root, stack)[1]
    assert provider["urn"].endswith("::pulumi:providers:fake::default_1_0_0_alpha_1_b1")
    assert provider["inputs"] == {"version": "1.0.0-alpha.1+b1", "__internal": {}}
    assert provider["outputs"] == {"version": "1.0.0-alpha.1+b1"}

    result = engine.up(stack, single_resource(opts=Options(version="1.1.0")))
    assert result.changes == {"same": 2}
    assert states.named(root, stack, "a")["provider"].split("::")[-2] == "default_1_1_0"
