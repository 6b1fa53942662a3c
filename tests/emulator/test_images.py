"""Tests the image store: references, digests and garbage collection."""

import os
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from local.emulator.images import (
    ImageConfig,
    ImageNotFound,
    ImageStore,
    InvalidReference,
    InvalidRootfs,
)

CONFIG = ImageConfig(("python", "-m", "wrapper"), (), {"PORT": "8080"}, "/app", "1000:1000", ("8080/tcp",))
UNKNOWN = "sha256:" + "0" * 64


@pytest.fixture
def store(tmp_path):
    return ImageStore(tmp_path / "store")


def add(store, change=lambda file: None, config=CONFIG, tag="functions:acme"):
    """Add an image with the file `app/f`, modified by `change`. Tag it and return its digest."""
    rootfs = Path(tempfile.mkdtemp(dir=store.root.parent))
    (rootfs / "app").mkdir()
    (rootfs / "app/f").write_text("1")
    change(rootfs / "app/f")
    store.tag(tag, digest := store.add(rootfs, config))
    assert not rootfs.exists()
    return digest


@pytest.mark.parametrize("form", ["host:5000/a", "host:5000/a:latest", "other@{}", "functions:acme@{}", "{}"])
def test_resolves_references_and_prefers_digest(store, form):
    digest, _, newer = add(store), add(store, tag="host:5000/a"), add(store, Path.unlink)
    image = store.resolve(form.format(digest))
    assert (image.digest, image.config, (image.rootfs / "app/f").read_text()) == (digest, CONFIG, "1")
    assert store.resolve("functions:acme").digest == newer


def test_digest_ignores_only_file_times(store):
    changes = [
        lambda file: file.write_text("2"),
        lambda file: file.chmod(0o700),
        lambda file: file.rename(file.with_name("g")),
        lambda file: file.with_name("empty").mkdir(),
        lambda file: file.with_name("link").symlink_to("f"),
    ]
    assert add(store) == add(store, lambda file: os.utime(file, (1, 1)))
    digests = {
        add(store),
        add(store, config=CONFIG._replace(env={})),
        *(add(store, change) for change in changes),
    }
    assert len(digests) == len(store.list()) == 7


def test_concurrent_adds_of_same_image_agree(store):
    with ThreadPoolExecutor(6) as pool:
        (digest,) = set(pool.map(add, [ImageStore(store.root) for _ in range(12)]))
    assert ([image.digest for image in store.list()], os.listdir(store.root / "tmp")) == ([digest], [])


def test_rejects_invalid_rootfs_and_references(store, tmp_path):
    with pytest.raises(InvalidRootfs, match="'app/pipe' is a device"):
        add(store, lambda file: os.mkfifo(file.with_name("pipe")))
    assert (len(list(tmp_path.glob("*/app/f"))), store.list()) == (1, ())
    for reference in ("functions:nosuch", f"functions@{UNKNOWN}"):
        with pytest.raises(ImageNotFound, match=reference):
            store.resolve(reference)
    with pytest.raises(ImageNotFound):
        store.tag("functions:acme", UNKNOWN)
    wrong = "h/UP:x a/../b ../x a: a:b:c a@sha256:12 a@ /a a//b"
    for text in ["", "a b", "x" * 201, *wrong.split()]:
        with pytest.raises(InvalidReference):
            store.resolve(text)


def test_builtin_image_has_only_configuration(store):
    assert store.register_builtin("python:3", CONFIG) == store.register_builtin("python:3", CONFIG)
    assert (store.resolve("python:3").config, os.listdir(store.resolve("python:3").rootfs)) == (CONFIG, [])


def test_removing_by_digest_removes_all_tags(store):
    digest = add(store, tag="functions:other")
    store.tag("functions:acme", digest)
    store.remove("functions:other")
    assert [(image.digest, image.references) for image in store.list()] == [(digest, ("functions:acme",))]
    store.remove(f"functions@{digest}")
    assert store.list() == ()
    with pytest.raises(ImageNotFound, match=r"no image 'functions:acme' in the local store$"):
        store.resolve("functions:acme")


def test_collects_only_old_unused_images(store):
    digest, leftover = add(store), store.root / "tmp/add-killed"
    leftover.mkdir()
    os.utime(leftover, (1, 1))
    assert (store.collect_garbage(), leftover.exists()) == ((), False)
    assert store.collect_garbage(in_use=[digest], min_age_seconds=-1) == ()
    assert (store.collect_garbage(min_age_seconds=-1), store.list()) == ((digest,), ())
