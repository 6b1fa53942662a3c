"""The CLI reads files in the encodings that Windows editors and shells write."""

import codecs
import io
import json
import sys

import pytest

from engine.tests.cli.conftest import SALT, SampleProject

STACK = f'encryptionsalt: {SALT}\nconfig:\n  shop:town: "Köln"\n'
SAVED = {
    "UTF-8 with a byte order mark": codecs.BOM_UTF8 + STACK.encode(),
    "UTF-16, as PowerShell's > writes it": STACK.replace("\n", "\r\n").encode("utf-16"),
    "CRLF": STACK.replace("\n", "\r\n").encode(),
}


@pytest.mark.parametrize("saved", SAVED.values(), ids=[*SAVED])
def test_stack_file_is_rewritten_as_utf8(dev: SampleProject, saved: bytes) -> None:
    dev.stack_file.write_bytes(saved)

    assert dev.ok("config", "get", "town") == "Köln\n"
    dev.ok("config", "set", "size", "4")

    assert dev.stack_file.read_bytes().decode() == f'{STACK}  shop:size: "4"\n'


@pytest.mark.parametrize("name", ["Pulumi.dev.yaml", "Pulumi.yaml"])
def test_rejects_legacy_code_page(dev: SampleProject, name: str) -> None:
    (dev.folder / name).write_bytes((dev.folder / name).read_bytes() + "# für Köln\n".encode("cp1252"))

    result = dev.run("config")

    assert result.code == 2
    assert f"{dev.folder / name} is not UTF-8" in result.err
    assert "save it as UTF-8" in result.err


def test_standard_input_is_read_in_any_encoding(dev: SampleProject, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO("Köln\r\n".encode("utf-16"))))
    dev.ok("config", "set", "town")

    assert dev.ok("config", "get", "town") == "Köln\n"


def test_imports_utf16_state(deployed: SampleProject) -> None:
    exported = deployed.ok("stack", "export")
    path = deployed.folder / "state.json"
    path.write_bytes(exported.encode("utf-16"))

    deployed.ok("stack", "import", "--file", str(path))

    resources = json.loads(deployed.ok("stack", "export"))["deployment"]["resources"]
    assert resources == json.loads(exported)["deployment"]["resources"]
