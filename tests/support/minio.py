"""A real MinIO for tests, where the program `minio` is on the PATH."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import boto3
import httpx
import pytest

from kn_common.ports import reserve_port
from tests.support.waiting import eventually

USER: Final = "local"
SECRET: Final = "local-secret"


@contextmanager
def running(
    folder: Path, *buckets: str, host: str = "127.0.0.1", program: str | None = None
) -> Iterator[str]:
    """Start a server with these buckets, and return its address. Without the program the test is skipped."""
    program = program or shutil.which("minio")
    if program is None:
        pytest.skip("no MinIO here: put `minio` on the PATH, such as from conda-forge's minio-server")
    # Disable the console and the update check.
    options = {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    environment = {**os.environ, **options, "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": SECRET}
    # MinIO always listens on 127.0.0.1 too, so a loopback address of its own would not prevent conflicts.
    with reserve_port() as port, (folder / "minio.log").open("wb") as log:
        address = f"{host}:{port}"
        command = [program, "server", "--quiet", "--address", address, str(folder / "data")]
        server = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
        try:
            read_log = (folder / "minio.log").read_text
            eventually(lambda: server.poll() is not None or _is_ready(address), describe=read_log)
            assert server.poll() is None, read_log()
            keys = {"aws_access_key_id": USER, "aws_secret_access_key": SECRET}
            client = boto3.client("s3", endpoint_url=f"http://{address}", region_name="us-west-2", **keys)
            for bucket in buckets:
                client.create_bucket(Bucket=bucket)
            client.close()
            yield f"http://{address}"
        finally:
            server.kill()
            server.wait()


def _is_ready(address: str) -> bool:
    """Return whether the server accepts requests. Its readiness route succeeds before it does."""
    try:
        return httpx.get(f"http://{address}/minio/health/cluster", verify=False).is_success
    except httpx.TransportError:
        return False
