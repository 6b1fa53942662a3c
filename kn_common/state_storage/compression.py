"""Compression of state files: none, gzip or zstd. Readers detect it by the first bytes."""

import gzip
import zlib
from collections.abc import Callable
from typing import Final, Literal

from kn_common.state_storage.errors import CheckpointRefused
from kn_common.state_storage.stack_names import StackRef

Compression = Literal["none", "gzip", "zstd"]
"""Selected by Pulumi's PULUMI_DIY_BACKEND_GZIP and PULUMI_DIY_BACKEND_ZSTD variables."""

EXTENSIONS: Final[dict[Compression, str]] = {"none": "", "gzip": ".gz", "zstd": ".zst"}
"""Suffixes of compressed files. If two files are equally old, the later one in this list is used."""

_GZIP: Final = b"\x1f\x8b"
_ZSTD: Final = b"\x28\xb5\x2f\xfd"


def compress(data: bytes, compression: Compression) -> bytes:
    """Return the compressed content of a file."""
    return _COMPRESSORS[compression](data)


def decompress(data: bytes, location: str) -> bytes:
    """Return the uncompressed content of a file. Raises CheckpointRefused if the file is damaged."""
    if data.startswith(_GZIP):
        try:
            return gzip.decompress(data)
        except (OSError, EOFError, zlib.error) as error:
            raise CheckpointRefused(f"{location}: the gzip-compressed file is corrupt: {error}") from error
    return _decompress_zstd(data, location) if data.startswith(_ZSTD) else data


def _decompress_zstd(data: bytes, location: str) -> bytes:
    import zstandard  # a C extension that few backends need

    try:
        # A streaming reader, because a file need not declare its uncompressed size.
        reader = zstandard.ZstdDecompressor().decompressobj()
        content = bytes(reader.decompress(data))
    except zstandard.ZstdError as error:
        raise CheckpointRefused(f"{location}: the zstd-compressed file is corrupt: {error}") from error
    if not reader.eof:
        raise CheckpointRefused(f"{location}: the zstd-compressed file is truncated")
    return content


def _compress_zstd(data: bytes) -> bytes:
    import zstandard

    return bytes(zstandard.ZstdCompressor().compress(data))


_COMPRESSORS: Final[dict[Compression, Callable[[bytes], bytes]]] = {
    "none": lambda data: data,
    "gzip": gzip.compress,
    "zstd": _compress_zstd,
}


def checkpoint_keys(stack: StackRef) -> list[str]:
    """Return the keys that a stack's checkpoint may have, one for each compression."""
    return [stack.checkpoint_key + extension for extension in EXTENSIONS.values()]
