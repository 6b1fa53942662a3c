"""The machine's image store, in place of a registry and a container engine's image cache.

Images are folders, addressed by a digest of their content. Tags are small files. Several processes, such as
the platform and its builders, may use a store at once without locks, because images and tags appear by an
atomic rename.

    <root>/images/<64 hex>/rootfs/        the files, `rootfs` standing for `/`
    <root>/images/<64 hex>/config.json    the ImageConfig
    <root>/images/<64 hex>/manifest.json  the manifest, whose SHA-256 is the digest
    <root>/tags/<quoted repo:tag>         the digest
    <root>/tmp/                           images being added or removed

Differences to a registry: an image is found by digest under every repository name, and there are no layers.
"""

import contextlib
import errno
import hashlib
import json
import os
import re
import shutil
import stat
import tempfile
import time
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote, unquote

from kn_common.atomic_files import write_atomically

_VISIBLE = "[!.]*"
"""Excludes the files that Finder adds to a folder."""
DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_REPOSITORY = re.compile(
    r"(?:[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?(?::[0-9]{1,5})?/)?"
    r"[a-z0-9]+(?:[._-]+[a-z0-9]+)*(?:/[a-z0-9]+(?:[._-]+[a-z0-9]+)*)*"
)
_TAG = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,127}")
_MAX_REFERENCE_LENGTH = 200
"""The maximum length of repository and tag, so that the quoted form is a valid file name."""


class ImageError(Exception):
    """Base class of the store's errors."""


class ImageNotFound(ImageError):
    """No image has that reference or digest."""


class InvalidReference(ImageError, ValueError):
    """The text is not an image reference."""


class InvalidRootfs(ImageError, ValueError):
    """The folder is missing, or contains a device, socket or pipe, so it cannot be an image."""


class ImageConfig(NamedTuple):
    """The start settings of a container, with the fields of the OCI image configuration."""

    entrypoint: tuple[str, ...] = ()
    cmd: tuple[str, ...] = ()
    env: Mapping[str, str] = {}
    workdir: str = "/"
    """An absolute path in the image."""
    user: str = ""
    """`uid`, `uid:gid` or a name. An empty string means root."""
    exposed_ports: tuple[str, ...] = ()
    """For example `8080/tcp`."""
    labels: Mapping[str, str] = {}


class Image(NamedTuple):
    """A stored image. `rootfs` is its root folder, which is shared and must not be modified."""

    digest: str
    config: ImageConfig
    rootfs: Path


class ImageSummary(NamedTuple):
    """One image of a listing. `references` are the `repo:tag` names that point to it."""

    digest: str
    references: tuple[str, ...]
    created: float
    """Seconds since the epoch."""


class Reference(NamedTuple):
    """A parsed image reference with a tag, a digest or both. The digest takes precedence."""

    repository: str
    tag: str | None
    digest: str | None

    @classmethod
    def parse(cls, text: str) -> "Reference":
        """Parse `repo`, `repo:tag`, `repo@sha256:…` or `repo:tag@sha256:…`; raises InvalidReference."""
        name, at, digest = text.partition("@")
        if at and not DIGEST.fullmatch(digest):
            raise InvalidReference(
                f"{text!r} has an invalid digest; expected sha256:<64 hex digits> after '@'"
            )
        repository, tag = _split_tag(name, default=None if at else "latest")
        if len(name) > _MAX_REFERENCE_LENGTH or not _REPOSITORY.fullmatch(repository):
            raise InvalidReference(f"invalid image reference {text!r}: {_FORMAT_HINT}")
        if tag is not None and not _TAG.fullmatch(tag):
            raise InvalidReference(f"invalid tag in {text!r}: {_FORMAT_HINT}")
        return cls(repository, tag, digest or None)

    @property
    def tagged(self) -> str:
        """`repo:tag`. Valid only for a reference with a tag."""
        return f"{self.repository}:{self.tag}"


def _split_tag(name: str, default: str | None) -> tuple[str, str | None]:
    # A colon before a slash belongs to the registry's port.
    repository, colon, tag = name.rpartition(":")
    return (repository, tag) if colon and "/" not in tag else (name, default)


_FORMAT_HINT = "expected [host[:port]/]path[:tag][@sha256:…] with a lowercase path, at most 200 characters"


class ImageStore:
    """Images in one folder. All methods are synchronous and safe to call from any thread or process."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._images = root / "images"
        self._tags = root / "tags"
        self._tmp = root / "tmp"
        for folder in (self._images, self._tags, self._tmp):
            folder.mkdir(parents=True, exist_ok=True)

    def add(self, rootfs: Path, config: ImageConfig) -> str:
        """Move the folder into the store and return its digest. If the image exists, the folder is removed.

        Raises InvalidRootfs and leaves the folder unchanged if it cannot be an image.
        """
        manifest = _build_manifest(rootfs, config)
        digest = hashlib.sha256(manifest).hexdigest()
        staging = Path(tempfile.mkdtemp(prefix="add-", dir=self._tmp))
        try:
            (staging / "manifest.json").write_bytes(manifest)
            (staging / "config.json").write_text(json.dumps(config._asdict()))
            shutil.move(rootfs, staging / "rootfs")
            staging.chmod(0o755)
            _rename_unless_present(staging, self._images / digest)
        finally:
            shutil.rmtree(staging, ignore_errors=True)
        return f"sha256:{digest}"

    def register_builtin(self, reference: str, config: ImageConfig) -> str:
        """Register and tag an empty image that represents host programs. Return its digest."""
        with tempfile.TemporaryDirectory(prefix="builtin-", dir=self._tmp) as folder:
            rootfs = Path(folder, "rootfs")
            rootfs.mkdir(mode=0o755)
            digest = self.add(rootfs, config)
        self.tag(reference, digest)
        return digest

    def tag(self, reference: str, digest: str) -> None:
        """Point `repo[:tag]` to a stored image. Raises ImageNotFound, InvalidReference."""
        parsed = Reference.parse(reference)
        if parsed.tag is None or parsed.digest is not None:
            raise InvalidReference(
                f"cannot use {reference!r} as a tag because it contains a digest; expected repo:tag"
            )
        self._read(digest)
        write_atomically(self._tag_file(parsed), digest)

    def resolve(self, reference: str) -> Image:
        """Return the image of `repo[:tag]`, `repo@sha256:…`, `repo:tag@sha256:…` or a bare `sha256:…`.

        Raises ImageNotFound, or InvalidReference.
        """
        return self._read(self._resolve_digest(reference), reference=reference)

    def list(self) -> tuple[ImageSummary, ...]:
        """Return all images, oldest first."""
        references = self._read_references()
        summaries = []
        for folder in self._images.glob(_VISIBLE):
            with contextlib.suppress(FileNotFoundError):
                digest = f"sha256:{folder.name}"
                created = (folder / "config.json").stat().st_mtime
                summaries.append(ImageSummary(digest, tuple(sorted(references.get(digest, ()))), created))
        return tuple(sorted(summaries, key=lambda summary: (summary.created, summary.digest)))

    def remove(self, reference: str) -> None:
        """Remove a tag, or an image with all its tags if `reference` is a digest.

        An image without a tag stays until `collect_garbage`. Raises ImageNotFound, InvalidReference.
        """
        digest = self._resolve_digest(reference)
        if "@" not in reference and not DIGEST.fullmatch(reference):
            self._tag_file(Reference.parse(reference)).unlink(missing_ok=True)
            return
        self._read(digest, reference=reference)
        for tagged in self._read_references().get(digest, ()):
            self._tag_file(Reference.parse(tagged)).unlink(missing_ok=True)
        self._discard(digest)

    def collect_garbage(
        self, *, in_use: Collection[str] = (), min_age_seconds: float = 3600.0
    ) -> tuple[str, ...]:
        """Remove unused images, their tags and stale temporary files. Return the removed digests.

        Images in `in_use` and images younger than `min_age_seconds` are kept.
        """
        cutoff = time.time() - min_age_seconds
        garbage = [
            summary.digest
            for summary in self.list()
            if summary.digest not in in_use and summary.created <= cutoff
        ]
        for digest in garbage:
            self.remove(digest)
        for leftover in self._tmp.iterdir():
            with contextlib.suppress(FileNotFoundError):
                if leftover.stat().st_mtime <= cutoff:
                    _remove_path(leftover)
        return tuple(garbage)

    def _resolve_digest(self, reference: str) -> str:
        if DIGEST.fullmatch(reference):
            return reference
        parsed = Reference.parse(reference)
        if parsed.digest is not None:
            return parsed.digest
        try:
            return self._tag_file(parsed).read_text()
        except FileNotFoundError:
            raise ImageNotFound(
                f"no image {parsed.tagged!r} in the local store{self._available_tags(parsed)}"
            ) from None

    def _available_tags(self, reference: Reference) -> str:
        """Return the existing tags of the same repository, for an error message."""
        repository = reference.tagged.rpartition(":")[0]
        tagged = sorted(unquote(path.name) for path in self._tags.glob(_VISIBLE))
        available = [name for name in tagged if name.rpartition(":")[0] == repository]
        return f" (available: {', '.join(available[:5])})" if available else ""

    def _read(self, digest: str, *, reference: str = "") -> Image:
        if not DIGEST.fullmatch(digest):
            raise InvalidReference(f"invalid digest {digest!r}: expected sha256:<64 hex digits>")
        folder = self._images / digest.removeprefix("sha256:")
        try:
            document = json.loads((folder / "config.json").read_bytes())
        except FileNotFoundError:
            raise ImageNotFound(
                f"no image {reference or digest!r} in the local store; build it first"
            ) from None
        return Image(digest, _config(document), folder / "rootfs")

    def _tag_file(self, reference: Reference) -> Path:
        return self._tags / quote(reference.tagged, safe="")

    def _read_references(self) -> dict[str, set[str]]:
        references: dict[str, set[str]] = {}
        for file in self._tags.glob(_VISIBLE):
            with contextlib.suppress(FileNotFoundError):
                references.setdefault(file.read_text(), set()).add(unquote(file.name))
        return references

    def _discard(self, digest: str) -> None:
        # Rename first, so that a partly removed image cannot be resolved.
        trash = Path(tempfile.mkdtemp(prefix="remove-", dir=self._tmp))
        with contextlib.suppress(FileNotFoundError):
            (self._images / digest.removeprefix("sha256:")).rename(trash / "image")
        _remove_path(trash)


def _rename_unless_present(folder: Path, target: Path) -> None:
    try:
        folder.rename(target)
    except OSError as error:
        if error.errno not in (errno.EEXIST, errno.ENOTEMPTY):
            raise


def _config(document: dict[str, Any]) -> ImageConfig:
    sequences = {key: tuple(document[key]) for key in ("entrypoint", "cmd", "exposed_ports")}
    return ImageConfig(**{**document, **sequences})


def _build_manifest(rootfs: Path, config: ImageConfig) -> bytes:
    """Return the canonical JSON of the configuration and files.

    Equal content and modes produce equal bytes.
    """
    if not rootfs.is_dir():
        raise InvalidRootfs(f"{rootfs} is not a folder")
    entries = sorted(_scan_entries(rootfs), key=lambda entry: str(entry["path"]))
    return json.dumps({"config": config._asdict(), "files": entries}, sort_keys=True, indent=0).encode()


def _scan_entries(rootfs: Path) -> Iterator[dict[str, str | int]]:
    pending = [str(rootfs)]
    prefix_length = len(pending[0]) + 1
    while pending:
        with os.scandir(pending.pop()) as scan:
            for entry in scan:
                yield _describe_entry(entry, entry.path[prefix_length:])
                if entry.is_dir(follow_symlinks=False):
                    pending.append(entry.path)


def _describe_entry(entry: os.DirEntry[str], path: str) -> dict[str, str | int]:
    status = entry.stat(follow_symlinks=False)
    description: dict[str, str | int] = {"path": path}
    if stat.S_ISLNK(status.st_mode):
        return description | {"link": os.readlink(entry.path)}
    description["mode"] = stat.S_IMODE(status.st_mode)
    if stat.S_ISDIR(status.st_mode):
        return description
    if not stat.S_ISREG(status.st_mode):
        raise InvalidRootfs(
            f"{path!r} is a device, socket or pipe; an image can contain only files, folders and links"
        )
    return description | {"sha256": _hash_file(entry.path)}


def _hash_file(path: str) -> str:
    with open(path, "rb", buffering=0) as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _remove_path(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)
