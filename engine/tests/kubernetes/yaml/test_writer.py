"""Objects as YAML that all tools read alike."""

import pytest

from engine.kubernetes.yaml.writer import dump


@pytest.mark.parametrize(
    "value",
    ["1e3", "12e45", "0x1F", "0o17", "1_0", "on", "no", "null", "~", "2026-01-31", "1:20", "=", ".5", "-"],
)
def test_ambiguous_strings_are_quoted(value):
    assert f"a: '{value}'" in dump({"a": value})


def test_multiline_string_uses_block_style():
    assert dump({"a": "b\nc\n"}) == "a: |\n  b\n  c\n"
