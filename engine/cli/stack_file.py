"""A stack's file Pulumi.<stack>.yaml: its configuration and the salt record of its secrets.

It is written in Pulumi's layout. Comments and unknown keys are preserved.
"""

import copy
from pathlib import Path
from typing import Any

from engine.cli import yaml_file
from engine.cli.exit_codes import usage_error
from kn_common import textfiles
from kn_common.atomic_files import write_atomically


class StackFile:
    """A stack's configuration file and its unsaved changes. A missing file is treated as empty."""

    def __init__(self, path: Path, *, is_strict: bool = True) -> None:
        """Read the file. Raises CliError if it is invalid or, if `is_strict`, uses unsupported features."""
        self.path = path
        self._text = textfiles.read(path) if path.exists() else ""
        document = yaml_file.load(self._text, str(path)) or {}
        if not isinstance(document, dict) or not isinstance(document.get("config") or {}, dict):
            raise usage_error(
                f"{path} is not a stack configuration file: expected a map, with a map under `config`"
            )
        self._document: dict[str, Any] = document
        self.config: dict[str, Any] = dict(document.get("config") or {})
        """The values by full key, as written: scalars, lists, maps, `{secure: ...}`."""
        self.salt: str = document.get("encryptionsalt") or ""
        """The salt record, `v1:<salt>:<verifier>`. Empty if there is none."""
        self.uses_esc = bool(document.get("environment"))
        """Whether Pulumi ESC can set the keys that `config` lacks."""
        provider = document.get("secretsprovider") or "passphrase"
        if is_strict:
            self._reject_unsupported(provider)
        elif provider not in ("passphrase", "default"):
            self.salt = ""  # Pulumi ignores a salt record that an earlier provider has left.

    def save(self) -> None:
        """Write the file if the content changed."""
        document = dict(self._document)
        for key, value in (("encryptionsalt", self.salt), ("config", self.config)):
            document.pop(key, None) if not value else document.update({key: value})
        if document != self._document:
            self._write(yaml_file.update_document(self._text, document) if document else "{}\n")
            self._document = copy.deepcopy(document)  # Later changes of `config` must differ from it.

    def _write(self, text: str) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(self.path, text)
        self._text = text

    def _reject_unsupported(self, provider: str) -> None:
        if provider != "passphrase":
            raise usage_error(
                f"{self.path}: secrets provider {provider!r} is not supported; this engine supports "
                "'passphrase'. Change it with `pulumi stack change-secrets-provider passphrase`"
            )
        if self.uses_esc:
            raise usage_error(
                f"{self.path}: `environment` (Pulumi ESC) is not supported; move the values to `config`"
            )
