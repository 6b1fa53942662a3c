"""Downloads the test data that data_pins.toml lists, and prints its folder.

Files that already have their pinned checksum are kept, so a second run resumes an interrupted one.
"""

import argparse
import hashlib
import http.client
import os
import sys
import tomllib
import urllib.error
import urllib.request
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.infrastructure.commands import SetupError, report

PINS_FILE: Final = Path(__file__).with_name("data_pins.toml")
DEFAULT_FOLDER: Final = Path(__file__).parents[2] / ".test-data"
_GITHUB: Final = "https://raw.githubusercontent.com"
_MIRROR_LAYOUT: Final = "OWNER/REPOSITORY/COMMIT/PATH"
_TIMEOUT_SECONDS: Final = 60


@dataclass(frozen=True)
class Pin:
    """One file of the test data."""

    name: str
    url_path: str
    sha256: str

    def matches(self, content: bytes) -> bool:
        return hashlib.sha256(content).hexdigest() == self.sha256


def read_pins() -> list[Pin]:
    return [
        Pin(file["name"], f"{repository}/{source['commit']}/{file['path']}", file["sha256"])
        for repository, source in tomllib.loads(PINS_FILE.read_text()).items()
        for file in source["files"]
    ]


def download(pins: Iterable[Pin], folder: Path, mirror: str) -> None:
    """Download the files that are missing from the folder, or differ from their pins. Raises SetupError."""
    if not mirror.startswith(("http://", "https://")):
        raise SetupError(
            f"the mirror {mirror!r} is not an http:// or https:// URL; "
            f"set --mirror or TEST_DATA_MIRROR to a URL that serves {_MIRROR_LAYOUT}"
        )
    for pin in pins:
        target = folder / pin.name
        try:
            if not (target.exists() and pin.matches(target.read_bytes())):
                report(f"downloading {pin.name}")
                _write_atomically(target, _fetch(pin, mirror))
        except OSError as error:
            raise SetupError(
                f"cannot update {target}: {error.strerror}; set --folder or TEST_DATA to a writable folder"
            ) from None


def _fetch(pin: Pin, mirror: str) -> bytes:
    url = f"{mirror.rstrip('/')}/{pin.url_path}"
    try:
        with urllib.request.urlopen(url, timeout=_TIMEOUT_SECONDS) as response:
            content: bytes = response.read()
    except (OSError, ValueError, http.client.HTTPException) as error:
        if isinstance(error, urllib.error.HTTPError):
            error.close()  # it holds the connection
        raise SetupError(
            f"cannot download {url}: {error}; run the command again to resume, "
            f"or set --mirror or TEST_DATA_MIRROR to a URL that serves {_MIRROR_LAYOUT}"
        ) from None
    if not pin.matches(content):
        raise SetupError(
            f"{url} has the SHA-256 checksum {hashlib.sha256(content).hexdigest()}, but {PINS_FILE.name} "
            f"pins {pin.sha256}; update the pin if you changed its commit, or else check your mirror or proxy"
        )
    return content


def _write_atomically(target: Path, content: bytes) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    partial = target.with_name(f"{target.name}.{os.getpid()}.partial")  # checkouts can share the folder
    try:
        partial.write_bytes(content)
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.infrastructure.download_data", description=__doc__)
    parser.add_argument(
        "--folder",
        type=Path,
        default=os.environ.get("TEST_DATA") or DEFAULT_FOLDER,
        help=f"where to put the files (default: $TEST_DATA, or {DEFAULT_FOLDER.name} in the checkout)",
    )
    parser.add_argument(
        "--mirror",
        metavar="URL",
        default=os.environ.get("TEST_DATA_MIRROR") or _GITHUB,
        help=f"a server that has each file at URL/{_MIRROR_LAYOUT} (default: $TEST_DATA_MIRROR, or GitHub)",
    )
    arguments = parser.parse_args()
    try:
        download(read_pins(), arguments.folder, arguments.mirror)
    except SetupError as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit("interrupted; run the command again to resume")
    sys.stdout.write(f"{arguments.folder.resolve()}\n")


if __name__ == "__main__":
    main()
