"""Stores the selected stack in the same place as the Pulumi CLI, so that both share it."""

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from engine.cli.backend import home, read_settings
from engine.cli.project import Project
from kn_common.atomic_files import write_atomically
from kn_common.state_storage.stack_names import ORGANIZATION


class Selection:
    """The selected stack of each backend, in the format of Pulumi 3.256 and later.

    Older versions store one selection for all backends. It applies to backends that have no selection of
    their own (pkg/workspace/settings.go). The next selection removes it, because older versions would
    otherwise use a different stack.
    """

    def __init__(self, project: Project, env: Mapping[str, str], backend: str) -> None:
        self._project = project
        self._backend = backend
        digest = hashlib.sha1(str(project.path).encode(), usedforsecurity=False).hexdigest()
        self._path = home(env) / "workspaces" / f"{project.name}-{digest}-workspace.json"

    def get(self) -> str:
        """Return the selected stack's name, or an empty string."""
        settings = read_settings(self._path)
        stacks = _stacks(settings)
        names = {stacks.get(self._backend, settings.get("stack"))}
        if not self._backend and stacks:  # commands that use only files need no backend
            names = set(stacks.values())
        stack = names.pop() if len(names) == 1 else None
        return stack.rsplit("/", 1)[-1] if isinstance(stack, str) else ""

    def put(self, stack: str) -> None:
        """Select a stack. An empty name removes the selection."""
        settings = read_settings(self._path)
        stacks = {url: name for url, name in _stacks(settings).items() if url != self._backend}
        if stack:
            stacks[self._backend] = f"{ORGANIZATION}/{self._project.name}/{stack}"
        settings = {key: value for key, value in settings.items() if key not in ("stack", "stacks")}
        if stacks:
            settings["stacks"] = stacks
        if not settings:
            self._path.unlink(missing_ok=True)
            return
        self._path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(self._path, json.dumps(settings))


def _stacks(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the selected stacks by backend URL."""
    stacks = settings.get("stacks")
    return stacks if isinstance(stacks, dict) else {}
