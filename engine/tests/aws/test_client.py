"""Calls to AWS: errors that say what to do, answers that do not come."""

from typing import Any

import pytest
from botocore.exceptions import ReadTimeoutError

from engine import UpdateFailed
from engine.aws.config import settings_of
from engine.tests.aws.cloud import REGION, Cloud, bucket, refuse_times


@pytest.mark.long
def test_a_refusal_names_the_request_the_code_and_a_remedy_and_leaves_nothing_pending(cloud: Cloud) -> None:
    refuse_times(cloud, "create_bucket", 1, "AccessDenied", "you shall not")

    with pytest.raises(
        UpdateFailed, match=r"s3:create_bucket failed with AccessDenied.*you shall not; grant this"
    ):
        cloud.up(bucket())

    cloud.faults.clear()
    assert cloud.up(bucket()).changes["create"] == 1


@pytest.mark.long
def test_a_refresh_without_an_answer_fails_and_leaves_the_record_alone(cloud: Cloud) -> None:
    def lose_answer(_: dict[str, Any]) -> None:
        raise ReadTimeoutError(endpoint_url="http://s3")

    cloud.up(bucket())
    before = cloud.state("it")
    cloud.faults["head_bucket"] = lose_answer

    with pytest.raises(UpdateFailed, match="no valid response"):
        cloud.refresh()

    assert cloud.state("it") == before


def test_equal_settings_share_clients_and_others_do_not(cloud: Cloud) -> None:
    one, two = (
        settings_of({"region": REGION, "accessKey": "a", "secretKey": "b"}),
        settings_of({"region": REGION}),
    )

    session = cloud.providers._session_for(one)

    assert (
        cloud.providers._session_for(settings_of({"region": REGION, "accessKey": "a", "secretKey": "b"}))
        is session
    )
    assert cloud.providers._session_for(two) is not session
    assert session.client("s3", REGION) is session.client("s3", REGION)
