"""Stack names, and the paths of a stack's files in Pulumi's backend layout."""

import re
from dataclasses import dataclass

from kn_common.state_storage.errors import StackError

_NAME = re.compile(r"[A-Za-z0-9_.-]{1,100}")
STACKS = ".pulumi/stacks/"
ORGANIZATION = "organization"
"""The only organization of file and bucket backends."""


def is_name(text: str) -> bool:
    """Return whether the text is a valid name of a stack or project."""
    return _NAME.fullmatch(text) is not None and text not in (".", "..")


@dataclass(frozen=True, order=True)
class StackRef:
    """A stack, by project and name. Each has 1 to 100 characters of `A-Z a-z 0-9 _ . -`."""

    project: str
    name: str

    def __post_init__(self) -> None:
        for kind, value in (("project", self.project), ("stack", self.name)):
            if not is_name(value):
                raise StackError(
                    f"{value!r} is not a valid {kind} name; allowed: 1 to 100 letters, digits, '_', '.' "
                    "and '-'"
                )

    @property
    def full_name(self) -> str:
        """The fully qualified name, `organization/<project>/<stack>`."""
        return f"{ORGANIZATION}/{self.project}/{self.name}"

    @property
    def checkpoint_key(self) -> str:
        """Path of the uncompressed checkpoint."""
        return f"{STACKS}{self.project}/{self.name}.json"

    @property
    def tags_key(self) -> str:
        """Path of the stack's tags, if it has any."""
        return f"{STACKS}{self.project}/{self.name}.pulumi-tags"

    @property
    def locks_folder(self) -> str:
        """Folder of the stack's lock files."""
        return f".pulumi/locks/{ORGANIZATION}/{self.project}/{self.name}"

    @property
    def history_folder(self) -> str:
        """Folder of the stack's history."""
        return f".pulumi/history/{self.project}/{self.name}"

    @property
    def backups_folder(self) -> str:
        """Folder of the checkpoint backups, one for each operation."""
        return f".pulumi/backups/{self.project}/{self.name}"

    def __str__(self) -> str:
        return f"{self.project}/{self.name}"
