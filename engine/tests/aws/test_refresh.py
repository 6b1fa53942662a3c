"""What a refresh and an import record as inputs."""

from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from engine.aws.diff import compare
from engine.aws.refresh import imported_inputs, refreshed_inputs
from engine.aws.types import TYPES
from engine.tests.aws.catalogue import rules
from engine.values.model import Secret

ROLE = TYPES["aws:iam/role:Role"]
LIFECYCLE = TYPES["aws:s3/bucketLifecycleConfiguration:BucketLifecycleConfiguration"]


@settings(deadline=None)
@given(found=st.lists(rules, min_size=1, max_size=3))
def test_refresh_and_import_produce_equivalent_inputs(
    found: list[dict[str, Any]],
) -> None:
    inputs = {"bucket": "b", "rules": Secret(found), "__defaults": []}
    outputs = {"bucket": "b", "rules": found, "region": "r"}

    assert refreshed_inputs(LIFECYCLE, inputs, outputs) == inputs
    assert not compare(LIFECYCLE, outputs, imported_inputs(LIFECYCLE, outputs)).changes


def test_refresh_updates_inputs_and_preserves_secrets() -> None:
    inputs = {"name": "a", "description": Secret("old"), "tags": {"a": "1"}}
    refreshed = refreshed_inputs(ROLE, inputs, {"name": "a", "description": "new", "tags": {}})

    assert refreshed == {"name": "a", "description": Secret("new"), "tags": {}}
