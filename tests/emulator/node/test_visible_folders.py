"""Containers of a platform in a hidden folder see only visible paths."""

import shutil
import tempfile

import pytest

from local.emulator.images import ImageConfig, ImageStore
from local.emulator.node.visible_folders import is_unsuitable, unpack_visibly, visible_folder


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    (tmp_path / ".local").mkdir()
    return tmp_path / ".local"


def test_hidden_image_is_unpacked_into_temporary_folder(data):
    (data / "files").mkdir()
    (data / "files/index.html").write_text("shop")
    store = ImageStore(data / "images")
    stored = store.resolve(store.add(data / "files", ImageConfig()))
    with visible_folder(data / "node") as folder:
        image = unpack_visibly(stored, folder / "images")
        assert (is_unsuitable(image.rootfs), (image.rootfs / "index.html").read_text()) == (False, "shop")
        assert unpack_visibly(stored, folder / "images") == image
    assert (folder.exists(), (data / "node").is_symlink()) == (False, False)
    assert (stored.rootfs / "index.html").exists()


def test_visible_folder_is_used_as_it_is(tmp_path):
    with visible_folder(tmp_path / "node") as folder:
        assert folder == tmp_path / "node"


def test_start_removes_only_its_own_leftover(data):
    with visible_folder(data / "node") as leftover:
        copy = shutil.copytree(data, data.with_name(".copy"), symlinks=True)
        with visible_folder(copy / "node"):
            assert leftover.exists()
        with visible_folder(data / "node"):
            assert not leftover.exists()
