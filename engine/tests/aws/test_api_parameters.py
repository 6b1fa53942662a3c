"""Conversion between resource properties and API parameters."""

from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from engine.aws.api_parameters import from_api, to_api
from engine.aws.diff import canonical, compare
from engine.aws.types import TYPES
from engine.tests.aws.catalogue import rules

LIFECYCLE = TYPES["aws:s3/bucketLifecycleConfiguration:BucketLifecycleConfiguration"]


@settings(deadline=None)
@given(found=st.lists(rules, max_size=3))
def test_rules_round_trip_through_api_parameters(found: list[dict[str, Any]]) -> None:
    fields = LIFECYCLE.props["rules"].fields
    back = [from_api(fields, to_api(fields, rule)) for rule in found]

    assert canonical(LIFECYCLE.props["rules"], back) == canonical(LIFECYCLE.props["rules"], found)
    assert not compare(LIFECYCLE, {"rules": back}, {"rules": found}).changes
