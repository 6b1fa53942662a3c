"""Downloads the operators' release files, verifies them against lock files, and writes bundles."""

import contextlib
import hashlib
import http.client
import os
import re
import urllib.request
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

import pulumi

from components.constants.knative_versions import PINNED_VERSION, load_releases
from components.constants.operator_releases import GITHUB, INSTALLABLE, Operator
from components.manifests.metadata import Manifest
from components.manifests.operator_objects import list_images
from kn_common.atomic_files import write_atomically
from kn_common.textfiles.yaml import loader

LOCK_NAME: Final = "operators.lock"
PROJECT_LOCK: Final = Path("stacks", LOCK_NAME)
"""The project's lock file, relative to the folder in which the program runs."""

_LOCK_HEADER: Final = "# SHA-256 sums of the operators' release files. Commit this file.\n"
_TIMEOUT_SECONDS: Final = 60


class OperatorFileError(pulumi.RunError):
    """A release file or a lock file is missing, unreadable or changed. The message has the remedy."""


class ReleaseFiles:
    """Reads release files from GitHub or a mirror. The lock file records each sum at its first download.

    `warn` reports each sum that no lock file had. If `read_only` is true, the lock file is not written.
    """

    def __init__(
        self, *, mirror: str, lock: Path, warn: Callable[[str], object], read_only: bool = False
    ) -> None:
        self._source = mirror.rstrip("/") if "://" in mirror else mirror or GITHUB
        self._folder = None if "://" in self._source else Path(mirror).expanduser()
        self._lock, self._warn, self._read_only = lock, warn, read_only

    def load_objects(self, operator: Operator) -> list[Manifest]:
        """Return the objects in an operator's release files. Raises OperatorFileError."""
        return [manifest for path in operator.paths for manifest in self._decode(path, self.read(path))]

    def read(self, path: str) -> bytes:
        """Return a verified release file. Raises OperatorFileError."""
        locks = [self._lock, *([self._folder / LOCK_NAME] if self._folder else [])]
        expected = {lock: sums[path] for lock in locks if path in (sums := _read_lock(lock))}
        cached = None if self._folder else _read_cache(expected.get(self._lock, ""))
        content = cached or self._fetch(path)
        digest = _hash(content)
        for lock, expected_digest in expected.items():
            if digest != expected_digest:
                raise OperatorFileError(
                    f"{self._source}/{path} has changed: its SHA-256 sum is {digest}, but {lock} has "
                    f"{expected_digest}; restore the original file, or delete its line from {lock} if you "
                    "trust the change"
                )
        if self._lock not in expected and not self._read_only:
            self._decode(path, content)  # A proxy's error page must not be recorded.
            _write_lock(self._lock, {**_read_lock(self._lock), path: digest})
            if not expected:
                self._warn(
                    f"no checksum was known for {self._source}/{path}; recorded its SHA-256 sum {digest} in "
                    f"{self._lock}; commit that file"
                )
        if not self._folder and not cached:
            with contextlib.suppress(OSError):  # Without a cache, the file is downloaded again.
                _write_file(_find_cache() / digest, content)
        return content

    def _fetch(self, path: str) -> bytes:
        try:
            if self._folder:
                return (self._folder / path).read_bytes()
            with urllib.request.urlopen(f"{self._source}/{path}", timeout=_TIMEOUT_SECONDS) as response:  # noqa: S310
                return bytes(response.read())
        except (OSError, http.client.HTTPException) as error:
            raise OperatorFileError(
                f"cannot read {self._source}/{path}: {error}; try again, or set operatorsMirror to a folder "
                "or URL that has this file"
            ) from error

    def _decode(self, path: str, content: bytes) -> list[Manifest]:
        import yaml  # Imported lazily: most stacks own no operators.

        try:
            documents = [document for document in yaml.load_all(content, Loader=loader()) if document]
        except yaml.YAMLError:
            documents = []
        if not documents or not all(map(_is_object, documents)):
            raise OperatorFileError(
                f"{self._source}/{path} is not a YAML file of Kubernetes objects; set operatorsMirror to a "
                "folder or URL that has the operator's release file"
            )
        return documents


def write_bundle(folder: Path, *, mirror: str, lock: Path) -> list[str]:
    """Write a mirror of all operators, with its own lock file, and return the images that they need.

    The images include those of the pinned Knative version with Kourier, and of RabbitMQ. Raises
    OperatorFileError.
    """
    files = ReleaseFiles(mirror=mirror, lock=lock, warn=pulumi.log.warn)
    knative = load_releases()[PINNED_VERSION]
    images = {image for part in ("serving", "kourier", "eventing") for image in knative[part].images.values()}
    sums = {}
    for operator in INSTALLABLE.values():
        images.update(list_images(operator, files.load_objects(operator)))
        for path in operator.paths:
            content = files.read(path)
            _write_file(folder / path, content)
            sums[path] = _hash(content)
    _write_lock(folder / LOCK_NAME, sums)
    return sorted(images)


def _is_object(document: object) -> bool:
    return (
        isinstance(document, dict)
        and {"apiVersion", "kind"} <= document.keys()
        and isinstance(document.get("metadata"), dict)
        and "name" in document["metadata"]
    )


def _hash(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _read_lock(lock: Path) -> dict[str, str]:
    """Return the sums by path. The format is that of `sha256sum`."""
    try:
        lines = lock.read_text("utf-8", "replace").splitlines()
    except (FileNotFoundError, NotADirectoryError):
        return {}
    sums: dict[str, str] = {}
    for number, line in enumerate(map(str.strip, lines), 1):
        if not line or line.startswith("#"):
            continue
        match = re.fullmatch(r"([0-9a-f]{64})\s+(\S+)", line)
        if not match or sums.setdefault(match[2], match[1]) != match[1]:
            raise OperatorFileError(
                f"{lock}, line {number}, is {line!r}; expected a SHA-256 sum and a path, with one sum for "
                "each path; restore the file from version control"
            )
    return sums


def _write_lock(lock: Path, sums: Mapping[str, str]) -> None:
    text = _LOCK_HEADER + "".join(f"{digest}  {path}\n" for path, digest in sorted(sums.items()))
    try:
        _write_file(lock, text.encode())
    except OSError as error:
        raise OperatorFileError(f"cannot write {lock}: {error}; make its folder writable") from error


def _find_cache() -> Path:
    home = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(home, "kn-lambda", "operators")


def _read_cache(digest: str) -> bytes | None:
    try:
        content = (_find_cache() / digest).read_bytes()
    except OSError:
        return None
    return content if _hash(content) == digest else None


def _write_file(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(file, content)
