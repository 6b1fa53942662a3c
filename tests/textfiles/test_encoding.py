"""Texts as people save them: read as they were meant, or refused with the file's name."""

import codecs

import pytest
from hypothesis import given
from hypothesis import strategies as st

import textfiles

SAID = 'name: "Größe"\nnext: 東京\n'
MARKED = {
    "utf-8": codecs.BOM_UTF8,
    "utf-16-le": codecs.BOM_UTF16_LE,
    "utf-16-be": codecs.BOM_UTF16_BE,
    "utf-32-le": codecs.BOM_UTF32_LE,
    "utf-32-be": codecs.BOM_UTF32_BE,
}


@pytest.mark.parametrize("encoding", MARKED)
@pytest.mark.parametrize("mark", [True, False], ids=["with a mark", "without one"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"], ids=["LF", "CRLF", "CR"])
def test_files_with_a_byte_order_mark_or_declared_encoding_are_read(tmp_path, encoding, mark, end):
    file = tmp_path / "notes.yaml"
    file.write_bytes((MARKED[encoding] if mark else b"") + SAID.replace("\n", end).encode(encoding))

    assert textfiles.read(file) == SAID


@pytest.mark.parametrize("encoding", ["cp1252", "cp850", "mac_roman"])
def test_a_legacy_code_page_is_refused_with_the_files_name_and_what_to_do(encoding):
    with pytest.raises(textfiles.UnreadableText, match=r"^notes\.yaml is not UTF-8.*save it as UTF-8"):
        textfiles.decode("Größe".encode(encoding), "notes.yaml")


def test_bytes_that_are_no_text_are_refused():
    with pytest.raises(textfiles.UnreadableText, match="picture is binary"):
        textfiles.decode(b"abcd\0efg", "picture")


TEXTS = st.text(st.characters(exclude_characters="\0\r\ufeff", exclude_categories=["Cs"]))


@given(TEXTS, st.sampled_from([*MARKED]))
def test_every_text_comes_back_from_every_encoding_with_a_mark(text, encoding):
    assert textfiles.decode(MARKED[encoding] + text.encode(encoding), "x") == text
