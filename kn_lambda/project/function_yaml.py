"""Reads the function.yaml in a folder."""

from pathlib import Path
from typing import Any

from automation.errors import InvalidEvent
from automation.specs.manifest import MANIFESTS, Manifest, parse_manifest
from kn_lambda.errors import CommandError, Exit


def list_declared_functions(folder: Path) -> list[str]:
    """Return the names under `functions` in a folder's function.yaml. Raises CommandError."""
    manifest = load_manifest(folder)
    return list(manifest.functions) if manifest else []


def read_manifest(folder: Path, stage: str = "", function: str = "") -> dict[str, Any]:
    """Return the document in a folder's function.yaml, or an empty dict. Raises CommandError.

    The overrides of the stage are merged into `spec`. An empty stage means production. If the file declares
    several functions, `function` selects one.
    """
    manifest = load_manifest(folder, stage, function)
    if not manifest:
        return {}
    document = {key: value for key, value in manifest.document.items() if key not in ("stages", "functions")}
    return document | ({"spec": manifest.merge_spec()} if manifest.overrides or manifest.functions else {})


def load_manifest(folder: Path, stage: str = "", function: str = "") -> Manifest | None:
    """Parse a folder's function.yaml. Return None if the file does not exist. Raises CommandError."""
    path = next((folder / name for name in MANIFESTS if (folder / name).exists()), None)
    try:
        return parse_manifest(path, path.read_bytes(), stage, function) if path else None
    except (OSError, InvalidEvent) as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error
