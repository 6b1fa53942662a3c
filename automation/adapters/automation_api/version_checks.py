"""Checks the expected version of a stack while the CLI holds the stack's lock.

The CLI has no such check. However, it runs the program while it holds the lock, before it changes any
resource other than the stack resource. The check is therefore the first step of the program. A destroy
without a program is checked before the CLI acquires the lock.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from engine import ABSENT, StackMoved, open_backend
from engine.protocol import Program
from engine.state import checkpoint
from kn_common.state_storage.stack_files import Storage, checkpoint_version
from kn_common.state_storage.stack_names import StackRef

_VERSION_CONFLICT: Final = re.compile(r"at version (\S+), not at the expected (\S+);")
_NONE: Final = "(none)"


@dataclass(frozen=True)
class VersionCheckedProgram:
    """A program that raises StackMoved if the state is not at the expected version."""

    program: Program
    backend_url: str
    stack: StackRef
    expect: str

    def __call__(self) -> None:
        """Check the version, then run the program."""
        check_version(Storage(open_backend(self.backend_url)), self.stack, self.expect)
        self.program()


def check_version(storage: Storage, stack: StackRef, expect: str) -> None:
    """Raise StackMoved if the state is not at the expected version."""
    current_version = stored_version(storage, stack)
    if current_version != expect:
        raise StackMoved(expected=expect, present=current_version)


def stored_version(storage: Storage, stack: StackRef) -> str:
    """Return the version of the stack's state."""
    data = storage.load(stack)
    return ABSENT if data is None or not checkpoint.parse(data).deployed else checkpoint_version(data)


def parse_stack_moved(diagnostics: Iterable[str]) -> StackMoved | None:
    """Return the StackMoved error reported in the CLI's diagnostics, or None."""
    for text in diagnostics:
        match = _VERSION_CONFLICT.search(text)
        if match:
            current_version, expected = ("" if part == _NONE else part for part in match.groups())
            return StackMoved(expected=expected, present=current_version)
    return None
