import contextlib

import pytest

from tests.trials import shop
from tests.trials.workbench import Workbench


@pytest.fixture(scope="session")
def bank():
    with shop.bank() as server:
        yield server


@pytest.fixture(scope="session")
def workbench(tmp_path_factory, bank):
    with contextlib.closing(Workbench(tmp_path_factory.mktemp("trials"), bank.url)) as instance:
        yield instance
