import time

import pulumi
import pytest

from engine import UpdateFailed
from engine.tests.aws.catalogue import READ, TRUST
from engine.tests.aws.cloud import Cloud, Resource, reject_requests

pytestmark = pytest.mark.long


def test_attachment_retries_until_role_is_visible(cloud: Cloud) -> None:
    def program() -> None:
        role = Resource("aws:iam/role:Role", "role", {"assumeRolePolicy": TRUST})
        Resource("aws:iam/rolePolicy:RolePolicy", "it", {"role": role.id, "policy": READ})

    reject_requests(cloud, "put_role_policy", 2, "NoSuchEntity")

    assert cloud.up(program).changes["create"] == 3
    assert cloud.writes.count("put_role_policy") == 3


@pytest.mark.virtual_clock
def test_retries_stop_at_custom_timeout(cloud: Cloud) -> None:
    def program() -> None:
        timeouts = pulumi.CustomTimeouts(create="1s")
        options = pulumi.ResourceOptions(custom_timeouts=timeouts)
        Resource("aws:iam/rolePolicy:RolePolicy", "it", {"role": "missing", "policy": READ}, options)

    started = time.monotonic()
    with pytest.raises(UpdateFailed, match="NoSuchEntity"):
        cloud.up(program)

    assert time.monotonic() - started < 10
