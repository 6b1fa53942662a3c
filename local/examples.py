"""Decides which examples `run` deploys: new and changed ones, but not over what people have made of them."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, replace
from enum import Enum, auto
from pathlib import Path

from emulator.addresses import SOURCE_BUCKET
from kn_lambda.errors import CommandError
from kn_lambda.project_files import list_files
from local.client import Client
from local.deploy import THIRD_PARTY


@dataclass(frozen=True)
class Made:
    """An example as a function."""

    code: str
    """Digest of its files in the bucket."""
    revision: str
    """Its number; empty during the first build."""


class Step(Enum):
    """What to do with an example."""

    DEPLOY = auto()
    LEAVE = auto()
    TELL = auto()
    """Leave it, and tell that it was changed both in the folder and on the platform."""


def step(folder: str, made: Made | None, found: Made | None) -> Step:
    """Return what to do with one example.

    `folder` is the digest of its files now, `made` what an earlier `run` has deployed, `found` what is on the
    platform. An example that was deleted there stays deleted.
    """
    if found is None:
        return Step.DEPLOY if made is None else Step.LEAVE
    if folder == (made or found).code:
        return Step.LEAVE
    return Step.DEPLOY if found == made else Step.TELL


def digest(files: Mapping[str, Path]) -> str:
    """Return a digest of the files that a function is made of."""
    named = [(path, hashlib.sha256(file.read_bytes()).hexdigest()) for path, file in sorted(files.items())]
    return hashlib.sha256(json.dumps(named).encode()).hexdigest()


def _sent(folder: Path) -> Mapping[str, Path]:
    """Return the files that a deployment sends; none if it is refused, which it then tells."""
    try:
        return list_files(folder)
    except CommandError:
        return {}


def _stored(folder: Path) -> Mapping[str, Path]:
    """Return the files of a folder in the bucket, which count as they are."""
    return {path.relative_to(folder).as_posix(): path for path in folder.rglob("*") if path.is_file()}


class Examples:
    """The examples on a running platform. `path` is the file that remembers what `run` has deployed."""

    def __init__(self, client: Client, path: Path) -> None:
        self._client = client
        self._path = path
        written = json.loads(path.read_text()) if path.exists() else {}
        self._made = {name: Made(**made) for name, made in written.items()}

    async def steps(self, folders: Iterable[Path]) -> dict[Path, Step]:
        """Return what to do with each example. What is told once is not told again."""
        steps = {}
        for folder in folders:
            made, there = self._made.get(folder.name), await self._found(folder.name)
            now = digest(_sent(folder))
            steps[folder] = step(now, made, there)
            if there and there.revision and (made is None or steps[folder] is Step.TELL):
                self._note(folder.name, replace(there, code=now))
        return steps

    async def deployed(self, name: str) -> None:
        """Remember that an example was deployed just now."""
        if made := await self._found(name):
            self._note(name, made)

    async def _found(self, name: str) -> Made | None:
        """Return the function on the platform, also one whose first build goes on."""
        function = await self._client.function(THIRD_PARTY, name)
        if not function.get("revision") and function.get("phase") != "building":
            return None
        code = self._client.addresses.buckets / SOURCE_BUCKET / "global" / "parser" / name
        return Made(digest(_stored(code)), str(function["revision"] or ""))

    def _note(self, name: str, made: Made) -> None:
        self._made[name] = made
        staging = self._path.with_suffix(".new")
        staging.write_text(json.dumps({name: asdict(made) for name, made in self._made.items()}, indent=1))
        staging.replace(self._path)
