"""Fixtures for platforms with a console, and signed-in browsers."""

import pytest

from tests.service.console_helpers import populated_platform, signed_in
from tests.service.shop_harness import shop


@pytest.fixture
async def world(tmp_path):
    yield (world := await populated_platform(tmp_path))
    await world.close()


@pytest.fixture
async def ann(world):
    return await signed_in(world, "name=ann rights=deploy,approve")


@pytest.fixture
async def hello(empty):
    """A platform with only acme/hello, which is running. It starts five times faster."""
    empty.select_function("acme/hello")
    await empty.deploy()
    return empty


@pytest.fixture
async def author(hello):
    return await signed_in(hello, "name=ann rights=deploy")


@pytest.fixture
async def shopping(tmp_path):
    """A platform where invocations of shop/prices fail."""
    yield (world := await shop(tmp_path, others=0))
    await world.close()


@pytest.fixture
async def mia(shopping):
    return await signed_in(shopping, "name=Mia rights=deploy")
