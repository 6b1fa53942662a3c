"""Platforms on this machine, and which of them are the user's own.

The folder that a command runs in may be a clone of somebody else's repository, with any file in it. So the
addresses there count only if a platform noted them in the user's state folder when it started, or if the user
chose them.
"""

import contextlib
import hashlib
import json
import os
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from kn_lambda import platform_code
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import shown

LOCAL: Final = "local"
"""Built-in context for the platform on this machine."""
TOKEN: Final = "api-token"  # noqa: S105 - a file's name
REVIEWER: Final = "reviewer"
"""Built-in context for a second person on that platform, who may approve what the first one has sent."""
TOKENS: Final = {LOCAL: TOKEN, REVIEWER: "reviewer-token"}
"""Files with the tokens of both, in the platform's data folder."""
_DATA: Final = Path(".local", "run")
"""Data folder of a platform, in a checkout."""
_ADDRESSES: Final = "addresses.json"
_NOTED: Final = "platforms"
"""Folder with the addresses of the user's platforms, a file for each data folder."""
_RUNNING: Final = "running"
"""Link to the folder of the platform that a checkout started last."""
_CHECKOUT: Final = platform_code.ROOT
"""Its code is this program, so its files are as good."""


class Addresses(NamedTuple):
    """Where a platform gets tokens and Secrets."""

    service: str
    api: str
    """Kubernetes' API."""


def nearest(folder: Path, state: Path) -> tuple[Path, Addresses] | None:
    """Return data folder and addresses of the platform of a checkout around the folder, or of another one.

    Raises CommandError if the nearest is not known as the user's.
    """
    platform = next(_platforms(folder, state), None)
    if platform and platform[1] not in _own(state):
        data, found = platform
        raise CommandError(
            f"{data / _ADDRESSES} points to an untrusted platform: "
            f"{found.service}{found.api and f', with the Kubernetes API {found.api}'}\n  no request was "
            "sent; delete the file, or select another platform with --server or --context",
            Exit.MISUSED,
            f"if you trust it: kn-lambda context set {LOCAL} --server {shown(shlex.quote(found.service))}",
        )
    return platform


def choose(service: str, folder: Path, state: Path, *, dry_run: bool = False) -> None:
    """Have the platform with this address, which commands in the folder find, count as the user's.

    Raises CommandError if there is none.
    """
    for data, found in _platforms(folder, state):
        if found.service == service:
            try:
                return None if dry_run else note(data, found, state)
            except OSError as error:
                raise CommandError(
                    f"cannot write to {state}: {error.strerror}",
                    Exit.MISUSED,
                    "set XDG_STATE_HOME to a writable folder",
                ) from error
    raise CommandError(
        f"no local platform in {folder} or its parents has the address {service!r}", Exit.MISUSED
    )


def note(data: Path, addresses: Addresses, state: Path) -> None:
    """Note the addresses of a platform of the user's, in place of those that it had. Raises OSError."""
    file = _note_of(data, state)
    file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    draft = file.with_suffix(f".{os.getpid()}")
    draft.write_text(json.dumps(addresses._asdict()))
    draft.replace(file)


@contextlib.contextmanager
def found_everywhere(work: Path, state: Path) -> Iterator[None]:
    """Have commands in all folders find a platform with this folder for as long as it runs."""
    link = state / _RUNNING
    with contextlib.suppress(OSError):  # A home that cannot be written to.
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(work)
    try:
        yield
    finally:
        with contextlib.suppress(OSError):
            if link.readlink() == work:
                link.unlink()


def _note_of(data: Path, state: Path) -> Path:
    return state / _NOTED / f"{hashlib.sha256(os.fsencode(data.resolve())).hexdigest()}.json"


def _own(state: Path) -> set[Addresses]:
    """Return the addresses of the user's platforms. Folders may have moved since they were noted."""
    running = state / _RUNNING / "run"
    # Earlier versions note nothing, so the link has to do. It stays if a platform is killed.
    places = [_CHECKOUT / _DATA, state / "run", *([] if _note_of(running, state).exists() else [running])]
    files = [*(state / _NOTED).glob("*.json"), *(place / _ADDRESSES for place in places)]
    return {found for file in files if (found := _read(file))}


def _platforms(folder: Path, state: Path) -> Iterator[tuple[Path, Addresses]]:
    """Yield data folders and addresses of platforms whose token this user can read, the nearest first."""
    around = (each / _DATA for each in (folder, *folder.parents, _CHECKOUT))
    for data in (*around, state / _RUNNING / "run", state / "run"):
        if (found := _read(data / _ADDRESSES)) and os.access(data / TOKEN, os.R_OK):
            yield data, found


def _read(file: Path) -> Addresses | None:
    """Return the addresses in a file; None without a service, as in the first moments of a platform."""
    with contextlib.suppress(OSError, ValueError, RecursionError):
        found = json.loads(file.read_text()) if file.is_file() else None
        if isinstance(found, dict) and found.get("service"):
            return Addresses(str(found["service"]), str(found.get("api") or ""))
    return None
