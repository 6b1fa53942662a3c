"""Discovers local platforms, and decides which of them are trusted.

The working directory may be a clone of an untrusted repository with arbitrary files. An address found there
is trusted only if a platform registered it in the user's state folder at startup, or if the user trusted it
explicitly.
"""

import contextlib
import hashlib
import json
import os
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from kn_common.atomic_files import write_atomically
from kn_common.terminal_text import to_one_line
from kn_lambda import platform_code
from kn_lambda.errors import CommandError, Exit

LOCAL: Final = "local"
"""Built-in context for the platform on this machine."""
TOKEN: Final = "api-token"  # noqa: S105 - a file's name
REVIEWER: Final = "reviewer"
"""Built-in context for a second user of the local platform, who can approve the first user's plans."""
TOKENS: Final = {LOCAL: TOKEN, REVIEWER: "reviewer-token"}
"""Token file names for both contexts, in the platform's data folder."""
_DATA: Final = Path(".local", "run")
"""Data folder of a platform, in a checkout."""
_ADDRESSES: Final = "addresses.json"
_REGISTRY_FOLDER: Final = "platforms"
"""Folder with the addresses of trusted platforms, one file per data folder."""
_RUNNING: Final = "running"
"""Symlink to the folder of the platform that was started last from a checkout."""
_CHECKOUT: Final = platform_code.ROOT
"""This program runs from the checkout, so the checkout's files are trusted."""


class Addresses(NamedTuple):
    """The addresses of a platform to which tokens and Secrets are sent."""

    service: str
    api: str
    """The URL of the Kubernetes API."""


def find_nearest(folder: Path, state: Path) -> tuple[Path, Addresses] | None:
    """Return the data folder and addresses of the nearest platform, or None.

    Platforms of enclosing checkouts come first. Raises CommandError if the nearest is not trusted.
    """
    platform = next(_discover(folder, state), None)
    if platform and platform[1] not in _trusted_addresses(state):
        data, addresses = platform
        raise CommandError(
            f"{data / _ADDRESSES} points to an untrusted platform: "
            f"{addresses.service}{addresses.api and f', with the Kubernetes API {addresses.api}'}\n  no "
            f"request was "
            "sent; delete the file, or select another platform with --server or --context",
            Exit.USAGE_ERROR,
            f"if you trust it: kn-lambda context set {LOCAL} --server "
            f"{to_one_line(shlex.quote(addresses.service))}",
        )
    return platform


def trust(service: str, folder: Path, state: Path, *, dry_run: bool = False) -> None:
    """Trust the platform with this address, among those discovered from the folder.

    Raises CommandError if there is none.
    """
    for data, addresses in _discover(folder, state):
        if addresses.service == service:
            try:
                return None if dry_run else register(data, addresses, state)
            except OSError as error:
                raise CommandError(
                    f"cannot write to {state}: {error.strerror}",
                    Exit.USAGE_ERROR,
                    "set XDG_STATE_HOME to a writable folder",
                ) from error
    raise CommandError(
        f"no local platform in {folder} or its parents has the address {service!r}", Exit.USAGE_ERROR
    )


def register(data: Path, addresses: Addresses, state: Path) -> None:
    """Record a trusted platform's addresses, replacing its previous ones. Raises OSError."""
    file = _registry_file(data, state)
    file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    write_atomically(file, json.dumps(addresses._asdict()))


@contextlib.contextmanager
def advertise(work: Path, state: Path) -> Iterator[None]:
    """Make the platform in `work` discoverable from any folder while it runs."""
    link = state / _RUNNING
    with contextlib.suppress(OSError):  # The home folder may be read-only.
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(work)
    try:
        yield
    finally:
        with contextlib.suppress(OSError):
            if link.readlink() == work:
                link.unlink()


def _registry_file(data: Path, state: Path) -> Path:
    return state / _REGISTRY_FOLDER / f"{hashlib.sha256(os.fsencode(data.resolve())).hexdigest()}.json"


def _trusted_addresses(state: Path) -> set[Addresses]:
    """Return the addresses of trusted platforms. Their folders may have moved since they registered."""
    data_folders = (_CHECKOUT / _DATA, state / "run")
    files = [
        *(state / _REGISTRY_FOLDER).glob("*.json"),
        *(data_folder / _ADDRESSES for data_folder in data_folders),
    ]
    return {addresses for file in files if (addresses := _read(file))}


def _discover(folder: Path, state: Path) -> Iterator[tuple[Path, Addresses]]:
    """Yield the data folder and addresses of each platform whose token is readable, nearest first."""
    enclosing = (parent / _DATA for parent in (folder, *folder.parents, _CHECKOUT))
    for data in (*enclosing, state / _RUNNING / "run", state / "run"):
        if (addresses := _read(data / _ADDRESSES)) and os.access(data / TOKEN, os.R_OK):
            yield data, addresses


def _read(file: Path) -> Addresses | None:
    """Return the addresses in a file, or None if it has no control plane address yet (at startup)."""
    with contextlib.suppress(OSError, ValueError, RecursionError):
        document = json.loads(file.read_text()) if file.is_file() else None
        if isinstance(document, dict) and document.get("service"):
            return Addresses(str(document["service"]), str(document.get("api") or ""))
    return None
