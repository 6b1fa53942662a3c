"""A stack's file: its layout and comments stay, and what it cannot say is refused."""

import pytest

from engine.tests.cli.conftest import SALT, Shop


def test_the_first_secret_of_a_file_leaves_its_comments(dev: Shop) -> None:
    written = "# ours\nconfig:\n  # shop:size: 3\n  shop:name: dev\n"
    dev.write("Pulumi.dev.yaml", written)

    dev.ok("config", "set", "--secret", "token", "s3cr3t")

    text = dev.stack_file.read_text()
    assert text.startswith(f"{written}  shop:token:\n    secure: v1:")
    assert "\nencryptionsalt: v1:" in text


def test_another_file_may_be_named(dev: Shop) -> None:
    dev.write("other.yaml", f"encryptionsalt: {SALT}\nconfig:\n  shop:size: '11'\n")

    assert dev.ok("config", "get", "size", "--config-file", "other.yaml") == "11\n"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("secretsprovider: awskms://key\n", "secrets provider 'awskms://key' is not supported"),
        ("environment: [prod]\n", "`environment` (Pulumi ESC) is not supported"),
        ("config: [1]\n", "is not a stack configuration file"),
        ("config: {\n", "is not valid YAML"),
    ],
)
def test_a_file_that_cannot_be_honoured_is_refused(dev: Shop, text: str, message: str) -> None:
    dev.write("Pulumi.dev.yaml", text)

    ended = dev.run("config")

    assert ended.code == 2
    assert message in ended.err
