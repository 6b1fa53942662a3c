"""The build context: downloaded and unpacked into a folder, or used in place."""

import contextlib
import shutil
import sys
import zlib
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from local.emulator.builder.errors import BuildError

if TYPE_CHECKING or sys.version_info >= (3, 11, 4):
    import tarfile
else:  # the `data` filter was added in Python 3.11.4
    from backports import tarfile

_MAX_MEMBERS = 100_000
_MAX_UNPACKED_BYTES = 4 << 30
"""Security limits of a context archive: a small file must not fill the disk."""


def open_context(location: str, work: Path, environ: Mapping[str, str]) -> Path:
    """Return the folder of the context; archives are unpacked below `work`. Raises BuildError.

    `environ` gives the S3 settings as Kaniko documents them: AWS_REGION, AWS_ACCESS_KEY_ID,
    AWS_SECRET_ACCESS_KEY, S3_ENDPOINT, S3_FORCE_PATH_STYLE.
    """
    scheme, _, rest = location.partition("://")
    if scheme in ("s3", "tar"):
        return _unpack(_download(rest, work, environ) if scheme == "s3" else Path(rest), work)
    if not Path(location).is_dir():
        raise _failure(f"{location} is not a folder, s3://bucket/key or tar://path")
    return Path(location).resolve()


def _download(location: str, work: Path, environ: Mapping[str, str]) -> Path:
    bucket, _, key = location.partition("/")
    if not bucket or not key:
        raise _failure(
            f"s3://{location} is missing the bucket or the key; expected s3://bucket/path/context.tar.gz"
        )
    # Imported here, because it is slow and other contexts do not need it.
    import botocore.session
    from botocore.config import Config
    from botocore.exceptions import BotoCoreError, ClientError

    archive = work / "context.tar.gz"
    path_style = environ.get("S3_FORCE_PATH_STYLE", "").lower() in ("1", "t", "true")
    try:
        client = botocore.session.get_session().create_client(
            "s3",
            region_name=environ.get("AWS_REGION") or environ.get("AWS_DEFAULT_REGION") or "us-east-1",
            endpoint_url=environ.get("S3_ENDPOINT") or None,
            aws_access_key_id=environ.get("AWS_ACCESS_KEY_ID"),
            aws_secret_access_key=environ.get("AWS_SECRET_ACCESS_KEY"),
            config=Config(
                s3={"addressing_style": "path" if path_style else "virtual"}, retries={"max_attempts": 3}
            ),
        )
        with contextlib.closing(client), archive.open("wb") as file:
            shutil.copyfileobj(client.get_object(Bucket=bucket, Key=key)["Body"], file)
    except (BotoCoreError, ClientError, OSError) as error:
        raise _failure(f"failed to get s3://{location}: {error}") from error
    return archive


def _unpack(file: Path, work: Path) -> Path:
    """Unpack an archive. tarfile's `data` filter keeps all files inside the folder."""
    folder = work / "context"
    folder.mkdir()
    try:
        with tarfile.open(file, mode="r|*") as archive:
            size = 0
            for count, member in enumerate(archive, 1):
                size += member.size
                if count > _MAX_MEMBERS or size > _MAX_UNPACKED_BYTES:
                    raise _failure(
                        f"the archive exceeds {_MAX_MEMBERS} members or {_MAX_UNPACKED_BYTES} bytes"
                    )
                archive.extract(member, folder, filter="data")
    except (tarfile.TarError, EOFError, zlib.error, OSError) as error:
        raise _failure(f"failed to unpack the archive: {error}") from error
    return folder


def _failure(problem: str) -> BuildError:
    return BuildError(f"error resolving source context: {problem}")
