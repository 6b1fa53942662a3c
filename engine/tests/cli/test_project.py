"""The project file, and where it is looked for."""

import pytest

from engine.tests.cli.conftest import SALT, SampleProject


def test_honours_stack_config_dir(shop: SampleProject) -> None:
    shop.write("Pulumi.yaml", "name: shop\nruntime: python\nstackConfigDir: stacks\n")
    shop.write("stacks/Pulumi.dev.yaml", f"# ours\nencryptionsalt: {SALT}\n")
    shop.ok("stack", "init", "dev")

    shop.ok("config", "set", "size", "3")

    text = (shop.folder / "stacks" / "Pulumi.dev.yaml").read_text()
    assert text == f'# ours\nencryptionsalt: {SALT}\nconfig:\n  shop:size: "3"\n'
    assert not shop.stack_file.exists()


def test_finds_project_from_subfolder(dev: SampleProject) -> None:
    inner = dev.write("a/b/file", "").parent

    assert "dev" in dev.ok("stack", "ls", "-C", str(inner))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("name: shop\nruntime: nodejs\n", "the runtime 'nodejs'"),
        ("runtime: python\n", "has no `name`"),
        ("- shop\n", "is not a project file"),
        ("name: shop\nruntime: python\nbackend: {url: 3}\n", "`url` is 3"),
    ],
)
def test_rejects_invalid_project_file(shop: SampleProject, text: str, message: str) -> None:
    shop.write("Pulumi.yaml", text)

    result = shop.run("stack", "ls")

    assert result.code == 2
    assert message in result.err
