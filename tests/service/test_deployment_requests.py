"""The storage requests of deployments, and the parallel checks of a release.

`make bench-storage` measures the resulting depth.
"""

import threading
from collections import Counter
from unittest.mock import patch

import pytest

from components.settings.tenants import TenantSettings
from kn_lambda.commands import deploy
from kn_lambda.errors import CommandError, Exit
from tests.kn_lambda.cli_helpers import write_files
from tests.service.test_releases import app, handler, start  # noqa: F401 - fixtures


@pytest.fixture
async def world(start):  # noqa: F811
    world = await start(settings={"tenants": TenantSettings(quotas='{"*": {"storageMib": 100}}')})
    await world.deploy_all()
    return world


@pytest.fixture
def requests(world, monkeypatch):
    """The names of the storage operations since the first release."""
    names = []

    def record(owner, method, name):
        original = getattr(owner, method)
        monkeypatch.setattr(
            owner, method, lambda *args, **kwargs: names.append(name) or original(*args, **kwargs)
        )

    for method in ("keys", "get"):
        record(world.objects, method, f"objects.{method}")
    for method in ("keys", "read", "put_context"):
        record(world.store, method, f"code.{method}")
    for method in ("load", "save", "iter_stacks"):
        record(world.engine._storage, method, f"stack.{method}")
    record(world.parts.storage_quota, "read_usage", "usage")
    return names


async def test_unchanged_release_reads_only_records_and_code(world, requests):
    assert "unchanged: 2 of 2" in (await world.kn("deploy .")).err

    # Each function's record is read by the CLI, the decision and the plan. Two lookups check the target.
    functions = Counter({"stack.load": 2 * 3 + 2, "code.keys": 2, "code.read": 2})
    list_of_members = Counter({"stack.iter_stacks": 1, "stack.load": 2, "objects.keys": 3})
    assert Counter(requests) == functions + list_of_members


async def test_new_code_checks_the_quota_once_for_each_object(world, requests):
    write_files("one", {"handler.py": handler(3)})

    await world.kn("deploy one --no-wait")

    # Three listings look for the upload or the context. Each usage takes two more.
    expected = {"usage": 2, "stack.iter_stacks": 2, "code.keys": 7, "code.put_context": 2, "objects.keys": 0}
    assert {name: requests.count(name) for name in expected} == expected


@pytest.mark.parametrize(("owner", "step"), [(deploy, "add_code"), (deploy.PreparedDeployment, "send")])
async def test_checks_overlap_and_are_reported_in_order(owner, step, world):
    second_has_failed = threading.Event()

    def fail(*arguments):
        if (arguments[2] if owner is deploy else arguments[0].name) == "acme/two":
            second_has_failed.set()
            raise CommandError("the second error", Exit.FAILED)
        assert second_has_failed.wait(60)
        raise CommandError("the first error", Exit.USAGE_ERROR)

    with patch.object(owner, step, fail):
        err = (await world.kn("deploy .", Exit.USAGE_ERROR)).err

    assert err.index("the first error") < err.index("the second error") < err.index("nothing was deployed")
