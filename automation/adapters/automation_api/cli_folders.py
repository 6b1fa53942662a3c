"""Folders for the CLI: a PULUMI_HOME, and one with the stack's settings for each operation."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from automation.adapters.automation_api.cli import find_plugin_folder
from engine.stacks import Stacks
from kn_common.state_storage.stack_names import StackRef


class Home:
    """A separate PULUMI_HOME for this engine, without the logins and selected stacks of other users.

    Plugins are shared with the user's PULUMI_HOME, so that none is downloaded twice.
    """

    def __init__(self, reader: Stacks) -> None:
        self._reader = reader
        self._folder = TemporaryDirectory(prefix="pulumi-home-", ignore_cleanup_errors=True)
        self.path = Path(self._folder.name)
        user_plugins = find_plugin_folder()
        user_plugins.mkdir(parents=True, exist_ok=True)
        (self.path / "plugins").symlink_to(user_plugins.resolve())

    def close(self) -> None:
        """Remove the directory."""
        self._folder.cleanup()

    @contextmanager
    def folder(
        self, stack: StackRef, config: Mapping[str, str], secrets: Mapping[str, str], salt: str | None = None
    ) -> Iterator[str]:
        """Create a temporary folder for one operation on the stack.

        `salt` is the `encryptionsalt` to use. It defaults to the salt in the state, because a different salt
        would make the CLI re-encrypt the whole state.
        """
        key = self._reader.secrets(stack)
        if not salt and not key.state:
            key.check()  # uses the salt that new stacks share: deriving a key takes 0.4 s
        encrypted = {name: {"secure": key.encrypt(value)} for name, value in secrets.items()}
        settings = {"encryptionsalt": salt or key.state, "config": {**config, **encrypted}}
        project = {"name": stack.project, "runtime": "python", "main": os.getcwd()}
        with TemporaryDirectory(dir=self.path, prefix="work-") as folder:
            (Path(folder) / "Pulumi.yaml").write_text(yaml.safe_dump(project))
            (Path(folder) / f"Pulumi.{stack.name}.yaml").write_text(yaml.safe_dump(settings))
            yield folder

    def scratch(self) -> "TemporaryDirectory[str]":
        """Return a temporary folder for a backend that is only needed for one operation."""
        return TemporaryDirectory(dir=self.path, prefix="scratch-")
