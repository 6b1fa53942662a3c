"""The download of the test data, from a mirror on the loopback address."""

import hashlib
import json
import re
import sys

import pytest

from tests.conftest import CRDS
from tests.infrastructure import download_data
from tests.support.tinyserver import Response, TinyServer

CONTENTS = {f"{name}.yaml": json.dumps(name) for name in ("first", "second")}


@pytest.fixture
def mirror():
    bodies = {f"/acme/operator/abc/config/{name}": json.loads(text) for name, text in CONTENTS.items()}
    with TinyServer() as server:
        server.handler = lambda request: Response(200, bodies[request.path])
        yield server


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "data"


@pytest.fixture
def download(mirror, folder, tmp_path, monkeypatch):
    """Runs the command with two pins."""
    files = ", ".join(
        f'{{name = "crds/{name}", path = "config/{name}", sha256 = "{compute_checksum(text)}"}}'
        for name, text in CONTENTS.items()
    )
    (tmp_path / "pins.toml").write_text(f'["acme/operator"]\ncommit = "abc"\nfiles = [{files}]\n')
    monkeypatch.setattr(download_data, "PINS_FILE", tmp_path / "pins.toml")
    monkeypatch.setattr(download_data, "DEFAULT_FOLDER", folder)
    monkeypatch.setenv("TEST_DATA", "")
    monkeypatch.setenv("TEST_DATA_MIRROR", f"{mirror.url}/")
    monkeypatch.setenv("no_proxy", "*")

    def run(*arguments):
        monkeypatch.setattr(sys, "argv", ["download_data", *arguments])
        download_data.main()

    return run


def compute_checksum(text):
    return hashlib.sha256(text.encode()).hexdigest()


def read_files(folder):
    return {path.name: path.read_text() for path in folder.glob("crds/*")}


def test_variable_selects_the_folder(download, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("TEST_DATA", str(tmp_path / "other"))

    download()

    assert read_files(tmp_path / "other") == CONTENTS
    assert capsys.readouterr().out == f"{tmp_path / 'other'}\n"


def test_second_run_resumes_after_a_failure(download, mirror, folder):
    mirror.answers = [Response(200, "first"), Response(503, "")]
    with pytest.raises(SystemExit, match=r"cannot download http://\S+/second.yaml: HTTP Error 503.*resume"):
        download()
    mirror.requests.clear()

    download()

    assert len(mirror.requests) == 1
    assert read_files(folder) == CONTENTS


def test_changed_file_is_replaced_and_other_files_are_kept(download, folder):
    download()
    for name in ("first.yaml", "own.yaml"):
        (folder / "crds" / name).write_text("changed")

    download()

    assert read_files(folder) == CONTENTS | {"own.yaml": "changed"}


def test_file_with_another_checksum_is_not_written(download, mirror, folder):
    mirror.answers = [Response(200, "second")]
    pinned, received = map(compute_checksum, CONTENTS.values())

    with pytest.raises(SystemExit, match=f"checksum {received}, but pins.toml pins {pinned}"):
        download()

    assert read_files(folder) == {}


def test_unreachable_mirror_is_reported(download, nobody):
    with pytest.raises(SystemExit, match=f"cannot download {nobody}/.*refused"):
        download("--mirror", nobody)


@pytest.mark.parametrize("url", ["", "127.0.0.1", "http://", "http://127.0.0.1:port", "http://["])
def test_invalid_mirror_is_reported(download, url):
    with pytest.raises(SystemExit, match="set --mirror or TEST_DATA_MIRROR to a URL"):
        download("--mirror", url)


def test_unwritable_folder_is_reported(download, tmp_path):
    (tmp_path / "file").touch()

    with pytest.raises(SystemExit, match=r"cannot update .*Not a directory; set --folder or TEST_DATA"):
        download("--folder", str(tmp_path / "file"))


def test_pins_name_commits_and_include_the_required_crds():
    pins = download_data.read_pins()
    names = {pin.name for pin in pins}

    assert len(names) == len(pins)
    assert names >= {f"crds/{name}.yaml" for name in CRDS}
    for pin in pins:
        assert re.fullmatch(r"[\w-]+/[\w-]+/[0-9a-f]{40}/\S+", pin.url_path)
        assert re.fullmatch(r"[0-9a-f]{64}", pin.sha256)
