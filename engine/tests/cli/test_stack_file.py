"""Stack files keep their layout and comments, and unsupported settings are rejected."""

from pathlib import Path

import pytest

from engine.cli.stack_file import StackFile
from engine.tests.cli.conftest import SALT, SampleProject


def test_first_secret_preserves_comments(dev: SampleProject) -> None:
    written = "# ours\nconfig:\n  # shop:size: 3\n  shop:name: dev\n"
    dev.write("Pulumi.dev.yaml", written)

    dev.ok("config", "set", "--secret", "token", "s3cr3t")

    text = dev.stack_file.read_text()
    assert text.startswith(f"{written}  shop:token:\n    secure: v1:")
    assert "\nencryptionsalt: v1:" in text


def test_config_file_flag_selects_file(dev: SampleProject) -> None:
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
def test_rejects_unsupported_stack_file(dev: SampleProject, text: str, message: str) -> None:
    dev.write("Pulumi.dev.yaml", text)

    result = dev.run("config")

    assert result.code == 2
    assert message in result.err


def test_saves_a_change_after_an_earlier_save(tmp_path: Path) -> None:
    file = StackFile(tmp_path / "Pulumi.dev.yaml")
    for key in ("p:first", "p:second"):
        file.config[key] = "value"
        file.save()

    assert [*StackFile(file.path).config] == ["p:first", "p:second"]
