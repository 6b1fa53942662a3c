"""Diffs of resource inputs."""

from hypothesis import given, settings
from hypothesis import strategies as st

from engine.aws.diff import compare
from engine.aws.types import TYPES
from engine.provider import DiffKind
from engine.values.model import UNKNOWN

ROLE = TYPES["aws:iam/role:Role"]
BUCKET = TYPES["aws:s3/bucket:Bucket"]
REPOSITORY = TYPES["aws:ecr/repository:Repository"]


@settings(deadline=None)
@given(tags=st.dictionaries(st.text(max_size=5), st.text(max_size=5), max_size=4), changed=st.booleans())
def test_tags_differ_key_by_key(tags: dict[str, str], changed: bool) -> None:
    new = {**tags, "extra": "x"} if changed else tags
    if changed and tags.get("extra") == "x":
        return

    assert bool(compare(BUCKET, {"tags": tags}, {"tags": new}).changes) is changed


def test_diff_reports_paths_and_replacements() -> None:
    old = {"bucket": "a", "forceDestroy": False, "tags": {"a": "1", "b": "2"}}
    diff = compare(BUCKET, old, {"bucket": "b", "forceDestroy": False, "tags": {"a": "3", "c.d": "4"}})

    assert diff.detailed["bucket"].kind is DiffKind.UPDATE_REPLACE
    assert diff.detailed["tags.a"].kind is DiffKind.UPDATE
    assert diff.detailed["tags.b"].kind is DiffKind.DELETE
    assert diff.detailed['tags["c.d"]'].kind is DiffKind.ADD
    assert diff.replaces == ("bucket",)


def test_diff_ignores_defaults_but_not_removed_inputs() -> None:
    old = {
        "name": "a",
        "imageScanningConfiguration": {"scanOnPush": False},
        "imageTagMutability": "IMMUTABLE",
    }

    assert compare(REPOSITORY, old, {"name": "a"}).diffs == ("imageTagMutability",)
    assert compare(ROLE, {"description": "x"}, {}).diffs == ("description",)


def test_unknown_values_count_as_changes() -> None:
    diff = compare(BUCKET, {"bucket": "a", "tags": {}}, {"bucket": UNKNOWN, "tags": UNKNOWN})

    assert diff.replaces == ("bucket",)
    assert set(diff.diffs) == {"bucket", "tags"}


def test_diff_skips_ignored_paths() -> None:
    old, new = {"bucket": "a", "tags": {"a": "1"}}, {"bucket": "b", "tags": {"a": "2"}}

    assert compare(BUCKET, old, new, ("tags",)).diffs == ("bucket",)
    assert compare(BUCKET, old, new, ("tags.a", "bucket")).changes is False


def test_same_name_replacement_deletes_first() -> None:
    old = {"name": "a", "path": "/"}

    assert compare(ROLE, old, {"name": "a", "path": "/x/", "__defaults": []}).delete_before_replace
    assert not compare(ROLE, old, {"name": "a", "path": "/x/", "__defaults": ["name"]}).delete_before_replace
    assert not compare(ROLE, old, {"name": "b", "path": "/x/", "__defaults": []}).delete_before_replace
