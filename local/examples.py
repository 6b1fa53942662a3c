"""Decides which examples `run` deploys: new and changed ones, unless the user modified them."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, replace
from enum import Enum, auto
from pathlib import Path

from kn_common.atomic_files import write_atomically
from kn_lambda.errors import CommandError
from kn_lambda.project.project_files import list_files
from local.client import TENANT, Client, source_prefix
from local.emulator.addresses import SOURCE_BUCKET


@dataclass(frozen=True)
class DeployedExample:
    """The deployed state of an example."""

    code: str
    """Digest of its files in the bucket."""
    revision: str
    """Revision number; empty during the first build."""


class Step(Enum):
    """What to do with an example."""

    DEPLOY = auto()
    LEAVE = auto()
    REPORT_CONFLICT = auto()
    """Leave it unchanged, and report that it was modified both in the folder and on the platform."""


def decide_step(folder_digest: str, recorded: DeployedExample | None, live: DeployedExample | None) -> Step:
    """Return what to do with one example.

    `folder_digest` is the digest of its current files, `recorded` is what an earlier `run` deployed, and
    `live` is what is on the platform. An example that was deleted there stays deleted.
    """
    if live is None:
        return Step.DEPLOY if recorded is None else Step.LEAVE
    if folder_digest == (recorded or live).code:
        return Step.LEAVE
    return Step.DEPLOY if live == recorded else Step.REPORT_CONFLICT


def digest(files: Mapping[str, Path]) -> str:
    """Return a digest of a function's files."""
    entries = [(path, hashlib.sha256(file.read_bytes()).hexdigest()) for path, file in sorted(files.items())]
    return hashlib.sha256(json.dumps(entries).encode()).hexdigest()


def _local_files(folder: Path) -> Mapping[str, Path]:
    """Return the files that a deployment would upload, or none if the deployment would fail."""
    try:
        return list_files(folder)
    except CommandError:
        return {}


def _stored_files(folder: Path) -> Mapping[str, Path]:
    """Return all files of a folder in the bucket, without applying ignore rules."""
    return {
        path.relative_to(folder).as_posix(): path
        for path in folder.rglob("*")
        if path.is_file() and path.name != ".DS_Store"
    }


class ExampleTracker:
    """Tracks the examples on a running platform. The file `path` records what `run` has deployed."""

    def __init__(self, client: Client, path: Path) -> None:
        self._client = client
        self._path = path
        stored = json.loads(path.read_text()) if path.exists() else {}
        self._recorded = {name: DeployedExample(**entry) for name, entry in stored.items()}

    async def steps(self, folders: Iterable[Path]) -> dict[Path, Step]:
        """Return what to do with each example. A conflict is reported only once."""
        steps = {}
        for folder in folders:
            recorded, live = self._recorded.get(folder.name), await self._read_live(folder.name)
            current_digest = digest(_local_files(folder))
            steps[folder] = decide_step(current_digest, recorded, live)
            if live and live.revision and (recorded is None or steps[folder] is Step.REPORT_CONFLICT):
                self._record(folder.name, replace(live, code=current_digest))
        return steps

    async def record_deployed(self, name: str) -> None:
        """Record that an example has just been deployed."""
        if live := await self._read_live(name):
            self._record(name, live)

    async def _read_live(self, name: str) -> DeployedExample | None:
        """Return the function on the platform, even if its first build is still running."""
        function = await self._client.function(TENANT, name)
        if not function.get("revision") and function.get("phase") != "building":
            return None
        code = self._client.addresses.buckets / SOURCE_BUCKET / source_prefix(name)
        return DeployedExample(digest(_stored_files(code)), str(function["revision"] or ""))

    def _record(self, name: str, deployed: DeployedExample) -> None:
        self._recorded[name] = deployed
        entries = {name: asdict(entry) for name, entry in self._recorded.items()}
        write_atomically(self._path, json.dumps(entries, indent=1))
