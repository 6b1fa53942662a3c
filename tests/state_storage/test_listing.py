"""Stacks are listed in the order of their names, as far as somebody reads, whatever the storage's order."""

import itertools
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from state_storage import folder, s3
from state_storage.backend import open_backend
from state_storage.folder import FileBackend
from state_storage.listing import list_stacks
from state_storage.pages import Part
from state_storage.stack_files import Storage
from state_storage.stack_names import StackRef

FOLDER = ".pulumi/stacks/p"
NAMES = ["a", "a-b", "a-b-1", "a-b-2", "a-c", "a.b", "a0", "b", "b-1", "b-1-x", "b-2", "c"]


class Sorted(FileBackend):
    """Has files of these names, and gives so many at a time."""

    def __init__(self, names: set[str], size: int) -> None:
        super().__init__("/nowhere")
        self._names, self._size = sorted(names), size

    def pages(self, folder: str, prefix: str = "", after: str = "") -> itertools.chain[Part]:
        names = [(name, name) for name in self._names if name.startswith(prefix) and name > after]
        begins = range(0, len(names), self._size)
        return itertools.chain(
            Part(names[at : at + self._size], at + self._size < len(names)) for at in begins
        )

    def modified(self, *keys: str) -> dict[str, float]:
        return {key: 0.0 for key in keys if key.rpartition("/")[2] in self._names}


names = st.text("ab-.", min_size=1, max_size=5).filter(lambda name: name not in (".", ".."))


@given(
    st.sets(names), st.sets(names), st.integers(1, 7), st.sampled_from(["", "a", "a-"]), st.just("") | names
)
def test_any_names_come_once_and_in_order(
    stacks: set[str], packed: set[str], size: int, prefix: str, after: str
) -> None:
    files = {f"{name}{end}" for name in stacks for end in (".json", ".json.bak")}
    files |= {f"{name}.json.gz" for name in packed}
    found = [one.name for one in list_stacks(Sorted(files, size), "p", prefix, after)]

    assert found == sorted(name for name in stacks | packed if name.startswith(prefix) and name > after)


@pytest.mark.parametrize("kind", ["folder", "bucket"])
def test_a_mark_changes_with_the_state_and_reading_what_is_listed_costs_one_look(
    kind: str, tmp_path: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in (folder, s3):
        monkeypatch.setattr(module, "FIRST_PAGE", 5)
        monkeypatch.setattr(module, "PAGE", 4)
    backend = open_backend(str(tmp_path) if kind == "folder" else request.getfixturevalue("s3_url"))
    storage = Storage(backend)
    for name in NAMES:
        backend.write(f"{FOLDER}/{name}.json", b"one")
        backend.copy(f"{FOLDER}/{name}.json", f"{FOLDER}/{name}.json.bak")

    before = list(storage.iter_stacks("p"))
    assert [one.name for one in before] == NAMES
    assert [one.name for one in storage.iter_stacks("p", "a-", "a-b-1")] == ["a-b-2", "a-c"]
    known = next(one for one in before if one.key)
    backend.write(known.key, b"three")
    after = list(storage.iter_stacks("p"))
    assert [one for one, other in zip(before, after, strict=True) if one.mark != other.mark] == [known]

    monkeypatch.setattr(backend, "modified", _refused)
    assert storage.load(StackRef("p", known.name)) == b"three"


def test_a_state_that_has_moved_since_it_was_listed_is_found(tmp_path: Path) -> None:
    storage = Storage(FileBackend(tmp_path))
    storage.backend.write(f"{FOLDER}/a.json", b"one")
    assert [one.name for one in storage.iter_stacks("p")] == ["a"]

    storage.backend.delete(f"{FOLDER}/a.json")
    assert storage.load(StackRef("p", "a")) is None


def _refused(*keys: str) -> dict[str, float]:
    raise AssertionError(f"looked for {keys}")
