"""Downloads a build context from S3-compatible storage to a file.

`python -m automation.adapters.context_download s3://bucket/key FILE` is the init container of builds whose
registry needs other credentials than the storage: Kaniko accepts one set for both. The storage is found by
the same environment variables that Kaniko reads.
"""

import os
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import urlsplit

from automation.errors import DependencyUnavailable


def fetch(url: str, target: Path, environ: Mapping[str, str]) -> None:
    """Download the object at `s3://bucket/key` to a file. Raises DependencyUnavailable."""
    if not _fetched(url, target, environ):
        _fetch_by_client(url, target, environ)


def _fetched(url: str, target: Path, environ: Mapping[str, str]) -> bool:
    """Download with obstore, which starts half a second sooner, and say whether that went well.

    botocore finds all other credentials than keys, and repeats requests.
    """
    endpoint, by_path = environ.get("S3_ENDPOINT"), environ.get("S3_FORCE_PATH_STYLE") == "true"
    if not environ.get("AWS_ACCESS_KEY_ID") or (endpoint and not by_path):
        return False
    from obstore.exceptions import BaseError
    from obstore.store import S3Store

    place = urlsplit(url)
    try:
        store = S3Store(
            place.netloc,
            config={"endpoint": endpoint} if endpoint else {},
            region=environ["AWS_REGION"],
            access_key_id=environ["AWS_ACCESS_KEY_ID"],
            secret_access_key=environ["AWS_SECRET_ACCESS_KEY"],
            virtual_hosted_style_request=not by_path,
            client_options={"allow_http": True},
            retry_config={"max_retries": 0},
        )
        with target.open("wb") as file:
            for piece in store.get(place.path.removeprefix("/")):
                file.write(piece)
    except (BaseError, OSError, ValueError):
        return False
    return True


def _fetch_by_client(url: str, target: Path, environ: Mapping[str, str]) -> None:
    import boto3
    from botocore.config import Config
    from botocore.exceptions import BotoCoreError, ClientError

    place = urlsplit(url)
    style = "path" if environ.get("S3_FORCE_PATH_STYLE") == "true" else "virtual"
    client = boto3.client(
        "s3",
        endpoint_url=environ.get("S3_ENDPOINT"),
        region_name=environ["AWS_REGION"],
        config=Config(s3={"addressing_style": style}, retries={"mode": "standard", "max_attempts": 5}),
    )
    try:
        answer = client.get_object(Bucket=place.netloc, Key=place.path.removeprefix("/"))
        with answer["Body"] as body, target.open("wb") as file:
            shutil.copyfileobj(body, file)
    except (BotoCoreError, ClientError) as error:
        raise DependencyUnavailable(f"failed to download the build context {url}: {error}") from error


if __name__ == "__main__":
    try:
        fetch(sys.argv[1], Path(sys.argv[2]), os.environ)
    except DependencyUnavailable as error:
        sys.exit(error.message)
