"""Tests the cache of S3 objects."""

from kn_common.state_storage.stack_files import Storage
from kn_common.state_storage.stack_names import StackRef
from tests.support import s3server


def test_cache_never_hides_writes_by_other_process(s3_url: str) -> None:
    ours, theirs = (Storage(s3server.open_s3_backend(s3_url)) for _ in range(2))
    stack, before = StackRef("proj", "dev"), None
    for number in range(3):
        for writer, reader in ((ours, theirs), (theirs, ours)):
            data = f"{writer is ours} {number}".encode()
            with writer.locked(stack):
                writer.load(stack)
                writer.save(stack, b"on the way")
                writer.save(stack, data)
            assert reader.backend.read(f"{stack.checkpoint_key}.bak") == before
            before = data
            assert reader.load(stack) == data
            with reader.locked(stack):
                assert reader.load(stack) == data
    ours.remove(stack)
    assert (ours.load(stack), theirs.load(stack)) == (None, None)
