"""Bodies in protobuf. test_kubectl.py has those of a real kubectl, where there is one."""

import pytest

from emulator.apiserver.errors import ApiError
from emulator.apiserver.protobuf import MAGIC, decode_object


def field(number: int, value: bytes) -> bytes:
    return bytes([number << 3 | 2, len(value)]) + value


def body(kind: bytes, content: bytes) -> bytes:
    return MAGIC + field(1, field(1, b"v1") + field(2, kind)) + field(2, content)


def test_fields_that_were_never_set_are_left_out():
    metadata = field(1, b"s") + field(2, b"") + field(5, b"")
    content = field(1, metadata) + field(2, field(1, b"a") + field(2, b"\xff")) + field(3, b"")

    assert decode_object(body(b"Secret", content)) == {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "s"},
        "data": {"a": "/w=="},
    }


@pytest.mark.parametrize(
    ("sent", "status"),
    [
        pytest.param(b"{}", 400, id="no prefix"),
        pytest.param(MAGIC, 400, id="empty"),
        pytest.param(body(b"Secret", field(1, field(1, b"s")))[:-1], 400, id="cut off"),
        pytest.param(body(b"Secret", b"\x08\x01"), 400, id="a number for a struct"),
        pytest.param(body(b"Pod", b""), 415, id="another kind"),
        pytest.param(body(b"Secret", field(1, field(14, b"finalizer"))), 415, id="another field"),
    ],
)
def test_what_cannot_be_read_whole_is_refused(sent, status):
    with pytest.raises(ApiError) as refusal:
        decode_object(sent)

    assert refusal.value.code == status
