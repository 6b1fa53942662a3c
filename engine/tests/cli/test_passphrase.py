"""The passphrase: from the environment, a file or a prompt."""

import codecs

import pytest

from engine.tests.cli.conftest import Shop


def test_secrets_without_a_passphrase_or_a_terminal_are_an_error_with_the_remedy(pulumis: Shop) -> None:
    del pulumis.env["PULUMI_CONFIG_PASSPHRASE"]

    ended = pulumis.run("config", "get", "token")

    assert ended.code == 2
    assert "passphrase must be set with PULUMI_CONFIG_PASSPHRASE" in ended.err
    assert pulumis.ok("config", "get", "size") == "4\n", "what is not secret needs none"


def test_the_passphrase_may_be_in_a_file(pulumis: Shop) -> None:
    del pulumis.env["PULUMI_CONFIG_PASSPHRASE"]
    path = pulumis.write("passphrase", "pw\n")

    assert pulumis.ok("config", "get", "token", PULUMI_CONFIG_PASSPHRASE_FILE=str(path)) == "s3cr3t\n"


def test_a_mark_in_a_passphrases_file_counts_as_for_pulumi_and_is_told(
    dev: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = dev.folder / "passphrase"
    path.write_bytes(codecs.BOM_UTF8 + b"pw\n")
    monkeypatch.delitem(dev.env, "PULUMI_CONFIG_PASSPHRASE")

    ended = dev.run("config", "set", "--secret", "a", "b", PULUMI_CONFIG_PASSPHRASE_FILE=str(path))

    assert ended.code != 0
    assert f"{path} starts with a byte order mark" in ended.err
