import pytest

from tests.emulator.node.harness import running_node


@pytest.fixture
async def world(tmp_path):
    async with running_node(tmp_path, max_concurrent_jobs=2) as running:
        yield running
