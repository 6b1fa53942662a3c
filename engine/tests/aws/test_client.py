"""AWS client errors, timeouts and sharing."""

from typing import Any

import pytest
from botocore.exceptions import ReadTimeoutError

from engine import UpdateFailed
from engine.aws.config import settings_of
from engine.tests.aws.cloud import REGION, Cloud, bucket, reject_requests


@pytest.mark.long
def test_error_names_operation_code_and_remedy(cloud: Cloud) -> None:
    reject_requests(cloud, "create_bucket", 1, "AccessDenied", "you shall not")

    with pytest.raises(
        UpdateFailed, match=r"s3:create_bucket failed with AccessDenied.*you shall not; grant this"
    ):
        cloud.up(bucket())

    cloud.faults.clear()
    assert cloud.up(bucket()).changes["create"] == 1


@pytest.mark.long
def test_refresh_timeout_leaves_state_unchanged(cloud: Cloud) -> None:
    def lose_response(_: dict[str, Any]) -> None:
        raise ReadTimeoutError(endpoint_url="http://s3")

    cloud.up(bucket())
    before = cloud.state("it")
    cloud.faults["head_bucket"] = lose_response

    with pytest.raises(UpdateFailed, match="no valid response"):
        cloud.refresh()

    assert cloud.state("it") == before


def test_equal_settings_share_clients(cloud: Cloud) -> None:
    with_keys, without_keys = (
        settings_of({"region": REGION, "accessKey": "a", "secretKey": "b"}),
        settings_of({"region": REGION}),
    )

    session = cloud.providers._session_for(with_keys)

    assert (
        cloud.providers._session_for(settings_of({"region": REGION, "accessKey": "a", "secretKey": "b"}))
        is session
    )
    assert cloud.providers._session_for(without_keys) is not session
    assert session.client("s3", REGION) is session.client("s3", REGION)
