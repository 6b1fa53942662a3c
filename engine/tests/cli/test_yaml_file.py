"""Project and stack files are read and written as go-yaml does."""

from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from engine.cli import yaml_file
from engine.cli.exit_codes import CliError


@pytest.mark.parametrize(
    ("text", "value"),
    [
        pytest.param("on", "on", id="yes and no are texts"),
        pytest.param("12:30:45", "12:30:45", id="no sexagesimal numbers"),
        pytest.param("2026-11-23", "2026-11-23", id="dates are texts"),
        pytest.param("0644", 420, id="old octal"),
        pytest.param("0x1F", 31, id="hexadecimal"),
        pytest.param("1_000", 1000, id="grouped digits"),
        pytest.param("1.5e3", 1500.0, id="real"),
        pytest.param("TRUE", True, id="bool"),
        pytest.param("", None, id="nothing"),
        pytest.param('"4"', "4", id="quoted"),
        pytest.param("08", 8.0, id="no octal digit"),
    ],
)
def test_scalars_parse_like_pulumi(text: str, value: Any) -> None:
    parsed = yaml_file.load(f"key: {text}\n", "here")["key"]

    assert (parsed, type(parsed)) == (value, type(value))


def test_parse_error_names_file() -> None:
    with pytest.raises(CliError, match=r"Pulumi\.yaml is not valid YAML"):
        yaml_file.load("a: [", "Pulumi.yaml")


def test_yaml_is_written_as_pulumi_writes_it() -> None:
    value = {
        "a": "4",
        "b": ["x", {"c": True}],
        "d": "true",
        "e": "one\ntwo\n",
        "f": "",
        "g": "plain text",
        "h": 1.5,
    }

    assert yaml_file.dump(value) == (
        'a: "4"\nb:\n  - x\n  - c: true\nd: "true"\ne: |\n  one\n  two\nf: ""\ng: plain text\nh: 1.5\n'
    )


COMMENTED = """\
# who owns this
encryptionsalt: v1:x
config:
  # the size
  shop:size: "4" # in rooms
  shop:tree:
    a: 1 # one

    # two
    b: [1, 2]
  # last
# the end
"""


def test_edit_preserves_other_comments() -> None:
    document = yaml_file.load(COMMENTED, "here")
    document["config"]["shop:tree"]["a"] = 2

    assert yaml_file.update_document(COMMENTED, document) == COMMENTED.replace("a: 1 # one", "a: 2")


def test_edit_appends_and_removes_keys() -> None:
    document = yaml_file.load(COMMENTED, "here")
    document["config"]["shop:new"] = {"x": "y"}
    del document["config"]["shop:size"]

    assert yaml_file.update_document(COMMENTED, document) == COMMENTED.replace(
        '  shop:size: "4" # in rooms\n', ""
    ).replace("    b: [1, 2]\n", "    b: [1, 2]\n  shop:new:\n    x: y\n")


def test_flow_style_file_is_rewritten() -> None:
    assert yaml_file.update_document("{a: 1}", {"a": 2}) == "a: 2\n"


SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**40), 2**40),
    st.text(st.characters(exclude_categories=["Cs", "Cc"]), max_size=12),
    st.sampled_from(
        ["yes", "0644", "1:30", "2026-01-01", "~", "a: b", "# no", "x\ny", " ", "1e3", "0x1", "-"]
    ),
)
VALUES = st.recursive(
    SCALARS,
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(st.text("abc:_", min_size=1, max_size=4), inner, max_size=3)
    ),
    max_leaves=8,
)
DOCUMENTS = st.dictionaries(st.text("abc", min_size=1, max_size=3), VALUES, min_size=1, max_size=4)


@given(DOCUMENTS, DOCUMENTS)
def test_edited_document_round_trips(old: dict[str, Any], new: dict[str, Any]) -> None:
    text = yaml_file.dump(old)

    assert yaml_file.load(text, "old") == old
    assert yaml_file.load(yaml_file.update_document(text, new), "new") == new


@given(DOCUMENTS)
def test_output_is_readable_by_pyyaml(document: dict[str, Any]) -> None:
    texts = {key: value for key, value in document.items() if isinstance(value, str)}

    assert yaml.safe_load(yaml_file.dump(texts)) == texts
