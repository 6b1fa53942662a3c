"""The passphrase: from the environment, a file or a prompt."""

import codecs

import pytest

from engine.tests.cli.conftest import SampleProject


def test_missing_passphrase_error_has_hint(pulumis: SampleProject) -> None:
    del pulumis.env["PULUMI_CONFIG_PASSPHRASE"]

    result = pulumis.run("config", "get", "token")

    assert result.code == 2
    assert "passphrase must be set with PULUMI_CONFIG_PASSPHRASE" in result.err
    assert pulumis.ok("config", "get", "size") == "4\n", "what is not secret needs none"


def test_reads_passphrase_from_file(pulumis: SampleProject) -> None:
    del pulumis.env["PULUMI_CONFIG_PASSPHRASE"]
    path = pulumis.write("passphrase", "pw\n")

    assert pulumis.ok("config", "get", "token", PULUMI_CONFIG_PASSPHRASE_FILE=str(path)) == "s3cr3t\n"


def test_reports_bom_in_passphrase_file(dev: SampleProject, monkeypatch: pytest.MonkeyPatch) -> None:
    path = dev.folder / "passphrase"
    path.write_bytes(codecs.BOM_UTF8 + b"pw\n")
    monkeypatch.delitem(dev.env, "PULUMI_CONFIG_PASSPHRASE")

    result = dev.run("config", "set", "--secret", "a", "b", PULUMI_CONFIG_PASSPHRASE_FILE=str(path))

    assert result.code != 0
    assert f"{path} starts with a byte order mark" in result.err
