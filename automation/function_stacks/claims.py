"""Records who owns a name that several IDs can result in.

A claim is one object in the bucket of functions' stacks, and a conditional write decides who was first. It is
never changed or deleted, because addresses, logs, images and Secrets outlive their function.
"""

import json
from collections.abc import Set

from automation.ports import ObjectStore
from components import naming


class Claims:
    """The claims of one kind of name. Methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, kind: str) -> None:
        self._objects = objects
        self._folder = f"{naming.NAME_CLAIMS}{kind}/"

    def read(self, name: str) -> Set[str]:
        """Return the owners of a name. Only a name that an earlier release has shared has several."""
        return frozenset(json.loads(self._objects.get(self._folder + name) or b"[]"))

    def claim(self, name: str, owners: Set[str]) -> Set[str]:
        """Give a name to these owners unless it has some already, and return its owners."""
        if existing := self.read(name):
            return existing
        is_first = self._objects.create(self._folder + name, json.dumps(sorted(owners)).encode())
        return owners if is_first else self.read(name)
