"""Tests that text files are decoded correctly, or rejected with the file name."""

import codecs

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kn_common import textfiles

TEXT = 'name: "Größe"\nnext: 東京\n'
BYTE_ORDER_MARKS = {
    "utf-8": codecs.BOM_UTF8,
    "utf-16-le": codecs.BOM_UTF16_LE,
    "utf-16-be": codecs.BOM_UTF16_BE,
    "utf-32-le": codecs.BOM_UTF32_LE,
    "utf-32-be": codecs.BOM_UTF32_BE,
}


@pytest.mark.parametrize("encoding", BYTE_ORDER_MARKS)
@pytest.mark.parametrize("mark", [True, False], ids=["with a mark", "without one"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"], ids=["LF", "CRLF", "CR"])
def test_reads_unicode_encodings_and_line_endings(tmp_path, encoding, mark, end):
    file = tmp_path / "notes.yaml"
    file.write_bytes((BYTE_ORDER_MARKS[encoding] if mark else b"") + TEXT.replace("\n", end).encode(encoding))

    assert textfiles.read(file) == TEXT


@pytest.mark.parametrize("encoding", ["cp1252", "cp850", "mac_roman"])
def test_rejects_legacy_code_page_with_advice(encoding):
    with pytest.raises(textfiles.UnreadableText, match=r"^notes\.yaml is not UTF-8.*save it as UTF-8"):
        textfiles.decode("Größe".encode(encoding), "notes.yaml")


def test_rejects_binary_data():
    with pytest.raises(textfiles.UnreadableText, match="picture is binary"):
        textfiles.decode(b"abcd\0efg", "picture")


TEXTS = st.text(st.characters(exclude_characters="\0\r\ufeff", exclude_categories=["Cs"]))


@given(TEXTS, st.sampled_from([*BYTE_ORDER_MARKS]))
def test_text_with_bom_round_trips(text, encoding):
    assert textfiles.decode(BYTE_ORDER_MARKS[encoding] + text.encode(encoding), "x") == text
