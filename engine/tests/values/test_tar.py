"""Tar streams as Go writes them, which every other program reads as well."""

import io
import tarfile

import pytest

from engine.values import tar


@pytest.mark.parametrize("name", ["a", "folder/" + "b" * 99, "c" * 200, "ä/ö"])
def test_member_names_round_trip(name: str) -> None:
    data = tar.stream([(name, b"content"), ("last", b"")])

    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        assert archive.getnames() == [name, "last"]
        member = archive.extractfile(name)
        assert member is not None
        assert member.read() == b"content"
