"""Lists stacks in name order, using paginated file listings.

Storage backends sort by file name, not by stack name: `a-b.json` comes before `a.json`. If a stack's file may
be on a later page, the stack is looked up by name.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from kn_common.state_storage.backend import Backend
from kn_common.state_storage.compression import checkpoint_keys
from kn_common.state_storage.pages import FIRST_PAGE_SIZE, PAGE_SIZE, Part
from kn_common.state_storage.stack_names import StackRef, is_name

STACKS: Final = ".pulumi/stacks"
CHECKPOINT: Final = re.compile(r"(?P<stack>.+)\.json(\.gz|\.zst)?")
KEY_CACHE_SECONDS: Final = 60.0
"""How long checkpoint keys are cached. Another process may change a key, by using another compression."""
_SEPARATOR: Final = re.compile(r"[-.]")
"""Characters in stack names that sort before the `.json` suffix."""


class ListedStack(NamedTuple):
    """A stack in a listing."""

    name: str
    mark: str
    """Changes with every write of the state. Empty if unknown."""
    key: str
    """Key of the checkpoint. Empty if unknown."""


def list_stacks(
    backend: Backend, project: str, prefix: str = "", after: str = "", *, eager: bool = False
) -> Iterator[ListedStack]:
    """Yield the project's stacks whose names start with `prefix` and sort after `after`, sorted by name.

    `eager` reads all pages first. That takes fewer requests if the caller needs every stack.
    """
    folder = f"{STACKS}/{project}"
    looked_up: set[str] = set()  # Stacks whose files may be on a later page, or that are known not to exist.
    pages = backend.pages(folder, prefix, after, PAGE_SIZE if eager else FIRST_PAGE_SIZE)
    if eager:
        pages = iter([Part([file for page in pages for file in page.files], False)])
    for files, has_more in pages:
        stacks: dict[str, ListedStack] = {}
        for file, version in files:
            match = CHECKPOINT.fullmatch(file)
            name = match["stack"] if match else ""
            if name > after and name not in looked_up and is_name(name):
                is_unique = name not in stacks
                stacks[name] = (
                    ListedStack(name, version, f"{folder}/{file}") if is_unique else _ambiguous(name)
                )
        candidates: set[str] = set()
        if has_more and files:
            last = files[-1][0].rpartition(".json")[0] or files[-1][0]
            if last in stacks:
                looked_up.add(last)
                stacks[last] = _ambiguous(last)
            shorter = (
                {last[: match.start()] for match in _SEPARATOR.finditer(last)} - looked_up - stacks.keys()
            )
            candidates = {
                name for name in shorter if name > after and name.startswith(prefix) and is_name(name)
            }
            looked_up |= candidates
        for name in sorted(stacks.keys() | candidates):
            if name in stacks:
                yield stacks[name]
            elif _exists(backend, StackRef(project, name)):
                yield _ambiguous(name)


def _ambiguous(name: str) -> ListedStack:
    """Return a stack that may have several files."""
    return ListedStack(name, "", "")


def _exists(backend: Backend, stack: StackRef) -> bool:
    return bool(backend.modified(*checkpoint_keys(stack)))
