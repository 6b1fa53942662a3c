"""Tests every compression format that Pulumi writes."""

from typing import Literal

import pytest
import zstandard
from hypothesis import given
from hypothesis import strategies as st

from kn_common.state_storage import compression
from kn_common.state_storage.errors import CheckpointRefused

Kind = Literal["none", "gzip", "zstd"]
MAGIC: dict[Kind, bytes] = {"none": b"{", "gzip": b"\x1f\x8b", "zstd": b"\x28\xb5\x2f\xfd"}


@given(data=st.binary(max_size=2000))
def test_compression_round_trip(data: bytes) -> None:
    for kind in MAGIC:
        if kind != "none" or not data.startswith((MAGIC["gzip"], MAGIC["zstd"])):
            assert compression.decompress(compression.compress(data, kind), "x") == data


@pytest.mark.parametrize("kind", ["gzip", "zstd"])
@pytest.mark.parametrize("cut", [5, 20, -1])
def test_rejects_corrupt_file_by_name(kind: Kind, cut: int) -> None:
    compressed = compression.compress(b'{"version":3}' * 100, kind)

    with pytest.raises(CheckpointRefused, match=f"place: the {kind}-compressed file is (corrupt|truncated)"):
        compression.decompress(compressed[:cut], "place")


def test_reads_zstd_from_other_writers() -> None:
    """Only some writers record the content size."""
    for writer in (zstandard.ZstdCompressor(), zstandard.ZstdCompressor(write_content_size=False)):
        assert compression.decompress(writer.compress(b"state" * 1000), "x") == b"state" * 1000
