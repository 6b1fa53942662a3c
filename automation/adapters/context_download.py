"""Downloads a build context from S3-compatible storage to a file.

`python -m automation.adapters.context_download s3://bucket/key FILE` runs as an init container when the
registry and the storage need different credentials, because Kaniko accepts only one set. The storage is
configured by the same environment variables that Kaniko reads.
"""

import os
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import urlsplit

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from automation.errors import DependencyUnavailable


def fetch(url: str, target: Path, environ: Mapping[str, str]) -> None:
    """Download the object at `s3://bucket/key` to a file. Raises DependencyUnavailable."""
    parsed_url = urlsplit(url)
    style = "path" if environ.get("S3_FORCE_PATH_STYLE") == "true" else "virtual"
    client = boto3.Session().client(
        "s3",
        endpoint_url=environ.get("S3_ENDPOINT"),
        region_name=environ["AWS_REGION"],
        config=Config(s3={"addressing_style": style}, retries={"mode": "standard", "max_attempts": 5}),
    )
    try:
        response = client.get_object(Bucket=parsed_url.netloc, Key=parsed_url.path.removeprefix("/"))
        with response["Body"] as body, target.open("wb") as file:
            shutil.copyfileobj(body, file)
    except (BotoCoreError, ClientError) as error:
        raise DependencyUnavailable(f"failed to download the build context {url}: {error}") from error


if __name__ == "__main__":
    try:
        fetch(sys.argv[1], Path(sys.argv[2]), os.environ)
    except DependencyUnavailable as error:
        sys.exit(error.message)
