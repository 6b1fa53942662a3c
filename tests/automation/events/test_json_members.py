"""Tests reading and changing a JSON object without encoding its values again."""

import json
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.events.http_event import structured_attributes
from automation.events.json_members import MAX_DECODED_BYTES, read_members, replace_members
from tests.automation.tables import cases

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(),
    lambda values: st.lists(values, max_size=3) | st.dictionaries(st.text(), values, max_size=3),
    max_leaves=5,
)


@given(
    st.dictionaries(st.text(), VALUES, max_size=4),
    st.sampled_from([None, 1]),
    st.booleans(),
    st.sampled_from(["utf-8", "utf-8-sig", "utf-16"]),
)
def test_reads_what_the_json_module_reads(document, indent, ensure_ascii, encoding):
    body = f" {json.dumps(document, indent=indent, ensure_ascii=ensure_ascii)}\n".encode(encoding)

    assert {name: json.loads(text) for name, text in read_members(body).items()} == document


def test_replacing_keeps_the_text_of_other_values():
    body = '{"data": ["я", 1e9, 1.10], "old": 1, "code": 1, "code": 2}'.encode()

    assert replace_members(body, {"code": "3"}, {"old"}) == '{"data":["я", 1e9, 1.10],"code":"3"}'.encode()


@cases(b"", b"[]", b"17", b'"text"', b'{"a": 1', b"{1: 2}")
def test_rejects_other_documents(body):
    with pytest.raises(ValueError, match=r"Expecting|not a JSON object"):
        read_members(body)


@pytest.mark.parametrize("item", [b"[]", b'{"a":"]}\\""}', b'[[{"b":[1]}],2]'])
def test_large_data_is_skipped_without_decoding_it(item):
    data = b"[" + b",".join([item] * (2 * MAX_DECODED_BYTES // len(item))) + b"]"
    body = b'{"id": "1", "data": ' + data + b', "type": "t", "nested": {}}'
    tracemalloc.start()
    try:
        attributes = structured_attributes(body)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert attributes == {"id": "1", "type": "t"}
    assert peak_bytes < 4 * len(body)
    assert read_members(body)["data"] == data
    assert structured_attributes(body[:-100]) == {}
