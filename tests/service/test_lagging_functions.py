"""`/status`, `kn-lambda ls` and `kn-lambda doctor` name the functions that lag behind the environment."""

import asyncio

import pytest

from automation.events.model import FunctionId
from automation.functions.inputs import RolloutObserved
from components.settings.tenants import TenantSettings
from installer.lagging_functions import wait_in_context
from kn_lambda.config.settings import config_file, write_config
from service.app import create_app
from tests.service.clients import settings_of_app
from tests.service.rest_harness import TOKEN, bearer, client_of, serving
from tests.service.tenant_harness import ACME, TOKEN_FILE

HELLO, PAYROLL = FunctionId("acme", "hello"), FunctionId("shop", "payroll")


@pytest.fixture
async def world(make):
    """After a change of the placement, HELLO is starting, and PAYROLL does not start."""
    world = make()
    for function in (HELLO, PAYROLL):
        world.specify(function=function, image="registry.test/other:1")
        world.ready(function)
    world.reconfigure(tenants=TenantSettings(placement='{"*": {"runtimeClassName": "gvisor"}}'))
    world.write_tokens(*TOKEN_FILE)
    world.app = create_app(world.automation, settings_of_app(api_tokens_file=world.tokens))
    world.cleanup.run_once()
    failed = RolloutObserved(
        number=1,
        ready=False,
        revision="lambda-00001",
        failed_since=world.clock(),
        final=True,
        message="no gvisor",
    )
    world.automation.updates.process_observation(PAYROLL, failed)
    world.cleanup.run_once()
    return world


async def test_status_lists_them(world):
    status = await client_of(world).json("/status")

    assert status["lagging_functions"] == [
        {"function": "acme/hello", "error": None},
        {"function": "shop/payroll", "error": "no gvisor"},
    ]
    assert [condition["level"] for condition in status["conditions"]] == ["failed", "waits"]


async def test_tenant_sees_only_its_own(world):
    status = await client_of(world, bearer(ACME)).json("/status")

    assert status["lagging_functions"] == [{"function": "acme/hello", "error": None}]
    assert "payroll" not in str(status)


async def test_lag_is_unknown_before_the_first_comparison(make):
    status = await client_of(make()).json("/status")
    assert status["lagging_functions"] is None
    assert [condition["reason"] for condition in status["conditions"]] == ["SettingsNotApplied"]


@pytest.mark.parametrize(("token", "is_checked"), [(TOKEN, True), ("unknown-token", False)])
async def test_env_up_reads_the_status_with_its_context(token, is_checked, make, tmp_path):
    (world := make()).cleanup.run_once()
    env = {"XDG_CONFIG_HOME": str(tmp_path)}
    async with serving(world) as server:
        write_config(config_file(env), {"contexts": {"dev": {"server": server.address, "token": token}}})
        problem = await asyncio.to_thread(wait_in_context, "dev", env, print)

    assert (problem == "") is is_checked, problem


async def test_ls_and_doctor_name_them(world, terminal):
    run = await terminal(world)
    listed, diagnosed = ["".join((await run(command))[1:]) for command in ("ls", "doctor")]

    for printed in (listed, diagnosed):
        assert "the environment's settings cannot be applied to 1 function: shop/payroll" in printed
        assert "the environment's settings have not reached 1 function yet: acme/hello" in printed
    assert "shop/payroll keeps the environment's earlier settings: no gvisor" in diagnosed
