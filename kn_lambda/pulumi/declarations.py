"""Records which functions the running program declares, so that no other resource deletes them.

Two resources of a state can have the same function, for example after a rename with an import. Both engines
check every declared resource before they delete the obsolete ones, also in the run after an interruption.
Those calls can reach different providers, so all providers of a run share the declarations.
"""

import contextlib
import fcntl
import json
import os
import re
import tempfile
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import IO


@dataclass(frozen=True, kw_only=True)
class Declaration:
    """A resource of the program, and its function."""

    urn: str
    namespace: str
    """The Kubernetes namespace of the function's environment."""
    name: str
    """The function's full name."""
    is_new: bool
    """Whether the engine is about to create the resource, or its replacement."""
    has_default_tenant: bool
    """Whether neither the program, function.yaml nor the provider's configuration names the tenant."""


class Declarations:
    """The declarations of providers that run in one process. Thread-safe."""

    def __init__(self) -> None:
        self._by_urn: dict[str, Declaration] = {}
        self._lock = threading.Lock()

    def add(self, declaration: Declaration) -> None:
        """Record a declaration, in place of the resource's previous one."""
        with self._lock:
            self._by_urn[declaration.urn] = declaration

    def read(self) -> list[Declaration]:
        """Return all declarations of the run."""
        with self._lock:
            return list(self._by_urn.values())


class SharedDeclarations(Declarations):
    """The declarations of Pulumi's CLI, which starts a process for each provider. Methods raise OSError.

    Each process appends to a temporary file that is named after the engine's address. It locks that file
    while it lives, so the file of a killed process does not count in a later run with the same address.
    """

    def __init__(self, engine_address: str) -> None:
        super().__init__()
        self._prefix = f"kn-lambda-pulumi-{re.sub(r'[^0-9A-Za-z]', '_', engine_address)}-"
        self._file: IO[str] | None = None

    def add(self, declaration: Declaration) -> None:
        """Record a declaration, in place of the resource's previous one."""
        with self._lock:
            if self._file is None:
                self._file = tempfile.NamedTemporaryFile("w", prefix=self._prefix)  # noqa: SIM115 - see `close`
                fcntl.flock(self._file, fcntl.LOCK_EX)
            self._file.write(json.dumps(vars(declaration)) + "\n")
            self._file.flush()

    def read(self) -> list[Declaration]:
        """Return all declarations of the run."""
        paths = Path(tempfile.gettempdir()).glob(f"{self._prefix}*")
        return list({each.urn: each for path in paths for each in _read_locked_file(path)}.values())

    def close(self) -> None:
        """Delete this process's file."""
        if self._file:
            self._file.close()


def _read_locked_file(path: Path) -> Iterator[Declaration]:
    with contextlib.suppress(FileNotFoundError):
        if path.lstat().st_uid != os.getuid():
            return
        with path.open() as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                yield from (Declaration(**json.loads(line)) for line in file if line.endswith("\n"))
