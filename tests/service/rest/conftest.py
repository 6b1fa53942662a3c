"""Fixtures for a test platform and an authenticated client."""

import pytest

from tests.service.rest_harness import client_of


@pytest.fixture
def world(make):
    return make()


@pytest.fixture
def client(world):
    return client_of(world)
