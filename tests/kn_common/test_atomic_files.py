"""Files are replaced completely or not at all."""

import errno
import os
import stat
from unittest.mock import Mock

import pytest

from kn_common.atomic_files import PRIVATE, open_atomically, write_atomically


@pytest.fixture
def file(tmp_path):
    (file := tmp_path / "file").write_text("old")
    return file


@pytest.fixture
def full_disk(monkeypatch):
    def fail(descriptor):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "fsync", fail)


@pytest.mark.parametrize("name", ["file", "new"])
def test_full_disk_changes_nothing(name, file, full_disk):
    with pytest.raises(OSError, match="No space left"):
        write_atomically(file.with_name(name), "new")
    assert (os.listdir(file.parent), file.read_text()) == (["file"], "old")


def test_interruption_changes_nothing(file):
    with pytest.raises(KeyboardInterrupt), open_atomically(file) as new:  # noqa: PT012 - it writes first
        new.write(b"new")
        raise KeyboardInterrupt
    assert (os.listdir(file.parent), file.read_text()) == (["file"], "old")


@pytest.mark.parametrize(("before", "mode", "after"), [(0o666, None, 0o666), (0o644, PRIVATE, PRIVATE)])
def test_keeps_the_mode_unless_one_is_given(before, mode, after, file):
    file.chmod(before)
    with open_atomically(file, mode) as new:
        assert not os.fstat(new.fileno()).st_mode & 0o777 & ~after
    assert stat.S_IMODE(file.stat().st_mode) == after


def test_writes_through_a_symbolic_link(file):
    (link := file.with_name("link")).symlink_to(file)
    write_atomically(link, "né")
    assert (link.is_symlink(), file.read_bytes()) == (True, "né".encode())


def test_writes_into_a_pipe(tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write_atomically(pipe, "new")
        assert (reader.read(), pipe.is_fifo()) == (b"new", True)


@pytest.mark.parametrize("has_links", [True, False])
def test_exclusive_write_keeps_an_existing_file(has_links, file, monkeypatch):
    if not has_links:
        monkeypatch.setattr(os, "link", Mock(side_effect=OSError(errno.EOPNOTSUPP, "not supported")))
    with pytest.raises(FileExistsError):
        write_atomically(file, "new", exclusive=True)
    write_atomically(file.with_name("new"), "new", exclusive=True)
    assert {path.name: path.read_text() for path in file.parent.iterdir()} == {"file": "old", "new": "new"}


def test_error_names_the_target(tmp_path):
    with pytest.raises(FileNotFoundError) as raised:
        write_atomically(tmp_path / "missing/file", "new")
    assert raised.value.filename == str(tmp_path / "missing/file")
