"""Deletion of IAM roles and versioning of policies."""

from typing import Any

import pytest

from engine import UpdateFailed
from engine.tests.aws.catalogue import READ, TRUST
from engine.tests.aws.cloud import Cloud, Resource

pytestmark = pytest.mark.long


def test_deleting_role_with_external_policy_requires_force(cloud: Cloud) -> None:
    def program(**props: Any) -> Any:
        return lambda: Resource("aws:iam/role:Role", "it", {"name": "it", "assumeRolePolicy": TRUST, **props})

    cloud.up(program())
    cloud.call("iam", "put_role_policy", RoleName="it", PolicyName="theirs", PolicyDocument=READ)

    with pytest.raises(UpdateFailed, match=r"the role it is in use.*set forceDetachPolicies to true"):
        cloud.destroy()
    cloud.up(program(forceDetachPolicies=True))
    cloud.destroy()
    assert cloud.call("iam", "list_roles")["Roles"] == []


def test_policy_versions_stay_within_iam_limit(cloud: Cloud) -> None:
    def program(number: int) -> Any:
        text = READ.replace(":source", f":source{number}")
        return lambda: Resource("aws:iam/policy:Policy", "it", {"policy": text})

    for number in range(7):
        cloud.up(program(number))

    arn = cloud.state("it")["id"]
    assert len(cloud.call("iam", "list_policy_versions", PolicyArn=arn)["Versions"]) == 5
    cloud.destroy()
    assert cloud.call("iam", "list_policies", Scope="Local")["Policies"] == []
