"""Render mode: writes objects as YAML files instead of sending them to a cluster."""

from pathlib import Path
from typing import Any

from engine.provider import ProviderError
from kn_common.atomic_files import PRIVATE, write_atomically

Json = dict[str, Any]


class Renderer:
    """Writes objects into a folder, with the file names of Pulumi's provider. Secrets are in plain text."""

    def __init__(self, folder: str) -> None:
        self._folder = Path(folder)

    def write(self, document: Json) -> None:
        """Write one object. Only the owner can read the file. Raises ProviderError."""
        import yaml  # takes 20 ms, and is only needed here

        path = self.path(document)
        try:
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            # The libyaml dumper is five times faster, but PyYAML may be built without it.
            dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
            write_atomically(path, yaml.dump(document, Dumper=dumper), PRIVATE)
        except OSError as error:
            raise ProviderError(f"the YAML file {path} cannot be written: {error}") from error

    def remove(self, document: Json) -> None:
        """Delete an object's file. Succeeds if it does not exist. Raises ProviderError."""
        path = self.path(document)
        try:
            path.unlink(missing_ok=True)
        except OSError as error:
            raise ProviderError(f"the YAML file {path} cannot be removed: {error}") from error

    def path(self, document: Json) -> Path:
        """Return an object's file: `<0-crd or 1-manifest>/<apiVersion>-<kind>-<namespace>-<name>.yaml`."""
        kind, metadata = str(document["kind"]), document["metadata"]
        api_version = str(document["apiVersion"]).replace("/", "_")
        qualified_name = f"{metadata.get('namespace') or 'default'}-{metadata['name']}"
        stage = "0-crd" if kind == "CustomResourceDefinition" else "1-manifest"
        return self._folder / stage / f"{api_version}-{kind.lower()}-{qualified_name}.yaml"
