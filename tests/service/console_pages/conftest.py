"""Worlds for the console, and browsers of people who are signed in there."""

import pytest

from tests.service.console_world import browser_of, populated, sign_in, with_hello
from tests.service.rest_world import TOKEN
from tests.service.shop_world import shop


async def signed_in_as(world, holder, folder):
    (folder / "tokens").write_text(f"{TOKEN} {holder}\n")
    await sign_in(browser := browser_of(world))
    browser.follow_redirects = True
    return browser


@pytest.fixture
async def world(tmp_path):
    yield (world := await populated(tmp_path))
    await world.close()


@pytest.fixture
async def client(world, tmp_path):
    return await signed_in_as(world, "", tmp_path)


@pytest.fixture
async def ann(world, tmp_path):
    return await signed_in_as(world, "name=ann rights=deploy,approve", tmp_path)


@pytest.fixture
async def hello(tmp_path):
    """A world where only acme/hello is."""
    yield (world := await with_hello(tmp_path))
    await world.close()


@pytest.fixture
async def author(hello, tmp_path):
    return await signed_in_as(hello, "name=ann rights=deploy", tmp_path)


@pytest.fixture
async def shopping(tmp_path):
    """A world where calls of shop/prices fail."""
    yield (world := await shop(tmp_path, others=1))
    await world.close()


@pytest.fixture
async def mia(shopping, tmp_path):
    return await signed_in_as(shopping, "name=Mia rights=deploy", tmp_path)
