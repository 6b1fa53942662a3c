"""Fixtures for CLI tests: a project folder, a file backend and the `fake` provider."""

from dataclasses import dataclass
from pathlib import Path

import pytest

from engine.cli import main
from engine.tests.fake import World

SALT = "v1:4qBcPOcnZrw=:v1:Au7RLoevfjuE0ACr:YoOe1PndTZ/moULbMYI81gSJOG0r5Q=="
"""A salt record from Pulumi's CLI for the passphrase `pw`. All tests share one key derivation."""

PROGRAM = """
import pulumi
from engine.tests.fake import Group, Thing

config = pulumi.Config()
group = Group("group")
first = Thing("first", size=config.get_int("size") or 1, opts=pulumi.ResourceOptions(parent=group))
second = Thing("second", forced=config.get("forced") or "a", needs=first.name)
pulumi.export("first", first.name)
pulumi.export("password", pulumi.Output.secret("hunter2"))
"""


@dataclass
class CommandResult:
    """The exit code and output of a command."""

    code: int
    out: str
    err: str


@dataclass
class SampleProject:
    """A project on disk in which tests run commands."""

    folder: Path
    env: dict[str, str]
    world: World
    capture: pytest.CaptureFixture[str]

    def run(self, *argv: str, **env: str) -> CommandResult:
        """Runs a command in the project folder. `env` overrides the project's environment."""
        arguments = [*argv, "--cwd", str(self.folder)]
        code = main(arguments, env={**self.env, **env}, providers={"fake": self.world.provider})
        out, err = self.capture.readouterr()
        return CommandResult(code, out, err)

    def ok(self, *argv: str, **env: str) -> str:
        """Run a command that has to succeed, and return what it printed."""
        result = self.run(*argv, **env)
        assert result.code == 0, result.err + result.out
        return result.out

    def write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    @property
    def stack_file(self) -> Path:
        return self.folder / "Pulumi.dev.yaml"


@pytest.fixture
def shop(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> SampleProject:
    """A project named `shop` that has the program PROGRAM and no stacks."""
    project = SampleProject(
        tmp_path / "project",
        {
            "PULUMI_HOME": str(tmp_path / "home"),
            "PULUMI_CONFIG_PASSPHRASE": "pw",
            "PULUMI_BACKEND_URL": f"file://{tmp_path}/state",
        },
        World(),
        capsys,
    )
    project.write("Pulumi.yaml", "name: shop\nruntime: python\n")
    project.write("__main__.py", PROGRAM)
    return project


@pytest.fixture
def dev(shop: SampleProject) -> SampleProject:
    """The project with an empty stack `dev`, selected."""
    shop.write("Pulumi.dev.yaml", f"encryptionsalt: {SALT}\n")
    shop.ok("stack", "init", "dev")
    return shop


@pytest.fixture
def deployed(dev: SampleProject) -> SampleProject:
    """The project with the stack `dev` deployed."""
    dev.ok("up", "--yes", "--skip-preview")
    return dev


WRITTEN_BY_PULUMI = f"""\
encryptionsalt: {SALT}
config:
  shop:size: "4"
  shop:token:
    secure: v1:H5IRcJ9EH+vWaJFQ:fpV8F+Om6gO88FMJBgkH3QRx5ZzCqQ==
  shop:tree:
    a:
      - 1
    b:
      c: hello
      d:
        secure: v1:m2X9fuy6t0i+XGng:sVKGxc9UzrHsQK+WhN61JL3H4Q==
"""
"""What the CLI wrote for `config set` of size, --secret token, --path tree.a[0], tree.b.c and tree.b.d."""


@pytest.fixture
def pulumis(dev: SampleProject) -> SampleProject:
    dev.write("Pulumi.dev.yaml", WRITTEN_BY_PULUMI)
    return dev
