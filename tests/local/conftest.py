import pytest

from local.emulator.addresses import Addresses


@pytest.fixture
def here(tmp_path):
    """The addresses of a platform that does not run, and its empty folder."""
    (data := tmp_path / ".local" / "run").mkdir(parents=True)
    parts = ("api", "storage", "eventing", "gateway", "service")
    urls = {name: f"http://127.0.0.1:{port}" for port, name in enumerate(parts, 1)}
    return Addresses(**urls, data=str(data))
