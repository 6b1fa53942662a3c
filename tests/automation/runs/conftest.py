import pytest

from tests.automation.runs.storage import Storage


@pytest.fixture
def storage():
    yield (storage := Storage())
    for store in storage.stores:
        store.close()
