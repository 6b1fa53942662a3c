"""A real MinIO for tests, where the program `minio` is on the PATH."""

import os
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import boto3
import pytest

from kn_common.free_ports import free_port

USER: Final = "local"
SECRET: Final = "local-secret"
_SECONDS: Final = 60


@contextmanager
def running(
    folder: Path, *buckets: str, host: str = "127.0.0.1", program: str | None = None
) -> Iterator[str]:
    """Start a server with these buckets, and return its address. Without the program the test is skipped."""
    program = program or shutil.which("minio")
    if program is None:
        pytest.skip("no MinIO here: put `minio` on the PATH, such as from conda-forge's minio-server")
    address = f"{host}:{free_port(0)}"
    # Disable the console and the update check.
    options = {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
    environment = {**os.environ, **options, "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": SECRET}
    command = [program, "server", "--quiet", "--address", address, str(folder / "data")]
    with (folder / "minio.log").open("wb") as log:
        server = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
        try:
            _wait(f"http://{address}/minio/health/ready", server, folder / "minio.log")
            keys = {"aws_access_key_id": USER, "aws_secret_access_key": SECRET}
            client = boto3.client("s3", endpoint_url=f"http://{address}", region_name="us-west-2", **keys)
            for bucket in buckets:
                client.create_bucket(Bucket=bucket)
            client.close()
            yield f"http://{address}"
        finally:
            server.kill()
            server.wait()


def _wait(url: str, server: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + _SECONDS
    while True:
        try:
            with urllib.request.urlopen(url, timeout=5):
                return
        except OSError:
            assert server.poll() is None, log.read_text()
            assert time.monotonic() < deadline, log.read_text()
            time.sleep(0.05)
