"""Reads the objects of a backup, or of the storage, as the control plane would."""

import bisect
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from typing import Final

from automation.function_stacks.checkpoint import Checkpoint
from automation.functions.serialization import UnreadableRecord
from automation.functions.state import FunctionState
from components import naming
from components.naming import stages
from installer.buckets import Location
from kn_common.state_storage.compression import decompress
from kn_common.state_storage.errors import StackError
from kn_common.state_storage.listing import CHECKPOINT
from kn_common.state_storage.stack_names import STACKS, StackRef

_CHECKPOINT_KEY: Final = re.compile(rf"{re.escape(STACKS)}(?P<project>[^/]+)/{CHECKPOINT.pattern}")
_READERS: Final = 8


class StorageContents:
    """A ReadableBucket over the state and context buckets. Methods raise what `read` raises."""

    def __init__(
        self, buckets: Sequence[str], etags: Mapping[Location, str], read: Callable[[Location], bytes | None]
    ) -> None:
        self.state_bucket, self.source_bucket, self.context_bucket = buckets
        self.etags = etags
        self._locations = sorted(etags)
        self._read = read

    def locate(self, key: str) -> Location:
        """Return where the control plane stores a key."""
        return self.state_bucket if key.startswith(naming.LONG_TERM) else self.context_bucket, key

    def find(self, bucket: str, prefix: str) -> Iterator[Location]:
        """Yield the objects with a prefix."""
        for position in range(bisect.bisect_left(self._locations, (bucket, prefix)), len(self._locations)):
            if (location := self._locations[position])[0] != bucket or not location[1].startswith(prefix):
                return
            yield location

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        """See ReadableBucket."""
        return (key for _, key in self.find(*self.locate(prefix)) if key > after)

    def get(self, key: str) -> bytes | None:
        """See ReadableBucket."""
        return self._read(location) if (location := self.locate(key)) in self.etags else None

    @cached_property
    def records(self) -> dict[str, FunctionState | None]:
        """The record of each stack. None means that it is unreadable."""
        matches = (_CHECKPOINT_KEY.fullmatch(key) for _, key in self.find(self.state_bucket, STACKS))
        with ThreadPoolExecutor(_READERS) as pool:
            return dict(filter(None, pool.map(self._read_record, filter(None, matches))))

    def has_functions(self, scope: str) -> bool:
        """Return whether a tenant or a stage has functions, or an unreadable record that may be one."""
        if scope in self._scopes_with_functions:
            return True
        prefix = naming.stack_prefix(scope)
        return any(state is None and stack.startswith(prefix) for stack, state in self.records.items())

    @cached_property
    def _scopes_with_functions(self) -> set[str]:
        ids = {
            state.function.third_party_id for state in self.records.values() if state and not state.is_gone
        }
        return ids | set(map(stages.owner_of, ids))

    def _read_record(self, match: re.Match[str]) -> tuple[str, FunctionState | None] | None:
        key, stack = match[0], match["stack"]
        try:
            data = decompress(self._read((self.state_bucket, key)) or b"", key)
            state = Checkpoint(StackRef(match["project"], stack), {}, data).snapshot().state()
        except (StackError, UnreadableRecord):
            return stack, None
        return (stack, state) if state else None
