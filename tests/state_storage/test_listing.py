"""Tests that stacks are listed lazily in name order, regardless of the storage's key order."""

import itertools
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kn_common.state_storage import folder, listing, s3
from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.listing import list_stacks
from kn_common.state_storage.pages import Part
from kn_common.state_storage.stack_files import Storage
from kn_common.state_storage.stack_names import StackRef

FOLDER = ".pulumi/stacks/p"
NAMES = ["a", "a-b", "a-b-1", "a-b-2", "a-c", "a.b", "a0", "b", "b-1", "b-1-x", "b-2", "c"]


class PagedBackend(FileBackend):
    """Lists the given file names in pages of `size`."""

    def __init__(self, names: set[str], size: int) -> None:
        super().__init__("/nowhere")
        self._names, self._size = sorted(names), size

    def pages(
        self, folder: str, prefix: str = "", after: str = "", first_size: int = 0
    ) -> itertools.chain[Part]:
        names = [(name, name) for name in self._names if name.startswith(prefix) and name > after]
        offsets = range(0, len(names), self._size)
        return itertools.chain(
            Part(names[offset : offset + self._size], offset + self._size < len(names)) for offset in offsets
        )

    def modified(self, *keys: str) -> dict[str, float]:
        return {key: 0.0 for key in keys if key.rpartition("/")[2] in self._names}


names = st.text("ab-.", min_size=1, max_size=5).filter(lambda name: name not in (".", ".."))


@given(
    st.sets(names), st.sets(names), st.integers(1, 7), st.sampled_from(["", "a", "a-"]), st.just("") | names
)
def test_lists_each_name_once_in_order(
    stacks: set[str], packed: set[str], size: int, prefix: str, after: str
) -> None:
    files = {f"{name}{end}" for name in stacks for end in (".json", ".json.bak")}
    files |= {f"{name}.json.gz" for name in packed}
    listed_names = [entry.name for entry in list_stacks(PagedBackend(files, size), "p", prefix, after)]

    assert listed_names == sorted(
        name for name in stacks | packed if name.startswith(prefix) and name > after
    )


@pytest.mark.parametrize("kind", ["folder", "bucket"])
def test_mark_tracks_state_and_load_skips_lookup(
    kind: str, tmp_path: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in (folder, listing, s3):
        monkeypatch.setattr(module, "FIRST_PAGE_SIZE", 5)
        monkeypatch.setattr(module, "PAGE_SIZE", 4)
    backend = open_backend(str(tmp_path) if kind == "folder" else request.getfixturevalue("s3_url"))
    storage = Storage(backend)
    for name in NAMES:
        backend.write(f"{FOLDER}/{name}.json", b"one")
        backend.copy(f"{FOLDER}/{name}.json", f"{FOLDER}/{name}.json.bak")

    before = list(storage.iter_stacks("p"))
    assert [entry.name for entry in before] == NAMES
    assert [entry.name for entry in storage.iter_stacks("p", "a-", "a-b-1")] == ["a-b-2", "a-c"]
    changed_entry = next(entry for entry in before if entry.key)
    backend.write(changed_entry.key, b"three")
    after = list(storage.iter_stacks("p"))
    assert [entry for entry, other in zip(before, after, strict=True) if entry.mark != other.mark] == [
        changed_entry
    ]

    monkeypatch.setattr(backend, "modified", _fail_on_lookup)
    assert [entry.name for entry in storage.iter_stacks("p", eager=True) if entry.mark] == NAMES
    assert storage.load(StackRef("p", changed_entry.name)) == b"three"


def test_load_handles_state_deleted_after_listing(tmp_path: Path) -> None:
    storage = Storage(FileBackend(tmp_path))
    storage.backend.write(f"{FOLDER}/a.json", b"one")
    assert [entry.name for entry in storage.iter_stacks("p")] == ["a"]

    storage.backend.delete(f"{FOLDER}/a.json")
    assert storage.load(StackRef("p", "a")) is None


def _fail_on_lookup(*keys: str) -> dict[str, float]:
    raise AssertionError(f"looked for {keys}")
