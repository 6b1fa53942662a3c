"""Tests JSON with comments, as used in tsconfig.json."""

import pytest

from kn_common.textfiles import json_comments


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ('{"a": [1, 2,], /* b, */ "c": "x, ]", // d\n}', {"a": [1, 2], "c": "x, ]"}),
        ('{"url": "http://a/*.json", "quote": "\\"//"}', {"url": "http://a/*.json", "quote": '"//'}),
    ],
)
def test_ignores_comments_and_trailing_commas(text, value):
    assert json_comments.loads(text) == value
