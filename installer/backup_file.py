"""The file format of `env backup`: a ZIP archive with a manifest, and a member for each object.

Every later release must read every version of this format. Fields may be added within a version, so readers
ignore those that they do not know.
"""

import contextlib
import dataclasses
import hashlib
import json
import zipfile
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Final, TypeVar

from engine.cli.exit_codes import CliError, usage_error
from kn_common.atomic_files import PRIVATE, open_atomically

FORMAT: Final = "knative-lambda-backup"
FORMAT_VERSION: Final = 1
MANIFEST: Final = "backup.json"
_CHUNK_BYTES: Final = 1024 * 1024
_ZIP_ERRORS: Final = (zipfile.BadZipFile, zlib.error, EOFError, NotImplementedError, RuntimeError, OSError)


@dataclass(frozen=True, kw_only=True)
class Origin:
    """The environment that a backup was taken from."""

    environment: str
    namespace: str
    buckets: list[str]
    """Empty if the storage is outside the cluster. The backup then has only secrets."""
    cluster: str
    """Address of the API server. It is only displayed, because a backup can move to another cluster."""
    release: str
    created_at: str
    """Start of the backup, in RFC 3339."""


@dataclass(frozen=True, kw_only=True)
class Entry:
    """An object in a backup."""

    bucket: str
    key: str
    size: int
    md5: str
    """Digest of the content. It is also the object's ETag after a restore."""
    headers: dict[str, Any]
    """The object's metadata, as parameters of PutObject."""


@dataclass(frozen=True, kw_only=True)
class EncryptedSecrets:
    """Kubernetes objects as a JSON list, encrypted like a secret of a stack."""

    salt: str
    ciphertext: str


_Record = TypeVar("_Record", Origin, Entry, EncryptedSecrets)


class Writer:
    """Adds objects to a new backup."""

    def __init__(self, archive: zipfile.ZipFile) -> None:
        self._archive = archive
        self.entries: list[Entry] = []
        self.secrets: EncryptedSecrets | None = None

    def add(self, bucket: str, key: str, headers: dict[str, Any], content: IO[bytes]) -> None:
        """Append an object."""
        digest, size = hashlib.md5(usedforsecurity=False), 0
        with self._archive.open(_name_member(bucket, key), "w", force_zip64=True) as member:
            while chunk := content.read(_CHUNK_BYTES):
                digest.update(chunk)
                size += member.write(chunk)
        self.entries.append(Entry(bucket=bucket, key=key, size=size, md5=digest.hexdigest(), headers=headers))


@dataclass(frozen=True)
class Backup:
    """An open backup."""

    origin: Origin
    entries: list[Entry]
    archive: zipfile.ZipFile
    secrets: EncryptedSecrets | None = None

    def open(self, entry: Entry) -> IO[bytes]:
        """Return an object's content. Several threads can read at the same time."""
        return self.archive.open(_name_member(entry.bucket, entry.key))


@contextlib.contextmanager
def write_backup(path: Path, origin: Origin) -> Iterator[Writer]:
    """Write a file that only its owner can read. It gets its name only once it is complete."""
    try:
        with (
            open_atomically(path, PRIVATE) as file,
            # The fastest level, because code and logs are compressed already.
            zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive,
        ):
            yield (writer := Writer(archive))
            manifest = {"format": FORMAT, "version": FORMAT_VERSION, **vars(origin)}
            if writer.secrets:
                manifest["secrets"] = vars(writer.secrets)
            objects = [vars(entry) for entry in writer.entries]
            archive.writestr(MANIFEST, json.dumps({**manifest, "objects": objects}))
    except OSError as error:
        raise CliError(f"cannot write {path}: {error.strerror}") from error


@contextlib.contextmanager
def read_backup(path: Path) -> Iterator[Backup]:
    """Open a backup and verify all of its content. Raises CliError."""
    with contextlib.ExitStack() as resources:
        try:
            file = resources.enter_context(path.open("rb"))
        except OSError as error:
            raise usage_error(f"cannot read {path}: {error.strerror}") from error
        try:
            backup = _load(path, resources.enter_context(zipfile.ZipFile(file)))
        except (*_ZIP_ERRORS, KeyError, TypeError, ValueError) as error:
            raise usage_error(
                f"{path} is incomplete, damaged or not a file of `kn-lambda env backup` "
                f"({error}); use another backup"
            ) from error
        yield backup


def _load(path: Path, archive: zipfile.ZipFile) -> Backup:
    manifest = json.loads(archive.read(MANIFEST))
    if manifest["format"] != FORMAT:
        raise ValueError(f"its format is {manifest['format']!r}")
    if manifest["version"] > FORMAT_VERSION:
        raise usage_error(
            f"{path} has format version {manifest['version']}, but this release reads versions up to "
            f"{FORMAT_VERSION}; upgrade kn-lambda to {manifest['release']} or newer"
        )
    entries = [_parse(Entry, item) for item in manifest["objects"]]
    secrets = _parse(EncryptedSecrets, manifest["secrets"]) if "secrets" in manifest else None
    backup = Backup(_parse(Origin, manifest), entries, archive, secrets)
    for entry in backup.entries:
        if entry.bucket not in backup.origin.buckets:
            raise ValueError(f"{entry.bucket} is not one of its buckets")
        digest = hashlib.md5(usedforsecurity=False)
        with backup.open(entry) as content:
            while chunk := content.read(_CHUNK_BYTES):
                digest.update(chunk)
        if digest.hexdigest() != entry.md5:
            raise ValueError(f"the checksum of {entry.key} is wrong")
    return backup


def _parse(kind: type[_Record], fields: Mapping[str, Any]) -> _Record:
    return kind(**{field.name: fields[field.name] for field in dataclasses.fields(kind)})


def _name_member(bucket: str, key: str) -> str:
    return f"objects/{bucket}/{key}"
