"""The file of a backup, and copying objects between it and a real MinIO."""

import contextlib
import io
import json
import os
import stat
import tracemalloc
import zipfile

import boto3
import pytest

from engine.cli.exit_codes import CliError
from engine.errors import IncorrectPassphrase
from engine.state.encryption import new_state
from installer.backup_file import MANIFEST, Origin, read_backup, write_backup
from installer.backup_secrets import decrypt_secrets, encrypt_secrets
from installer.buckets import Buckets
from tests.support import minio

ORIGIN = Origin(
    environment="dev",
    namespace="knative-lambda-dev",
    buckets=["states", "contexts"],
    cluster="https://cluster.test",
    release="0.3.0",
    created_at="2026-12-29T14:00:00+00:00",
)
VERSION_1 = {
    "format": "knative-lambda-backup",
    "version": 1,
    "environment": "dev",
    "namespace": "knative-lambda-dev",
    "buckets": ["states", "contexts"],
    "cluster": "https://cluster.test",
    "release": "0.3.0",
    "created_at": "2026-12-29T14:00:00+00:00",
    "objects": [
        {
            "bucket": "states",
            "key": "a/b",
            "size": 1,
            "md5": "9dd4e461268c8034f5c8564e155c67a6",
            "headers": {},
        }
    ],
}
"""A manifest as release 0.3.0 writes it. Every later release must read it."""


def make_archive(content=b"x", **changes):
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as archive:
        archive.writestr("objects/states/a/b", content)
        archive.writestr(MANIFEST, json.dumps(VERSION_1 | changes))
    return file.getvalue()


@pytest.fixture
def path(tmp_path):
    (tmp_path / "backups").mkdir()
    return tmp_path / "backups" / "backup.zip"


@pytest.fixture
def storage(tmp_path):
    """Yield a plain client and the buckets of an empty MinIO."""
    with minio.running(tmp_path, *ORIGIN.buckets) as url:
        keys = {"aws_access_key_id": minio.USER, "aws_secret_access_key": minio.SECRET}
        variables = {"S3_ENDPOINT": url, "AWS_REGION": "us-east-1"}
        variables |= {"STORAGE_ACCESS_KEY_ID": minio.USER, "STORAGE_SECRET_ACCESS_KEY": minio.SECRET}
        with (
            contextlib.closing(boto3.client("s3", endpoint_url=url, region_name="us-east-1", **keys)) as s3,
            contextlib.closing(Buckets(variables, ORIGIN.buckets, print)) as buckets,
        ):
            yield s3, buckets


def test_reads_version_1_and_ignores_unknown_fields(path):
    path.write_bytes(make_archive(added_later=True))
    with read_backup(path) as backup, backup.open(backup.entries[0]) as content:
        assert (backup.origin, content.read(), backup.secrets) == (ORIGIN, b"x", None)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        pytest.param(None, "cannot read .* No such file", id="missing"),
        pytest.param(b"", "incomplete, damaged or not a file of", id="empty"),
        pytest.param(make_archive()[:-30], "incomplete", id="truncated"),
        pytest.param(make_archive().replace(b"backup.json", b"others.json"), "backup.json", id="foreign"),
        pytest.param(make_archive(format="other"), "its format is 'other'", id="other format"),
        pytest.param(make_archive(b"y"), "the checksum of a/b is wrong", id="changed object"),
        pytest.param(make_archive(buckets=["other"]), "states is not one of its buckets", id="other bucket"),
        pytest.param(make_archive(version=2, release="0.9.0"), "upgrade kn-lambda to 0.9.0", id="newer"),
    ],
)
def test_rejects_unusable_file(path, content, message):
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(CliError, match=message), read_backup(path):
        pass


def test_interrupted_backup_keeps_the_previous_file(path):
    path.write_bytes(b"previous")
    with contextlib.suppress(KeyboardInterrupt), write_backup(path, ORIGIN) as writer:
        writer.add("states", "a", {}, io.BytesIO(b"x"))
        raise KeyboardInterrupt
    assert {file.name: file.read_bytes() for file in path.parent.iterdir()} == {path.name: b"previous"}


def test_skips_only_the_data_of_events(storage):
    (s3, buckets), (states, contexts) = storage, ORIGIN.buckets
    kept = [
        (states, "event-data/own"),
        (contexts, "builds/1"),
        (contexts, "event-data0"),
        (contexts, "runs/1"),
    ]
    for bucket, key in (*kept, (contexts, "event-data/1-a"), (contexts, "event-data/2-b")):
        s3.put_object(Bucket=bucket, Key=key, Body=b"x")

    assert list(buckets.list_etags()) == kept


def test_round_trip_streams_and_keeps_metadata_and_etags(storage, path):
    s3, buckets = storage
    objects = {f"runs/{number}": b"%d" % number for number in range(70)}
    objects |= {"empty": b"", "a b/ü+%2F?.py": b"odd", "large": os.urandom(1024) * 48 * 1024}
    headers = {"ContentType": "application/gzip", "ContentEncoding": "gzip", "Metadata": {"owner": "acme"}}
    for key, body in objects.items():
        s3.put_object(Bucket="states", Key=key, Body=body, **headers)
    etags = buckets.list_etags()

    tracemalloc.start()
    try:
        with write_backup(path, ORIGIN) as writer:
            buckets.save(writer)
        for key in objects:
            s3.delete_object(Bucket="states", Key=key)
        with read_backup(path) as backup:
            buckets.restore(backup, backup.entries)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert (buckets.list_etags(), len(etags)) == (etags, len(objects))
    assert headers.items() <= s3.head_object(Bucket="states", Key="empty").items()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert peak_bytes < len(objects["large"]) / 2


def test_backup_follows_changes_after_its_first_listing(storage, path, monkeypatch):
    s3, buckets = storage
    s3.put_object(Bucket="states", Key="deleted", Body=b"")
    listings = iter([buckets.list_etags])

    def list_and_change():
        etags = Buckets.list_etags(buckets)
        if next(listings, None):
            s3.delete_object(Bucket="states", Key="deleted")
            s3.put_object(Bucket="contexts", Key="added", Body=b"")
        return etags

    monkeypatch.setattr(buckets, "list_etags", list_and_change)
    with write_backup(path, ORIGIN) as writer:
        buckets.save(writer)

    assert [entry.key for entry in writer.entries] == ["added"]


@pytest.mark.usefixtures("fast_keys")
def test_backup_omits_the_results_of_forms(storage, path):
    s3, buckets = storage
    for key in ("runs/console/acme/user/0", "runs/entries/1"):
        s3.put_object(Bucket="contexts", Key=key, Body=b"")

    with write_backup(path, ORIGIN) as writer:
        buckets.save(writer)

    assert [entry.key for entry in writer.entries] == ["runs/entries/1"]


def test_secrets_open_only_with_the_stacks_passphrase(path):
    objects, salt = [{"metadata": {"name": "api-key"}}], new_state("right")
    with write_backup(path, ORIGIN) as writer:
        writer.secrets = encrypt_secrets(objects, "right", salt)

    with read_backup(path) as backup:
        assert b"api-key" not in backup.archive.read(MANIFEST)
        assert decrypt_secrets(backup.secrets, "right") == objects
        with pytest.raises(CliError, match="does not decrypt the backup's secrets"):
            decrypt_secrets(backup.secrets, "wrong")
    with pytest.raises(IncorrectPassphrase):
        encrypt_secrets(objects, "mistyped", salt)
    with pytest.raises(CliError, match="empty passphrase"):
        encrypt_secrets(objects, "", new_state(""))
