"""function.yaml means the same in an archive as in the layers that the CLI sends."""

import json

import pytest

from tests.service.clients import error_text
from tests.service.test_backend_api import NAME, STAGED, Backend
from tests.service.test_releases import handler

PRIVATE = {"on": ["block.mined"]}
FULL = PRIVATE | {"env": [{"name": "MODE", "value": "fast"}], "timeoutSeconds": 9}


class Tools(Backend):
    async def cli(self, settings, name=NAME, promotes=False):
        source = await self.upload({"handler.py": handler(1)}, name)
        if promotes:
            source = {"type": "stage", "stage": {"name": "test", "revision": 1, "code": source}}
        data = {"spec": settings | {"source": source}, "layers": {"file": settings}}
        return await self.apply("service.update", data, name)

    async def backend(self, settings, name=NAME, command="function.deploy", sections=True, **spec):
        files = {} if settings is None else {"function.yaml": json.dumps({"spec": settings})}
        source = await self.upload({"handler.py": handler(1)} | files, name)
        return await self.apply(
            command, {"spec": spec | {"source": source | {"useFunctionYaml": sections}}}, name
        )

    async def apply(self, command, data, name):
        if (response := await self.command(command, data, name)).is_success:
            self.settle()
        return response

    @property
    def setting_names(self):
        return self.state(NAME).configuration.settings - {"env.HANDLER_EVENT"}


@pytest.fixture
def world(make):
    return make(Tools, holder="rights=deploy")


async def test_cli_removes_the_files_settings_but_not_the_backends(world):
    await world.cli(PRIVATE)
    await world.backend(FULL, timeoutSeconds=5)
    await world.cli(PRIVATE)
    assert world.setting_names == {"on", "timeout_seconds"}


@pytest.mark.parametrize("command", ["function.deploy", "service.update"])
async def test_backend_removes_the_settings_that_left_the_file(world, command):
    await world.cli(FULL)
    await world.backend(PRIVATE, command=command)
    assert world.setting_names == {"on"}


async def test_file_removes_nothing_outside_its_sections(world):
    await world.cli(FULL | {"scaling": {"maxReplicas": 3}})
    await world.backend({}, command="service.update", sections=["env", "timeoutSeconds"])
    assert world.setting_names == {"on", "max_scale"}
    await world.cli(PRIVATE)
    assert world.setting_names == {"on"}


async def test_cli_promotes_the_backends_deployment_only_with_its_file(world):
    await world.backend(PRIVATE, STAGED)
    assert "differs in function.yaml" in error_text(await world.cli({}, promotes=True), 400)
    await world.cli(PRIVATE, promotes=True)
    assert world.state(NAME).deployment.image == world.state(STAGED).deployment.image
    assert "would be lost: on;" in error_text(await world.cli({}, promotes=True), 400)


async def test_promotion_without_the_file_loses_nothing_on_any_stack(make):
    world = make(Tools, holder="rights=deploy")
    await world.cli(PRIVATE, STAGED)
    assert "would be lost: on;" in error_text(await world.promote(useFunctionYaml=True), 400)
    await world.cli(FULL, promotes=True)
    assert "lost: env.MODE, on, timeoutSeconds;" in error_text(await world.promote(useFunctionYaml=True), 400)

    source = {"type": "stage", "stage": {"name": "test"}, "useFunctionYaml": True}
    await world.apply("function.deploy", {"spec": FULL | {"env": None, "source": source}}, NAME)
    assert world.setting_names == {"on", "timeout_seconds"}


async def test_deployment_without_the_file_is_rejected_if_it_loses_settings(world):
    await world.backend(PRIVATE)
    assert "would be lost: on;" in error_text(await world.backend(None), 400)
    await world.backend({}, timeoutSeconds=5)
    await world.backend(None)
    assert world.setting_names == set()
